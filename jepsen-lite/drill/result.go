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

// Verdict is the outcome of checking one guarantee, or all of them.
type Verdict string

const (
	Held    Verdict = "held"
	Broken  Verdict = "broken"
	Unclear Verdict = "unclear" // no violation was found, but the evidence is insufficient
)

// Result is the report of a drill. Its times are in seconds since Began.
type Result struct {
	Verdict   Verdict   `json:"verdict"`
	Summary   string    `json:"summary"` // the verdict as a sentence
	Began     time.Time `json:"began"`
	Seconds   float64   `json:"seconds"`
	Addresses []string  `json:"addresses"`
	Streams   string    `json:"streams"` // name pattern of the drill's streams
	Promises  []Promise `json:"promises"`
	Notes     []string  `json:"notes,omitempty"`

	Appends    int      `json:"appends"` // acknowledged appends
	Reads      int      `json:"reads"`
	Deliveries int      `json:"deliveries"`        // events delivered to subscribers
	Failed     int      `json:"failed"`            // attempts that got an error or no response
	Failure    string   `json:"failure,omitempty"` // an example of the most frequent failure
	Outages    []Outage `json:"outages,omitempty"` // the failed attempts, by address and time

	// The remaining fields describe a regular client that appends ten times per second.
	UsualDelay   float64  `json:"usual_delay"` // median latency
	LongestDelay float64  `json:"longest_delay"`
	Standstills  []Span   `json:"standstills"`
	Leaders      []Leader `json:"leaders"`

	delays []Span // latency of each append
}

// Promise is a guarantee that a drill checks, and its verdict.
type Promise struct {
	Text     string   `json:"text"`
	Verdict  Verdict  `json:"verdict"`
	Problems []string `json:"problems,omitempty"` // the first few violations; positions count only the drill's events
}

// Span is the interval during which an append waited for its acknowledgement.
type Span struct {
	At      float64 `json:"at"`
	Seconds float64 `json:"seconds"`
}

// Leader records when a node was first observed as the leader of a Raft term.
type Leader struct {
	At   float64 `json:"at"`
	Node string  `json:"node"`
	Term uint64  `json:"term"`
}

// promises maps each guarantee in the report to the checkers that verify it.
var promises = []struct {
	text     string
	checkers []string
}{
	{"Nothing acknowledged was lost or changed", []string{"acknowledged", "atomic", "equal nodes"}},
	{"Nothing was stored twice", []string{"final log"}},
	{"Nothing was out of order", []string{"real-time order", "linearizable"}},
	{"No read was stale", []string{"reads"}},
	{"Append conditions were enforced", []string{"conditions"}},
	{"Subscribers received each event once, in order", []string{"followers"}},
}

const (
	// A verdict requires at least this many successful operations.
	leastAppends, leastReads = 50, 10
	// mostProblems is the maximum number of violations shown per guarantee.
	mostProblems = 3
)

// judge checks a history whose final logs end at position last. readErr is the error from reading those logs, if any,
// and logs contains every log ID seen in a response.
func (r *Result) judge(h *history.History, last uint64, readErr error, logs []string) {
	r.count(h)
	r.addOutages(h.Ops)
	r.Promises = []Promise{oneLog(h, logs)}
	var verdicts []check.Verdict
	late := false
	if readErr == nil {
		renumber(h, last)
		allowRetries(h)
		late = excuseLate(h)
		verdicts = check.Basic(h, check.Options{})
	}
	verdicts = append(cached(h), verdicts...)
	for _, p := range promises {
		relevant := slices.DeleteFunc(slices.Clone(verdicts), func(v check.Verdict) bool {
			return !slices.Contains(p.checkers, v.Checker)
		})
		r.Promises = append(r.Promises, promise(p.text, relevant))
	}

	anyPromise := func(v Verdict) bool {
		return slices.ContainsFunc(r.Promises, func(p Promise) bool { return p.Verdict == v })
	}
	switch {
	case anyPromise(Broken):
		r.Verdict = Broken
		r.Summary = "A guarantee was violated."
	case readErr != nil:
		r.Doubt("The events could not be read back: " + strings.ReplaceAll(readErr.Error(), "\n", ": ") + ".")
	case late:
		r.Promises[len(r.Promises)-1].Verdict = Unclear
		r.Doubt("Subscribers did not get the last events in time. Does a proxy buffer responses?")
	case anyPromise(Unclear):
		r.Doubt("The history could not be checked in time. Try a lower rate.")
	case r.Appends < leastAppends || r.Reads < leastReads:
		advice := "Run the drill for longer."
		if r.Failed > r.Appends {
			advice = "Most attempts failed."
		}
		r.Doubt(fmt.Sprintf("Only %d appends and %d reads succeeded, and a verdict needs %d and %d. %s", r.Appends, r.Reads, leastAppends, leastReads, advice))
	default:
		r.Verdict = Held
		r.Summary = "All guarantees held."
	}
}

// oneLog checks that all responses came from one log. A cluster rejects clients that have seen a different log ID.
func oneLog(h *history.History, logs []string) Promise {
	p := Promise{Text: "All responses came from one log", Verdict: Held}
	which := "several logs"
	if len(logs) > 1 {
		which = "the logs " + strings.Join(logs, " and ")
	} else if !slices.ContainsFunc(h.Ops, func(op history.Op) bool { return op.Code == client.CodeLogChanged }) {
		return p
	}
	p.Verdict = Broken
	p.Problems = []string{which + " responded. Either these addresses lead to several clusters, or the cluster was restored or recovered"}
	return p
}

// excuseLate reports whether a subscriber had not caught up by the end. That is not a violation, because its node may
// be down, so excuseLate adjusts the history to check only the events that it received.
func excuseLate(h *history.History) (late bool) {
	for i := range h.Followers {
		f := &h.Followers[i]
		if !f.Done {
			f.Done = true
			late = true
			h.Healed = 1 // subscribers need only the events acknowledged before this time
		}
	}
	return late
}

// cached returns a failed verdict for reads if an HTTP cache served any of them. Cairn's clients detect and reject such
// responses, so the checkers never see them, but other HTTP clients would accept them.
func cached(h *history.History) []check.Verdict {
	for i := range h.Ops {
		op := &h.Ops[i]
		if strings.Contains(op.Detail, "sent the response to another request") {
			return []check.Verdict{{Checker: "reads", Problems: []string{op.Node + " returned the response to an earlier request. Disable caching in the proxy"}}}
		}
	}
	return nil
}

// Doubt marks the result as inconclusive for the given reason. If it is already Broken or Unclear, the reason is added
// as a note.
func (r *Result) Doubt(reason string) {
	if r.Verdict == Broken || r.Verdict == Unclear {
		r.Notes = append(r.Notes, reason)
		return
	}
	r.Verdict = Unclear
	r.Summary = "No verdict. " + reason
}

// count fills in the operation counts and the example failure.
func (r *Result) count(h *history.History) {
	byCode := map[string]int{}
	highestCount := 0
	for i := range h.Ops {
		op := &h.Ops[i]
		switch {
		case op.Outcome == history.OK && op.Append != nil:
			r.Appends++
		case op.Outcome == history.OK:
			r.Reads++
		case failed(op):
			r.Failed++
			byCode[op.Code]++
			if byCode[op.Code] > highestCount {
				highestCount, r.Failure = byCode[op.Code], op.Detail
			}
		}
	}
	r.Deliveries = len(h.Deliveries)
}

// promise combines the verdicts of the checkers for one guarantee.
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
