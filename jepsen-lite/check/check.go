// Package check decides from the history of a run whether a correct Cairn could have shown clients,
// followers and nodes what they saw.
//
// Every checker is a pure function of the history. A violation that it reports is real unless the
// history was recorded wrongly. "Valid" means that this history shows no violation of this kind. A
// checker that can't decide is not valid either, and says so. All of them take the longest log that a node has at
// the end, the final log, for a last read of everything.
//
// All functions may be called concurrently, also with the same history if nothing changes it. Call
// them outside of bubbles of testing/synctest: there no timeout passes while they compute.
package check

import (
	"fmt"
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
	// Undecided says why it is not valid: no promise is known to be broken, but too little happened, or the time ran out.
	Undecided bool
	Detail    string           // one line, also when valid
	Problems  []string         // the first 10
	Counts    map[string]int64 // the figures in Detail; "problems" counts all of them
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

// undecided is problem for a reason that shows no broken promise.
func (v *Verdict) undecided(format string, args ...any) {
	broken := v.Broken()
	v.problem(format, args...)
	v.Undecided = !broken
}

// Broken reports whether the checker has found a broken promise.
func (v *Verdict) Broken() bool { return !v.Valid && !v.Undecided }

// Options are what checkers need beside the history.
type Options struct {
	// Timeout bounds the search for a linearization; 0 = one minute.
	Timeout time.Duration
	// Rate is the least number of acknowledged operations a second, on average over the part with
	// faults; 0 = 50, below 0 = any.
	Rate float64
	// Worked names the counters of History.Nodes of which the sum over all nodes must not be zero;
	// nil = DefaultWorked, empty = none. If the history names the nemeses of the run, "installs"
	// counts only if "install" is among them. "packing" counts only if the cluster could do that from the beginning.
	Worked []string
}

// DefaultWorked returns the counters that must not be zero.
func DefaultWorked() []string {
	return []string{"rolls", "savepoints", "snapshots", "installs", "flushes", "compactions", "packing"}
}

// checker is one checker. check gets a valid verdict and adds Detail and problems.
type checker struct {
	name, proves string
	check        func(*evidence, Options, *Verdict)
}

var checkers = []checker{linearizable, acknowledged, finalLog, equalNodes, realTime, atomic, conditions, totals, guards, reads, rows, schemas, erasures, deletion, work, orders, restore, followers, recovery, processes, meaning}

// All runs every checker. The most important ones come first.
func All(h *history.History, o Options) []Verdict { return runAll(checkers, h, o) }

// Basic runs the checkers of appends, reads and followers. They need no faults in the history, and nothing but events of the nodes.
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
	for i := range verdicts {
		if !verdicts[i].Valid {
			return false
		}
	}
	return len(verdicts) > 0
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

// opName describes an operation.
func opName(op *history.Op) string {
	return fmt.Sprintf("op %d (%s, client %d, %s, %.3fs to %.3fs)", op.ID, op.Workload, op.Client, op.Node, op.Start.Seconds(), op.End.Seconds())
}

// eventName describes an event.
func eventName(e *history.Event) string { return fmt.Sprintf("event %q of stream %q", e.ID, e.Stream) }

// count writes a number and what it counts, with a plural in s.
func count(n int, thing string) string {
	if n != 1 {
		thing += "s"
	}
	return comma(n) + " " + thing
}

// comma writes a number with commas.
func comma(n int) string {
	s := strconv.Itoa(n)
	for i := len(s) - 3; i > 0 && s[i-1] != '-'; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}
