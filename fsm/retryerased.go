package fsm

import "cairn/event"

// A client may retry an append whose payload has been erased or wiped since. Apply would not store that payload again, but
// the Raft log keeps even rejected and duplicate commands. The leader therefore strips such payloads before it proposes a
// command.
//
// A timer is a scheduled append. Its timer-set event is followed by a timer-append event, whose data is the encoded append.
// A client sets timers with a command of their own, or attaches them to an append as an encoded command in one additional
// event.

// StripErased replaces each encoded command that repeats a removed payload by one without it. Outcomes do not change,
// because Apply would neither store nor compare what is stripped. It returns the position of the newest erasure or wipe
// permit for deletions, and does nothing unless that exceeds checkedPosition, the result of an earlier call.
func (m *Machine) StripErased(commands [][]byte, checkedPosition uint64) (uint64, error) {
	if max(m.Erasures().NewestPosition(), m.Deletions().LastPermitPosition()) <= checkedPosition {
		return checkedPosition, nil
	}

	v := m.View(0)
	defer v.Close()
	for i, encoded := range commands {
		c, err := event.DecodeCommand(encoded)
		if err != nil || !hasErasablePayload(&c) {
			continue
		}
		stripped, err := v.stripErased(&c, m.ClusterVersion())
		if err != nil {
			return checkedPosition, err
		}
		if stripped {
			commands[i] = event.EncodeCommand(nil, &c)
		}
	}
	return max(v.Erasures.NewestPosition(), v.Deletions.LastPermitPosition()), nil
}

// hasErasablePayload reports whether c is a client's append or a command on a work stream, which sets a timer or reports a
// worker's result.
func hasErasablePayload(c *event.Command) bool {
	if len(c.Append.Events) == 0 {
		return false
	}
	return c.Kind != event.KindSystem || event.IsWork(c.Append.Events[0].Stream)
}

// stripErased removes the payloads in c that may be erased ones, and reports whether it changed c.
func (v *View) stripErased(c *event.Command, clusterVersion uint32) (bool, error) {
	if c.Kind != event.KindSystem {
		return v.stripAppend(c, clusterVersion)
	}
	// A worker's result may include failure reasons, which may quote an erased payload.
	if c.Append.Events[0].Type != event.TypeTimerSet {
		countBefore := len(c.Append.Events)
		err := dropErasedFailureReasons(c, v.Erasures)
		return len(c.Append.Events) < countBefore, err
	}

	// The command sets timers. Apply does not store them if one has the ID of an existing timer, or replaces an erased one.
	takenID, err := v.ids().takenTimer(c)
	if err != nil {
		return false, err
	}
	if takenID == nil && !replacesErasedTimer(c, v.Erasures) {
		return false, nil
	}
	emptyTimers(c, nil)
	return true, nil
}

// stripAppend is stripErased for a client's append and its attached timers.
func (v *View) stripAppend(c *event.Command, clusterVersion uint32) (stripped bool, err error) {
	// If an event ID is in use, the append is a retry or a conflict. originalStart is where the first attempt would begin,
	// or 0.
	originalStart, idInUse, err := v.ids().firstOf(&c.Append, clusterVersion)
	if err != nil {
		return false, err
	}
	answered, err := v.ids().otherAnswer(&c.Append)
	if err != nil {
		return false, err
	}
	isSecondAnswer := answered != nil && !idInUse
	events, attached := c.Append.SplitTimers()
	if attached != nil {
		stripped, err = v.stripAttached(&c.Append.Events[len(events)], originalStart, idInUse || isSecondAnswer)
		if err != nil {
			return false, err
		}
	}

	// Apply ignores all payloads of new events whose timer's ID is taken, of a second answer, and of an erased timer that fires.
	timerIDTaken := stripped && !idInUse
	rejected := timerIDTaken || isSecondAnswer || v.firesErasedTimer(c)
	if !idInUse && !rejected {
		return stripped, nil
	}

	// Apply will store none of the events. It still compares a retry with the original, so a payload must stay unless its
	// original is removed or the append is rejected anyway.
	for i := range events {
		originalPosition, err := v.ids().findChosen(&events[i], i, clusterVersion) // a repeated import may group the events differently
		if err != nil {
			return false, err
		}
		if originalPosition == 0 {
			originalPosition = originalStart + uint64(i)
		}
		if rejected || v.Erasures.Erased(originalPosition) || v.Deletions.IsWipeable(originalPosition) {
			events[i].Data = nil
			events[i].Meta = nil
			stripped = true
		}
	}
	return stripped, nil
}

// firesErasedTimer reports whether c fires a timer whose scheduled append is erased. Such a command first settles the
// timer, whose append is stored at the next position.
func (v *View) firesErasedTimer(c *event.Command) bool {
	return fires(c) && v.Erasures.Erased(c.Append.Settles[0].Position+1)
}

// stripAttached empties the timers in attached and returns true if an ID in use keeps Apply from setting them. It keeps
// those that Apply needs to recognize a retry. idInUse and originalStart describe the event IDs of their append, as in
// stripAppend.
func (v *View) stripAttached(attached *event.Event, originalStart uint64, idInUse bool) (bool, error) {
	timers, err := event.DecodeCommand(attached.Data)
	if err != nil {
		return false, err
	}
	takenID, err := v.ids().takenTimer(&timers)
	if err != nil {
		return false, err
	}
	if takenID == nil && !idInUse {
		return false, nil
	}

	// If this is a retry of a stored append, load the timers that the first attempt has set.
	var originals []event.Event
	if originalStart > 1 {
		isRetry, err := v.ids().repeatsTimers(originalStart, attached.Data)
		if err != nil {
			return false, err
		}
		if isRetry {
			originals, err = v.AttachedTimers(originalStart)
			if err != nil {
				return false, err
			}
		}
	}
	emptyTimers(&timers, originals)
	attached.Data = event.EncodeCommand(nil, &timers)
	return true, nil
}

// emptyTimers replaces the scheduled appends in c by empty ones, except those whose original is not erased. originals is
// nil, or has the stored event for each timer-set and timer-append event of c.
func emptyTimers(c *event.Command, originals []event.Event) {
	for i := range c.Append.Events {
		e := &c.Append.Events[i]
		if e.Type != event.TypeTimerAppend {
			continue
		}
		if originals == nil || originals[i].Erased {
			e.Data = event.EncodeCommand(nil, &event.Command{Kind: event.KindAppend}) // repeatsTimers must be able to decode it
		}
	}
}
