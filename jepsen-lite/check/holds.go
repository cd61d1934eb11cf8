package check

import (
	"fmt"
	"slices"
	"strings"

	"cairn/event"
	"cairn/jepsen-lite/history"
)

// A hold is a reservation that expires unless it is paid in time. Its stream must have two events: the placement, and
// then either the payment or the expiry. Its recipe is how the application implements the timeout: with a timer or with a
// workflow.

// checkHolds is the part of the decisions checker that verifies timeouts: each hold ends exactly once, as paid or as
// expired, none expires early, and each call reports the truth.
func (v *evidence) checkHolds(verdict *Verdict) {
	var holds []history.Hold
	calls := map[string][]*history.HoldCall{}
	for i := range v.h.Ops {
		call := v.h.Ops[i].Hold
		if call != nil {
			if calls[call.Stream] == nil {
				holds = append(holds, call.Hold)
			}
			calls[call.Stream] = append(calls[call.Stream], call)
		}
	}

	for i := range v.log {
		e := &v.log[i]
		if event.Category(e.Stream) == history.HoldCategory && calls[e.Stream] == nil {
			verdict.problem("%s belongs to a hold that no client placed", eventName(e))
		}
	}
	tally := holdTally{ended: map[holdOutcome]int{}}
	for _, hold := range holds {
		violation := v.holdViolation(hold, calls[hold.Stream])
		if violation != "" {
			verdict.Counts[violation]++
			verdict.problem("%s (%s in %s) %s: its events are %v", hold.Stream, hold.Recipe, hold.Language, violation, v.typesOf(hold.Stream))
			tally.ended[holdOutcome{hold.Language, hold.Recipe, wrongEnd}]++
			continue
		}
		tally.add(v, hold, calls[hold.Stream])
	}
	if slices.Contains(v.h.Workloads, decisionsWorkload) {
		tally.report(verdict)
	}
}

// typesOf returns the types of a stream's events, without the suffix of a hold.
func (v *evidence) typesOf(stream string) (types []string) {
	for _, place := range v.byStream[stream] {
		name, _, _ := strings.Cut(v.log[place].Type, ".")
		types = append(types, name)
	}
	return types
}

// holdViolation names the first property that a hold violates, or returns "".
func (v *evidence) holdViolation(hold history.Hold, calls []*history.HoldCall) string {
	types := v.typesOf(hold.Stream)
	places := v.byStream[hold.Stream]
	switch {
	case len(types) == 0: // the hold was never placed, so only its calls are checked
	case types[0] != history.HoldPlaced || slices.Contains(types[1:], history.HoldPlaced):
		return "was not placed exactly once"
	case len(types) == 1:
		return "never ended"
	case len(types) > 2:
		return "ended twice"
	case types[1] == history.HoldExpired && v.log[places[1]].Time < v.deadline(hold):
		return "expired early"
	case types[1] == history.HoldPaid && len(calls) < 2:
		return "was paid by no client"
	}
	for _, call := range calls {
		if !isTrue(call, types, places) {
			return "has a misreported call"
		}
	}
	return ""
}

// deadline returns the earliest time at which a placed hold may expire. A timer's delay starts when a node receives the
// request, which may be long before it commits, so the work checker compares timers with their own due times instead.
func (v *evidence) deadline(hold history.Hold) int64 {
	if hold.Recipe == history.TimerRecipe {
		return 0
	}
	return v.log[v.byStream[hold.Stream][0]].Time + int64(history.HoldTime)
}

// isTrue reports whether the result of a call agrees with the events of its hold, which have these types and places.
func isTrue(call *history.HoldCall, types []string, places []int) bool {
	at := slices.Index(types, call.Type)
	switch call.Result {
	case history.Committed:
		return at >= 0 && call.Position > uint64(places[at]) // the position must serve read-your-writes
	case history.Rejected:
		return call.Type == history.HoldPaid && slices.Contains(types, history.HoldExpired)
	case history.NotWritten:
		return at < 0
	}
	return call.Result == history.Unresolved
}

// holdOutcome is a kind of hold, with the type of its last event or wrongEnd.
type holdOutcome struct{ language, recipe, end string }

const wrongEnd = "wrong"

// holdTally counts what the holds of a run have exercised.
type holdTally struct {
	ended     map[holdOutcome]int
	tooLate   int // payments that lost against the expiry
	overtaken int // payments that committed after the workflow's wait had timed out
}

func (t *holdTally) add(v *evidence, hold history.Hold, calls []*history.HoldCall) {
	types := v.typesOf(hold.Stream)
	if len(types) == 0 {
		return
	}
	t.ended[holdOutcome{hold.Language, hold.Recipe, types[1]}]++
	if calls[len(calls)-1].Result == history.Rejected {
		t.tooLate++
	}
	if types[1] == history.HoldPaid && slices.Contains(v.typesOf(hold.WorkflowStream()), history.HoldChecked) {
		t.overtaken++
	}
}

// report summarizes the holds, and requires both outcomes of each recipe in each client.
func (t *holdTally) report(verdict *Verdict) {
	var missing, wrong []string
	total := map[string]int{}
	for _, language := range history.Languages {
		for _, recipe := range history.Recipes {
			for _, end := range []string{history.HoldPaid, history.HoldExpired} {
				n := t.ended[holdOutcome{language, recipe, end}]
				total[end] += n
				if n == 0 {
					missing = append(missing, fmt.Sprintf("%s of a %s in %s", end, recipe, language))
				}
			}
			n := t.ended[holdOutcome{language, recipe, wrongEnd}]
			if n > 0 {
				wrong = append(wrong, fmt.Sprintf("%s %s %d", language, recipe, n))
			}
		}
	}
	verdict.Detail += fmt.Sprintf("; %s paid (%d after a workflow's timeout), %d expired (%d against a payment)",
		count(total[history.HoldPaid], "hold"), t.overtaken, total[history.HoldExpired], t.tooLate)
	if len(wrong) > 0 {
		verdict.Detail += "; wrong holds: " + strings.Join(wrong, ", ")
	}
	if len(missing) > 0 {
		verdict.undecided("no hold ended with: %s", strings.Join(missing, ", "))
	}
}
