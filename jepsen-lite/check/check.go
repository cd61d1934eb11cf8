// Package check decides whether a correct Cairn cluster could have produced the history of a run: the observations of
// its clients, subscribers (followers) and nodes.
//
// Every checker is a pure function of the history. A reported violation is real unless the history was recorded
// incorrectly. "Valid" means that this history contains no violation of that kind. An inconclusive checker reports
// Undecided, which is not valid either. All checkers treat the longest log that any node has at the end, the final log,
// as a last read of all events. A "place" is a zero-based index into that log.
//
// All functions may be called concurrently, even on the same history if it is not modified. Call them outside
// testing/synctest bubbles, where timeouts cannot expire during computation.
package check

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"cairn/jepsen-lite/history"
)

// Verdict is the result of one checker.
type Verdict struct {
	Checker string
	Proves  string // in one line, what "valid" means
	Valid   bool
	// Undecided means that no violation was found, but the run had too little activity or the checker timed out.
	Undecided bool
	Detail    string           // one-line summary, set even when valid
	Problems  []string         // the first maxProblems problems
	Counts    map[string]int64 // tallies from which Detail is built; "problems" is the total number of problems
	Took      time.Duration
}

const maxProblems = 10

// problem makes the verdict invalid and gives the reason.
func (v *Verdict) problem(format string, args ...any) {
	v.Valid, v.Undecided = false, false
	v.Counts["problems"]++
	if len(v.Problems) < maxProblems {
		v.Problems = append(v.Problems, fmt.Sprintf(format, args...))
	}
}

// undecided records a reason why the check is inconclusive. An earlier violation takes precedence.
func (v *Verdict) undecided(format string, args ...any) {
	broken := v.Broken()
	v.problem(format, args...)
	v.Undecided = !broken
}

// decode unmarshals the data of an event, and reports a problem if that fails.
func (v *Verdict) decode(e *history.Event, into any) (ok bool) {
	err := json.Unmarshal(e.Data, into)
	if err != nil {
		v.problem("the data of %s at position %d can't be read: %v", e.Type, e.Position, err)
	}
	return err == nil
}

// Broken reports whether the checker found a violation.
func (v *Verdict) Broken() bool { return !v.Valid && !v.Undecided }

// Options configures the checkers.
type Options struct {
	// Timeout bounds the search for a linearization; 0 = one minute.
	Timeout time.Duration
	// Rate is the minimum average number of acknowledged operations per second during the fault-injection phase. Zero
	// means 50, and a negative value disables the check.
	Rate float64
	// Worked names the counters in History.Nodes whose sum over all nodes must be nonzero. Nil means defaultWorked, and
	// an empty slice means none. If the history lists its nemeses, "installs" is required only with "install".
	// "packing" is required only if the cluster supported compression from the start.
	Worked []string
}

// defaultWorked lists the counters that must not be zero.
var defaultWorked = []string{"rolls", "savepoints", "snapshots", "installs", "flushes", "compactions", "packing"}

// checker verifies one guarantee. Its check function receives a valid verdict and adds Detail and any problems.
type checker struct {
	name, proves string
	check        func(*evidence, Options, *Verdict)
}

var checkers = []checker{linearizable, acknowledged, finalLog, equalNodes, realTime, atomic, conditions, totals, guards, reads, sessions, rows, schemas, erasures, deletion, decisions, work, orders, restore, followers, recovery, liveness, processes, meaning}

// All runs every checker. The most important ones come first.
func All(h *history.History, o Options) []Verdict { return runAll(checkers, h, o) }

// Basic runs the checkers for appends, reads and subscriptions. They need no fault records, and no node data other than
// events.
func Basic(h *history.History, o Options) []Verdict {
	return runAll([]checker{acknowledged, atomic, equalNodes, finalLog, realTime, reads, linearizable, conditions, followers}, h, o)
}

func runAll(checkers []checker, h *history.History, o Options) []Verdict {
	evidence := newEvidence(h)
	verdicts := make([]Verdict, len(checkers))
	for i, c := range checkers {
		verdicts[i] = c.run(evidence, o)
	}
	return verdicts
}

// Valid reports whether there are verdicts and all are valid.
func Valid(verdicts []Verdict) bool {
	return len(verdicts) > 0 && !slices.ContainsFunc(verdicts, func(v Verdict) bool { return !v.Valid })
}

func (c checker) run(evidence *evidence, o Options) Verdict {
	began := time.Now()
	v := Verdict{Checker: c.name, Proves: c.proves, Valid: true, Counts: map[string]int64{}}
	if len(evidence.h.Nodes) == 0 {
		v.problem("there is no final log of any node")
	} else {
		c.check(evidence, o, &v)
	}
	if n := v.Counts["problems"]; n > 0 {
		v.Detail = strings.TrimSuffix(fmt.Sprintf("%s; %s", count(int(n), "problem"), v.Detail), "; ")
	}
	v.Took = time.Since(began)
	return v
}

func opName(op *history.Op) string {
	return fmt.Sprintf("op %d (%s, client %d, %s, %.3fs to %.3fs)", op.ID, op.Workload, op.Client, op.Node, op.Start.Seconds(), op.End.Seconds())
}

func eventName(e *history.Event) string { return fmt.Sprintf("event %q of stream %q", e.ID, e.Stream) }

// count formats a number and a noun, adding "s" for the plural.
func count(n int, thing string) string {
	if n != 1 {
		thing += "s"
	}
	return comma(n) + " " + thing
}

// comma formats a number with thousands separators.
func comma(n int) string {
	s := strconv.Itoa(n)
	for i := len(s) - 3; i > 0 && s[i-1] != '-'; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}
