package fsm

import (
	"fmt"
	"slices"

	"cairn/event"
	"cairn/fsm/group"
	"cairn/fsm/projection"
)

// checkConverts validates the activation of a release, whose schemas must convert all stored and scheduled events. The
// proposing node has checked those up to position built, and checkConverts checks the later ones. It returns the reason
// for a rejection, or "". The leader's next check then finds the event, and abandons the release.
func (d *decider) checkConverts(activation *event.Event, built uint64) (refusal string, err error) {
	c := d.state.catalog
	if activation.Type != event.TypeReleaseLive || !c.MustConvert() {
		return "", nil
	}
	types := c.ConvertedTypes()
	found, err := d.anyAfter(built, func(e *event.Event) (bool, error) {
		switch {
		case d.state.Erasures.Erased(e.Position), d.state.Deletions.Deleted(e.Position):
			return false, nil // nodes wipe these payloads at different times
		case e.Stream == event.StreamTimers && e.Type == event.TypeTimerAppend:
			return d.timerMissesUpcast(c, e)
		}
		return slices.Contains(types, e.Type) && c.Coming().MissesUpcast(c.Types(), e), nil
	})
	if !found || err != nil {
		return "", err
	}
	return "an event was appended or scheduled since that the release cannot convert", nil
}

// timerMissesUpcast reports whether a timer-append event belongs to a pending timer with an event that the pending schemas
// of c cannot convert.
func (d *decider) timerMissesUpcast(c *projection.Catalog, e *event.Event) (bool, error) {
	due, _, err := group.TimerState(d.core.image.index, e.Position-1)
	if err != nil || due == 0 || e.Erased {
		return false, err
	}
	scheduled, err := event.DecodeCommand(e.Data)
	if err != nil {
		return false, fmt.Errorf("the append of the timer at position %d: %w", e.Position-1, err)
	}
	return slices.ContainsFunc(scheduled.Append.Events, func(e event.Event) bool {
		if e.Schema == event.BeforeSchemas {
			e.Schema = 0
		}
		return c.Coming().NeedsUpcast(e.Type, e.Schema) && c.Coming().MissesUpcast(c.Types(), &e)
	}), nil
}
