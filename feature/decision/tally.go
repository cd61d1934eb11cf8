package decision

import (
	"context"
	"errors"
	"slices"
	"strings"

	"cairn/client/api"
	"cairn/event"
)

// maxUndated is the number of deleted and wiped events that a tally holds in memory.
const maxUndated = 1 << 15

// tally counts the events that a decision read, by what has happened to them since.
//
// Only a removal after the decision makes a difference to what the author read. For some events, the view shows that they were
// removed but not when. add collects these, and flush dates them in batches by reading the removals from the log.
type tally struct {
	*Decision
	ctx     context.Context
	budget  budget
	counts  *api.DecisionSummary
	upcast  []string // the types with a newer schema
	undated []uint64 // deleted events, which the author read only if their deletion followed the decision
	wiped   []uint64 // erased events whose payloads this log never had, as after a restore

	hasVersions bool // a remaining event has a type with several schema versions
}

func (d *Decision) newTally(ctx context.Context, counts *api.DecisionSummary) *tally {
	upcast := slices.DeleteFunc(d.catalog.TypesChangedAfter(d.asOf), d.isMerelyRenamed)
	return &tally{Decision: d, ctx: ctx, budget: newBudget(ctx), counts: counts, upcast: upcast}
}

// isMerelyRenamed reports whether a type has several names, but the same values in all its schema versions.
func (d *Decision) isMerelyRenamed(typ string) bool {
	types := d.catalog.Types()
	names := types.Names(typ)
	for _, name := range names {
		for number := range types.Newest(name) {
			r := types.Registration(name, number+1)
			merges := r.Renamed != "" && !r.Continues // the schemas of the other type apply
			upcasts := r.Converts() && !r.KeepsData()
			downcasts := r.Downcast != "" && strings.TrimSpace(r.Downcast) != "data"
			if merges || upcasts || downcasts {
				return false
			}
		}
	}
	return len(names) > 1
}

// charge charges an event to the budget. It returns false once the budget is spent.
func (t *tally) charge() (more bool) {
	t.counts.CountCapped = t.budget.isSpent()
	t.budget.scanned++
	return !t.counts.CountCapped
}

// add counts a selected event. The counts are complete only after flush.
func (t *tally) add(e *event.Event) (more bool, err error) {
	more = t.charge()
	if !more {
		return false, nil
	}

	isDeleted := t.view.Deletions.Deleted(e.Position)
	isOfRow := t.record.row != rowKey{}
	if !isDeleted || isOfRow { // a row keeps the effects of truncated events, so their changes affect it too
		erasedAt, isErased := t.view.Erasures.FirstErasure(e.Position)
		if erasedAt > t.asOf {
			t.counts.Erased++
		} else if isErased && erasedAt == 0 {
			t.wiped = append(t.wiped, e.Position)
		} else if !isErased && slices.Contains(t.upcast, e.Type) {
			t.counts.Upcast++
		}
	}

	if isDeleted {
		t.undated = append(t.undated, e.Position)
	} else {
		t.counts.Count++
		t.hasVersions = t.hasVersions || !e.Erased && t.isVersioned(e.Type)
	}

	if len(t.undated)+len(t.wiped) < maxUndated {
		return true, nil
	}
	return true, t.flush()
}

// isVersioned reports whether clients can read different values of a type in its schema versions.
func (t *tally) isVersioned(typ string) bool {
	types := t.catalog.Types()
	renamed, _ := types.Renamed(typ)
	hasVersions := types.Newest(typ) > 1 || renamed != "" || types.Renaming(typ) != nil
	return hasVersions && !t.isMerelyRenamed(typ)
}

// flush counts the events that add could not date.
func (t *tally) flush() error { return errors.Join(t.flushWiped(), t.flushDeleted()) }

// flushWiped counts the wiped events that no erasure before the decision names.
func (t *tally) flushWiped() error {
	for part := range t.view.Erasures.PartsAfter(0) {
		if len(t.wiped) == 0 || part.Position > t.asOf {
			break
		}
		if err := t.ctx.Err(); err != nil {
			return err
		}
		e, err := t.view.Stored(part.Position)
		if err != nil {
			return err
		}
		erasure, err := event.DecodeErasure(&e)
		if err != nil {
			return err
		}
		t.wiped = slices.DeleteFunc(t.wiped, func(position uint64) bool {
			_, found := slices.BinarySearch(erasure.Positions, position)
			return found
		})
	}
	t.counts.Erased += uint64(len(t.wiped))
	t.wiped = t.wiped[:0]
	return nil
}

// flushDeleted counts the undated events that were deleted after the decision.
func (t *tally) flushDeleted() error {
	if len(t.undated) == 0 {
		return nil
	}
	slices.Sort(t.undated)
	err := t.eachLaterDeletion(func(deleted []uint64) {
		for _, position := range deleted {
			if _, found := slices.BinarySearch(t.undated, position); found {
				t.counts.Count++
				t.counts.Deleted++
			}
		}
	})
	t.undated = t.undated[:0]
	return err
}

// eachLaterDeletion calls visit with the events of each deletion that follows the decision. It reads them from the
// log, because the state machine remembers only recent ones.
func (t *tally) eachLaterDeletion(visit func(deleted []uint64)) error {
	deletions := t.view.Deletions
	for position, ok := deletions.Next(t.asOf + 1); ok; position, ok = deletions.Next(position + 1) {
		if err := t.ctx.Err(); err != nil {
			return err
		}
		e, err := t.view.Stored(position)
		if err != nil {
			return err
		}
		deletion, err := event.DecodeDeletion(&e)
		if err != nil {
			return err
		}
		for _, stream := range deletion.Streams {
			deleted, err := stream.Events()
			if err != nil {
				return err
			}
			visit(deleted)
		}
	}
	return nil
}
