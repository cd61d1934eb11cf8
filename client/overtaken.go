package client

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"slices"

	"golang.org/x/sync/errgroup"
)

// lookupsAtOnce is the maximum number of concurrent event ID lookups.
const lookupsAtOnce = 16

// lookup is the result of searching the log for a pipelined append by its first event ID.
type lookup struct {
	position uint64 // position of the append's first event; zero if it is absent or unknown
	absent   uint64 // log position at which the event was known to be absent; zero if unknown
}

// noteBegun records the head position of the log in p.begun before any line is sent, once per log. Events up to that
// position prove nothing about this pipeline, because an earlier run of the application may have appended them. It uses
// a linearizable read, because the append response carries only the node's local position, which may lag. If no node
// responds, p.begun remains zero.
func (p *pipeline) noteBegun(ctx context.Context) {
	if !p.asks {
		return
	}
	p.asks = false
	r := p.c.positionCall(false /* local */)
	r.limit = min(p.c.cfg.AttemptTimeout, discoverLimit)
	var tried []string
	for ctx.Err() == nil {
		node := p.c.nodes.pick(!p.c.cfg.Fixed, tried)
		if node == "" {
			return
		}
		r.log = p.c.history.newest()
		// Use exchange rather than do, which could switch the client to a newer log. The conditions of the first lines
		// may have been read from the older log.
		if resp, err := p.c.exchange(ctx, node, r); err == nil {
			p.begun = resp.position()
			p.log = resp.header.Get(headerLog)
			return
		}
		tried = append(tried, node)
	}
}

// resolveOvertaken finds appends (lines) whose rejection was lost with the connection, so that they are not resent out
// of order. For example, A and B append to the same stream. The cluster rejects A and accepts B, but the connection
// breaks before the client sees either response. If the client resent A, the cluster might now accept it, after B.
//
// The cluster processes the appends to one stream in order. So if B is in the log and A was absent at B's position, A
// was rejected, and resolveOvertaken marks it as failed. The node may still be processing lines, so A is looked up
// again if its lookup preceded B's position. No line is marked as rejected while p.begun is unknown.
func (p *pipeline) resolveOvertaken(ctx context.Context) error {
	lines := p.queue.taken()
	related := make(map[string]int) // number of lines per stream
	for i := range lines {
		for stream := range lines[i].streams() {
			related[p.orderOf(stream)]++
		}
	}
	if len(lines) == 0 || p.begun == 0 || p.o.OneByOne {
		return ctx.Err()
	}
	// Wait briefly, so that most lines that were in flight when the connection broke have completed.
	if sleep(ctx, p.c.cfg.MinBackoff) != nil {
		return ctx.Err()
	}

	var due, refused []int
	for i, line := range lines {
		mayBeReordered := related[p.orderOf(line.first.Stream)] > 1 || len(line.others) > 0
		if line.err == nil && mayBeReordered {
			due = append(due, i)
		}
	}
	log := p.c.history.newest()
	found := make([]lookup, len(lines))
	for len(due) > 0 {
		if err := p.lookUp(ctx, lines, due, found); err != nil {
			return err
		}
		if newest := p.c.history.newest(); newest != log { // positions of two logs can't be compared
			return fmt.Errorf("the cluster changed from log %s to log %s while appends were looked up", log, newest)
		}
		refused, due = p.compare(lines, found)
	}

	for _, i := range refused {
		p.queue.refuse(i, overtaken(lines[i]))
	}
	return nil
}

// streams yields the streams that the line appends to.
func (l *queuedLine) streams() iter.Seq[string] {
	return func(yield func(string) bool) {
		if yield(l.first.Stream) {
			slices.Values(l.others)(yield)
		}
	}
}

// orderOf returns the ordering key of a stream. The cluster processes lines with the same key in order.
func (p *pipeline) orderOf(stream string) string {
	if p.o.InOrder {
		return ""
	}
	return stream
}

// lookUp searches the log for the lines whose indexes are in due, and stores the results in found.
func (p *pipeline) lookUp(ctx context.Context, lines []*queuedLine, due []int, found []lookup) error {
	lookups, lookupCtx := errgroup.WithContext(p.c.withoutSession(ctx))
	lookups.SetLimit(lookupsAtOnce)
	for _, i := range due {
		lookups.Go(func() error {
			first := lines[i].first
			e, err := p.c.EventByID(lookupCtx, first.Stream, first.ID, ReadOptions{Raw: true})
			found[i] = lookup{position: e.Position}
			var refused *Problem
			if errors.As(err, &refused) && !refused.transient() { // a rejection other than not-found, such as forbidden, leaves the result unknown
				if refused.Code == CodeNotFound {
					found[i].absent = refused.Position // older nodes omit the position, which leaves it zero
				}
				return nil
			}
			return err
		})
	}
	return lookups.Wait()
}

// compare returns the indexes of the lines that were rejected, and of those that must be looked up again because a
// later line committed after their lookup.
func (p *pipeline) compare(lines []*queuedLine, found []lookup) (refused, again []int) {
	following := make(map[string]uint64) // by ordering key, the position of the next line that committed
	for i := len(lines) - 1; i >= 0; i-- {
		nextCommitted := uint64(0)
		for stream := range lines[i].streams() {
			order := p.orderOf(stream)
			if at := following[order]; at > 0 && (nextCommitted == 0 || at < nextCommitted) {
				nextCommitted = at
			}
			if found[i].position > p.begun { // an event that predates the pipeline proves nothing about earlier lines
				following[order] = found[i].position
			}
		}
		switch {
		case nextCommitted == 0 || found[i].absent == 0: // no later line committed, or this one is not known to be absent
		case found[i].absent >= nextCommitted:
			refused = append(refused, i)
		default:
			again = append(again, i)
		}
	}
	return refused, again
}

// overtaken returns the error for a line whose rejection was lost with the connection. The exact reason is unknown, so
// the code is a guess.
func overtaken(line *queuedLine) error {
	code := CodeGuardFailed
	if line.conditional {
		code = CodeConditionFailed
	}
	return &Problem{Type: CodePrefix + code, Code: code, Status: http.StatusConflict, Stream: line.first.Stream,
		Detail: "the append was rejected, and the reason was lost with the connection; a later append to its stream succeeded"}
}
