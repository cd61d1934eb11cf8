package process

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"cairn/client/api"
	"cairn/event"
)

// cancellation is a Woken with which a person has cancelled a process.
type cancellation struct {
	position uint64
	reason   string
}

// The id of a Woken may begin with one of these. Unlike data, an id stays after an erasure or a deletion.
const (
	cancelPrefix = "cancel/" // it is the cancellation of a command
	lostPrefix   = "lost/"   // workers have ended at an event. The group forgets that when a person retries or drops the event
)

// NoteOfLoss returns the event that notes that the workers of a process have ended without a word. id tells it from other such events.
func (g *Group) NoteOfLoss(tag, id string) event.Event { return g.Woken(tag, lostPrefix+id) }

// cancellationOf returns nil if an event is no cancellation.
func (g *Group) cancellationOf(e *event.Event) *cancellation {
	var woken wokenData
	if e.Type == g.Own(TypeWoken) && e.Erased && strings.HasPrefix(e.ID, cancelPrefix) {
		return &cancellation{e.Position, "it was cancelled, and the reason was erased or deleted"}
	}
	isObject := len(e.Data) > 0 && e.Data[0] == '{'
	if e.Type != g.Own(TypeWoken) || !isObject {
		return nil
	}
	if json.Unmarshal(e.Data, &woken) != nil || woken.Cancel == nil {
		return nil
	}
	return &cancellation{e.Position, *woken.Cancel}
}

// IsCancellation reports whether an event cancels a process.
func (g *Group) IsCancellation(e *event.Event) bool { return g.cancellationOf(e) != nil }

// Cancellation returns the cancellation of the process with a tag, unless it has ended. It is nil if there is none.
func Cancellation(ctx context.Context, log Log, g *Group, tag string) (*api.ProcessCancellation, error) {
	s, err := readStanding(ctx, log, g, tag)
	if err != nil || s.state == "" || s.ended {
		return nil, err
	}
	after := s.began()
	for i := range s.heard {
		e := &s.heard[i]
		if c := g.cancellationOf(e); c != nil && e.Position > after && len(g.Tags(e)) == 1 {
			return &api.ProcessCancellation{Process: tag, State: s.state, Reason: c.reason, Time: timeOf(e)}, nil
		}
	}
	return nil, nil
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
	if !s.Once && !t.allowed[id] && t.undoing() == nil {
		backlog, err := t.log.Backlog(t.ctx, t.tag)
		if err != nil {
			return err
		}
		last := max(t.last, t.begun.Position)
		if t.delivered.Position >= t.cancelled.position { // a worker that was lost with this event has started no step
			backlog.Lost = false
		}
		if last < t.cancelled.position && backlog.hidesStep(last, t.heard) {
			reason := fmt.Sprintf("the process is cancelled, and nobody knows whether %s has happened, because its worker ended. Find out, and type %s with its --result, or with --not-done",
				s.Type, t.retryCommand(t.tag))
			return t.leaveToPerson(s, notes{Reason: reason})
		}
	}
	return t.cancelled.undo()
}

// EarlierWarning is what the answer to a cancellation ends with if it may not be obeyed.
const EarlierWarning = ". But a worker from before release 0.4 has run these processes, and such workers take no notice of a cancellation: upgrade them, or end the process"

// byEarlierWorker reports whether a worker that decides by itself has stored an event. Only most events of waits show that.
func (g *Group) byEarlierWorker(e *event.Event) (earlier, known bool) {
	var wait waitingData
	switch {
	case e.Type == g.Own(TypeWaited) && !e.Erased:
		return len(e.Meta) == 0, true
	case e.Type == g.Own(TypeWaiting) && json.Unmarshal(e.Data, &wait) == nil && wait.Until != nil:
		return notesOf(e).Limit == "", true
	}
	return false, false
}

// EarlierWorkers reports whether one of the newest waits of any process was stored by a worker that decides by itself.
func (n *Needs) EarlierWorkers(ctx context.Context, g *Group) (earlier bool, err error) {
	left := 20
	err = n.backward(ctx, event.Filter{Query: g.ownTypes(TypeWaiting, TypeWaited)}, func(e *event.Event) bool {
		earlier, _ = g.byEarlierWorker(e)
		left--
		return !earlier && left > 0
	})
	return earlier, err
}
