package removal

import (
	"context"
	"slices"
	"time"

	"cairn/event"
	"cairn/feature/work/dispatch"
	"cairn/fsm"
	"cairn/fsm/removed"
)

// ExpirySearches holds one ExpirySearch for each retention period. It is not safe for concurrent use.
type ExpirySearches struct {
	Machine fsm.Reader

	lastChange uint64 // the removed.Expiry.LastChange of the rules in searches
	searches   map[time.Duration]*ExpirySearch
}

// Current returns the searches for the current rules. A search keeps its progress for the rules that have not changed.
func (s *ExpirySearches) Current() map[time.Duration]*ExpirySearch {
	expiry := s.Machine.Expiry()
	if expiry.LastChange() == s.lastChange {
		return s.searches
	}

	byPeriod := map[time.Duration][]removed.ExpiryRule{}
	for _, rule := range expiry.Rules() {
		byPeriod[rule.After] = append(byPeriod[rule.After], rule)
	}
	searches := make(map[time.Duration]*ExpirySearch, len(byPeriod))
	for after, rules := range byPeriod {
		search := s.searches[after]
		if search == nil {
			search = &ExpirySearch{machine: s.Machine, after: after}
		}
		search.addBlocked(expiry.Waiting(after)) // a new rule resumes from a checkpoint that another leader may have written
		search.scan.setRules(expiry, rules)
		searches[after] = search
	}
	s.searches = searches
	s.lastChange = expiry.LastChange()
	return searches
}

// addBlocked adds the streams that a checkpoint has passed although they were blocked, unless the search has them.
func (s *ExpirySearch) addBlocked(positions []uint64) {
	known := slices.Concat(s.due, s.waits)
	slices.Sort(known)
	for _, position := range positions {
		if _, isKnown := slices.BinarySearch(known, position); !isKnown {
			s.due = append(s.due, position)
		}
	}
}

// ExpirySearch finds the streams that have expired under the rules of one retention period. It reads each of their events
// once, when the event reaches that age; a stream has expired if that is its last event. Blocked streams are rechecked
// later. It is not safe for concurrent use.
//
// The state exists only in the leader's memory. A new leader resumes from the last checkpoint in the log
// (event.ExpiryPassed).
type ExpirySearch struct {
	machine fsm.Reader
	after   time.Duration

	scan       expiryScan
	eventsRead int      // events of the rules' categories that were read since the last checkpoint
	due        []uint64 // last event position of each expired stream
	waits      []uint64 // last event position of each expired stream blocked by a consumer group or timer

	isRechecking bool          // due holds streams that Again has moved there
	recheckTime  time.Duration // how long the current recheck has searched
	recheckAt    time.Time     // the earliest start of the next recheck
}

// NewExpirySearch returns a search for one rule, which need not have been set.
func NewExpirySearch(m fsm.Reader, rule removed.ExpiryRule) *ExpirySearch {
	expiry := m.Expiry()
	s := &ExpirySearch{machine: m, after: rule.After}
	s.scan.setRules(expiry, []removed.ExpiryRule{rule})
	if rule.Passed >= expiry.PeriodPassed(rule.After) { // otherwise the scan finds these streams itself
		s.due = slices.Clone(expiry.Waiting(rule.After))
	}
	return s
}

const (
	// expiryReads is the maximum number of events scanned per batch.
	expiryReads = 20_000
	// The leader checkpoints a search once it has advanced by checkpointPositions and read checkpointEvents, so that the
	// next leader need not read them again. An idle search writes none.
	checkpointPositions = 100_000
	checkpointEvents    = 1_000
	// checkpointWaiting is the maximum number of blocked streams that a checkpoint passes.
	checkpointWaiting = 20_000
	// ReasonTimer is the key in Waits for streams to which a timer will append. All other keys are names of groups.
	ReasonTimer = ""
)

// ExpiryStep is the result of one ExpirySearch.Next call.
type ExpiryStep struct {
	Free  map[string][]DeleteTarget // streams that can be deleted now, by the category or pattern of their rule
	Waits map[string]int            // number of blocked streams, by group name or ReasonTimer
	More  bool                      // more expired streams may remain
}

// Next returns the next batch of streams that have expired at log time now. It returns the same streams until they are
// deleted.
func (s *ExpirySearch) Next(ctx context.Context, now int64) (ExpiryStep, error) {
	v := s.machine.View(0)
	defer v.Close()
	s.due = slices.DeleteFunc(s.due, v.Deleted)
	hasBacklog := len(s.due) > 0
	if !hasBacklog {
		if err := s.readDue(ctx, v, now); err != nil {
			return ExpiryStep{}, err
		}
	}

	slices.Sort(s.due)
	s.due = slices.Compact(s.due) // a changed rule finds its streams again
	chosen := s.due[:min(len(s.due), event.MaxDeletedStreams)]
	step, left, waits, err := s.classify(ctx, v, chosen)
	if err != nil {
		return ExpiryStep{}, err
	}
	s.due = append(left, s.due[len(chosen):]...)
	s.waits = append(s.waits, waits...)
	step.More = hasBacklog || s.scan.inRound() || len(s.due) > 0
	return step, nil
}

// advance calls Next, and from time to time Again. A recheck begins only when no stream is due, and new events are read
// between two rechecks, so blocked streams cannot starve the others. clock measures the pauses.
func (s *ExpirySearch) advance(ctx context.Context, now int64, clock func() time.Time) (ExpiryStep, error) {
	begun := clock()
	v := s.machine.View(0)
	s.due = slices.DeleteFunc(s.due, v.Deleted)
	v.Close()

	switch {
	case len(s.due) > 0:
	case s.isRechecking:
		s.isRechecking = false
		s.recheckAt = begun.Add(max(expireAgain, waitShare*s.recheckTime))
	case len(s.waits) > 0 && begun.After(s.recheckAt):
		s.Again()
		s.isRechecking = true
		s.recheckTime = 0
	}

	step, err := s.Next(ctx, now)
	if s.isRechecking { // measure only the search, because the deletions may block waiting for a leader
		s.recheckTime += clock().Sub(begun)
	}
	return step, err
}

// Again makes Next recheck the blocked streams.
func (s *ExpirySearch) Again() {
	s.due = append(s.due, s.waits...)
	s.waits = nil
}

// passed returns the position up to which the search is finished. Every stream of its rules whose last event is at or
// before it is deleted, or has that event in waiting. A blocked stream therefore does not delay the checkpoints of the others.
func (s *ExpirySearch) passed() (passed uint64, waiting []uint64) {
	passed = s.scan.passed()
	waiting = slices.DeleteFunc(slices.Concat(s.due, s.waits), func(position uint64) bool { return position > passed })
	slices.Sort(waiting)
	waiting = slices.Compact(waiting)
	if len(waiting) > checkpointWaiting {
		return waiting[checkpointWaiting] - 1, waiting[:checkpointWaiting]
	}
	return passed, waiting
}

// isCheckpointDue reports whether a checkpoint would save the next leader enough work. Older cluster versions would need
// one for each rule, so they get none.
func (s *ExpirySearch) isCheckpointDue() bool {
	if s.eventsRead < checkpointEvents || s.machine.ClusterVersion() < event.ClusterVersionSharedExpiry {
		return false
	}
	dueAt := s.machine.Expiry().PeriodPassed(s.after) + checkpointPositions
	if s.scan.passed() < dueAt {
		return false
	}
	passed, _ := s.passed()
	return passed >= dueAt
}

// Checkpoint returns the command that records the search's progress in the log.
func (s *ExpirySearch) Checkpoint() (event.Command, error) {
	passed, waiting := s.passed()
	body := event.ExpiryPassed{After: event.FormatExpiry(s.after), Through: passed, RulesThrough: s.scan.expiry.LastChange()}
	body.SetWaiting(waiting)
	return event.SystemCommand(event.StreamDeletions, event.TypeExpiryPassed, body)
}

// readDue scans the next events that have reached the expiry age, and adds those that are last in their stream to
// s.due.
func (s *ExpirySearch) readDue(ctx context.Context, v *fsm.View, now int64) error {
	if !s.scan.inRound() {
		unexpired, err := firstSince(v, now-int64(s.after)+1)
		if err != nil {
			return err
		}
		if err := s.scan.beginRound(v, unexpired-1); err != nil {
			return err
		}
	}

	last := map[string]uint64{} // caches each stream's last position, to save index lookups
	return s.scan.next(ctx, v, func(e *event.Event) (bool, error) {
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
		s.eventsRead++
		return len(s.due) < event.MaxDeletedStreams, nil
	})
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
	step.Free = map[string][]DeleteTarget{}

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
		if err != nil {
			return step, nil, nil, err
		}
		// A later scan will reach a newer event, and another search finds a stream whose rule has changed.
		if head.Last != end || s.scan.ruleOf(event.Category(e.Stream)) == nil {
			continue
		}
		hasTimer := false
		if s.machine.Groups().Timers() {
			hasTimer, err = v.HasPendingTimer(ctx, e.Stream)
		}
		switch {
		case err != nil:
			return step, nil, nil, err
		case hasTimer:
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

	needed := newWorkflowLookup(v, s.machine)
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
		rule := s.scan.ruleOf(event.Category(t.Stream)).category
		step.Free[rule] = append(step.Free[rule], t)
		left = append(left, positions[i])
	}
	return step, left, waits, nil
}

// unsettled returns the streams with events that a group has not settled yet, each with the name of one such group.
func (s *ExpirySearch) unsettled(ctx context.Context, targets []DeleteTarget) (map[string]string, error) {
	if len(targets) == 0 || s.machine.Groups().Count() == 0 {
		return nil, nil
	}
	plan, err := PlanDeletion(ctx, s.machine, targets...)
	if err != nil {
		return nil, err
	}
	all, err := plan.Positions()
	if err != nil {
		return nil, err
	}

	open := map[uint64]string{}
	err = dispatch.EachOpen(ctx, s.machine, all, func(position uint64, group string) bool {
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

// Expiring summarizes the streams that have expired under a rule.
type Expiring struct {
	Streams int            // number of expired streams, including blocked ones
	Waits   map[string]int // number of blocked streams, by group name or ReasonTimer
	More    bool           // counting stopped at the time limit
}

// CountExpiring counts the streams that have expired at log time now. It stops early once patience has elapsed. It
// consumes the search, so do not call Next afterwards.
func (s *ExpirySearch) CountExpiring(ctx context.Context, now int64, patience time.Duration) (found Expiring, err error) {
	v := s.machine.View(0)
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
		if !s.scan.inRound() || time.Since(begun) > patience {
			found.More = s.scan.inRound()
			return found, nil
		}
	}
}

// ExpiryCommand returns the command that sets the expiry rule of a category or pattern, or an *event.InvalidError if
// that is invalid.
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
