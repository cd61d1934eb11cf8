package timers

import (
	"bytes"
	"context"
	"reflect"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/work"
	"cairn/httpapi/request"
)

// Replace atomically cancels the pending timer id and sets next, which must already be validated and authorized. Its key
// must be derived from id, so that a retry finds the replacement.
func (s *Service) Replace(ctx context.Context, x *request.Exchange, id string, next *Scheduled) (api.TimerSet, error) {
	if err := s.checkVersion(ctx, "replaces", event.ClusterVersionAtomicTimers); err != nil {
		return api.TimerSet{}, err
	}
	old, err := s.timerWithID(ctx, x, id)
	if err != nil {
		return api.TimerSet{}, err
	}
	if old.Append != nil && work.WakesWorkflow(old.Append) {
		return api.TimerSet{}, request.Problemf(api.CodeInvalidRequest, "the timeout of a workflow's wait cannot be moved: use 'cairn workflow wake' to end the wait")
	}
	if old.Append != nil {
		for i, c := range next.Append.Conditions {
			next.Append.Conditions[i] = inherited(c, old.Append.Conditions)
		}
	}
	c, err := s.command(x.Caller, next, event.TimerSet{}, false)
	if err != nil {
		return api.TimerSet{}, err
	}
	cancel, err := work.EndTimerCommand(old.Position, event.TimerCancelled, "")
	if err != nil {
		return api.TimerSet{}, err
	}
	c.Append.Events = append(c.Append.Events, cancel.Append.Events...)
	switch o, err := s.Commit(ctx, c); {
	case o.Code == event.NotOpen:
		return api.TimerSet{}, errNotPending(id)
	case err != nil:
		return api.TimerSet{}, s.ChangeError(err)
	case o.Code == event.Accepted:
		return api.TimerSet{Timer: c.Append.Events[0].ID, At: next.Due.UTC()}, nil
	}
	t, err := work.TimerByID(s.Reads, c.Append.Events[0].ID)
	if err != nil {
		return api.TimerSet{}, err
	}
	if t.IsForeign(x.Caller.MayAppend) { // another team took the ID concurrently
		return s.Replace(ctx, x, id, next)
	}
	if t.Append != nil && old.Result != event.TimerCancelled {
		if err := s.keepOne(ctx, old, &t); err != nil {
			return api.TimerSet{}, err
		}
	}
	set := api.TimerSet{Timer: t.ID, At: time.Unix(0, t.Due).UTC()}
	if !s.repeats(next, &t) {
		return api.TimerSet{}, request.Problemf(api.CodeAlreadySettled, "timer %s was already replaced by %s (due at %s): use that ID",
			id, set.Timer, set.At.Format(time.RFC3339))
	}
	return set, nil
}

// inherited returns what the condition c means in the replacement of a timer with the conditions old. event.NoLaterEvents
// continues the old condition, because it would otherwise overlook an event that arrived just before the replacement.
func inherited(c event.Condition, old []event.Condition) event.Condition {
	if c.Kind != event.NoLaterEvents {
		return c
	}
	for _, o := range old {
		switch {
		case o.Stream != c.Stream, o.Kind == event.StreamExists:
		case o.Kind == event.NoLaterEvents: // the query may differ, for example after a type was renamed
			c.After = o.After
			return c
		case reflect.DeepEqual(o.Query, c.Query):
			return o
		}
	}
	return c
}

// latest follows the replacements of t and returns the last one, which may be t. It stops before another team's timer.
func (s *Service) latest(ctx context.Context, x *request.Exchange, t work.Timer) (work.Timer, error) {
	for t.ReplacedBy != "" {
		if err := ctx.Err(); err != nil {
			return t, err
		}
		next, err := work.TimerByID(s.Reads, t.ReplacedBy)
		if err != nil || next.IsForeign(x.Caller.MayAppend) {
			return t, err
		}
		t = next
	}
	return t, nil
}

// checkReplacement returns an error if the cancelled timer t has a replacement that is not cancelled. A release 0.6
// client cancels t whenever it repeats a move, and cancels the replacement if the answer is already-settled. A pending
// replacement is therefore left alone, and reported with another code.
func (s *Service) checkReplacement(ctx context.Context, x *request.Exchange, t work.Timer) error {
	if !s.hasTimeouts() {
		return nil
	}
	last, err := s.latest(ctx, x, t)
	switch {
	case err != nil || last.Result == event.TimerCancelled:
		return err
	case last.Result == "":
		return request.Problemf(api.CodeInvalidRequest, "timer %s was replaced by %s, which is still pending: cancel that ID", t.ID, last.ID)
	}
	return request.Problemf(api.CodeAlreadySettled, "timer %s was replaced by %s, which has ended already: it was %s", t.ID, last.ID, last.Result)
}

func errNotPending(id string) error {
	return request.Problemf(api.CodeAlreadySettled, "timer %s has finished, or was cancelled or erased: set a new timer instead", id)
}

// keepOne completes a call of a release 0.6 client, which sets the replacement and cancels the old timer in separate
// requests. If the old timer has finished in between, keepOne cancels the replacement and fails.
func (s *Service) keepOne(ctx context.Context, old work.Timer, replacement *work.Timer) error {
	err := s.Cancel(ctx, old.Position)
	if err == nil {
		err = s.AwaitCurrent(ctx)
	}
	if err == nil {
		old, err = work.TimerByID(s.Reads, old.ID)
	}
	if err != nil || old.Result == event.TimerCancelled {
		return err
	}
	if err := s.Cancel(ctx, replacement.Position); err != nil {
		return err
	}
	return errNotPending(old.ID)
}

// repeats reports whether r is a retry of the request that set the replacement t, and t was neither cancelled nor erased.
func (s *Service) repeats(r *Scheduled, t *work.Timer) bool {
	isComparable := t.Append != nil && !t.IsWiped()
	if !isComparable || t.Result == event.TimerCancelled || !s.sameEvents(t, r.Append.Events) {
		return false
	}
	sameDelay := r.When.At.IsZero() && (time.Duration(t.Due-t.Set)-r.When.In).Abs() < time.Minute
	return sameDelay || bytes.Equal(t.Requested, r.When.form())
}
