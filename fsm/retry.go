package fsm

import (
	"errors"
	"slices"

	"cairn/event"
	"cairn/fsm/index"
	"cairn/internal/idempotency"
	eventlog "cairn/log"
)

// A client that gets no response sends its append again, and the events must not be stored twice. A retry is recognized by
// its client-supplied event IDs. If the ID of the third event is stored at position 42, the original append must start at
// position 40. The events from there on are then compared with those that were sent.
//
// This file has today's rule. retrylegacy.go has the exceptions with which entries of earlier cluster versions are replayed.

// repetition is the result of deduplicating an append that uses an event ID already in the log.
type repetition struct {
	// outcome is Duplicate if an earlier append had the same events, and IDReused if not.
	outcome event.Outcome
	// certain is true if outcome applies regardless of the append conditions, which were already evaluated when the
	// earlier attempt was accepted. If it is false, the conditions are evaluated first. Otherwise two clients that
	// append the same event, each on condition of being first, would both see success.
	certain bool
}

// repetition deduplicates an append by its event IDs. It returns nil if neither they nor its answer key are in use. It looks
// for an earlier append with the same IDs and content in the same order. If both appends have keys (event.Append.Key)
// and the keys differ, they are separate requests and not retries of one.
func (s ids) repetition(a *event.Append, version uint32) (*repetition, error) {
	first, known, err := s.firstOf(a, version)
	if err != nil {
		return nil, err
	}
	if !known {
		return s.otherAnswer(a)
	}

	events, attached := a.SplitTimers()
	earlier, err := s.earlier(first, len(events))
	if err != nil {
		return nil, err
	}
	same := func(stored, sent event.Event) bool { return s.repeats(&stored, &sent, version) }
	isRetry := earlier != nil && slices.EqualFunc(earlier, events, same)
	if isRetry && attached != nil {
		isRetry, err = s.repeatsTimers(first, attached)
		if err != nil {
			return nil, err
		}
	}
	if !isRetry {
		o, err := s.reused(a, version)
		return &repetition{outcome: o, certain: legacyReuseBeforeConditions(version)}, err
	}

	o := s.duplicateOutcome(first, earlier, version)

	storedKey, _ := idempotency.SplitAnswer(earlier[0].AppendKey)
	sentKey, _ := idempotency.SplitAnswer(a.Key)
	sameKey := storedKey == "" || sentKey == "" || storedKey == sentKey
	if replacesRemoved(a, &o, sameKey, version) {
		o, err := s.reused(a, version)
		return &repetition{outcome: o}, err
	}
	return &repetition{outcome: o, certain: sameKey}, nil
}

// otherAnswer returns the rejection of an append with new event IDs whose answer key is in use, or nil. The outcome has the
// position of the earlier answer, but not its ID or stream, which the caller may not be allowed to read.
func (s ids) otherAnswer(a *event.Append) (*repetition, error) {
	_, answer := idempotency.SplitAnswer(a.Key)
	if answer == "" {
		return nil, nil
	}
	position, known, err := s.index.Lookup(answer, index.Answers)
	if err != nil || !known {
		return nil, err
	}
	return &repetition{outcome: event.Outcome{Code: event.IDReused, Reused: []event.IDAt{{Position: position}}}, certain: true}, nil
}

// duplicateOutcome returns the outcome for a retry of the stored append earlier, which starts at position first.
func (s ids) duplicateOutcome(first uint64, earlier []event.Event, version uint32) event.Outcome {
	o := event.Outcome{Code: event.Duplicate, First: first, Last: first + uint64(len(earlier)) - 1, Time: earlier[0].Time}
	var touched streams
	for i := range earlier {
		touched.note(&earlier[i])
		o.Erased = o.Erased || earlier[i].Erased && !legacyIgnoresErasure(version)
		o.Deleted = o.Deleted || s.deletions.Deleted(earlier[i].Position)
	}
	o.Versions = touched.versions
	return o
}

// repetition is like ids.repetition, but also compares the cancellations in attached, the encoded timer command of a.
func (d *decider) repetition(a *event.Append, attached []byte) (*repetition, error) {
	again, err := d.ids().repetition(a, d.state.version)
	isDuplicate := again != nil && again.outcome.Code == event.Duplicate
	if err != nil || !isDuplicate || attached == nil {
		return again, err
	}
	adds, err := d.addsCancellation(again.outcome.First, attached)
	if err != nil || !adds {
		return again, err
	}
	again.outcome, err = d.ids().reused(a, d.state.version)
	return again, err
}

// replacesRemoved reports whether a must be rejected although it matches all that remains of the deleted or erased events in
// original, because its sender expects new events.
func replacesRemoved(a *event.Append, original *event.Outcome, sameKey bool, version uint32) bool {
	if rejected, applies := legacyReplacesRemoved(a, original, sameKey, version); applies {
		return rejected
	}
	// A timer has no client that could read the outcome's flags, so only a rejection shows that it has stored nothing.
	if firesTimer(a) {
		return original.Deleted || original.Erased && readsAfter(a, original)
	}
	// A redelivered message is decided again on a state that lacks the removed events, so neither a later read nor another key
	// alone shows that an append is new.
	return original.Deleted && !sameKey && createsStream(a)
}

// readsAfter reports whether a has a condition that was read after original was stored. A retry has none, because it repeats
// the conditions of the first attempt.
func readsAfter(a *event.Append, original *event.Outcome) bool {
	return slices.ContainsFunc(a.Conditions, func(c event.Condition) bool { return c.After >= original.First })
}

// createsStream reports whether a requires that one of the streams to which it appends does not exist. Of two such
// requests with different keys, only one may report success for the same events.
func createsStream(a *event.Append) bool {
	return slices.ContainsFunc(a.Conditions, func(c event.Condition) bool {
		mustBeMissing := c.Kind == event.StreamMissing || c.Kind == event.StreamAtVersion && c.Version == 0
		return mustBeMissing && slices.ContainsFunc(a.Events, func(e event.Event) bool { return e.Stream == c.Stream })
	})
}

// firstOf reports whether any client-supplied event ID in a is already in use. If so, first is the position at which
// the original append would start if a is a retry, or 0 if a cannot be one.
func (s ids) firstOf(a *event.Append, version uint32) (first uint64, known bool, err error) {
	for i := range a.Events {
		e := &a.Events[i]
		if !e.IDChosen {
			continue
		}
		position, err := s.findChosen(e, i, version)
		if err != nil {
			return 0, false, err
		}
		if position > 0 {
			return position - min(position, uint64(i)), true, nil
		}
	}
	return 0, false, nil
}

// findChosen returns the position of the stored event with e's client-supplied ID, or 0. place is e's index in its
// append. An ID derived from an idempotency key is looked up for both the quoted and the unquoted form of the key.
func (s ids) findChosen(e *event.Event, place int, version uint32) (uint64, error) {
	position, err := s.find(e.ID, e.Stream)
	if err != nil || position > 0 {
		return position, err
	}
	other := idempotency.Other(e.ID, place)
	if other != "" && !legacyKeepsQuotes(version) {
		return s.find(other, e.Stream)
	}
	return 0, nil
}

// earlier returns the events of the stored append that starts at position first, or nil unless there is one with
// exactly size events.
func (s ids) earlier(first uint64, size int) ([]event.Event, error) {
	if first == 0 {
		return nil, nil
	}
	var events []event.Event
	for i := range size {
		e, err := s.read(first + uint64(i))
		if errors.Is(err, eventlog.ErrNotFound) {
			return nil, nil
		}
		if err != nil {
			return nil, err
		}
		if e.AppendSize != uint32(size) || e.AppendPlace != uint32(i) {
			return nil, nil
		}
		events = append(events, e)
	}
	return events, nil
}

// stored returns an accepted event, also from the entry that is being applied. The error is
// eventlog.ErrNotFound if there is none.
func (d *decider) stored(position uint64) (event.Event, error) {
	if position >= d.next() {
		return event.Event{}, eventlog.ErrNotFound
	}
	if position > d.state.position {
		return d.frame.events[position-d.state.position-1], nil
	}
	return d.core.image.log.Read(position)
}

// repeats reports whether sent is a retry of stored. If the client supplied no ID, only the content is compared,
// because each attempt may get a new ID. A client may also resend an event with the ID that the server generated for
// it. The schema version may differ, because a retry may get the latest one. For an erased event, the fields that survive
// erasure must match.
func (s ids) repeats(stored, sent *event.Event, version uint32) bool {
	clientKnowsID := stored.IDChosen || sent.IDChosen && s.positionIn(stored.ID) == stored.Position
	sameID := stored.ID == sent.ID ||
		!legacyKeepsQuotes(version) && idempotency.Other(sent.ID, int(stored.AppendPlace)) == stored.ID
	if clientKnowsID != sent.IDChosen || sent.IDChosen && !sameID {
		return false
	}
	if stored.Erased && legacyIgnoresErasure(version) {
		return true
	}
	sameContent := s.sameContent(withoutRecord(stored, version), withoutRecord(sent, version))
	return sameContent && !legacyBytesDiffer(stored, sent, version)
}

// Reused returns the ids that clients chose for the events of an append, with the positions of the
// events that have them.
func (v *View) Reused(a *event.Append, version uint32) ([]event.IDAt, error) {
	o, err := v.ids().reused(a, version)
	return o.Reused, err
}

// reused returns an IDReused outcome that lists the append's client-supplied IDs and the positions of the events that
// already use them.
func (s ids) reused(a *event.Append, version uint32) (event.Outcome, error) {
	o := event.Outcome{Code: event.IDReused}
	for i := range a.Events {
		e := &a.Events[i]
		if !e.IDChosen {
			continue
		}
		position, err := s.findChosen(e, i, version)
		if err != nil {
			return event.Outcome{}, err
		}
		o.Reused = append(o.Reused, event.IDAt{ID: e.ID, Stream: e.Stream, Position: position})
	}
	return o, nil
}
