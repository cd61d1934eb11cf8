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
		if data.Start == 0 {
			return finished, nil
		}
		start, err := n.resolve(ctx, g, finished.Process, referenceOf(e, data.Start))
		finished.Start = cmp.Or(start, data.Start) // resolve does not find a deleted event
		return finished, err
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
	var start reference
	isFirstRun := false
	err = n.backward(ctx, event.Filter{Stream: g.Stream(tag)}, func(e *event.Event) bool {
		switch {
		case e.Position >= end:
		case e.Type == g.Own(TypeBegun):
			_ = json.Unmarshal(e.Data, &begun) // fails if the data was erased; cancellations at any earlier position then count
			start, isFirstRun = startReference(e)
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
	var latest uint64 // position of the latest cancellation
	err = n.read(ctx, event.Filter{Query: wakes}, end, func(e *event.Event) bool {
		if g.HearsIn(e.Stream) && g.IsCancellation(e) {
			latest = max(latest, e.Position)
			cancelled = begun.After == 0 || g.cancelsAhead(e)
		}
		return !cancelled
	})
	if err != nil || cancelled || latest == 0 {
		return cancelled, err
	}
	after, err := n.receivesAfter(ctx, g, tag, start, isFirstRun)
	return latest > after, err
}

// receivesAfter returns the position in this log after which a run receives events. begun describes its Begun event.
func (n *Needs) receivesAfter(ctx context.Context, g *Group, tag string, begun reference, isFirstRun bool) (uint64, error) {
	if isFirstRun {
		start, err := n.resolve(ctx, g, tag, begun)
		return cmp.Or(start, min(begun.stored, begun.from)), err
	}
	isValid, err := n.isIncoming(ctx, g, tag, begun.stored, func(e *event.Event) bool { return e.Position < begun.from })
	if err != nil || isValid {
		return begun.stored, err
	}
	// A cancelled workflow is neither restarted nor rerun, so any cancellation since its start belongs to its last run.
	origins, err := n.Origins(ctx, g, tag, n)
	return slices.Min(append(origins, begun.from)), err
}

// Ignored returns an event that records that the event start was ignored, because its tag already had a workflow.
//
// A start event can also be delivered late, for example after a seek or the end command. If it is the event that started the workflow,
// or one of the workflow's waits consumed it, it was not ignored, and the result is nil. withDeleted must show deleted events, because a
// wait may have returned one.
func (n *Needs) Ignored(ctx context.Context, g *Group, start *event.Event, withDeleted *Needs) (*event.Event, error) {
	tag := g.Tags(start)[0]
	follows, err := n.followsStart(ctx, g, tag, start.Position)
	if err != nil || !follows {
		return nil, err
	}
	consumed, err := n.mayHaveConsumed(ctx, g, tag, start, withDeleted)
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

// followsStart reports whether the workflow identified by tag started from an event before position, and never from the one at position.
func (n *Needs) followsStart(ctx context.Context, g *Group, tag string, position uint64) (bool, error) {
	begun, starts, err := n.beginnings(ctx, g, tag)
	if err != nil || len(begun) == 0 {
		return false, err
	}
	earliest := slices.Min(begun)
	for _, r := range starts {
		start, err := n.resolve(ctx, g, tag, r)
		if err != nil || start == position {
			return false, err
		}
		if start == 0 && r.cause != "" { // the start event was deleted, so the event at position is certainly another one
			start = r.stored
		}
		earliest = min(earliest, cmp.Or(start, earliest))
	}
	return position > earliest, nil
}

// mayHaveConsumed reports whether a wait has returned e. An imported history does not show which event a wait returned, so the result is
// also true if a later wait for the type of e has stored a position that is not that of an incoming event.
func (n *Needs) mayHaveConsumed(ctx context.Context, g *Group, tag string, e *event.Event, withDeleted *Needs) (bool, error) {
	var returned []uint64 // by the later waits that may have been for the type of e
	isReturned := false
	err := n.backward(ctx, event.Filter{Stream: g.Stream(tag), Query: g.ownTypes(TypeWaited)}, func(waited *event.Event) bool {
		if waited.Position < e.Position {
			return false
		}
		var w waitedData
		if json.Unmarshal(waited.Data, &w) != nil || w.Heard == 0 {
			return true
		}
		if types := notesOf(waited).For; len(types) == 0 || g.isAmong(e.Type, types...) {
			returned = append(returned, w.Heard)
		}
		isReturned = w.Heard == e.Position
		return !isReturned
	})
	if err != nil || isReturned {
		return isReturned, err
	}
	for _, position := range returned {
		isValid, err := withDeleted.isIncoming(ctx, g, tag, position, nil)
		if err != nil || !isValid {
			return true, err
		}
	}
	return false, nil
}
