package removal

import (
	"cmp"
	"context"
	"slices"
	"time"

	"cairn/event"
	"cairn/feature/work/dispatch"
	"cairn/fsm"
	"cairn/fsm/group"
	"cairn/fsm/removed"
)

// ExpirySearch finds the streams that have expired under a rule. It reads each event of the category once, when the
// event reaches the rule's age; a stream has expired if that is its last event. Blocked streams are rechecked later. It
// is not safe for concurrent use.
//
// The state exists only in the leader's memory. A new leader resumes from the last checkpoint in the log
// (event.ExpiryPassed).
type ExpirySearch struct {
	Machine fsm.Reader
	Rule    removed.ExpiryRule

	read  uint64   // position up to which the category has been scanned
	more  bool     // later events may be old enough too
	due   []uint64 // last event position of each expired stream
	waits []uint64 // last event position of each expired stream blocked by a consumer group or timer
	timed timedStreams
}

const (
	// expiryReads is the maximum number of events scanned per batch.
	expiryReads = 20_000
	// ReasonTimer is the key in Waits for streams to which a timer will append. All other keys are names of groups.
	ReasonTimer = ""
)

// ExpiryStep is the result of one ExpirySearch.Next call.
type ExpiryStep struct {
	Free  []DeleteTarget // streams that can be deleted now
	Waits map[string]int // number of blocked streams, by group name or ReasonTimer
	More  bool           // more expired streams may remain
}

// Next returns the next batch of streams that have expired at log time now. It returns the same streams until they are
// deleted.
func (s *ExpirySearch) Next(ctx context.Context, now int64) (ExpiryStep, error) {
	v := s.Machine.View(0)
	defer v.Close()
	s.due = slices.DeleteFunc(s.due, v.Deleted)
	hasBacklog := len(s.due) > 0
	if !hasBacklog {
		if err := s.readDue(ctx, v, now); err != nil {
			return ExpiryStep{}, err
		}
	}

	chosen := s.due[:min(len(s.due), event.MaxDeletedStreams)]
	step, left, waits, err := s.classify(ctx, v, chosen)
	if err != nil {
		return ExpiryStep{}, err
	}
	s.due = append(left, s.due[len(chosen):]...)
	s.waits = append(s.waits, waits...)
	step.More = hasBacklog || s.more || len(s.due) > 0
	return step, nil
}

// Again makes Next recheck the blocked streams.
func (s *ExpirySearch) Again() {
	s.due = append(s.due, s.waits...)
	s.waits = nil
	s.timed = timedStreams{} // timers may have fired since the last check
}

// Passed returns the position up to which the search is finished. Every stream of the category whose last event is at or before it
// is deleted.
func (s *ExpirySearch) Passed() uint64 {
	passed := max(s.read, s.Rule.Passed)
	for _, all := range [][]uint64{s.due, s.waits} {
		if len(all) > 0 {
			passed = min(passed, slices.Min(all)-1)
		}
	}
	return passed
}

// readDue scans the next events that have reached the expiry age, and adds those that are last in their stream to
// s.due.
func (s *ExpirySearch) readDue(ctx context.Context, v *fsm.View, now int64) error {
	unexpiredFrom := now - int64(s.Rule.After) + 1
	before, err := firstSince(v, unexpiredFrom)
	s.read = max(s.read, s.Rule.Passed)
	s.more = false
	if err != nil || before <= s.read+1 {
		return err
	}

	events := 0
	last := map[string]uint64{} // caches each stream's last position, to save index lookups
	old := fsm.Selection{Filter: event.Filter{Category: s.Rule.Category}, After: s.read, Before: before}
	err = v.Each(ctx, old, func(e *event.Event) (bool, error) {
		if last[e.Stream] == 0 {
			head, err := v.Head(e.Stream)
			if err != nil {
				return false, err
			}
			last[e.Stream] = head.Last
		}
		if last[e.Stream] == e.Position {
			s.due = append(s.due, e.Position)
		}
		s.read = e.Position
		events++
		s.more = events == expiryReads || len(s.due) == event.MaxDeletedStreams
		return !s.more, nil
	})
	if err != nil {
		return err
	}
	if !s.more {
		s.read = before - 1
	}
	return nil
}

// firstSince returns the position of the first event that is not older than a time.
func firstSince(v *fsm.View, time int64) (uint64, error) {
	if time <= 0 {
		return 1, nil
	}
	position, err := v.Log().SeekTime(time)
	return min(position, v.Position()+1), err
}

// classify splits expired streams, identified by their last event positions in ends, into deletable and blocked ones.
// left holds the positions for step.Free, and waits those of the blocked streams.
func (s *ExpirySearch) classify(ctx context.Context, v *fsm.View, ends []uint64) (step ExpiryStep, left, waits []uint64, err error) {
	step.Waits = map[string]int{}
	if len(ends) == 0 {
		return step, nil, nil, nil
	}
	if err := s.timed.update(ctx, s.Machine, v, s.Rule.Category); err != nil {
		return step, nil, nil, err
	}

	var targets []DeleteTarget
	var positions []uint64 // last event position of each target
	for _, end := range ends {
		if v.Deleted(end) {
			continue
		}
		e, err := v.Event(end)
		if err != nil {
			return step, nil, nil, err
		}
		head, err := v.Head(e.Stream)
		switch {
		case err != nil:
			return step, nil, nil, err
		case head.Last != end: // the stream has a newer event, which a later scan will reach
		case s.timed.streams[e.Stream]:
			step.Waits[ReasonTimer]++
			waits = append(waits, end)
		default:
			targets = append(targets, DeleteTarget{Stream: e.Stream})
			positions = append(positions, end)
		}
	}

	blockingGroups, err := s.unsettled(ctx, targets)
	if err != nil {
		return step, nil, nil, err
	}

	needed := newNeededEvents(v, s.Machine)
	for i, t := range targets {
		group := blockingGroups[t.Stream]
		if group == "" {
			group, err = needed.groupNeeding(ctx, t.Stream)
			if err != nil {
				return step, nil, nil, err
			}
		}
		if group != "" {
			step.Waits[group]++
			waits = append(waits, positions[i])
			continue
		}
		step.Free = append(step.Free, t)
		left = append(left, positions[i])
	}
	return step, left, waits, nil
}

// unsettled returns the streams with events that a group has not settled yet, each with the name of one such group.
func (s *ExpirySearch) unsettled(ctx context.Context, targets []DeleteTarget) (map[string]string, error) {
	if len(targets) == 0 || s.Machine.Groups().Count() == 0 {
		return nil, nil
	}
	plan, err := PlanDeletion(ctx, s.Machine, targets...)
	if err != nil {
		return nil, err
	}
	all, err := plan.Positions()
	if err != nil {
		return nil, err
	}

	open := map[uint64]string{}
	err = dispatch.EachOpen(ctx, s.Machine, all, func(position uint64, group string) bool {
		open[position] = group
		return true
	})
	if err != nil || len(open) == 0 {
		return nil, err
	}

	streams := map[string]string{}
	for i := range plan.parts {
		for j := range plan.parts[i].Streams {
			d := &plan.parts[i].Streams[j]
			positions, err := d.Events()
			if err != nil {
				return nil, err
			}
			for _, position := range positions {
				group := open[position]
				if group != "" {
					streams[d.Stream] = group
					break
				}
			}
		}
	}
	return streams, nil
}

// timedStreams are the streams of a category to which timers will append.
type timedStreams struct {
	streams map[string]bool
	through uint64 // timers up to this position are included, even if they have since ended
}

// update adds the timers set since the previous call.
func (t *timedStreams) update(ctx context.Context, m fsm.Reader, v *fsm.View, category string) error {
	if !m.Groups().Timers() || t.streams != nil && t.through >= v.Position() {
		return nil
	}

	add := func(e *event.Event) (bool, error) {
		if e.Type != event.TypeTimerAppend || e.Erased {
			return true, nil
		}
		c, err := appendOfTimer(e)
		for i := range c.Append.Events {
			stream := c.Append.Events[i].Stream
			if event.Category(stream) == category {
				t.streams[stream] = true
			}
		}
		return true, cmp.Or(err, ctx.Err())
	}

	if t.streams == nil {
		t.streams = map[string]bool{}
		t.through = v.Position()
		current := m.View(0)
		defer current.Close()
		err := group.EachTimer(current.State(), 0, 0, func(position uint64, _ int64) (bool, error) {
			if position+1 > current.Position() { // the timer was set after the view was opened
				return true, ctx.Err()
			}
			e, err := current.Event(position + 1)
			if err != nil {
				return false, err
			}
			return add(&e)
		})
		if err != nil {
			t.streams = nil
		}
		return err
	}

	err := v.Each(ctx, fsm.Selection{Filter: event.Filter{Stream: event.StreamTimers}, After: t.through}, add)
	if err != nil {
		return err
	}
	t.through = v.Position()
	return nil
}

// ExpiryPassedCommand returns the command that checkpoints an expiry search.
func ExpiryPassedCommand(category string, through uint64) (event.Command, error) {
	return event.SystemCommand(event.StreamDeletions, event.TypeExpiryPassed, event.ExpiryPassed{Category: category, Through: through})
}

// Expiring summarizes the streams that have expired under a rule.
type Expiring struct {
	Streams int            // number of expired streams, including blocked ones
	Waits   map[string]int // number of blocked streams, by group name or ReasonTimer
	More    bool           // counting stopped at the time limit
}

// CountExpiring counts the streams that have expired at log time now. It stops early once patience has elapsed. It
// consumes the search, so do not call Next afterwards.
func (s *ExpirySearch) CountExpiring(ctx context.Context, now int64, patience time.Duration) (found Expiring, err error) {
	v := s.Machine.View(0)
	defer v.Close()
	found.Waits = map[string]int{}
	begun := time.Now()
	for {
		if err := s.readDue(ctx, v, now); err != nil {
			return found, err
		}
		step, left, waits, err := s.classify(ctx, v, s.due)
		if err != nil {
			return found, err
		}
		s.due = nil
		found.Streams += len(left) + len(waits)
		for reason, streams := range step.Waits {
			found.Waits[reason] += streams
		}
		if !s.more || time.Since(begun) > patience {
			found.More = s.more
			return found, nil
		}
	}
}

// ExpiryCommand returns the command that sets a category's expiry rule, or an *event.InvalidError if the category is
// invalid.
func ExpiryCommand(category string, after time.Duration) (event.Command, error) {
	if err := removed.CheckCategory(category); err != nil {
		return event.Command{}, err
	}
	return event.SystemCommand(event.StreamDeletions, event.TypeExpirySet, event.ExpirySet{
		Category: category, After: event.FormatExpiry(after),
	})
}

// ExpiryClockCommand returns the command that records the leader's clock. ran is how long the node has run since the
// previous record.
func ExpiryClockCommand(now int64, ran time.Duration) (event.Command, error) {
	return event.SystemCommand(event.StreamDeletions, event.TypeExpiryClock, event.ExpiryClock{
		Clock: time.Unix(0, now).UTC(), Ran: ran.Truncate(time.Millisecond).String(),
	})
}
