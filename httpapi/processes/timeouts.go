package processes

import (
	"context"
	"slices"
	"time"

	"cairn/event"
	"cairn/feature/process"
	"cairn/feature/work"
	"cairn/httpapi/request"
	"cairn/httpapi/timers"
	"cairn/internal/idempotency"
)

// attachesTimers reports whether a wait's timer changes in the same commit as its workflow, which saves a round trip.
func (l *nodeLog) attachesTimers() bool { return l.ClusterVersion() >= event.ClusterVersionTimeouts }

// PrepareTimer returns when the timer that wakes a waiting workflow is due. It also returns the timer if the caller must
// still set it with its append. That result is nil if the timer exists already, or if the cluster version requires a
// separate commit, which PrepareTimer then makes.
func (l *nodeLog) PrepareTimer(ctx context.Context, t process.Timer) (time.Time, *process.Timer, error) {
	existing, err := work.TimerByID(l.Reads, idempotency.ID(t.Key, 0))
	switch {
	case err == nil && (existing.Result == "" || existing.First > 0):
		return time.Unix(0, existing.Due).UTC(), nil, nil
	case err == nil: // the existing timer ended without appending, so create another under a new key
		t.Key += "+"
		return l.PrepareTimer(ctx, t)
	case !request.IsNotFound(err):
		return t.At, nil, err
	}
	s := scheduled(&t)
	if !l.attachesTimers() {
		set, err := l.appends.SetTimer(ctx, l.x, &s.Append, s.When, s.Key)
		return set.At, nil, l.asRefusal(err)
	}
	t.At, err = s.When.Due(time.Unix(0, l.Now()))
	return t.At.UTC(), &t, l.asRefusal(err)
}

func scheduled(t *process.Timer) timers.Scheduled {
	return timers.Scheduled{Append: event.Append{Events: []event.Event{t.Woken}}, When: &timers.Moment{At: t.At}, Key: t.Key, OfWorkflow: true}
}

// asRefusal returns a *process.Refusal if err is a permanent rejection, and otherwise err.
func (l *nodeLog) asRefusal(err error) error {
	if refusal := l.refusal(err); refusal != nil {
		return refusal
	}
	return err
}

// attachment returns the changes that can commit together with an append.
func (l *nodeLog) attachment(changes process.TimerChanges) (attached timers.Attachment, err error) {
	if changes.Set != nil {
		attached.Set = []timers.Scheduled{scheduled(changes.Set)}
	}
	if changes.Cancel != "" && l.attachesTimers() {
		attached.Timeout, err = l.pendingTimer(changes.Cancel)
	}
	return attached, err
}

// pendingTimer returns the position of the pending timer of a wait, or 0. A worker may cancel no other timer.
func (l *nodeLog) pendingTimer(key string) (uint64, error) {
	t, err := work.TimerByID(l.Reads, idempotency.ID(key, 0))
	if request.IsNotFound(err) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}

	isPending := t.Result == "" && t.Append != nil
	wakes := func(e event.Event) bool { return e.Stream == l.Group.Name && e.ID == key }
	if !isPending || !slices.ContainsFunc(t.Append.Events, wakes) {
		return 0, nil
	}
	return t.Position, nil
}

func (l *nodeLog) CancelTimer(ctx context.Context, key string) {
	position, err := l.pendingTimer(key)
	if position > 0 {
		err = l.timers.Cancel(ctx, position)
	}
	if err != nil {
		l.Logger.Info("could not cancel a workflow's timer", "group", l.Group.Name, "error", err)
	}
}
