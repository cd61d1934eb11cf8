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

// checkAtomic returns an error if the cluster version does not support the given member of a request. Clients look for
// the quoted name in the message, which older nodes also use for an unknown member.
func (s *Service) checkAtomic(ctx context.Context, member string) error {
	if err := s.groups.CheckInForce(ctx); err != nil {
		return err
	}
	return s.Confirmed(ctx, func() error {
		if now := s.Reads.ClusterVersion(); now < event.ClusterVersionAtomicTimers {
			return request.Problemf(api.CodeInvalidRequest, "%q needs cluster version %d, and this cluster has version %d: see 'cairn cluster upgrade'",
				member, event.ClusterVersionAtomicTimers, now)
		}
		return nil
	})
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
	body.Due = t.Due.UnixNano()
	if c, err = work.TimerCommand(&t.Append, id, body); err == nil && t.Key != "" {
		c.Append.Events[0].Meta = t.When.form()
	}
	return c, err
}

// Attach adds timers to a, so that the cluster sets them if and only if it accepts a. All appends must already be
// validated and authorized.
func (s *Service) Attach(ctx context.Context, caller *access.Caller, a *event.Append, timers []Scheduled) error {
	if err := s.checkAtomic(ctx, "timers"); err != nil {
		return err
	}
	if slices.ContainsFunc(timers, func(t Scheduled) bool { return t.Key != "" }) { // another team may have just used the key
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
			c, err := s.command(caller, &timers[i], event.TimerSet{Attached: true}, isRetry)
			if err != nil {
				return s.ProblemAt(i, err)
			}
			events = append(events, c.Append.Events...)
		}
		return a.AttachTimers(events)
	})
}

// ProblemAt converts err to a problem that names the i-th timer of an append.
func (s *Service) ProblemAt(i int, err error) error {
	p := *s.ProblemOf(err)
	p.Detail = fmt.Sprintf("timers[%d]: %s", i, p.Detail)
	return &p
}

// Attached returns the timers that a committed append has set.
func (s *Service) Attached(ctx context.Context, o *event.Outcome) (all []api.TimerSet, err error) {
	if err := s.Reads.WaitPosition(ctx, o.Last); err != nil {
		return nil, err
	}
	v := s.Reads.View(0)
	defer v.Close()
	events, err := v.AttachedTimers(o.First)
	for i := 0; i < len(events) && err == nil; i += 2 {
		var body event.TimerSet
		err = json.Unmarshal(events[i].Data, &body)
		all = append(all, api.TimerSet{Timer: events[i].ID, At: time.Unix(0, body.Due).UTC()})
	}
	return all, err
}
