package main

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
)

// The verdict depends on these counts. Others only show what a run has covered.
const (
	countAccepted = "random releases accepted"
	countRefused  = "random releases refused"
	countDuring   = "results compared during a release"
	countInvalid  = "seeds invalid"
)

// These count the releases that must be accepted.
const (
	countOrdinaryAccepted = "ordinary releases accepted"
	countOrdinaryRefused  = "ordinary releases refused"
)

// report collects the findings of all seeds. It is safe for concurrent use.
type report struct {
	mu     sync.Mutex // guards the other fields
	out    io.Writer
	counts map[string]int
	// skipsSchemas means that the run makes no random releases, so their absence does not weaken the verdict.
	skipsSchemas bool
}

func (r *report) printf(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	fmt.Fprintf(r.out, format+"\n", args...)
}

func (r *report) count(name string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.counts[name]++
}

func (r *report) printShareLocked(kind, refusedName, acceptedName string) {
	refused := r.counts[refusedName]
	total := refused + r.counts[acceptedName]
	if total > 0 {
		fmt.Fprintf(r.out, "refused %d of %d %s releases (%.1f%%)\n", refused, total, kind, 100*float64(refused)/float64(total))
	}
}

// conclude prints the counts and the verdict, and returns the exit status.
func (r *report) conclude() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(r.counts)) {
		fmt.Fprintf(r.out, "%8d %s\n", r.counts[name], name)
	}
	r.printShareLocked("ordinary", countOrdinaryRefused, countOrdinaryAccepted)
	r.printShareLocked("random", countRefused, countAccepted)
	switch {
	case r.counts[countInvalid] > 0:
		fmt.Fprintln(r.out, "INVALID: repeat one seed by adding -seed N -seeds 1")
		return exitInvalid
	case r.skipsSchemas:
	case 2*r.counts[countAccepted] <= r.counts[countRefused]:
		fmt.Fprintln(r.out, "unclear: at most a third of the releases were accepted; -v prints the reasons")
		return exitUnclear
	case r.counts[countDuring] == 0:
		fmt.Fprintln(r.out, "unclear: no command ran during a release")
		return exitUnclear
	}
	fmt.Fprintln(r.out, "valid")
	return exitValid
}
