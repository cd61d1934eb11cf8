package decision

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/rows"
	"cairn/fsm"
)

const maxCompensations = 100

// Summary describes the selection and finds the event's compensations. Both scans have a budget, and the result says
// if one of them stopped early.
func (d *Decision) Summary(ctx context.Context, reader *rows.Reader) (*api.DecisionSummary, error) {
	summary := &api.DecisionSummary{AsOf: d.asOf, Stream: d.event.Stream, DecidedOn: d.record.text, Missing: d.missing}
	d.view.WithDeleted()

	var err error
	if d.record.row != (rowKey{}) {
		err = d.addRow(ctx, reader, summary)
	} else if d.record.text != nil {
		t := d.newTally(ctx, summary)
		err = errors.Join(d.merge(ctx, 0, t.add), t.flush())
		if t.hasVersions {
			summary.Notes = []string{"Events are listed in the schema version that you read. The author may have pinned another, and seen other values."}
		}
	}
	if err != nil {
		return nil, err
	}

	timerNote, err := d.timerNote()
	if err != nil {
		return nil, err
	}
	summary.Notes = append(d.notes(summary, timerNote), summary.Notes...)
	err = d.addCompensations(ctx, summary)
	return summary, err
}

// addRow adds the selected row to s, and counts its events.
func (d *Decision) addRow(ctx context.Context, reader *rows.Reader, s *api.DecisionSummary) error {
	name := d.record.row.Projection
	key := d.record.row.Key
	if !d.caller.MayReadRows(name, key) && !rows.MayRead(d.catalog, d.caller, name) {
		s.Missing = []string{"projection " + name}
		return nil
	}

	s.Redefined = d.catalog.RedefinedAfter(name, d.asOf)
	live, _ := d.catalog.Find(name)
	if live == nil || !live.ByStream() {
		s.Notes = []string{"The row is not available, because no projection of that name is keyed by stream."}
		return nil
	}

	t := d.newTally(ctx, s)
	beforeDecision := fsm.Selection{Filter: event.Filter{Stream: key}, Before: d.asOf + 1, Backward: true}
	err := d.view.Each(ctx, beforeDecision, func(e *event.Event) (bool, error) {
		if !live.Matches(e) {
			return t.charge(), nil
		}
		return t.add(e)
	})
	if err := errors.Join(err, t.flush()); err != nil {
		return err
	}

	replayCtx, cancel := halfOf(ctx)
	defer cancel()
	row, err := reader.Row(replayCtx, name, key, rows.Moment{Position: d.asOf}, d.view.Position())
	absentOrDeleted := errors.Is(err, rows.ErrNoRow) || errors.Is(err, rows.ErrDeletedPast)
	switch {
	case s.Deleted > 0 && absentOrDeleted:
		s.Notes = []string{"The row is not available, because its stream was deleted."}
	case s.CountCapped && absentOrDeleted:
		s.Notes = []string{"The row is not available: either it did not exist, or its events were deleted since."}
	case absentOrDeleted: // any deleted events followed the decision
		s.Row = &api.DecisionRow{Projection: name, Key: key, State: live.Definition().Init}
	case err != nil && replayCtx.Err() != nil:
		s.Notes = []string{fmt.Sprintf("The row took too long to recompute. Read it at position %d with a longer timeout.", d.asOf)}
	case err != nil:
		return err
	case row.Row.Failed != nil:
		s.Notes = []string{fmt.Sprintf("The row is not available, because it now stops at position %d.", row.Row.Failed.Position)}
	default:
		s.Row = &api.DecisionRow{Projection: name, Key: key, State: row.Row.State, Exists: true}
	}
	return nil
}

// notes explains how the result differs from what the author read. timerNote is empty unless a timer appended the event.
func (d *Decision) notes(s *api.DecisionSummary, timerNote string) (notes []string) {
	if timerNote != "" {
		notes = append(notes, timerNote)
	}
	switch {
	case d.event.Erased:
		notes = append(notes, "The event was erased, and with it any record of what its author read.")
	case s.DecidedOn == nil && timerNote == "":
		notes = append(notes, "The author did not record what it read.")
	}
	if s.CountCapped {
		notes = append(notes, "The selection is large, so only its newest events were counted and checked for later changes.")
	}

	for _, change := range []struct {
		events uint64
		what   string
	}{
		{s.Erased, "Erased since"},
		{s.Deleted, "Deleted since"},
		{s.Upcast, "Possibly converted by a newer schema"},
	} {
		if change.events == 1 {
			notes = append(notes, change.what+": 1 event.")
		} else if change.events > 1 {
			notes = append(notes, fmt.Sprintf("%s: %d events.", change.what, change.events))
		}
	}

	if s.Row != nil && s.Erased+s.Upcast > 0 {
		notes = append(notes, "The row was recomputed, so the author may have seen other values.")
	}
	if s.Redefined {
		notes = append(notes, "The projection was redefined or deleted since, so the author may have seen other values.")
	}
	if len(s.Missing) > 0 {
		notes = append(notes, "Your token may not read all that the author read. Missing permission: "+strings.Join(s.Missing, ", "))
	}
	return notes
}

// addCompensations adds the events that compensate the decided event to s. They have no index, so it scans the stream.
func (d *Decision) addCompensations(ctx context.Context, s *api.DecisionSummary) error {
	if d.event.ID == "" {
		return nil
	}
	scanBudget := newBudget(ctx)
	later := fsm.Selection{Filter: event.Filter{Stream: d.event.Stream}, After: d.event.Position}
	return d.view.Each(ctx, later, func(e *event.Event) (bool, error) {
		if scanBudget.isSpent() {
			s.CompensationsCapped = true
			s.Notes = append(s.Notes, fmt.Sprintf("The stream is long, so it was searched for compensations only up to position %d.", e.Position-1))
			return false, nil
		}
		scanBudget.scanned++
		if e.Compensates == d.event.ID {
			s.CompensatedBy = append(s.CompensatedBy, e.Position)
		}
		return len(s.CompensatedBy) < maxCompensations, nil
	})
}
