package integrity

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"cairn/feature/task"
	"cairn/internal/nodeid"
	eventlog "cairn/log"
)

const (
	// compareEvery is the pause between two comparisons.
	compareEvery = 2 * time.Second
	compareTime  = 5 * time.Second // timeout for the responses of all voters

	// comparedBlock is the number of events in a block that is passed to Changed.
	comparedBlock = 256
)

// DivergedError stops a node whose events or rows differ from those of a majority of voters. All nodes apply the same
// entries, so this node's disk or binary must be at fault, and none of its data can be trusted.
type DivergedError struct {
	Position uint64 // first position at which the events or rows differ
	What     string // inEvents or inRows
	Node     string // ID of the faulty node
	Diverged bool   // a quorum agrees without this node, so the node can fetch its data again
}

func (e *DivergedError) Error() string {
	return fmt.Sprintf("%s differ from those of the majority at position %d: this node stops serving", e.What, e.Position)
}

// Comparer periodically compares this node's Merkle tree and guarded projection rows with those of the other voters.
//
// It asks each voter for an opinion: its root hash and row checksum at this node's applied position. If a majority shares an opinion
// that differs from this node's, the Comparer finds the first differing position by bisection and reports a fatal error.
type Comparer struct {
	*Heads
	onFatal func(error)

	agreed  atomic.Uint64 // last position at which a majority of voters matched this node
	differ  atomic.Int64  // number of voters that differed in the last comparison
	suspect atomic.Uint64 // last position of a 256-event block that was modified on disk, or 0
	*task.Loop
}

// StartComparer starts the comparison loop. It calls onFatal with a *DivergedError if this node has diverged.
func StartComparer(tasks *task.Runner, h *Heads, onFatal func(error)) *Comparer {
	c := &Comparer{Heads: h, onFatal: onFatal}
	c.Loop = tasks.Start(task.Task{Name: "comparison", Every: compareEvery, Step: c.step})
	return c
}

// step checks the block that was reported as modified, if any, and then compares the whole log. A divergence ends the loop.
func (c *Comparer) step(ctx context.Context) error {
	err := c.confirm(ctx)
	if !errors.As(err, new(*DivergedError)) {
		err = cmp.Or(c.compare(ctx), err)
	}
	if errors.As(err, new(*DivergedError)) {
		c.onFatal(err)
		return task.ErrDone
	}
	return err
}

// compare requests every voter's root hash and row checksum at this node's applied position. It returns a DivergedError
// if a majority agrees on a different result.
func (c *Comparer) compare(ctx context.Context) error {
	_, position := c.machine.Applied()
	if position == 0 || position == c.agreed.Load() && c.differ.Load() == 0 {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, compareTime)
	defer cancel()
	q := question{Log: c.machine.LogID(), Size: position}
	opinions, voters, isVoter, err := c.ask(ctx, q)
	if err != nil {
		return err
	}

	own := &opinions[0]
	differing := 0
	for i := range opinions {
		if !own.same(&opinions[i]) {
			differing++
		}
	}
	c.differ.Store(int64(differing))

	authoritative, hasMajority := judge(opinions, voters, isVoter)
	switch {
	case authoritative != nil:
		err := c.search(ctx, q, 0, authoritative.server, own.unlike(authoritative))
		if diverged, ok := errors.AsType[*DivergedError](err); ok {
			agree := 0
			for i := range opinions[1:] {
				if authoritative.same(&opinions[i+1]) {
					agree++
				}
			}
			diverged.Diverged = agree > voters/2
		}
		return err
	case hasMajority:
		c.agreed.Store(position)
	}
	if differing > 0 {
		c.logger.Error("another node's log or rows differ from this node's", "position", position, "nodes", differing)
	}
	return nil
}

// same reports whether two responses have the same root hash and, if both include one, the same row checksum.
func (o *opinion) same(other *opinion) bool {
	differ := func(a, b *uint32) bool { return a != nil && b != nil && *a != *b }
	rowsDiffer := differ(o.Rows, other.Rows) || differ(o.RowsWithoutCadence, other.RowsWithoutCadence)
	return bytes.Equal(o.Root, other.Root) && !rowsDiffer
}

// Values of DivergedError.What.
const (
	inEvents = "events"
	inRows   = "rows of guarded projections"
)

// unlike returns whether two unequal responses differ in their events or only in their rows.
func (o *opinion) unlike(other *opinion) string {
	if bytes.Equal(o.Root, other.Root) {
		return inRows
	}
	return inEvents
}

// judge determines the authoritative response, which it returns only if it differs from this node's. opinions[0] is this node's
// response, and isVoter is whether this node is a voter. hasMajority reports whether a majority agreed on any response.
//
// While nodes run different versions, only those with the oldest version count. If a newer version computes a different
// result, that must be detected before the last old node is upgraded.
func judge(opinions []opinion, voters int, isVoter bool) (authoritative *opinion, hasMajority bool) {
	oldest := opinions[0].Program
	mixedVersions := false
	for _, o := range opinions {
		mixedVersions = mixedVersions || o.Program != oldest
		oldest = min(oldest, o.Program)
	}

	var electorate []*opinion
	for i := range opinions {
		if opinions[i].Program == oldest && (i > 0 || isVoter) {
			electorate = append(electorate, &opinions[i])
		}
	}
	if mixedVersions {
		voters = len(electorate)
	}

	for _, o := range electorate {
		agree := 0
		for _, other := range electorate {
			if o.same(other) {
				agree++
			}
		}
		if agree <= voters/2 {
			continue
		}
		if o.same(&opinions[0]) {
			return nil, true
		}
		authoritative = o
	}
	return authoritative, authoritative != nil
}

// search returns a DivergedError for the first position at which this node differs from the authoritative server. It
// bisects between position same, where both agree, and q.Size. what describes the difference at q.Size.
func (c *Comparer) search(ctx context.Context, q question, same uint64, server, what string) error {
	diverged := &DivergedError{Position: q.Size, What: what, Node: nodeid.Of(c.signer.server())}
	for diverged.Position-same > 1 {
		q.Size = same + (diverged.Position-same)/2
		own, err := c.opinion(ctx, q)
		if err != nil {
			return err
		}
		theirs, err := c.askOne(ctx, server, q)
		if err != nil {
			return err
		}
		if own.same(theirs) {
			same = q.Size
		} else {
			diverged.Position = q.Size
			diverged.What = own.unlike(theirs)
		}
	}
	return diverged
}

func (c *Comparer) askOne(ctx context.Context, server string, q question) (*opinion, error) {
	body, err := json.Marshal(q)
	if err != nil {
		return nil, err
	}
	b, err := c.voters.AskServer(ctx, server, CallTree, body)
	if err != nil {
		return nil, err
	}
	o := &opinion{server: server}
	return o, json.Unmarshal(b, o)
}

// Changed notifies the comparer that the block of 256 events ending at position end no longer matches what this node
// applied.
func (c *Comparer) Changed(end uint64) {
	c.logger.Error("events were changed on the disk, and their checksums with them", "first", end-comparedBlock+1, "last", end)
	c.suspect.Store(end)
}

// confirm checks a block that was modified on disk against the other voters. It returns a DivergedError only if a
// quorum of them has the correct events, because stopping this node would otherwise cost the cluster its quorum.
// Without one, the next comparison retries, since the others may just be unreachable.
func (c *Comparer) confirm(ctx context.Context) error {
	end := c.suspect.Load()
	if end == 0 {
		return nil
	}
	changed, err := c.machine.BlockChanged(end)
	if err == nil && !changed || errors.Is(err, eventlog.ErrNotFound) { // the log has been replaced since the report
		c.suspect.CompareAndSwap(end, 0) // the scrubber may have reported another block in the meantime
		return nil
	}
	if err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, compareTime)
	defer cancel()
	q := question{Log: c.machine.LogID(), Size: end}
	opinions, voters, _, err := c.ask(ctx, q)
	if err != nil {
		return err
	}

	agreeing := slices.DeleteFunc(opinions[1:], func(o opinion) bool { return !bytes.Equal(o.Root, opinions[0].Root) })
	if len(agreeing) <= voters/2 {
		return nil
	}
	err = c.search(ctx, q, end-comparedBlock, agreeing[0].server, inEvents)
	if diverged, ok := errors.AsType[*DivergedError](err); ok {
		diverged.Diverged = true
	}
	return err
}

// ask returns this node's response followed by those of the other voters. voters is the total number of voters, and
// isVoter is whether this node is one.
func (c *Comparer) ask(ctx context.Context, q question) (opinions []opinion, voters int, isVoter bool, err error) {
	own, err := c.opinion(ctx, q)
	if err != nil {
		return nil, 0, false, err
	}
	body, err := json.Marshal(q)
	if err != nil {
		return nil, 0, false, err
	}
	answers, others, voters, err := c.voters.AskVoters(ctx, CallTree, body)
	if err != nil {
		return nil, 0, false, err
	}

	opinions = []opinion{*own}
	for range others {
		select {
		case a := <-answers:
			o := opinion{server: a.Server}
			if a.Err == nil && json.Unmarshal(a.Body, &o) == nil {
				opinions = append(opinions, o)
			}
		case <-ctx.Done():
		}
	}
	return opinions, voters, voters > others, nil
}

// Collectors returns the metrics of the comparer.
func (c *Comparer) Collectors() []prometheus.Collector {
	return []prometheus.Collector{
		task.Gauge("cairn_tree_agreed_position", "Position up to which a majority of voters has the same events and rows as this node.", func() float64 { return float64(c.agreed.Load()) }),
		task.Gauge("cairn_tree_differing_nodes", "Voters whose events or rows differ from this node's; above 0, a node is about to stop.", func() float64 { return float64(c.differ.Load()) }),
	}
}
