package check

import (
	"fmt"
	"time"

	"cairn/event"
	"cairn/jepsen-lite/history"
)

var finalLog = checker{
	"final log",
	"Positions and versions have no gaps. No event is in the log twice, each was sent by a client, and times never go backwards.",
	checkFinalLog,
}

func checkFinalLog(v *evidence, _ Options, verdict *Verdict) {
	versions := map[string]uint64{}
	streamOf := map[string]string{} // stream of each client event, by event ID
	for i := range v.log {
		e := &v.log[i]
		position := uint64(i) + 1
		if e.Position != position {
			verdict.problem("%s has position %d, but is event %d in the log of %s", eventName(e), e.Position, position, v.node.Name)
		}
		versions[e.Stream]++
		if e.Version != versions[e.Stream] {
			verdict.problem("%s at position %d has version %d, but is number %d of its stream", eventName(e), position, e.Version, versions[e.Stream])
		}
		if i > 0 && e.Time < v.log[i-1].Time {
			verdict.problem("%s at position %d has a timestamp %v earlier than the previous event", eventName(e), position, time.Duration(v.log[i-1].Time-e.Time))
		}
		first := v.at[keyOf(e)]
		if first != i {
			verdict.problem("%s is stored twice, at positions %d and %d", eventName(e), first+1, position)
		}
		if own(e.Stream) || event.Category(e.Stream) == orderGroup { // the orders checker covers workflow events
			continue
		}
		if event.Category(e.Stream) == history.HoldCategory || history.IsHoldWorkflow(e.Stream) { // the decisions checker covers holds
			continue
		}
		if other, ok := streamOf[e.ID]; ok && other != e.Stream {
			verdict.problem("%s at position %d has the same id as an event of stream %q", eventName(e), position, other)
		}
		streamOf[e.ID] = e.Stream
		fault := unlike(e, v.attempts[keyOf(e)])
		if fault != "" {
			verdict.problem("%s at position %d %s", eventName(e), position, fault)
		}
	}
	verdict.Detail = fmt.Sprintf("%s in %s", count(len(v.log), "event"), count(len(versions), "stream"))
}

// unlike returns "" if a stored event matches one of the events sent with its ID, and otherwise describes the
// difference.
func unlike(stored *history.Event, sent []attempt) string {
	if len(sent) == 0 {
		return "was not sent by any client"
	}
	var fault string
	for _, e := range sent {
		fault = differs(stored, e.Event)
		if fault == "" {
			return ""
		}
	}
	return "differs in " + fault + " from what was sent"
}
