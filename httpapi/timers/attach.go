package timers

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/work"
	"cairn/fsm/access"
	"cairn/httpapi/request"
)

// Scheduled is a request for a timer.
type Scheduled struct {
	Append event.Append
	When   *Moment
	Due    time.Time // the result of When.Due
	Key    string    // optional; determines the timer's ID
}

// checkVersion returns an error if the cluster version does not support the given member of a request. Clients look for
// the quoted name in the message, which older nodes also use for an unknown member.
func (s *Service) checkVersion(ctx context.Context, member string, needs uint32) error {
	if err := s.groups.CheckInForce(ctx); err != nil {
		return err
	}
	return s.Confirmed(ctx, func() error {
		if now := s.Reads.ClusterVersion(); now < needs {
			return request.Problemf(api.CodeInvalidRequest, "%q needs cluster version %d, and this cluster has version %d: see 'cairn cluster upgrade'",
				member, needs, now)
		}
		return nil
	})
}

// hasTimeouts reports whether the rules of event.ClusterVersionTimeouts apply. Until then, nodes of all releases must
// answer a request alike.
func (s *Service) hasTimeouts() bool { return s.Reads.ClusterVersion() >= event.ClusterVersionTimeouts }

// CheckConditions returns an error if the cluster version does not support one of a timer's conditions.
func (s *Service) CheckConditions(ctx context.Context, conditions []event.Condition) error {
	if !slices.ContainsFunc(conditions, func(c event.Condition) bool { return c.Kind == event.NoLaterEvents }) {
		return nil
	}
	return s.checkVersion(ctx, "no_later_events", event.ClusterVersionTimeouts)
}

// checkIDs returns an error if other events already have the IDs that the client chose for those of t, which could then
// never fire. A workflow's timeout is exempt, because the workflow may have been woken while it was setting the timer.
func (s *Service) checkIDs(t *Scheduled) error {
	if work.WakesWorkflow(&t.Append) || !s.hasTimeouts() {
		return nil
	}
	v := s.Reads.View(0)
	defer v.Close()
	o, err := v.Repeated(&t.Append, s.Reads.ClusterVersion())
	if err != nil || o == nil || o.OK() && !o.Deleted {
		return err
	}
	ids, err := v.Reused(&event.Append{Events: work.WithoutDerivedIDs(t.Append.Events, t.Key)}, s.Reads.ClusterVersion())
	for _, id := range ids {
		if id.Position > 0 {
			return errIDTaken(id)
		}
	}
	return err
}

// checkOwnIDs is like checkIDs for the events of the append a, which sets t.
func checkOwnIDs(t *Scheduled, a *event.Append) error {
	chosen := map[event.IDAt]bool{}
	for _, e := range work.WithoutDerivedIDs(t.Append.Events, t.Key) {
		chosen[event.IDAt{ID: e.ID, Stream: e.Stream}] = e.IDChosen
	}
	for i := range a.Events {
		if id := (event.IDAt{ID: a.Events[i].ID, Stream: a.Events[i].Stream}); chosen[id] {
			return errIDTaken(id)
		}
	}
	return nil
}

func errIDTaken(id event.IDAt) error {
	return request.Problemf(api.CodeIDReused, "another event of stream %q has the ID %q, so the timer would never fire: use another ID, or none", id.Stream, id.ID)
}

// command returns the command that sets the timer t. body has the properties other than the due time. If isRetry is true,
// the command will not be accepted, so it need not satisfy the current schemas.
func (s *Service) command(caller *access.Caller, t *Scheduled, body event.TimerSet, isRetry bool) (c event.Command, err error) {
	id, exists := "", false
	if t.Key != "" {
		if id, exists, err = work.TimerID(s.Reads, t.Key, caller.MayAppend); err != nil {
			return c, err
		}
	}
	refusal, err := s.Reads.Check(&t.Append)
	if err != nil {
		return c, err
	}
	if refusal != nil && !exists && !isRetry {
		return c, request.OutcomeProblem(refusal, len(t.Append.Events), http.StatusConflict)
	}
	if !exists && !isRetry {
		if err := s.checkIDs(t); err != nil {
			return c, err
		}
	}
	body.Due = t.Due.UnixNano()
	if c, err = work.TimerCommand(&t.Append, id, body); err == nil && t.Key != "" {
		c.Append.Events[0].Meta = t.When.form()
	}
	return c, err
}

// Attach adds timers and the cancellation of others to a, so that they take effect if and only if the cluster accepts a.
// All appends must already be validated and authorized.
func (s *Service) Attach(ctx context.Context, x *request.Exchange, a *event.Append, timers []Scheduled, cancels []string) error {
	member, needs := "timers", uint32(event.ClusterVersionAtomicTimers)
	if len(cancels) > 0 {
		member, needs = "cancel_timers", event.ClusterVersionTimeouts
	}
	if err := s.checkVersion(ctx, member, needs); err != nil {
		return err
	}
	// This node may not have applied the timer to cancel yet, or another team's timer with the same key.
	if len(cancels) > 0 || slices.ContainsFunc(timers, func(t Scheduled) bool { return t.Key != "" }) {
		if err := s.AwaitCurrent(ctx); err != nil {
			return err
		}
	}
	return s.Confirmed(ctx, func() error {
		v := s.Reads.View(0)
		ids, err := v.Reused(a, s.Reads.ClusterVersion())
		v.Close()
		if err != nil {
			return err
		}
		isRetry := slices.ContainsFunc(ids, func(id event.IDAt) bool { return id.Position > 0 })
		var events []event.Event
		for i := range timers {
			c, err := s.command(x.Caller, &timers[i], event.TimerSet{Attached: true}, isRetry)
			if err == nil && !isRetry && s.hasTimeouts() {
				err = checkOwnIDs(&timers[i], a)
			}
			if err != nil {
				return s.ProblemAt(i, err)
			}
			events = append(events, c.Append.Events...)
		}
		ends, err := s.cancellations(ctx, x, cancels)
		if err != nil || len(events)+len(ends) == 0 {
			return err
		}
		return a.AttachTimers(append(events, ends...))
	})
}

// cancellations returns the events that cancel the caller's timers with the given IDs, or their replacements. It skips
// the timers that cannot fire anyway.
func (s *Service) cancellations(ctx context.Context, x *request.Exchange, ids []string) (events []event.Event, err error) {
	seen := map[uint64]bool{}
	for i, id := range ids {
		t, err := s.ownTimer(x, id)
		if err == nil {
			t, err = s.latest(ctx, x, t)
		}
		switch {
		case request.IsNotFound(err):
			continue
		case err != nil:
			return nil, err
		case t.Result != "", t.Append == nil, seen[t.Position]:
			continue
		case work.WakesWorkflow(t.Append):
			return nil, request.Problemf(api.CodeInvalidRequest, "cancel_timers[%d]: is the timeout of a workflow's wait: use 'cairn process wake' to end the wait", i)
		}
		if err := mayChange(x, &t); err != nil {
			return nil, err
		}
		seen[t.Position] = true
		end := work.Ending{TimerEnded: event.TimerEnded{Position: t.Position, Result: event.TimerCancelled, Attached: true}}
		c, err := end.Command()
		if err != nil {
			return nil, err
		}
		events = append(events, c.Append.Events...)
	}
	return events, nil
}

// ProblemAt converts err to a problem that names the i-th timer of an append.
func (s *Service) ProblemAt(i int, err error) error {
	p := *s.ProblemOf(err)
	p.Detail = fmt.Sprintf("timers[%d]: %s", i, p.Detail)
	return &p
}

// Changes lists the timers that an append has set and cancelled, as in its response.
type Changes struct {
	Set       []api.TimerSet `json:"timers,omitzero"`
	Cancelled []string       `json:"cancelled_timers,omitzero"`
}

// Attached returns the changes that a committed append has made to timers.
func (s *Service) Attached(ctx context.Context, o *event.Outcome) (changes Changes, err error) {
	if err := s.Reads.WaitPosition(ctx, o.Last); err != nil {
		return changes, err
	}
	v := s.Reads.View(0)
	defer v.Close()
	events, err := v.AttachedTimers(o.First)
	for _, e := range events {
		switch e.Type {
		case event.TypeTimerSet:
			var body event.TimerSet
			if err := json.Unmarshal(e.Data, &body); err != nil {
				return changes, err
			}
			changes.Set = append(changes.Set, api.TimerSet{Timer: e.ID, At: time.Unix(0, body.Due).UTC()})
		case event.TypeTimerEnded:
			var body event.TimerEnded
			if err := json.Unmarshal(e.Data, &body); err != nil {
				return changes, err
			}
			set, err := v.Stored(body.Position)
			if err != nil {
				return changes, err
			}
			changes.Cancelled = append(changes.Cancelled, set.ID)
		}
	}
	return changes, err
}
