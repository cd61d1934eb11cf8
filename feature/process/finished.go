package process

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"

	"cairn/client/api"
	"cairn/event"
)

// Endings returns a query for the events that record a workflow's end or an ignored start. A non-empty outcome narrows the event types.
func (g *Group) Endings(outcome string) event.Query {
	switch outcome {
	case "":
		return g.ownTypes(TypeEnded, TypeIgnored)
	case api.ProcessIgnored:
		return g.ownTypes(TypeIgnored)
	}
	return g.ownTypes(TypeEnded)
}

// Finished converts an event found with Endings to an entry in the list of finished workflows. It returns nil if e does not belong to g.
func (n *Needs) Finished(ctx context.Context, g *Group, e *event.Event) (*api.FinishedProcess, error) {
	finished := &api.FinishedProcess{Position: e.Position, Time: timeOf(e)}
	tags := g.Tags(e)
	if e.Type == g.Own(TypeIgnored) && e.Stream == g.Name && len(tags) == 1 {
		var data ignoredData
		_ = json.Unmarshal(e.Data, &data) // fails if the data was erased, which leaves the start event's position 0
		finished.Process = strings.Clone(tags[0])
		finished.Stream = g.Stream(tags[0])
		finished.Outcome = api.ProcessIgnored
		finished.Start = data.Start
		return finished, nil
	}

	tag, isWorkflowStream := g.Owner(e.Stream)
	if !isWorkflowStream || e.Type != g.Own(TypeEnded) {
		return nil, nil
	}
	finished.Process = tag
	finished.Stream = g.Stream(tag)
	var data endedData
	if json.Unmarshal(e.Data, &data) == nil && data.Failure != nil {
		finished.Reason = *data.Failure
	}

	switch {
	case e.CausationID == "": // an operator ended the workflow, because a worker's events always have a causation ID
		finished.Outcome = api.ProcessTerminated
	case e.Erased:
		finished.Outcome = api.ProcessErased
	case data.Failure == nil:
		finished.Outcome = api.ProcessCompleted
	default:
		finished.Outcome = api.ProcessFailed
		cancelled, err := n.wasCancelled(ctx, g, tag, finished.Position)
		if err != nil {
			return nil, err
		}
		if cancelled {
			finished.Outcome = api.ProcessCancelled
		}
		finished.Rerun, err = n.begunAfter(ctx, g, tag, finished.Position)
		if err != nil {
			return nil, err
		}
	}
	return finished, nil
}

// begunAfter reports whether the workflow identified by tag has started another run after position.
func (n *Needs) begunAfter(ctx context.Context, g *Group, tag string, position uint64) (found bool, err error) {
	err = n.backward(ctx, event.Filter{Stream: g.Stream(tag), Query: g.ownTypes(TypeBegun)}, func(e *event.Event) bool {
		found = e.Position > position
		return false
	})
	return found, err
}

// wasCancelled reports whether the workflow that failed at position end had received a cancellation before its first
// compensation.
func (n *Needs) wasCancelled(ctx context.Context, g *Group, tag string, end uint64) (cancelled bool, err error) {
	var begun begunData
	err = n.backward(ctx, event.Filter{Stream: g.Stream(tag)}, func(e *event.Event) bool {
		switch {
		case e.Position >= end:
		case e.Type == g.Own(TypeBegun):
			_ = json.Unmarshal(e.Data, &begun) // fails if the data was erased; cancellations at any earlier position then count
			return false
		case notesOf(e).Undoes:
			end = e.Position
		}
		return true
	})
	if err != nil {
		return false, err
	}

	wakes := event.Query{Items: []event.QueryItem{{Types: []string{g.Own(TypeWoken)}, Tags: []string{tag}}}}
	err = n.backward(ctx, event.Filter{Query: wakes}, func(e *event.Event) bool {
		received := e.Position < end && (e.Position > begun.After || g.cancelsAhead(e))
		cancelled = received && g.HearsIn(e.Stream) && g.IsCancellation(e)
		return !cancelled
	})
	return cancelled, err
}

// Ignored returns an event that records that the event start was ignored, because its tag already had a workflow.
//
// A start event can also be delivered late, for example after a seek or the end command. If it is the event that started the workflow,
// or one of the workflow's waits consumed it, it was not ignored, and the result is nil.
func (n *Needs) Ignored(ctx context.Context, g *Group, start *event.Event) (*event.Event, error) {
	tag := g.Tags(start)[0]
	origins, err := n.Origins(ctx, g, tag)
	if err != nil || len(origins) == 0 || start.Position <= slices.Min(origins) {
		return nil, err
	}
	consumed, err := n.consumed(ctx, g, tag, start.Position)
	if err != nil || consumed {
		return nil, err
	}
	return &event.Event{
		Stream:        g.Name,
		Type:          g.Own(TypeIgnored),
		ID:            api.DerivedID(start.Stream, start.ID, g.Own(TypeIgnored), 0),
		IDChosen:      true,
		Tags:          []string{tag},
		CausationID:   start.ID,
		CorrelationID: cmp.Or(start.CorrelationID, start.ID),
		Data:          encode(ignoredData{start.Position}),
	}, nil
}
