package decision

import (
	"fmt"
	"slices"

	"cairn/event"
)

// timerNote describes the timer that appended the event, or returns "" if no timer did.
func (d *Decision) timerNote() (string, error) {
	first, err := d.view.Stored(d.asOf + 1) // only the first event of an append records what it settles
	if err != nil {
		return "", err
	}
	at := slices.IndexFunc(first.Settles, func(s event.Settlement) bool { return s.Group == event.StreamTimers })
	if at < 0 {
		return "", nil
	}
	set, err := d.view.Stored(first.Settles[at].Position)
	if err != nil {
		return "", err
	}
	note := fmt.Sprintf("A timer appended this event. It was set at %s, at position %d", event.FormatTime(set.Time), set.Position)
	if !event.IsAttachedTimer(&set) {
		return note + ".", nil
	}

	// The append that set the timer follows the system events of all its timers.
	for position := set.Position + 1; position <= d.asOf; position++ {
		e, err := d.view.Stored(position)
		if err != nil {
			return "", err
		}
		if event.IsSystem(e.Stream) {
			continue
		}
		if d.caller.MayRead(e.Stream) {
			note += fmt.Sprintf(", by the append of event %d", position)
		}
		break
	}
	return note + ".", nil
}
