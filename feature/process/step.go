package process

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"cairn/client/api"
	"cairn/event"
)

// start decides whether a step without a stored outcome may run.
func (t *turn) start(s *api.ProcessStep) (none api.ProcessReply, err error) {
	id := t.stepID(s)
	if err := cmp.Or(t.checkType(s), t.checkRenamed(s)); err != nil {
		return none, err
	}
	if !s.Undoes {
		if err := t.checkPath(); err != nil {
			return none, err
		}
	}

	// An earlier attempt may have had its effect. Repeating the step is safe only with the same idempotency key.
	attempt := t.started[id]
	if attempt != nil && !attempt.Repeatable {
		if attempt.Reason != "" {
			return none, park("%s", attempt.Reason)
		}
		began := time.Unix(0, attempt.Time).UTC().Format(time.RFC3339)
		return none, t.unsure(s, fmt.Sprintf("it began at %s, and its worker ended", began))
	}
	if attempt != nil && !attempt.Doubt && id != t.keyOf(s) {
		return none, t.unsure(s, "it ran as "+attempt.step+", with another idempotency key")
	}

	if err := t.obeyCancellation(s); err != nil {
		return none, err
	}
	goesOn := !s.Undoes && t.cancelled == nil
	undone := t.undoing()
	if undone != nil && goesOn && len(t.ahead()) == 0 {
		return none, t.otherVersion("the workflow has failed before, and has done %s to undo a step. Now the function goes on with %s: correct the program, or end the workflow", undone.step, s.Type)
	}

	if err := t.checkKey(s); err != nil {
		return none, err
	}
	if err := t.checkStep(s); err != nil {
		return none, err
	}

	doubt := t.doubt(s)
	if doubt != "" && !t.allowed[id] {
		reason := fmt.Sprintf("%s. Correct the program, and type %s. To have the step done as it is, add --not-done", doubt, t.retryCommand(t.tag))
		if answered := t.skippedAnswers(); t.cancelled != nil && len(answered) > 0 { // the step may be what the answer has rejected
			reason = fmt.Sprintf("%s. It has not reached %s. Run matching code, and type %s", doubt, answered[0], t.retryCommand(t.tag))
		}
		return none, t.leaveToPerson(s, notes{Reason: reason, Repeatable: true, Doubt: true})
	}

	if s.Once { // record the attempt first, so that a crash cannot make the step run twice
		_, err = t.mustStore(extras{}, t.startedEvent(s, notes{}))
	}
	return none, err
}

func (t *turn) checkType(s *api.ProcessStep) error {
	if strings.HasPrefix(s.Type, t.Own("")) {
		return park("a step can't have the type %s: those that begin with %s belong to workflows", s.Type, t.Own(""))
	}
	return nil
}

// doubt returns the reason why s looks like an incompatible change to the workflow code, or "".
func (t *turn) doubt(s *api.ProcessStep) string {
	if s.Undoes || !t.isBehind() {
		return ""
	}
	if t.cancelled != nil {
		return fmt.Sprintf("the workflow is cancelled, and a new version of the program does %s before it has named all that is to be undone", s.Type)
	}

	if t.fillsGap(s) {
		return ""
	}

	ahead := t.ahead()
	var previousStep *outcome // last step at or before the replay position
	for _, o := range t.outcomes {
		switch {
		case t.isAmong(o.step, s.Type) && !o.late:
			return fmt.Sprintf("a new version of the program does another %s before the place where the workflow is, so nobody knows which of them was done: give the new step a type of its own", s.Type)
		case t.isAmong(o.step, s.Type) && o.Late > 0 && o.Late != t.place:
			return inLoop(s)
		case o.step != "" && o.Position <= t.place && !o.late:
			previousStep = o
		}
	}
	if previousStep != nil && slices.ContainsFunc(ahead, func(o *outcome) bool { return t.isAmong(o.step, previousStep.step) }) {
		return inLoop(s)
	}

	at, found := t.find(t.place)
	followsWaitWithoutEvent := found && t.outcomes[at].step == "" && t.outcomes[at].Heard == 0
	if followsWaitWithoutEvent {
		for _, o := range ahead {
			e := t.returned(o)
			if e != nil && t.isAmong(e.Type, t.outcomes[at].For...) {
				return fmt.Sprintf("a new version of the program does %s because no %s came in time, but a later wait of the workflow has got one: do it only 'from now on'", s.Type, e.Type)
			}
		}
	}
	return ""
}

func inLoop(s *api.ProcessStep) string {
	return fmt.Sprintf("a new version of the program would do %s for rounds of a loop that are past: do it only 'from now on'", s.Type)
}

func (t *turn) startedEvent(s *api.ProcessStep, n notes) event.Event {
	late := t.lateness()
	n.Fence = t.report.Fence
	n.Late = late.Late
	n.Now = late.Now
	n.Undoes = s.Undoes
	return t.event(TypeStarted, "", startedData{t.stepID(s), s.Type}, n)
}

// maxReason is how many bytes of a reason are stored.
const maxReason = 2000

// leaveToPerson parks the delivery and records the step as unresolved, so that an operator can supply its outcome and
// the workflow cannot end without it.
func (t *turn) leaveToPerson(s *api.ProcessStep, n notes) error {
	reason := n.Reason
	n.Reason = strings.ToValidUTF8(reason[:min(len(reason), maxReason)], "")
	attempt := t.started[t.stepID(s)]
	if attempt == nil || attempt.Reason != n.Reason {
		if _, err := t.store(extras{}, t.startedEvent(s, n)); err != nil && refusalOf(err) == nil {
			return err
		}
	}
	return park("%s", reason)
}

// unsure parks the delivery, because step s may or may not have had its effect.
func (t *turn) unsure(s *api.ProcessStep, why string) error {
	return park("nobody knows whether %s has happened: %s. Find out, and type %s with its --result, or with --not-done", s.Type, why, t.retryCommand(t.tag))
}

// did stores the outcome of a step that the worker has run.
func (t *turn) did(s *api.ProcessStep) (none api.ProcessReply, err error) {
	if err := t.checkType(s); err != nil {
		return none, err
	}
	switch {
	case s.Error != nil && s.Again:
		_, err := t.mustStore(extras{}, t.event(TypeNotDone, "", startedData{ID: t.stepID(s)}, notes{}))
		return none, err
	case s.Error != nil:
		return none, t.unsure(s, *s.Error)
	case s.Failure != nil:
		return t.fail(s, *s.Failure)
	case s.Unstorable != nil:
		return none, t.unstorable(s, *s.Unstorable)
	}
	return t.succeed(s)
}

// fail records the permanent failure of a step.
func (t *turn) fail(s *api.ProcessStep, why string) (api.ProcessReply, error) {
	id := t.stepID(s)
	if s.Undoes {
		reason := fmt.Sprintf("%s was to undo a step, and failed: %s. Do it by hand, and type %s with its --result", s.Type, why, t.retryCommand(t.tag))
		return api.ProcessReply{}, t.leaveToPerson(s, notes{Reason: reason, Repeatable: true})
	}
	e := t.event(TypeFailed, id, failedData{s.Type, why}, t.lateness())
	reply, err := t.storeStep(event.Append{Events: []event.Event{e}}, api.ProcessOutcome{Step: s.Type, N: s.N, Failure: &why})
	if refusalOf(err) != nil {
		err = park("an event of the workflow can't be stored: %v", err)
	}
	return reply, err
}

// storeStep appends a step's outcome. If the step took several attempts, it also acknowledges the delivery and appends
// a Woken event, so that the next step gets a full retry budget.
func (t *turn) storeStep(a event.Append, o api.ProcessOutcome) (api.ProcessReply, error) {
	wasRetried := t.report.Attempt > 1
	if wasRetried {
		a.Events = append(a.Events, t.Woken(t.tag, ""))
	}

	ahead := t.isAhead("") && !t.isBehind()
	late := t.lateness()
	e, err := t.store(extras{settles: wasRetried, conditions: a.Conditions}, a.Events...)
	if err == nil && wasRetried {
		err = settled
	}

	o.At = e.Position
	o.Time = cmp.Or(late.Now, timeOf(&e))
	o.Late = late.Late > 0
	ahead = ahead && err == nil && t.staysAhead()
	return api.ProcessReply{Outcome: &o, Ahead: ahead}, err
}

// isAhead reports whether a function that has finished replaying may run its next step without asking the node. completedWait is the
// ID of the wait that this report has completed, if any.
func (t *turn) isAhead(completedWait string) bool {
	if t.rerun != nil { // checkKey must see each step before it runs
		return false
	}
	for id := range t.unfinished {
		if id != completedWait {
			return false
		}
	}
	return len(t.started) == 0 && len(t.left) == 0 && len(t.unreachedMarkers()) == 0 && t.cancelled == nil
}

// staysAhead reports whether the worker may start its next step without asking, because the workflow is still not cancelled. It rereads the
// log, because this node may have been lagging when it read the history. On error it returns false, which is always safe.
func (t *turn) staysAhead() bool {
	cancelled := false
	err := t.log.Heard(t.ctx, t.tag, t.through, func(e *event.Event) (bool, error) {
		cancelled = t.IsCancellation(e)
		return !cancelled, nil
	})
	return err == nil && !cancelled
}

// retryCommand returns the CLI command that resumes the workflow.
func (g *Group) retryCommand(tag string) string {
	return "cairn workflow retry " + g.Name + " " + Quote(tag)
}

var plain = regexp.MustCompile(`^[\w.:/-]+$`)

// Quote quotes s as a single shell word, if necessary.
func Quote(s string) string {
	if plain.MatchString(s) {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}
