package work

import (
	"context"
	"fmt"
	"slices"
	"time"

	"cairn/event"
	"cairn/feature/work/dispatch"
	"cairn/fsm/access"
	"cairn/fsm/group"
)

const (
	// MaxEvents is the maximum number of events per lease, and of results per settlement.
	MaxEvents = 1_000
	// releaseTimeout limits the command that Release commits.
	releaseTimeout = 10 * time.Second
)

// SetKeys fills in each result's ordering key, and returns system events that record the failure reasons.
func (s *Groups) SetKeys(g *group.Group, results []event.Result, reasonOf func(i int) string) (failed []event.Event, err error) {
	v := s.Reads.View(0).WithDeleted()
	defer v.Close()
	for i := range results {
		if results[i].Position == 0 || results[i].Position > v.Position() {
			continue // an event that does not exist cannot be leased, parked or delayed
		}
		e, err := v.Event(results[i].Position)
		if err != nil {
			return nil, err
		}
		results[i].Key = g.IDOf(&e).Key

		reason := reasonOf(i)
		if reason == "" {
			continue
		}
		command, err := event.SystemCommand(event.StreamGroupPrefix+g.Name, event.TypeFailed, event.Failed{Position: e.Position, Reason: reason})
		if err != nil {
			return nil, err
		}
		failure := command.Append.Events[0]
		failure.CausationID = e.ID
		failure.CorrelationID = e.CorrelationID
		failed = append(failed, failure)
	}
	return failed, nil
}

// Settle commits a worker's results and returns the status of each.
func (s *Groups) Settle(ctx context.Context, g *group.Group, worker string, results []event.Result, failed []event.Event) ([]event.SettleStatus, error) {
	if s.Reads.ClusterVersion() < event.ClusterVersionRedelivered {
		for i := range results {
			results[i].Begun = nil // older nodes do not support this field
		}
	}

	c, err := event.SystemCommand(event.StreamGroupPrefix+g.Name, event.TypeSettled, event.Settled{Begin: g.Begin, Worker: worker, Results: results})
	if err != nil {
		return nil, err
	}
	c.Append.Events = append(c.Append.Events, failed...)

	o, err := s.Commit(ctx, c)
	if o.Code == event.NotOpen {
		err = nil
	}
	if err == nil && len(o.Settled()) != len(results) {
		err = fmt.Errorf("%d results were decided, not %d", len(o.Settled()), len(results))
	}
	return o.Settled(), err
}

// Release releases leased events that did not reach their worker, so that they are redelivered without waiting for
// the lease to expire.
func (s *Groups) Release(ctx context.Context, g *group.Group, results []event.Result) {
	if len(results) == 0 {
		return
	}
	ctx = access.With(context.WithoutCancel(ctx), access.Anybody) // act as the server, because the caller's token may no longer be valid
	ctx, cancel := context.WithTimeout(ctx, releaseTimeout)
	defer cancel()
	if _, err := s.Settle(ctx, g, "", results, nil); err != nil {
		s.Logger.Info("could not release leased events", "group", g.Name, "error", err)
	}
}

// Decide redelivers parked or delayed events (result is event.ResultRedo) or drops parked events (event.ResultDrop). It
// returns how many were affected.
func (s *Groups) Decide(ctx context.Context, g *group.Group, positions []uint64, result string) (n int, err error) {
	for chunk := range slices.Chunk(positions, MaxEvents) {
		results := make([]event.Result, len(chunk))
		for i, position := range chunk {
			results[i] = event.Result{Position: position, Result: result}
		}
		if _, err := s.SetKeys(g, results, func(int) string { return "" }); err != nil {
			return n, err
		}
		statuses, err := s.Settle(ctx, g, "", results, nil)
		if err != nil {
			return n, err
		}
		for i, status := range statuses {
			if status == event.SettleOK && !s.Reads.Deletions().Deleted(chunk[i]) { // a deleted event is neither listed nor delivered
				n++
			}
		}
	}
	return n, nil
}

// WithoutParkedAfter returns positions without the events of g that were parked after the position limit.
func (s *Groups) WithoutParkedAfter(g *group.Group, positions []uint64, limit uint64) (kept []uint64, err error) {
	v := s.Reads.View(0)
	defer v.Close()
	for _, position := range positions {
		isNewer := false
		err := group.EachParked(v.State(), g, max(position, 1)-1, func(p group.Parked) (bool, error) {
			isNewer = p.Position == position && p.By > limit
			return false, nil
		})
		if err != nil {
			return nil, err
		}
		if !isNewer {
			kept = append(kept, position)
		}
	}
	return kept, nil
}

// EachParked calls visit with batches of the positions of g's parked events, followed by its delayed events if delayed
// is true. An event that is parked again during the iteration is not repeated.
func (s *Groups) EachParked(ctx context.Context, g *group.Group, delayed bool, visit func(positions []uint64) error) error {
	after := uint64(0)
	visited := map[uint64]bool{} // delayed events already visited, in case a worker delays them again
	nextChunk := func() (chunk []uint64, err error) {
		v := s.Reads.View(0)
		defer v.Close()
		err = group.EachParked(v.State(), g, after, func(p group.Parked) (bool, error) {
			chunk = append(chunk, p.Position)
			after = p.Position
			return len(chunk) < MaxEvents, nil
		})
		if len(chunk) > 0 || err != nil || !delayed {
			return chunk, err
		}

		all, err := dispatch.Delayed(ctx, s.Reads, g, s.LogTime(), MaxEvents+len(visited))
		for i := range all {
			position := all[i].Position
			if !visited[position] && len(chunk) < MaxEvents {
				chunk = append(chunk, position)
				visited[position] = true
			}
		}
		return chunk, err
	}

	for {
		chunk, err := nextChunk()
		if err != nil || len(chunk) == 0 {
			return err
		}
		if err := visit(chunk); err != nil {
			return err
		}
	}
}
