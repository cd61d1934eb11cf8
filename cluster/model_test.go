package cluster

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cairn/internal/testutil/sample"
)

// This file has what the follower model and the cluster model share. storage/DESIGN.md describes both.

var (
	modelSeed   = flag.Uint64("model.seed", 0, "the first seed of the models; 0 derives it from TEST_SEED")
	modelSeeds  = flag.Int("model.seeds", 0, "the number of runs of each model; 0 = its default")
	modelVoters = flag.Int("model.voters", 3, "the initial number of voters in the cluster model, which has one more node")
)

// model is a randomized test that checks invariants after each step.
type model struct {
	seeds int      // the default number of runs
	rare  []string // the states that so many runs must reach
	run   func(*modelRun)
}

// check runs the model until a run fails, and then prints the trace of that run.
func (m model) check(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // keeps the order of goroutines, and only one can proceed most of the time
	first := *modelSeed
	if first == 0 {
		first = sample.Seed(t) << 32 // so that adjacent values share no run
	}
	seeds := m.seeds
	if testing.Short() { // under the race detector
		seeds /= 10
	}
	seeds = cmp.Or(*modelSeeds, seeds)
	reached := map[string]int{}
	for i := range seeds {
		r := runModel(t, first+uint64(i), m.run)
		if r.failure != "" {
			t.Fatalf("%s\nviolation in run %d of %d: %s\nrun it again: go test ./cluster -run '^%s$' -model.seed %d -model.seeds 1 -model.voters %d",
				r.trace(), i+1, seeds, r.failure, t.Name(), r.seed, *modelVoters)
		}
		for state, n := range r.reached {
			reached[state] += n
		}
		if done := i + 1; done%m.seeds == 0 && done < seeds {
			t.Logf("%d of %d runs", done, seeds)
		}
	}

	t.Logf("%9d runs without a violation", seeds)
	for _, state := range slices.Sorted(maps.Keys(reached)) {
		t.Logf("%9d %s", reached[state], state)
	}
	for _, state := range m.rare {
		if reached[state] == 0 && seeds >= m.seeds {
			t.Errorf("none of %d runs has reached the state %q, so the model no longer tests it", seeds, state)
		}
	}
}

// runModel performs one run in virtual time.
func runModel(t *testing.T, seed uint64, run func(*modelRun)) (r *modelRun) {
	r = &modelRun{seed: seed, rng: rand.New(rand.NewPCG(seed, 1)), reached: map[string]int{}}
	finished := false
	defer func() {
		// Raft never resolves some futures after its shutdown, so their goroutines outlive the run.
		if cause := recover(); cause != nil && !(finished && strings.Contains(fmt.Sprint(cause), "blocked goroutines remain")) {
			panic(fmt.Sprintf("seed %d: %v", seed, cause))
		}
	}()
	synctest.Test(t, func(*testing.T) {
		r.begun = time.Now()
		run(r)
		time.Sleep(time.Minute) // lets the timeouts of the closed nodes expire
		finished = true
	})
	return r
}

// modelRun is the record of one run. Its methods may be called concurrently.
type modelRun struct {
	seed  uint64
	begun time.Time
	rng   *rand.Rand // only the test's goroutine uses it

	mu      sync.Mutex // guards the other fields
	notes   []modelNote
	failure string // the first violation
	reached map[string]int
}

// modelNote is a line of a trace. It is formatted only if the run fails.
type modelNote struct {
	at     time.Duration
	format string
	args   []any
}

// note adds a line to the trace. The arguments must not be modified afterwards.
func (r *modelRun) note(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.failure == "" {
		r.notes = append(r.notes, modelNote{time.Since(r.begun), format, args})
	}
}

func (r *modelRun) trace() string {
	var lines strings.Builder
	for _, n := range r.notes {
		fmt.Fprintf(&lines, "\n%6d ms  %s", n.at.Milliseconds(), fmt.Sprintf(n.format, n.args...))
	}
	return lines.String()
}

// fail records a violation, and ends the trace.
func (r *modelRun) fail(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.failure == "" {
		r.failure = fmt.Sprintf(format, args...)
	}
}

func (r *modelRun) failed() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.failure != ""
}

// countIf counts a state if it was reached.
func (r *modelRun) countIf(reached bool, state string) {
	if !reached {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.reached[state]++
}

func (r *modelRun) count(state string) { r.countIf(true, state) }

// oneIn returns true in one of n calls, on average.
func (r *modelRun) oneIn(n int) bool { return r.rng.IntN(n) == 0 }

// between returns a number from least to most, inclusive.
func (r *modelRun) between(least, most uint64) uint64 { return least + r.rng.Uint64N(most-least+1) }

// anyOf returns one of the choices.
func anyOf[T any](r *modelRun, choices ...T) T { return choices[r.rng.IntN(len(choices))] }

// shuffleDeck returns the steps from which a run draws. Each run weights them differently and omits some, because a rare state
// often needs the absence of another step.
func (r *modelRun) shuffleDeck(steps ...func()) (deck []func()) {
	for len(deck) == 0 {
		for _, step := range steps {
			deck = append(deck, slices.Repeat([]func(){step}, r.rng.IntN(4))...)
		}
	}
	return deck
}
