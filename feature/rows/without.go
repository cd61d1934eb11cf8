package rows

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"cairn/client/api"
	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/fold"
	"cairn/fsm/projection"
)

// Without describes how an erasure would affect projection rows.
type Without struct {
	// Stops lists the rows that would stop updating, because a remaining event cannot be applied without an erased one, newest first.
	Stops []api.StoppedRow
	// Removed are rows of projections with guards that would cease to exist.
	Removed []api.RemovedRow
	// MoreRemoved means that Removed may be incomplete.
	MoreRemoved bool
	// Changed is an example of a row that would still exist, with another state. It is nil if none was found.
	Changed *api.ChangedRow
}

// These constants limit the size of a Without result.
const (
	// MaxStops is the maximum length of Without.Stops.
	MaxStops = 10
	// maxRemoved is the maximum length of Without.Removed.
	maxRemoved = 20
	// maxExample is the maximum size in bytes of a state shown as an example.
	maxExample = 1_000
)

// TryWithout dry-runs an erasure on one projection, by recomputing the affected rows without the events at the given
// ascending positions. It returns t with its findings added, even on error. An inactive projection adds nothing.
func (rd *Reader) TryWithout(ctx context.Context, name string, without []uint64, t Without) (Without, error) {
	found, err := readRows(ctx, rd, name, rowScope{}, Moment{}, 0, func(r *generationReader) (*Without, error) {
		r.without = without
		found := t
		return &found, r.tryRows(ctx, &found)
	})
	var building *BuildingError
	if errors.As(err, &building) || errors.Is(err, ErrNoProjection) {
		err = nil
	}
	if found == nil { // no reader could be opened; the result still includes t
		found = &t
	}
	return *found, err
}

// tryRows is Reader.TryWithout for one generation.
func (r *generationReader) tryRows(ctx context.Context, findings *Without) error {
	tried := map[string]bool{}
	for _, position := range slices.Backward(r.without) {
		if ctx.Err() != nil || len(findings.Stops) == MaxStops {
			break
		}
		e, err := r.view.Event(position)
		if errors.Is(err, fsm.ErrDeleted) { // the generation was defined after the deletion, and has never applied the event
			continue
		}
		if err != nil {
			return err
		}
		if !r.gen.Matches(&e) {
			continue
		}
		folded, err := r.asFolded(&e)
		if err != nil && !errors.Is(err, ErrDeletedPast) { // a row that was removed with its stream cannot change
			return err
		}
		if folded == nil {
			continue
		}

		for _, key := range r.catalog.KeysOf(r.gen, folded) {
			if tried[key] || ctx.Err() != nil || len(findings.Stops) == MaxStops {
				continue
			}
			tried[key] = true
			if err := r.tryRow(ctx, key, findings); err != nil {
				return err
			}
		}
	}
	return nil
}

// tryRow folds one row without the erased events.
func (r *generationReader) tryRow(ctx context.Context, key string, findings *Without) error {
	stored, err := r.find(key)
	if err != nil || newest(&stored.Row) == 0 || stored.Row.Failed != nil {
		return err
	}

	deleted, err := r.deletedAt(key, 0, newestEnd) // the row of a recreated stream begins after the last deletion
	if err != nil {
		return err
	}
	row := projection.Row{Last: deleted}
	if err := r.replay(ctx, key, &row, deleted, r.view.Position(), func(*event.Event) bool { return true }); err != nil {
		return err
	}

	switch {
	case row.Failed != nil:
		failed := api.FailedRow{Key: key, Position: row.Failed.Position, Reason: row.Failed.Reason}
		findings.Stops = append(findings.Stops, api.StoppedRow{Projection: r.gen.Name, Guarding: r.gen.Guarding(), FailedRow: failed})
	case fold.Exists(&stored.Row) && !fold.Exists(&row) && r.gen.Guarding():
		findings.addRemoved(api.RemovedRow{Projection: r.gen.Name, Key: key})
	case findings.Changed == nil && fold.Exists(&stored.Row) && r.isExample(key, &stored.Row, &row):
		findings.Changed = &api.ChangedRow{Projection: r.gen.Name, Key: key, Before: stored.Row.State, After: row.State}
	}
	return nil
}

func (findings *Without) addRemoved(row api.RemovedRow) {
	if len(findings.Removed) == maxRemoved {
		findings.MoreRemoved = true
		return
	}
	findings.Removed = append(findings.Removed, row)
}

// isExample reports whether a row is a suitable example of the erasure's effect. recomputed is the row without the erased events.
func (r *generationReader) isExample(key string, stored, recomputed *projection.Row) bool {
	if _, stale := r.stale.firstErased(key); stale { // the stored row still has data of an earlier erasure
		return false
	}
	// The two states are comparable only if neither includes events after the position being read.
	sameEvents := max(stored.Last, recomputed.Last) <= r.moment.position
	changed := fold.Exists(recomputed) && !bytes.Equal(stored.State, recomputed.State)
	return sameEvents && changed && max(len(stored.State), len(recomputed.State)) <= maxExample
}
