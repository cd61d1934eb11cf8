package work

import (
	"fmt"

	"cairn/event"
	"cairn/fsm"
)

// siblings describes the other timers of the append that set a due timer. If only their events have changed a stream that
// the due timer watches, such as a reminder before an expiry, the application loses a timeout although nobody has acted.
type siblings struct {
	firedEvents  map[string]uint64 // by stream, the number of events that they have appended
	mayFireFirst map[string]bool   // the streams of those that are pending, and precede the due timer
}

// siblingsOf examines the siblings of the pending timer at position, which is due at the given time and appends a.
func siblingsOf(v *fsm.View, position uint64, due int64, a *event.Append) (siblings, error) {
	// An outcome names one failed condition, so it cannot show whether a second one would have stopped the timer anyway.
	if len(a.Conditions) != 1 || a.Conditions[0].Kind != event.StreamAtVersion {
		return siblings{}, nil
	}
	set, err := v.Stored(position)
	if err != nil || set.AppendSize < 4 || !event.IsAttachedTimer(&set) { // each timer has two events
		return siblings{}, err
	}

	found := siblings{firedEvents: map[string]uint64{}, mayFireFirst: map[string]bool{}}
	first := position - uint64(set.AppendPlace)
	for other := first; other < first+uint64(set.AppendSize); other++ {
		e, err := v.Stored(other)
		if err != nil {
			return found, err
		}
		if other == position || e.Type != event.TypeTimerSet {
			continue
		}
		sibling, err := timerOf(v, &e)
		if err != nil {
			return found, err
		}
		found.add(&sibling, sibling.Due < due || sibling.Due == due && other < position)
	}
	return found, nil
}

func (s siblings) add(sibling *Timer, precedes bool) {
	if sibling.Append == nil {
		return
	}
	for i := range sibling.Append.Events {
		stream := sibling.Append.Events[i].Stream
		switch {
		case sibling.First > 0:
			s.firedEvents[stream]++
		case sibling.Result == "" && precedes:
			s.mayFireFirst[stream] = true
		}
	}
}

// mayExplain reports whether a sibling that was pending when it was examined may have caused the outcome o.
func (s siblings) mayExplain(o *event.Outcome) bool {
	return hasNewerVersion(o) && s.mayFireFirst[o.Conflict.Stream]
}

// explanation returns the reason for the outcome o if the events of siblings are its only cause, and otherwise "".
func (s siblings) explanation(o *event.Outcome) string {
	if !hasNewerVersion(o) || o.Conflict.Actual-o.Conflict.Expected != s.firedEvents[o.Conflict.Stream] {
		return ""
	}
	return fmt.Sprintf("another timer of the same append has written to stream %q, and nothing else has: "+
		"name the event types that should stop this timer, with the option 'unless' or with a query", o.Conflict.Stream)
}

func hasNewerVersion(o *event.Outcome) bool {
	return o.Code == event.ConditionFailed && o.Conflict.Kind == event.StreamAtVersion && o.Conflict.Actual > o.Conflict.Expected
}
