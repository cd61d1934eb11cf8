package process

import (
	"context"
	"encoding/json"

	"cairn/event"
)

// Stalls reports whether a workflow would stall, or never start, if the delivery of e with the given fencing token were
// acknowledged now.
func (n *Needs) Stalls(ctx context.Context, g *Group, e *event.Event, fence uint64) (bool, error) {
	tags := g.Tags(e)
	if len(tags) != 1 {
		return false, nil
	}

	var lastStored uint64
	var byNode, byEarlier bool // whether a node or a pre-0.4 worker stored the last event; both false if unknown
	err := n.backward(ctx, event.Filter{Stream: g.Stream(tags[0])}, func(e *event.Event) bool {
		lastStored = e.Position
		byNode = len(e.Meta) > 0
		byEarlier, _ = g.byEarlierWorker(e)
		return false
	})
	if err != nil || lastStored > fence { // fence is the log position of the lease, so a later event shows that a worker has run the workflow
		return false, err
	}
	if lastStored == 0 {
		return g.isAmong(e.Type, g.StartType) && !e.Erased, nil
	}

	workflow, err := n.run(ctx, g, tags[0])
	if err != nil {
		return false, err
	}
	switch {
	case workflow == nil:
		return false, nil
	case workflow.sleeps == nil:
		return true, nil
	case e.Type == g.Own(TypeWoken) && !byNode: // a worker from before release 0.4 stores nothing unless its wait ends
		timedOut := e.ID == workflow.sleeps.ID && workflow.sleeps.Until != nil
		return timedOut || (g.IsCancellation(e) && !byEarlier), nil
	case e.Type == g.Own(TypeWoken):
		return e.ID == workflow.sleeps.ID || e.ID == workflow.sleeps.rowWoken || e.Position > lastStored || g.IsCancellation(e), nil
	case !g.isAmong(e.Type, workflow.sleeps.For...) || e.Position <= workflow.After:
		return false, nil
	}
	consumed, err := n.consumed(ctx, g, tags[0], e.Position)
	return !consumed, err
}

// consumed reports whether a wait of the workflow identified by tag has returned the event at position.
func (n *Needs) consumed(ctx context.Context, g *Group, tag string, position uint64) (found bool, err error) {
	err = n.backward(ctx, event.Filter{Stream: g.Stream(tag), Query: g.ownTypes(TypeWaited)}, func(e *event.Event) bool {
		var w waitedData
		found = json.Unmarshal(e.Data, &w) == nil && w.Heard == position
		return !found && e.Position > position
	})
	return found, err
}
