package drill

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"cairn/client"
	"cairn/jepsen-lite/check"
	"cairn/jepsen-lite/history"
)

// Verdict is what a drill says about a promise, or about all of them.
type Verdict string

// The verdicts.
const (
	Held    Verdict = "held"
	Broken  Verdict = "broken"
	Unclear Verdict = "unclear" // nothing was broken, but too little happened to say
)

// Result is what a drill has seen. Its times are seconds since Began.
type Result struct {
	Verdict   Verdict   `json:"verdict"`
	Summary   string    `json:"summary"` // the verdict as a sentence
	Began     time.Time `json:"began"`
	Seconds   float64   `json:"seconds"`
	Addresses []string  `json:"addresses"`
	Streams   string    `json:"streams"` // pattern of their names
	Promises  []Promise `json:"promises"`
	Notes     []string  `json:"notes,omitempty"`

	Appends    int    `json:"appends"` // that were acknowledged
	Reads      int    `json:"reads"`
	Deliveries int    `json:"deliveries"`        // to subscribers
	Failed     int    `json:"failed"`            // single attempts without a response, or with an error
	Failure    string `json:"failure,omitempty"` // an example of the most frequent kind of them

	// The rest is about an ordinary client that appends ten times a second.
	UsualDelay   float64  `json:"usual_delay"` // the median
	LongestDelay float64  `json:"longest_delay"`
	Standstills  []Span   `json:"standstills"`
	Leaders      []Leader `json:"leaders"`

	delays []Span // of each of its appends
}

// Promise is one thing that a drill checks.
type Promise struct {
	Text     string   `json:"text"`
	Verdict  Verdict  `json:"verdict"`
	Problems []string `json:"problems,omitempty"` // the first few. Their positions count only the drill's events
}

// Span is a time in which an append waited.
type Span struct {
	At      float64 `json:"at"`
	Seconds float64 `json:"seconds"`
}

// Leader is a node that was first seen to lead in a term.
type Leader struct {
	At   float64 `json:"at"`
	Node string  `json:"node"`
	Term uint64  `json:"term"`
}

// promises says in a user's words what the checkers prove.
var promises = []struct {
	text     string
	checkers []string
}{
	{"Nothing acknowledged was lost or changed", []string{"acknowledged", "atomic", "equal nodes"}},
	{"Nothing was stored twice", []string{"final log"}},
	{"Nothing was out of order", []string{"real-time order", "linearizable"}},
	{"No read was stale", []string{"reads"}},
	{"Conditions held", []string{"conditions"}},
	{"Subscribers got each event once, in order", []string{"followers"}},
}

const (
	// These are the fewest successes that a verdict needs.
	leastAppends, leastReads = 50, 10
	// mostProblems is how many are shown of a promise.
	mostProblems = 3
)

// judge checks a history whose logs end at a position. unread is why they could not be read, and logs has the ids of all that responded.
func (r *Result) judge(h *history.History, last uint64, unread error, logs []string) {
	r.count(h)
	r.Promises = []Promise{oneLog(h, logs)}
	var verdicts []check.Verdict
	late := false
	if unread == nil {
		renumber(h, last)
		allowRetries(h)
		late = excuseLate(h)
		verdicts = check.Basic(h, check.Options{})
	}
	verdicts = append(cached(h), verdicts...)
	for _, p := range promises {
		r.Promises = append(r.Promises, promise(p.text, slices.DeleteFunc(slices.Clone(verdicts), func(v check.Verdict) bool {
			return !slices.Contains(p.checkers, v.Checker)
		})))
	}
	some := func(v Verdict) bool {
		return slices.ContainsFunc(r.Promises, func(p Promise) bool { return p.Verdict == v })
	}
	switch {
	case some(Broken):
		r.Verdict, r.Summary = Broken, "A promise was broken."
	case unread != nil:
		r.Doubt("The events could not be read back: " + strings.ReplaceAll(unread.Error(), "\n", ": ") + ".")
	case late:
		r.Promises[len(r.Promises)-1].Verdict = Unclear
		r.Doubt("Subscribers did not get the last events in time. Does a proxy buffer responses?")
	case some(Unclear):
		r.Doubt("The history could not be checked in time. Try a lower rate.")
	case r.Appends < leastAppends || r.Reads < leastReads:
		advice := "Let it run for longer."
		if r.Failed > r.Appends {
			advice = "Most attempts failed."
		}
		r.Doubt(fmt.Sprintf("Only %d appends and %d reads succeeded, and a verdict needs %d and %d. %s", r.Appends, r.Reads, leastAppends, leastReads, advice))
	default:
		r.Verdict, r.Summary = Held, "All promises held."
	}
}

// oneLog finds out whether several logs have responded. Clients that know one of them are refused by the other.
func oneLog(h *history.History, logs []string) Promise {
	p := Promise{Text: "All responses came from one log", Verdict: Held}
	which := "several logs"
	if len(logs) > 1 {
		which = "the logs " + strings.Join(logs, " and ")
	} else if !slices.ContainsFunc(h.Ops, func(op history.Op) bool { return op.Code == client.CodeLogChanged }) {
		return p
	}
	p.Verdict, p.Problems = Broken, []string{which + " have responded. Either several clusters stand behind these addresses, or the cluster was restored or recovered"}
	return p
}

// excuseLate reports whether a subscriber has not caught up at the end. That breaks no promise, because its address may be down.
// So the checker is to judge only what it got.
func excuseLate(h *history.History) (late bool) {
	for i := range h.Followers {
		if f := &h.Followers[i]; !f.Done {
			f.Done, late = true, true
			h.Healed = 1 // it must have what was acknowledged up to this time
		}
	}
	return late
}

// cached returns a verdict against reads if a cache has answered some. Cairn's own clients notice that and refuse the response, so the
// checkers never see it. Other programs would take it.
func cached(h *history.History) []check.Verdict {
	for i := range h.Ops {
		if op := &h.Ops[i]; strings.Contains(op.Detail, "sent the response to another request") {
			return []check.Verdict{{Checker: "reads", Problems: []string{op.Node + " has sent the response to an earlier request. Turn off the cache of the proxy"}}}
		}
	}
	return nil
}

// Doubt gives a reason why too little happened to say that the promises held. A broken promise stays broken.
func (r *Result) Doubt(reason string) {
	if r.Verdict == Broken || r.Verdict == Unclear {
		r.Notes = append(r.Notes, reason)
		return
	}
	r.Verdict, r.Summary = Unclear, "No verdict. "+reason
}

// count counts the operations.
func (r *Result) count(h *history.History) {
	byCode, most := map[string]int{}, 0
	for i := range h.Ops {
		switch op := &h.Ops[i]; {
		case op.Outcome == history.OK && op.Append != nil:
			r.Appends++
		case op.Outcome == history.OK:
			r.Reads++
		case op.Code != client.CodeConditionFailed: // clients compete on purpose
			r.Failed++
			if byCode[op.Code]++; byCode[op.Code] > most {
				most, r.Failure = byCode[op.Code], op.Detail
			}
		}
	}
	r.Deliveries = len(h.Deliveries)
}

// promise sums up the verdicts of its checkers.
func promise(text string, verdicts []check.Verdict) Promise {
	p := Promise{Text: text, Verdict: Held}
	if !check.Valid(verdicts) {
		p.Verdict = Unclear
	}
	for _, v := range verdicts {
		if v.Broken() {
			p.Verdict = Broken
		}
		p.Problems = append(p.Problems, v.Problems...)
	}
	p.Problems = p.Problems[:min(len(p.Problems), mostProblems)]
	return p
}
