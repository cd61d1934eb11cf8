package dispatch

import (
	"context"
	"encoding/json"
	"slices"

	"cairn/client/api"
	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/group"
)

// ParkedEvent is a dead-lettered event that an operator must retry or drop.
type ParkedEvent struct {
	group.Parked
	Stream, Type string
	Reason       string // the worker's reason or a lease expiry message; empty if missing or erased
	Erasure      string // ID of the erasure that removed the event's payload, if any
}

// Parked returns up to limit parked events of a consumer group after a position, in log order. A non-empty cause
// filters them by CauseOf. more is true if further events exist.
func Parked(ctx context.Context, m fsm.Reader, g *group.Group, cause string, after uint64, limit int) (all []ParkedEvent, more bool, err error) {
	wanted := func(reason string) bool { return cause == "" || CauseOf(reason) == cause }
	if cause == otherCauses {
		listed, err := Causes(ctx, m, g)
		if err != nil {
			return nil, false, err
		}
		wanted = func(reason string) bool {
			name := CauseOf(reason)
			return !slices.ContainsFunc(listed, func(c api.AttentionEntry) bool { return c.Cause == name })
		}
	}

	v := m.View(0)
	defer v.Close()
	err = eachParked(ctx, v, g, after, func(p group.Parked, reason string) (bool, error) {
		if !wanted(reason) {
			return true, nil
		}
		more = len(all) == limit
		if more {
			return false, nil
		}
		e, err := v.Event(p.Position)
		all = append(all, ParkedEvent{Parked: p, Stream: e.Stream, Type: e.Type, Reason: reason, Erasure: erasureOf(v, p.Position)})
		return true, err
	})
	return all, more, err
}

// erasureOf returns the ID of the first erasure of the event at position, or "" if there is none.
func erasureOf(v *fsm.View, position uint64) string {
	erasedAt, _ := v.Erasures.FirstErasure(position)
	if erasedAt > 0 {
		for part := range v.Erasures.PartsAfter(erasedAt - 1) {
			return part.ID
		}
	}
	return ""
}

// maxReasons limits the entries in the reason caches used while scanning parked events.
const maxReasons = 100

// eachParked calls f with the parked events of a group after a position, in order, and with their reasons, until it
// returns false.
func eachParked(ctx context.Context, v *fsm.View, g *group.Group, after uint64, f func(p group.Parked, reason string) (more bool, err error)) error {
	reasons := map[uint64]map[uint64]string{} // by position of the parking append, then of the parked event
	return group.EachParked(v.State(), g, after, func(p group.Parked) (bool, error) {
		if ctx.Err() != nil {
			return false, ctx.Err()
		}
		if p.By > v.Position() || v.Deleted(p.Position) { // parked after the view was opened, or deleted
			return true, nil
		}

		if reasons[p.By] == nil {
			if len(reasons) == maxReasons {
				clear(reasons)
			}
			var err error
			if reasons[p.By], err = reasonsOf(v, p.By); err != nil {
				return false, err
			}
		}
		defer delete(reasons[p.By], p.Position)
		return f(p, reasons[p.By][p.Position])
	})
}

// reasonsOf returns the failure reasons recorded by the settlement at position by, keyed by the failed event's
// position.
func reasonsOf(v *fsm.View, by uint64) (map[uint64]string, error) {
	first, err := v.Event(by)
	if err != nil {
		return nil, err
	}
	reasons, err := unanswered(&first)
	if err != nil {
		return reasons, err
	}

	// The workers' reasons follow the settlement in the same append.
	for i := uint64(1); i < uint64(first.AppendSize); i++ {
		e, err := v.Event(by + i)
		if err != nil {
			return reasons, err
		}
		if e.Type != event.TypeFailed || e.Erased {
			continue
		}
		var body event.Failed
		if err := json.Unmarshal(e.Data, &body); err != nil {
			return reasons, err
		}
		reasons[body.Position] = body.Reason
	}
	return reasons, nil
}

// unanswered returns reasons for the events that e parked because their last lease expired.
func unanswered(e *event.Event) (map[uint64]string, error) {
	all := map[uint64]string{}
	if e.Type != event.TypeSettled {
		return all, nil
	}
	var body event.Settled
	err := json.Unmarshal(e.Data, &body)
	for _, r := range body.Results {
		if r.Result == event.ResultExpired {
			all[r.Position] = "the worker did not answer before its lease ended"
		}
	}
	return all, err
}
