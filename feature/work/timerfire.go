package work

import (
	"slices"
	"strings"

	"cairn/event"
	"cairn/fsm"
	"cairn/internal/idempotency"
)

// prepare removes the obstacles to a timer's append that are no real change of its conditions, and notes what After needs to
// explain a rejection.
func (t *DueTimer) prepare(v *fsm.View, due int64, version uint32) (err error) {
	if version < event.ClusterVersionTimeouts { // the result must not depend on the leader's release
		return nil
	}
	t.bases = fsm.BasisAdvanced
	for i := range t.Append.Conditions {
		c := &t.Append.Conditions[i]
		if c.Kind == event.UnchangedSince {
			state, err := v.Rebase(c)
			if err != nil {
				return err
			}
			t.bases = min(t.bases, state)
		}
	}
	if version >= event.ClusterVersionSiblingTimers {
		if t.siblings, err = siblingsOf(v, t.Position, due, t.Append); err != nil {
			return err
		}
	}
	return t.avoidTakenIDs(v, version)
}

// avoidTakenIDs drops the event IDs that are derived from the timer's key if another append has used that key. A timer
// does not need them to fire only once. They stay if the application has appended the same events ahead of the timer,
// which then writes nothing, even if those events have been deleted.
func (t *DueTimer) avoidTakenIDs(v *fsm.View, version uint32) error {
	timerEvent, err := v.Stored(t.Position)
	if err != nil || !timerEvent.IDChosen {
		return err
	}

	keyEnd := max(0, strings.LastIndexByte(timerEvent.ID, '/'))
	key := timerEvent.ID[:keyEnd]
	anonymous := WithoutDerivedIDs(t.Append.Events, key)
	t.derivedIDs = !slices.EqualFunc(anonymous, t.Append.Events, func(a, b event.Event) bool { return a.ID == b.ID })
	if !t.derivedIDs {
		return nil
	}

	// With the timer's settlement and conditions, a duplicate of deleted events would look like an unrelated append.
	earlier, err := v.Repeated(&event.Append{Events: t.Append.Events}, version)
	if err != nil || earlier == nil {
		return err
	}

	setAt := timerEvent.Position
	if event.IsAttachedTimer(&timerEvent) {
		setAt += uint64(timerEvent.AppendSize - timerEvent.AppendPlace) // the first event of the append that set the timer
	}
	if earlier.Code != event.Duplicate || earlier.First <= setAt {
		t.Append.Events = anonymous
	}
	t.derivedIDs = false
	return nil
}

// WithoutDerivedIDs returns a copy of events without the IDs that are derived from an idempotency key.
func WithoutDerivedIDs(events []event.Event, key string) []event.Event {
	events = slices.Clone(events)
	for i := range events {
		e := &events[i]
		if e.ID == idempotency.ID(key, i) {
			e.ID = ""
			e.IDChosen = false
		}
	}
	return events
}

// Ending describes how a timer ends without appending its events.
type Ending struct {
	event.TimerEnded
	Reason string
}

// Command returns the command that ends the timer.
func (e *Ending) Command() (event.Command, error) { return endCommand(e.TimerEnded, e.Reason) }

// After returns what remains to be done once the timer's append has had the outcome o: to end the timer, to try again
// later, or nothing. It ignores o if the timer was erased.
func (t *DueTimer) After(o *event.Outcome) (end *Ending, again bool) {
	if t.Append == nil {
		return &Ending{TimerEnded: event.TimerEnded{Position: t.Position, Result: event.TimerErased}}, false
	}
	basisFailed := o.Code == event.ConditionFailed && o.Conflict.Kind == event.UnchangedSince
	idTaken := o.Code == event.IDReused
	isUnexamined := basisFailed && t.bases == fsm.BasisAdvanced || idTaken && t.derivedIDs || t.siblings.mayExplain(o)
	if isUnexamined {
		return nil, true
	}

	reason, again := FinalRefusal(o)
	if reason == "" {
		return nil, again
	}
	// An obsolete timer normally ends because its condition fails, or because its workflow was woken earlier.
	isObsolete := o.Code == event.ConditionFailed || idTaken && WakesWorkflow(t.Append)
	if basisFailed && t.bases == fsm.BasisUnknown {
		isObsolete = false
		reason = "the basis is too old to tell whether its events were deleted before or after the read: use no_later_events"
	}
	if explanation := t.siblings.explanation(o); explanation != "" {
		isObsolete = false
		reason = explanation
	}
	ended := event.TimerEnded{Position: t.Position, Result: event.TimerRefused, Unexpected: !isObsolete}
	return &Ending{TimerEnded: ended, Reason: reason}, false
}

// WakesWorkflow reports whether a is the timeout of a workflow's wait, which appends one process.TypeWoken event.
func WakesWorkflow(a *event.Append) bool {
	return len(a.Events) == 1 && a.Events[0].Type == a.Events[0].Stream+".Woken"
}
