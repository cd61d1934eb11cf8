package fsm

import (
	"encoding/json"
	"fmt"

	"cairn/event"
	"cairn/fsm/removed"
)

// decideErasure validates and applies an '$erasures' event, which either erases payloads or releases earlier erasures
// for overwriting.
func (d *decider) decideErasure(c *event.Command, now int64) (event.Outcome, error) {
	e := &c.Append.Events[0]
	e.Position, e.Time = d.next(), now
	if refusal, err := d.checkErasure(e); refusal != "" || err != nil {
		return refused(refusal), err
	}
	if last, known := d.alreadyErased(e); known {
		return event.Outcome{Code: event.Duplicate, First: last, Last: last}, nil
	}
	if err := d.evictErased(e); err != nil {
		return event.Outcome{}, err
	}
	if err := d.state.withErasure(e); err != nil {
		return event.Outcome{}, err
	}
	return d.acceptRemoval(c, now)
}

// checkErasure returns why an erasure is not valid, or "".
func (d *decider) checkErasure(e *event.Event) (refusal string, err error) {
	if !event.IsErasure(e) {
		return "", nil
	}
	body, err := event.DecodeErasure(e)
	if err != nil {
		return "", err
	}
	if err := body.Check(); err != nil {
		return err.Error(), nil
	}
	if last := body.Positions[len(body.Positions)-1]; last > body.Through || body.Through >= e.Position {
		return fmt.Sprintf("position %d is after the position up to which the erasure was planned", last), nil
	}
	if log := body.Log; log != "" && log != d.state.logID && d.state.version >= event.ClusterVersionNamedErasures {
		return fmt.Sprintf("the erasure was planned for log %s, but this is log %s", log, d.state.logID), nil
	}
	return "", nil
}

// alreadyErased reports whether earlier events have the same effect as e, and returns the position of
// the last of them.
func (d *decider) alreadyErased(e *event.Event) (last uint64, known bool) {
	s := d.state.Erasures
	if !event.IsErasure(e) {
		var body event.ErasuresReleased
		through, since := s.Released()
		return since, json.Unmarshal(e.Data, &body) == nil && body.Through <= through
	}
	body, err := event.DecodeErasure(e)
	if err != nil {
		return 0, false
	}
	for _, position := range body.Positions {
		by, erased := s.FirstErasure(position)
		if !erased {
			return 0, false
		}
		last = max(last, by)
	}
	return last, true
}

// Erasures returns the erased events as of the last applied entry.
func (c *core) Erasures() *removed.Erasures { return c.published.get().Erasures }
