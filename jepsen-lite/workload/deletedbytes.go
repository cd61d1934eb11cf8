package workload

import (
	"context"
	"fmt"
	"math"

	"cairn/client"
	"cairn/event"
	"cairn/jepsen-lite/history"
)

// Streams in passingCategory feed none of the workload's projections. Each has a unique marker, and most are deleted soon, so their markers
// must be absent from all files at the end.
const passingCategory = "passing"

// passBy writes to a new stream, and deletes it.
func (a *Actor) passBy(ctx context.Context) {
	stream := fmt.Sprintf("%s-%d-%d", passingCategory, a.number, a.made)
	for range 1 + a.rng.IntN(3) {
		e := a.Event(stream, "Seen", 0, 0)
		e.Data = fmt.Appendf(nil, `{"n":%d,"amount":0,"name":"%s"}`, a.made, Text(stream))
		if _, outcome := a.Append(ctx, a.AnyNode(), event.Append{Events: []event.Event{e}}); outcome != history.OK {
			return // the append may commit later and recreate the stream
		}
	}
	if a.rng.IntN(4) > 0 {
		a.Delete(ctx, a.AnyNode(), history.Delete{Stream: stream})
	}
}

// Delete deletes a stream or its first versions, and records the result.
func (a *Actor) Delete(ctx context.Context, node int, what history.Delete) (done bool) {
	op := a.begin(node)
	answer, err := a.of.clients[node].Delete(ctx, what.Stream, client.DeleteOptions{Before: what.Before})
	what.Events, what.First = answer.Events, answer.First
	op.Delete = &what
	a.end(op, err)
	return err == nil
}

// Released describes the deleted data that a log has released for physical removal.
type Released struct {
	Last uint64            // position of the last event that releases deletions
	Gone map[string]string // by marker, the streams of passBy that must then be absent from all files
	// Pending is the number of deleted streams of passBy and of the decisions workload that are not released yet.
	Pending int
}

// ReadReleased computes Released from log, up to position through.
func ReadReleased(log []history.Event, through uint64) (r Released, err error) {
	r.Gone = map[string]string{}
	deleted := map[uint64][]string{} // streams, by the position of their deletion
	for i := range log {
		e := event.Event{Position: log[i].Position, Stream: log[i].Stream, Type: log[i].Type, Data: log[i].Data}
		switch {
		case event.IsDeletion(&e):
			body, err := event.DecodeDeletion(&e)
			if err != nil {
				return r, err
			}
			for j := range body.Streams {
				if stream := body.Streams[j].Stream; event.Category(stream) == passingCategory || history.IsLedger(stream) {
					deleted[e.Position] = append(deleted[e.Position], stream)
					r.Pending++
				}
			}
		case e.Stream == event.StreamDeletions && e.Type == event.TypeDeletionsReleased && e.Position <= through:
			body, err := event.DecodeRelease(&e)
			if err != nil {
				return r, err
			}
			r.Last = e.Position
			for _, deletion := range body.Deletions {
				for _, stream := range deleted[deletion] {
					if r.Pending--; !history.IsLedger(stream) {
						r.Gone[Text(stream)] = fmt.Sprintf("stream %s, deleted at position %d", stream, deletion)
					}
				}
			}
		}
	}
	return r, nil
}

// Releases computes Released from a running cluster. held reports whether projections still need the data of other deletions.
func Releases(ctx context.Context, c *client.Client) (r Released, held bool, err error) {
	rules, err := c.Expiry(ctx)
	if err != nil {
		return r, false, err
	}
	log, _, err := ReadEvents(ctx, c, event.Filter{Stream: event.StreamDeletions}, client.ReadOptions{})
	if err == nil {
		r, err = ReadReleased(log.Events, math.MaxUint64)
	}
	return r, len(rules.Space) > 0, err
}
