package workload

import (
	"context"
	"fmt"
	"time"

	"cairn/event"
	"cairn/jepsen-lite/history"
)

// Reuse is the name of the workload that frees names by deleting their streams.
const Reuse = "reuse"

// holdTime is how long a client keeps a name. It is longer than most faults, so a leader that was replaced
// meanwhile still knows the name as taken.
const holdTime = 6 * time.Second

// heldName is a name that a client has taken. It is the tag of an event, and the name of its stream.
type heldName struct {
	name  string
	since time.Duration
}

// stepReuse claims a new name. It also frees an old one by deleting its stream, and claims it again, which even a lagging node must not
// reject.
func (a *Actor) stepReuse(ctx context.Context) {
	name := fmt.Sprintf("held-%d-%d", a.number, a.made)
	now := a.of.opts.Recorder.Now()
	claim := a.take(name, name)
	node := a.AnyNode()
	a.beside(func(b *Actor) { b.Append(ctx, node, claim) })
	a.held = append(a.held, heldName{name, now})
	if now-a.held[0].since < holdTime {
		return
	}
	old := a.held[0].name
	a.held = a.held[1:]
	reclaim := a.take(old+"-again", old)
	deleteNode := a.AnyNode()
	reclaimNode := a.AnyNode()
	a.beside(func(b *Actor) {
		if b.Delete(ctx, deleteNode, history.Delete{Stream: old}) {
			// Advance virtual time, because the checker treats operations that share an instant as concurrent.
			time.Sleep(time.Millisecond)
			b.Append(ctx, reclaimNode, reclaim)
		}
	})
}

// beside runs do asynchronously. Otherwise an isolated node would soon block every client, and receive no request that depends on the new
// leader's writes. The actor passed to do has no random source.
func (a *Actor) beside(do func(*Actor)) {
	b := &Actor{of: a.of, number: a.number, workload: a.workload, known: map[string]uint64{}}
	a.of.loads.Go(func() { do(b) })
}

// take returns an append to a stream that takes a name if no event has it.
func (a *Actor) take(stream, name string) event.Append {
	e := a.Event(stream, "Taken", 0, 0)
	e.Tags = []string{name}
	free := event.Condition{Kind: event.NoMatch, Query: event.Query{Items: []event.QueryItem{{Tags: e.Tags}}}}
	return event.Append{Events: []event.Event{e}, Conditions: []event.Condition{free}}
}
