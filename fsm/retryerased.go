package fsm

import "cairn/event"

// StripErased replaces each encoded command that repeats a removed payload by one without it, so that a retry does not
// return the payload to the Raft log. Outcomes do not change, because Apply would neither store nor compare what is
// stripped. StripErased returns the position of the newest erasure or release of deleted payloads, and does nothing unless
// that exceeds checked.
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

// hasErasablePayload reports whether c is a client's append or a command on a work stream, such as one that sets a timer.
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
	if c.Append.Events[0].Type != event.TypeTimerSet {
		countBefore := len(c.Append.Events)
		err := dropErasedFailureReasons(c, v.Erasures)
		return len(c.Append.Events) < countBefore, err
	}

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
	originalStart, idInUse, err := v.ids().firstOf(&c.Append, clusterVersion)
	if err != nil {
		return false, err
	}
	events, attached := c.Append.SplitTimers()
	if attached != nil {
		stripped, err = v.stripAttached(&c.Append.Events[len(events)], originalStart, idInUse)
		if err != nil {
			return false, err
		}
	}

	// Apply ignores all payloads of new events whose timer's ID is taken, and of an erased timer that fires.
	timerIDTaken := stripped && !idInUse
	rejected := timerIDTaken || v.firesErasedTimer(c)
	if !idInUse && !rejected {
		return stripped, nil
	}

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

// firesErasedTimer reports whether c fires a timer whose scheduled append is erased.
func (v *View) firesErasedTimer(c *event.Command) bool {
	return fires(c) && v.Erasures.Erased(c.Append.Settles[0].Position+1)
}

// stripAttached empties the timers in attached and returns true if an ID in use keeps Apply from setting them. It keeps
// those that Apply needs to recognize a retry. first and known are the results of firstOf for their append.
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
