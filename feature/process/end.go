package process

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"

	"cairn/client/api"
	"cairn/event"
)

// mayFail returns an error if it is unsafe to run the compensations of a failed workflow function.
func (t *turn) mayFail(f *api.ProcessFailure) error {
	if err := t.checkBranch(nil); err != nil {
		return err
	}
	if t.cancelled == nil {
		if err := t.keepsWay(); err != nil {
			return err
		}
	}
	if err := t.forgetsNothing("fails", f.Undo); err != nil {
		return err
	}
	for _, o := range slices.Backward(t.ahead()) {
		isCompleted := o.step != "" && o.failure == nil
		if isCompleted && !t.isAmong(o.step, f.Undo...) && !t.maySkip(skipped{position: o.Position, name: o.step}) {
			return t.otherVersion("the function fails before %s, which the workflow has done, so that would not be undone. Nothing was undone: correct the program, and type %s", o.step, t.retryCommand(t.tag))
		}
	}
	return t.refuse("fails", t.unreached())
}

// forgetsNothing is called before the workflow fails, ends or restarts. It returns an error in two cases:
//   - A wait consumed an event in an earlier run, and this run has not reached that wait. The event would go unhandled.
//   - A step was started but has no outcome, and this run will not repeat it. Its effect would go unrecorded.
//
// next lists the step types that the function is still going to run.
func (t *turn) forgetsNothing(verb string, next []string) error {
	t.place = t.firmPlace()
	for _, o := range t.ahead() {
		if o.Heard == 0 || t.maySkip(t.skippedWait(o.Position, &o.notes, nil)) {
			continue
		}
		eventType := "event"
		if e := t.returned(o); e != nil {
			eventType = e.Type
		}
		return t.otherVersion("the function %s before it comes to the %s at position %d, which a wait of the workflow has returned. Nothing was undone: correct the program, and type %s",
			verb, eventType, o.Heard, t.retryCommand(t.tag))
	}
	for _, id := range slices.Sorted(maps.Keys(t.started)) {
		if s := t.started[id]; !s.Doubt && !t.isAmong(s.step, next...) {
			return park("the function %s without the step %s, which may have happened. Find out, and type %s with its --result, or with --not-done", verb, s.step, t.retryCommand(t.tag))
		}
	}
	return nil
}

func (t *turn) end(e *api.ProcessEnd) error {
	if e.Failure == nil {
		if err := t.checkPath(); err != nil {
			return err
		}
	}
	if err := t.forgetsNothing("ends", nil); err != nil {
		return err
	}
	if e.Failure == nil { // mayFail has checked a failure
		if err := t.refuse("ends", t.unreached()); err != nil {
			return err
		}
	}
	err := t.finish(t.event(TypeEnded, "", endedData{e.Failure}, notes{}))
	if t.stored > 0 && t.Ended != nil {
		t.Ended(t.outcomeOf(e))
	}
	return err
}

// outcomeOf classifies the end of the function as Needs.Finished does for the stored event.
func (t *turn) outcomeOf(e *api.ProcessEnd) string {
	if e.Failure == nil {
		return api.ProcessCompleted
	}
	precedesCancellation := func(o *outcome) bool { return o.Undoes && o.Position < t.cancelled.position }
	if t.cancelled == nil || slices.ContainsFunc(t.outcomes, precedesCancellation) {
		return api.ProcessFailed
	}
	return api.ProcessCancelled
}

// restart starts the workflow function again with an empty history (continue-as-new). Events that no wait has consumed
// carry over.
func (t *turn) restart(r *api.ProcessRestart) error {
	if t.cancelled != nil { // after a restart the function would not know which steps to compensate
		return t.cancelled.undo()
	}
	if err := cmp.Or(t.checkPath(), t.forgetsNothing("restarts", nil), t.refuse("restarts", t.unreached())); err != nil {
		return err
	}
	b := begunData{After: t.after, State: json.RawMessage(r.State)}
	if len(b.State) == 0 {
		b.State = []byte("null")
	}
	for _, in := range t.heard {
		b.After = max(b.After, in.position)
		if !t.taken[in.position] && in.typ != t.Identity(t.Own(TypeWoken)) {
			b.Early = append(b.Early, in.position)
		}
	}
	id := t.id(t.Own(TypeBegun), 0) // later idempotency keys derive from this ID, so it must be the same after a restore
	return t.finish(t.event(TypeBegun, id, b, notes{Skipped: t.skippedThrough > 0}), t.Woken(t.tag, ""))
}

// finish stores the events that end or restart the workflow, and cancels the timer of any pending wait.
func (t *turn) finish(events ...event.Event) error {
	_, err := t.mustStore(extras{settles: true, timers: cancelTimer(t.pending)}, events...)
	return err
}
