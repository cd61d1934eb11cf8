package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"cairn/client/api"
	"cairn/event"
)

// dueTolerance allows for clock skew and commit latency when due times are compared.
const dueTolerance = time.Minute

// RescheduleTimer replaces the timer id with a new one, as set by [Client.AppendAt]. Use the returned ID for the next change.
// a.Key must be empty: the key is derived from id, so a timer has at most one replacement, even with concurrent calls.
// If the old timer has finished, was cancelled or erased, or has a different replacement, the error satisfies
// [IsAlreadySettled].
//
// The replacement is atomic, and the call is safe to repeat. Below cluster version 9 it takes several requests, so both
// timers may be pending until an interrupted call is repeated.
func (c *Client) RescheduleTimer(ctx context.Context, id string, at time.Time, a event.Append) (TimerSet, error) {
	if a.Key != "" {
		return TimerSet{}, invalidRequest("omit the key: rescheduling derives it from the ID of the old timer")
	}
	a.Key = api.DerivedID("", id, "reschedule", 0)
	set, err := c.setTimer(ctx, "at", at.UTC().Format(time.RFC3339Nano), id, a)
	if p, ok := errors.AsType[*Problem](err); ok && p.Code == CodeInvalidRequest && strings.Contains(p.Detail, `"replaces"`) {
		return c.rescheduleInSteps(ctx, id, at, a)
	}
	return set, err
}

// rescheduleInSteps sets the new timer and then cancels the old one, for clusters that cannot do both atomically.
func (c *Client) rescheduleInSteps(ctx context.Context, id string, at time.Time, a event.Append) (TimerSet, error) {
	newID := a.Key + "/0" // the timer ID that follows from the key
	old, err := c.Timer(ctx, id)
	if err != nil {
		return TimerSet{}, err
	}
	if timerState(&old) != api.TimerWaiting {
		// A repeated call may continue, because its replacement already exists.
		_, err := c.Timer(ctx, newID)
		if IsNotFound(err) {
			return TimerSet{}, alreadySettled("timer %s was %s: set a new timer instead", id, timerState(&old))
		}
		if err != nil {
			return TimerSet{}, err
		}
	}

	set, err := c.AppendAt(ctx, at, a)
	// If another call set the replacement, it may have been interrupted, so the old timer is still cancelled below.
	superseded := IsIDReused(err) || IsAlreadySettled(err)
	if err != nil && !superseded {
		return TimerSet{}, err
	}
	if err := c.cancelReplaced(ctx, id, newID); err != nil {
		return TimerSet{}, err
	}

	stored, err := c.Timer(ctx, newID)
	if err != nil {
		return TimerSet{}, err
	}
	overdue := at.Before(stored.At) && stored.At.Sub(stored.Set) < dueTolerance // a node replaces a past date with the current time
	sameTime := at.Equal(stored.At) || overdue
	if superseded || len(stored.Events) == 0 || !sameTime {
		return TimerSet{}, alreadySettled("timer %s was already replaced by %s (%s, due at %s): use that ID",
			id, newID, timerState(&stored), stored.At.Format(time.RFC3339))
	}
	return set, nil
}

// cancelReplaced cancels the timer id. If that has finished in the meantime, it cancels the replacement and fails.
func (c *Client) cancelReplaced(ctx context.Context, id, newID string) error {
	_, err := c.CancelTimer(ctx, id)
	if IsAlreadySettled(err) {
		if _, err := c.CancelTimer(ctx, newID); err != nil {
			return fmt.Errorf("timer %s has finished; cancel its replacement %s: %w", id, newID, err)
		}
	}
	return err
}

// timerState describes a timer. An erased timer stays pending until it is due, but has no events.
func timerState(t *Timer) string {
	if t.State == api.TimerWaiting && len(t.Events) == 0 {
		return "erased or is unreadable with this token"
	}
	return t.State
}

func alreadySettled(format string, args ...any) error {
	return &Problem{Type: CodePrefix + CodeAlreadySettled, Code: CodeAlreadySettled, Status: http.StatusConflict,
		Detail: fmt.Sprintf(format, args...)}
}
