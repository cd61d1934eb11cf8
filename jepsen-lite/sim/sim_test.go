package sim

import (
	"cmp"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cairn/internal/testutil/sample"
	"cairn/jepsen-lite/partial"
)

var (
	seeds     = flag.Int("seeds", sample.Size(3, 12), "how many clusters to simulate")
	firstSeed = flag.Uint64("seed", 0, "seed of the first one; 0 = TEST_SEED")
	length    = flag.Duration("length", 0, "virtual time with faults; 0 = 55s, or 25s for a partial fault")
	only      = flag.String("fault", "", "the only fault that happens, such as usurp; \"\" = all")
	debug     = flag.Bool("debug", false, "keep the nodes' debug lines, for the log of a run that fails")
)

// TestSim simulates clusters with many short faults, or with the one that -fault names.
func TestSim(t *testing.T) {
	if *only != "" && !slices.Contains(Faults(), *only) {
		t.Fatalf("-fault must be one of %s", strings.Join(Faults(), ", "))
	}
	var runs []Options
	for i, seed := range chosenSeeds(t) {
		if sample.InPart(i) || i == 0 && sample.InPart(3) { // there are three seeds for four parts
			runs = append(runs, options(seed, *only))
		}
	}
	simulate(t, runs)
}

// TestLiveness simulates clusters with one lasting partial fault each. It uses half of the seeds, a third of which draw a
// random fault. The exhaustive tier also runs every named fault.
func TestLiveness(t *testing.T) {
	if *only != "" {
		t.Skip("TestSim runs the fault that -fault names")
	}
	named, seeds := slices.DeleteFunc(partial.Names(), func(name string) bool { return name == partial.Random }), chosenSeeds(t)
	var runs []Options
	for _, seed := range seeds[:(len(seeds)+1)/2] {
		// The seed modulo small numbers selects the cluster size and the load. Draw the fault from a generator, so that it is
		// independent of both.
		fault, rng := partial.Random, rand.New(rand.NewPCG(seed, 0))
		if rng.IntN(3) > 0 {
			fault = named[rng.IntN(len(named))]
		}
		runs = append(runs, options(seed, fault))
	}
	for _, fault := range named {
		if sample.Full() && !testing.Short() {
			o := options(seeds[0], fault)
			o.Length = cmp.Or(o.Length, 90*time.Second) // long enough for leadership to return to the faulty node
			runs = append(runs, o)
		}
	}
	simulate(t, runs)
}

// TestLate checks that the fault late still reaches the states for which it exists. A run has only a few installs, so it may need several.
func TestLate(t *testing.T) {
	sample.Long(t)
	const maxRuns = 6
	missing := []string{lateRequests, preparedSnapshots}
	for i := uint64(0); i < maxRuns && len(missing) > 0; i++ {
		o := options(sample.Seed(t)+i, "late")
		var r *Result
		synctest.Test(t, func(*testing.T) { r = Run(o) })
		reportInvalid(t, r)
		missing = slices.DeleteFunc(missing, func(total string) bool { return r.Totals[total] > 0 })
	}
	if len(missing) > 0 {
		t.Errorf("%d runs had no %s, want some", maxRuns, strings.Join(missing, " and no "))
	}
}

func chosenSeeds(t *testing.T) (chosen []uint64) {
	first, count := *firstSeed, *seeds
	if first == 0 {
		first = sample.Seed(t)
	}
	if testing.Short() {
		count = min(count, 2)
	}
	for i := range count {
		chosen = append(chosen, first+uint64(i))
	}
	return chosen
}

// simulate runs each cluster in its own bubble. -parallel limits how many run at the same time.
func simulate(t *testing.T, runs []Options) {
	var mu sync.Mutex
	var totals Totals
	began, started := time.Now(), 0
	t.Cleanup(func() {
		fmt.Printf("%sreal time %s\n", &totals, time.Since(began).Round(time.Second))
		if totals.Runs != started {
			t.Errorf("%d of %d runs came to an end", totals.Runs, started)
		}
	})
	for _, o := range runs {
		t.Run(path.Join(o.Fault, fmt.Sprint(o.Seed)), func(t *testing.T) {
			started++ // -run may select fewer than all
			t.Parallel()
			var r *Result
			synctest.Test(t, func(*testing.T) { r = Run(o) })
			reportInvalid(t, r)
			mu.Lock()
			defer mu.Unlock()
			totals.Add(r)
			if totals.Runs%100 == 0 {
				fmt.Printf("%d of %d seeds, %s\n", totals.Runs, len(runs), time.Since(began).Round(time.Second))
			}
		})
	}
}

func options(seed uint64, fault string) Options {
	o := Options{Seed: seed, Length: *length, Level: slog.LevelInfo, Fault: fault}
	if *debug {
		o.Level = slog.LevelDebug
	}
	return o
}

// reportInvalid fails the test if the run is not valid, and prints how to repeat it.
func reportInvalid(t *testing.T, r *Result) {
	if r.Valid() {
		return
	}
	_ = r.WriteLog(os.Stdout)
	for _, f := range r.Failures {
		t.Error(f)
	}
	for _, v := range r.Verdicts {
		if !v.Valid {
			t.Errorf("%s: %s\n%s", v.Checker, v.Detail, strings.Join(v.Problems, "\n"))
		}
	}
	t.Errorf("run it again: make sim SEED=%d SEEDS=1 SIMFLAGS='-debug -fault=%s -length=%s'", r.Options.Seed, r.Options.Fault, r.Options.Length)
}
