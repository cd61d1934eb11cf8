package flow

import (
	"encoding/json"
	"fmt"

	"cairn/client/api"
	"cairn/event"
)

// cancellation is a Woken with which a person has cancelled a process.
type cancellation struct {
	position uint64
	reason   string
}

// cancellationOf returns nil if an event is no cancellation.
func (g *Group) cancellationOf(e *event.Event) *cancellation {
	var woken wokenData
	if e.Type != g.Own(TypeWoken) || len(e.Data) == 0 || e.Data[0] != '{' || json.Unmarshal(e.Data, &woken) != nil || woken.Cancel == nil {
		return nil
	}
	return &cancellation{e.Position, *woken.Cancel}
}

// undo has the worker go on as if the function had failed.
func (c *cancellation) undo() error {
	return &leave{api.ProcessLeave{How: api.LeaveUndo, Reason: c.reason}}
}

// obeyCancellation returns an error if a step must not start, because the process is cancelled. Late steps are left to doubt.
func (t *turn) obeyCancellation(s *api.ProcessStep) error {
	if t.cancelled == nil || s.Undoes || t.isBehind() {
		return nil
	}
	id := t.stepID(s)
	if before := t.started[id]; before != nil && !before.Doubt {
		return nil // it was done, and only its result is missing. The function needs that to undo it
	}
	// A worker may have begun the step before the cancellation, and ended without a word. A step that can't be repeated would have a Started.
	if !s.Once && !t.allowed[id] && t.undoing() == nil && t.delivered.Position < t.cancelled.position {
		backlog, err := t.log.Backlog(t.ctx, t.tag)
		if err != nil {
			return err
		}
		if backlog.Lost {
			reason := fmt.Sprintf("the process is cancelled, and nobody knows whether %s has happened, because its worker ended. Find out, and type %s with its --result, or with --not-done",
				s.Type, t.retryCommand(t.tag))
			return t.leaveToPerson(s, notes{Reason: reason})
		}
	}
	return t.cancelled.undo()
}
