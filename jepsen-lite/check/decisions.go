package check

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"cairn/jepsen-lite/history"
)

// A call to decide loads a state, passes it to a callback, and appends the callback's events if the state is still current.
// Each run of the callback is a try. This checker compares the state that a try saw with the state that the final log
// implies, which ledgers.go computes.

var decisions = checker{
	"decisions",
	"A call to decide commits at most once, and on exactly the state that precedes its append. Rejections, empty decisions and loads saw a state that existed during the call. The reported outcome is true, and unknown only if the client could not learn it. Each hold with a timeout ends exactly once, as paid or as expired.",
	checkDecisions,
}

const decisionsWorkload = "decisions"

// decisionRules lists the properties of a call. Each function describes a violation, or returns "".
var decisionRules = []struct {
	violation string
	check     func(*evidence, *history.Op) string
}{
	{"committed twice", (*evidence).committedTwice},
	{"committed on another state", (*evidence).committedOnOtherState},
	{"saw an impossible state", (*evidence).sawImpossibleState},
	{"misreported the outcome", (*evidence).misreported},
	{"could have learned the outcome", (*evidence).couldHaveLearned},
}

func checkDecisions(v *evidence, _ Options, verdict *Verdict) {
	results := map[history.Result]int{}
	for _, op := range v.decisions {
		results[op.Decision.Result]++
	}
	verdict.Detail = count(len(v.decisions), "call")
	for _, result := range slices.Sorted(maps.Keys(results)) {
		verdict.Detail += fmt.Sprintf(", %s %s", comma(results[result]), result)
	}

	const examplesPerRule = 2
	var later []string // the report is limited, so it starts with examples of each rule
	for _, rule := range decisionRules {
		byLanguage := map[string]int{}
		for _, op := range v.decisions {
			fault := rule.check(v, op)
			if fault == "" {
				continue
			}
			byLanguage[op.Decision.Language]++
			fault = fmt.Sprintf("%s in %s %s: %s", opName(op), op.Decision.Language, rule.violation, fault)
			verdict.Counts[rule.violation]++
			if verdict.Counts[rule.violation] <= examplesPerRule {
				verdict.problem("%s", fault)
			} else {
				later = append(later, fault)
			}
		}
		var counts []string
		for _, language := range slices.Sorted(maps.Keys(byLanguage)) {
			counts = append(counts, fmt.Sprintf("%s %d", language, byLanguage[language]))
		}
		if len(counts) > 0 {
			verdict.Detail += fmt.Sprintf("; %d %s (%s)", verdict.Counts[rule.violation], rule.violation, strings.Join(counts, ", "))
		}
	}

	for _, fault := range later {
		verdict.problem("%s", fault)
	}
	if slices.Contains(v.h.Workloads, decisionsWorkload) {
		v.checkExercised(verdict)
	}
	v.checkHolds(verdict)
}

func (v *evidence) committedTwice(op *history.Op) string {
	commits := v.commits(op.Decision)
	if len(commits) > 1 {
		return fmt.Sprintf("at positions %d and %d", commits[0].place+1, commits[1].place+1)
	}
	return ""
}

func (v *evidence) committedOnOtherState(op *history.Op) string {
	s := v.selectionOf(&op.Decision.Call)
	for _, c := range v.commits(op.Decision) {
		before := uint64(c.place)
		if !s.matches(c.State, before) {
			return fmt.Sprintf("before its append at position %d, %s", before+1, stateDifference(c.State, s.at(before)))
		}
	}
	return ""
}

// sawImpossibleState checks the outcomes that no append validates. The window of a call starts at the highest position
// that was acknowledged before it, and ends before the first event that was sent after it, so delays only widen it.
func (v *evidence) sawImpossibleState(op *history.Op) string {
	decision := op.Decision
	selected := v.selectionOf(&decision.Call)
	from := v.least(op)
	to := v.most(op.End)
	state := decision.State
	switch decision.Result {
	case history.SawErased:
		place := int(decision.Position) - 1
		visible := func(p uint64) bool { return happened(v.erased[place], p) && !happened(v.deleted[place], p) }
		if !slices.Contains(selected.places, place) || !selected.ever(from, to, visible) {
			return fmt.Sprintf("between positions %d and %d it selected no erased event at position %d", from, to, decision.Position)
		}
		return ""
	case history.Rejected, history.Empty:
		state = lastTry(decision).State
	case history.Loaded:
	default:
		return ""
	}
	if selected.ever(from, to, func(p uint64) bool { return selected.matches(state, p) }) {
		return ""
	}
	return fmt.Sprintf("its state did not exist between positions %d and %d; at the first, %s", from, to, stateDifference(state, selected.at(from)))
}

func lastTry(d *history.Decision) *history.Try {
	if len(d.Tries) == 0 {
		return &history.Try{}
	}
	return &d.Tries[len(d.Tries)-1]
}

func (v *evidence) misreported(op *history.Op) string {
	decision := op.Decision
	commits := v.commits(decision)
	last := lastTry(decision)
	for _, c := range commits {
		stored := v.appendEnd(c.place) - c.place
		if stored < len(c.Events) {
			return fmt.Sprintf("only %d of its %d events are at position %d", stored, len(c.Events), c.place+1)
		}
		// The settlements of deleted events are not recorded.
		first := &v.log[c.place]
		if decision.Settles && !first.Deleted && len(first.Settles) == 0 {
			return fmt.Sprintf("its append at position %d acknowledges no delivery", c.place+1)
		}
	}

	reported := func(c commit) bool { return c.Try == last && uint64(c.place+len(c.Events)) == decision.Position }
	erased := func(note string) bool { return strings.HasPrefix(note, history.ErasedMark) }
	switch {
	case decision.Result == history.Crashed:
		return decision.Error
	case decision.Result == history.Committed && !slices.ContainsFunc(commits, reported):
		return fmt.Sprintf("its last decision does not end at position %d", decision.Position)
	case decision.Result != history.Committed && decision.Result != history.Unresolved && len(commits) > 0:
		return fmt.Sprintf("it committed at position %d, but the result is %q %s", commits[0].place+1, decision.Result, decision.Error)
	case (decision.Result == history.Committed || decision.Result == history.Empty) && !slices.Equal(decision.State, last.State):
		return "it returned another state than the callback saw"
	case decision.Result == history.Empty && len(last.Events) > 0:
		return "it dropped the events of its last decision"
	case decision.FailOnErased && slices.ContainsFunc(decision.State, erased):
		return "it did not fail on an erased event"
	}
	return ""
}

// couldHaveLearned checks an unknown outcome. On a busy machine, a client may time out on a response that the proxy has
// passed on. Each such attempt takes a whole timeout, so the duration of the append limits their number.
func (v *evidence) couldHaveLearned(op *history.Op) string {
	const maxLost = 2 // responses that may be lost when a fault of another call breaks a shared connection
	if op.Decision.Result != history.Unresolved {
		return ""
	}
	last := lastTry(op.Decision)
	conclusive := slices.DeleteFunc(slices.Clone(last.Responses), func(code string) bool { return !history.Conclusive(code) })
	switch {
	case len(last.Events) == 0:
		return "its last decision appended nothing"
	case op.End-op.Start < history.DecisionRetryFor/2:
		return fmt.Sprintf("it gave up long before its retry limit of %s", history.DecisionRetryFor)
	case len(conclusive) > int((op.End-last.At)/history.DecisionAttemptTimeout)+maxLost:
		return fmt.Sprintf("it received %d conclusive responses, such as %s", len(conclusive), conclusive[0])
	}
	return ""
}

// stateDifference describes where two states diverge.
func stateDifference(got, want []string) string {
	same := 0
	for same < min(len(got), len(want)) && got[same] == want[same] {
		same++
	}
	return fmt.Sprintf("the log has %s and the client saw %d; from number %d, the log has %v and the client saw %v",
		count(len(want), "event"), len(got), same+1, want[same:min(same+3, len(want))], got[same:min(same+3, len(got))])
}

// checkExercised requires that each client has completed a call in each mode, and under each fault.
func (v *evidence) checkExercised(verdict *Verdict) {
	for _, language := range history.Languages {
		missing := v.exercised(&history.Op{Decision: &history.Decision{}})
		for _, op := range v.decisions {
			if len(missing) > 0 && op.Decision.Language == language && op.Outcome == history.OK {
				covered := v.exercised(op)
				maps.DeleteFunc(missing, func(name string, _ bool) bool { return covered[name] })
			}
		}
		if len(missing) > 0 {
			verdict.undecided("the %s client completed no call with: %s", language, strings.Join(slices.Sorted(maps.Keys(missing)), ", "))
		}
	}
}

// exercised returns every mode and fault, and whether a call had it. A change counts only if the log shows that it
// affected the call's selection before the commit.
func (v *evidence) exercised(op *history.Op) map[string]bool {
	d := op.Decision
	committed := d.Result == history.Committed
	events := lastTry(d).Events
	explicit := len(events) > 0 && events[0].ID != ""
	covered := map[string]bool{
		"one stream":        committed && len(d.Streams) == 1 && d.Tag+d.Row == "",
		"several streams":   committed && len(d.Streams) > 1,
		"query":             committed && d.Tag != "",
		"row":               committed && d.Row != "",
		"cached aggregate":  committed && d.Cached,
		"explicit IDs":      committed && explicit,
		"generated IDs":     committed && !explicit,
		"settles":           committed && d.Settles,
		"linearizable read": committed && d.Linearizable,
		"slow thinker":      committed && d.Thinks && len(d.Tries) > 1,
		"load":              d.Result == history.Loaded,
		"rejection":         d.Result == history.Rejected,
		"empty decision":    d.Result == history.Empty,
	}

	for _, fault := range []string{history.DelayedRequest, history.LostResponse, history.SplitRead, history.LocalRead} {
		covered[fault] = slices.Contains(d.Faults, fault)
	}
	var changes []string
	commits := v.commits(d)
	if len(commits) > 0 {
		byPosition := v.selectionOf(&d.Call).changes(v.least(op), uint64(commits[0].place))
		changes = slices.Collect(maps.Values(byPosition))
	}

	for _, kind := range []string{byAppend, byErasure, byDeletion, byTruncation, byExpiry, byUpcast} {
		covered[kind] = slices.Contains(changes, kind)
	}
	return covered
}
