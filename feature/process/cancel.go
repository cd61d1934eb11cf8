package process

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"cairn/client/api"
	"cairn/event"
)

// cancellation is a request to cancel a workflow, decoded from the wake-up (Woken) event that carries it.
type cancellation struct {
	position uint64
	reason   string
}

// These event ID prefixes mark special wake-up (Woken) events. The marker is in the ID, because that survives erasure and deletion.
const (
	cancelPrefix = "cancel/" // appended by the cancel command
	lostPrefix   = "lost/"   // records that a worker's lease expired, which the consumer group forgets after a retry or drop
)

// NoteOfLoss returns an event that records that a workflow's worker disappeared without reporting. id distinguishes it
// from other such events.
func (g *Group) NoteOfLoss(tag, id string) event.Event { return g.Woken(tag, lostPrefix+id) }

// cancellationOf decodes e as a cancellation. It returns nil for other events.
func (g *Group) cancellationOf(e *event.Event) *cancellation {
	if e.Type != g.Own(TypeWoken) {
		return nil
	}
	if e.Erased && strings.HasPrefix(e.ID, cancelPrefix) {
		return &cancellation{e.Position, "it was cancelled, and the reason was erased or deleted"}
	}

	isObject := len(e.Data) > 0 && e.Data[0] == '{'
	if !isObject {
		return nil
	}
	var woken wokenData
	if json.Unmarshal(e.Data, &woken) != nil || woken.Cancel == nil {
		return nil
	}
	return &cancellation{e.Position, *woken.Cancel}
}

// IsCancellation reports whether e cancels a workflow.
func (g *Group) IsCancellation(e *event.Event) bool { return g.cancellationOf(e) != nil }

// Cancellation returns the cancellation of the workflow identified by tag, or nil if it was not cancelled or has ended. b is its delivery
// state in the consumer group. The caller may omit b.Why and b.Lost for a parked event.
func Cancellation(ctx context.Context, log Reader, g *Group, tag string, b Backlog) (*api.ProcessCancellation, error) {
	s := &standing{Group: g, Backlog: b, tag: tag}
	if err := s.read(ctx, log); err != nil {
		return nil, err
	}
	if s.state == "" || s.ended || s.cancelled == nil {
		return nil, nil
	}
	s.cancelled.State = s.state
	return s.cancelled, nil
}

// undo instructs the worker to run compensations, as if the workflow function had failed.
func (c *cancellation) undo() error {
	return &leave{api.ProcessLeave{How: api.LeaveUndo, Reason: c.reason}}
}

// obeyCancellation returns an error if step s must not start because the workflow is cancelled. It leaves a step that precedes
// recorded steps or compensations to turn.doubt.
func (t *turn) obeyCancellation(s *api.ProcessStep) error {
	if t.cancelled == nil || s.Undoes || t.isBehindOwnRun() && !t.canCompensate() {
		return nil
	}
	id := t.stepID(s)
	attempt := t.started[id]
	if attempt != nil && !attempt.Doubt {
		return nil // the step ran but its result was not stored, so it must run again to give its compensation that result
	}

	// A worker may have started the step before the cancellation and then crashed, so the step may need compensation. An at-most-once
	// step would have left a Started event, and a deciding step has no effect until it is stored. Other steps store nothing before they
	// run, so the only evidence is an expired lease.
	mayHaveEffect := !s.Once && !s.Decides
	if mayHaveEffect && !t.allowed[id] && t.undoing() == nil {
		backlog, err := t.log.Backlog(t.ctx, t.tag)
		if err != nil {
			return err
		}
		last := max(t.lastWork, t.begun.Position)
		if t.delivered.Position >= t.cancelled.position { // a worker that crashed on this delivery knew of the cancellation and started no step
			backlog.Lost = false
		}
		if last < t.cancelled.position && backlog.hidesStep(last, t.lost) {
			reason := fmt.Sprintf("the workflow is cancelled, and nobody knows whether %s has happened, because its worker ended. Find out, and type %s with its --result, or with --not-done",
				s.Type, t.retryCommand(t.tag))
			return t.leaveToPerson(s, notes{Reason: reason})
		}
	}
	return t.cancelled.undo()
}

// canCompensate reports whether a function that has not reached the workflow's suspension can already compensate all its steps.
func (t *turn) canCompensate() bool {
	mustReplay := func(o *outcome) bool { return o.step != "" || !o.wasUp() }
	isUnknown := func(o *outcome) bool { return !o.Undoes && !t.isKept(o) && t.hasUnknownCompensation(o) }
	if t.asleep() == nil || slices.ContainsFunc(t.ahead(), mustReplay) || slices.ContainsFunc(t.outcomes, isUnknown) {
		return false
	}
	if t.report.Compensations == nil { // mayFail compares them, provided that another worker has recorded its own
		return t.compensationsThrough > 0
	}
	isMissing := func(c skipped) bool { return !t.isAmong(c.name, t.report.Compensations...) && !t.isRemoved(c) }
	return !slices.ContainsFunc(t.compensations, isMissing)
}

// EarlierWarning is appended to the response to a cancel command if old workers might ignore the cancellation.
const EarlierWarning = ". But a worker from before release 0.4 has run these workflows, and such workers take no notice of a cancellation: upgrade them, or end the workflow"

// byEarlierWorker reports whether e was written by a worker from before release 0.4, which applies the workflow rules itself. known is
// false if e does not reveal that: only Waited events and Waiting events with a deadline do.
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

// EarlierWorkers reports whether any of the group's last 20 wait events was written by a worker from before release
// 0.4.
func (n *Needs) EarlierWorkers(ctx context.Context, g *Group) (earlier bool, err error) {
	const examinedWaits = 20
	remaining := examinedWaits
	err = n.backward(ctx, event.Filter{Query: g.ownTypes(TypeWaiting, TypeWaited)}, func(e *event.Event) bool {
		earlier, _ = g.byEarlierWorker(e)
		remaining--
		return !earlier && remaining > 0
	})
	return earlier, err
}
