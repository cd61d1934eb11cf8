package projectiontest

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"time"

	"cairn/event"
)

// defaultTime is 2026-01-01T00:00:00Z in Unix nanoseconds.
const defaultTime = 1_767_225_600 * int64(time.Second)

// eventForm is an event in the format of an append, with an optional "time".
type eventForm map[string]jsontext.Value

// setEvents decodes the events of a case and assigns their times.
func (c *Case) setEvents(t *caseForm) error {
	if len(t.Given)+len(t.When) == 0 {
		return errors.New(`has no events; add "given" or "when"`)
	}
	var clock int64 // time of the previous event; 0 before the first
	for i, form := range t.Given {
		e, err := form.decode(clock)
		if err != nil {
			return fmt.Errorf("given[%d]: %w", i, err)
		}
		c.given = append(c.given, e)
		clock = e.Time
	}

	for i, form := range t.When {
		e, err := form.decode(clock)
		if err != nil {
			return fmt.Errorf("when[%d]: %w", i, err)
		}
		if i > 0 && e.Time != clock {
			return fmt.Errorf("when[%d]: time: the events of one append share a time; set it on the first one", i)
		}
		c.when = append(c.when, e)
		clock = e.Time
	}
	return nil
}

func (f eventForm) decode(previous int64) (event.Event, error) {
	at, err := f.time(previous)
	if err != nil {
		return event.Event{}, err
	}
	delete(f, "time")
	body, err := json.Marshal(f, json.Deterministic(true))
	if err != nil {
		return event.Event{}, err
	}
	e, err := event.DecodeNew(body)
	if err == nil {
		err = (&event.Append{Events: []event.Event{e}}).Check()
	}
	e.Time = at
	return e, err
}

func (f eventForm) time(previous int64) (int64, error) {
	var t time.Time
	switch {
	case f["time"] == nil && previous == 0:
		return defaultTime, nil
	case f["time"] == nil:
		return previous, nil
	case json.Unmarshal(f["time"], &t) != nil || t.Year() < 1971 || t.Year() > 2261:
		return 0, errors.New("time: must be a time such as 2026-01-31T09:30:00Z, in the years 1971 to 2261")
	case t.UnixNano() < previous:
		return 0, fmt.Errorf("time: must not be before %s, the time of the previous event", event.FormatTime(previous))
	}
	return t.UnixNano(), nil
}
