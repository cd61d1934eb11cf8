package fsm

import (
	"cmp"

	"cairn/event"
)

// StripErased replaces each encoded command that repeats an erased payload by one without it, so that a retry does not
// return the payload to the Raft log. Outcomes do not change, because Apply accepts no event ID twice and compares no
// erased payload. StripErased returns the position of the newest erasure, and does nothing unless that exceeds checked.
func (m *Machine) StripErased(commands [][]byte, checked uint64) (uint64, error) {
	if m.Erasures().Newest() <= checked {
		return checked, nil
	}
	v := m.View(0)
	defer v.Close()
	for i, b := range commands {
		c, err := event.DecodeCommand(b)
		if err != nil || len(c.Append.Events) == 0 || c.Kind == event.KindSystem && c.Append.Events[0].Type != event.TypeTimerSet {
			continue
		}
		if stripped, err := v.stripErased(&c, m.ClusterVersion()); err != nil {
			return checked, err
		} else if stripped {
			commands[i] = event.EncodeCommand(nil, &c)
		}
	}
	return v.Erasures.Newest(), nil
}

// stripErased clears the erased payloads in c, including those of attached timers, and reports whether there were any.
func (v *View) stripErased(c *event.Command, version uint32) (stripped bool, err error) {
	strip := func(e *event.Event, original uint64) {
		if v.Erasures.Erased(original) {
			e.Data, e.Meta, stripped = nil, nil, true
		}
	}
	events, attached := c.Append.SplitTimers()
	for i := 0; i < len(events) && fires(c); i++ {
		strip(&events[i], c.Append.Settles[0].Position+1) // see decider.mayFire
	}
	first, known, err := v.ids().firstOf(&c.Append, version)
	if err != nil || !known {
		return stripped, err
	}
	for i := range events {
		original, err := v.ids().findChosen(&events[i], i, version) // a repeated import may group the events differently
		if err != nil {
			return false, err
		}
		strip(&events[i], cmp.Or(original, first+uint64(i)))
	}
	if attached == nil || first <= 1 {
		return stripped, nil
	}
	sent, err := event.DecodeCommand(attached)
	if err != nil {
		return false, err
	}
	stored, err := v.AttachedTimers(first)
	for i := range min(len(stored), len(sent.Append.Events)) {
		strip(&sent.Append.Events[i], stored[i].Position)
	}
	c.Append.Events[len(events)].Data = event.EncodeCommand(nil, &sent)
	return stripped, err
}
