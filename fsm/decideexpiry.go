package fsm

import (
	"cmp"
	"errors"

	"cairn/event"
	"cairn/fsm/removed"
)

// Expiry returns the stream expiry rules as of the last applied entry, or nil if no rule was ever set.
func (m *Machine) Expiry() *removed.Expiry { return m.published.get().expiry }

// Resting reports whether consumer groups, timers or stream expiry are paused after a restore or recovery. They stay
// paused until an operator runs 'cairn resume'.
func (m *Machine) Resting() bool {
	now := m.published.get()
	return now.groups.StoppedByRestore() || now.expiry.StoppedByRestore()
}

// withGroups applies an event that changes the group registry. The events that pause and resume consumer groups after
// a restore also pause and resume stream expiry.
func (s *state) withGroups(e *event.Event) error {
	next, err := s.groups.With(e)
	if e.Type == event.TypeWorkResumed && s.expiry.StoppedByRestore() && errors.As(err, new(*event.Unchanged)) {
		next, err = s.groups, nil
	}
	if err != nil {
		return err
	}
	s.groups = next
	switch e.Type {
	case event.TypeLogRestored:
		s.expiry = s.expiry.WithStopped(true)
	case event.TypeWorkResumed:
		s.expiry = s.expiry.WithStopped(false)
	}
	return nil
}

// decideExpiry validates a stream expiry event and accepts it if it changes the expiry state.
func (d *decider) decideExpiry(c *event.Command, now int64) (event.Outcome, error) {
	e := &c.Append.Events[0]
	e.Position = d.next()
	e.Time = now
	e.ByNumber = c.Append.ByNumber
	if d.state.version < event.ClusterVersionSharedExpiry && isSharedExpiry(e) {
		return refused(TooOldToShareExpiry(d.state.version)), nil
	}
	next, err := d.state.expiry.With(e)
	if err != nil {
		return refused(err.Error()), nil //nolint:nilerror // the outcome reports the error to the proposer
	}
	if next == d.state.expiry {
		return event.Outcome{Code: event.Duplicate, Time: now}, nil
	}
	d.state.expiry = next
	return d.accept(c, now, nil)
}

// isSharedExpiry reports whether the expiry event e requires event.ClusterVersionSharedExpiry.
func isSharedExpiry(e *event.Event) (isShared bool) {
	body, _ := event.DecodeExpiry(e) // removed.Expiry.With rejects a malformed event
	switch b := body.(type) {
	case *event.ExpirySet:
		_, isShared = removed.SharedCategory(b.Category)
	case *event.ExpiryPassed:
		isShared = b.After != ""
	}
	return isShared
}

// TooOldToShareExpiry returns the reason why a cluster with an older version rejects an expiry rule for all tenants.
func TooOldToShareExpiry(version uint32) string {
	return versionNeeded("an expiry rule for all tenants needs", event.ClusterVersionSharedExpiry, version)
}

// checkExpired returns an *event.Refusal unless an expiry rule allows the streams in body to be deleted at time now.
// last is the position of the newest event in those streams.
func (d *decider) checkExpired(body *event.StreamsDeleted, last uint64, now int64) error {
	rule, ok := d.state.expiry.Rule(body.Expired)
	switch {
	case !ok:
		return event.Refuse("category %q has no expiry rule", body.Expired)
	case d.state.expiry.StoppedByRestore():
		return event.Refuse("the log was restored, and expiry is paused until you run 'cairn resume'")
	}
	for i := range body.Streams {
		stream := body.Streams[i].Stream
		governing, _ := d.state.expiry.Governing(event.Category(stream))
		if governing.Category != rule.Category {
			return event.Refuse("the expiry rule of %q does not govern stream %q", rule.Category, stream)
		}
	}
	e, err := d.stored(last)
	if err != nil || now-e.Time >= int64(rule.After) {
		return err
	}
	return event.RefuseForNow("a stream of category %q has received new events", rule.Category)
}

// newestEventPosition returns the position of the newest event in the streams of a deletion.
func (check *deletionCheck) newestEventPosition(body *event.StreamsDeleted) (last uint64, err error) {
	for i := range body.Streams {
		head, headErr := check.index.Head(body.Streams[i].Stream)
		last, err = max(last, head.Last), cmp.Or(err, headErr)
	}
	return last, err
}
