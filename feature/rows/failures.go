package rows

import (
	"errors"
	"slices"

	"cairn/client/api"
	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/fold"
	"cairn/fsm/index"
	"cairn/fsm/projection"
)

// Failures returns up to limit errors from applying events to a projection build, and their total number, counted up to 1,000. unkeyed is
// the number of failed events for which no row key could be computed.
func Failures(m fsm.Reader, g *projection.Generation, limit int) (first []api.FailedRow, total, unkeyed int, err error) {
	v := m.View(0)
	defer v.Close()
	all, err := fold.NewReader(v.State(), g).Failures()
	if err != nil {
		return nil, 0, 0, asMachineError(err)
	}
	erasures := m.Erasures() // omit failures of erased events, because the reason may quote the payload
	all = slices.DeleteFunc(all, func(f fold.Failure) bool { return erasures.Erased(f.Position) })
	for i, f := range all {
		if f.Key == "" {
			unkeyed++
		}
		if i < limit {
			first = append(first, api.FailedRow{Position: f.Position, Key: f.Key, Reason: f.Reason})
		}
	}
	return first, len(all), unkeyed, nil
}

// HasFailed reports whether the projection build g has already stored this failure, either in the row, which then no longer updates, or
// separately if no row key could be computed for the event.
func HasFailed(v *fsm.View, g *projection.Generation, f *api.FailedRow) (bool, error) {
	stored := fold.NewReader(v.State(), g)
	if f.Key == "" {
		failure, err := stored.FailureAt(f.Position)
		return failure != nil, err
	}
	row, err := stored.Row(f.Key)
	return row.Failed != nil, err
}

// Blocked returns why g cannot be activated, or nil. The result may change until g has caught up with the log.
func Blocked(m fsm.Reader, g *projection.Generation) (*fold.BlockedError, error) {
	if g.Live > 0 || m.ClusterVersion() < event.ClusterVersionBlocked {
		return nil, nil
	}
	v := m.View(0)
	defer v.Close()
	live, _ := m.Catalog().Find(g.Name)
	blocked, err := fold.IsBlocked(v.State(), live, g)
	if err != nil || !blocked {
		return nil, asMachineError(err)
	}
	first, err := fold.FirstUnkeyed(v.State(), g)
	if err == nil && m.Erasures().Erased(first.Position) {
		first.Reason = "it was erased since" // the reason may quote the payload
	}
	return first, err
}

// asMachineError maps index.ErrClosed to fsm.ErrClosed, which makes the client try another node. Use it only for reads:
// fsm.ErrClosed also guarantees that nothing was written, but a write can encounter a closed index after it has
// committed.
func asMachineError(err error) error {
	if errors.Is(err, index.ErrClosed) {
		return fsm.ErrClosed
	}
	return err
}
