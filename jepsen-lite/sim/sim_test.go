package sim

import (
	"flag"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cairn/internal/sample"
)

var (
	seeds     = flag.Int("seeds", sample.Size(3, 12), "how many clusters to simulate")
	firstSeed = flag.Uint64("seed", 0, "seed of the first one; 0 = TEST_SEED")
	length    = flag.Duration("length", 0, "virtual time with faults; 0 = 55s")
	only      = flag.String("fault", "", "the only fault that happens, such as usurp; \"\" = all")
	debug     = flag.Bool("debug", false, "keep the nodes' debug lines, for the log of a run that fails")
)

// TestSim simulates clusters, each in its own bubble. -parallel limits how many run at the same
// time.
func TestSim(t *testing.T) {
	if *firstSeed == 0 {
		*firstSeed = sample.Seed(t)
	}
	if testing.Short() {
		*seeds = min(*seeds, 2)
	}
	if *only != "" && !slices.Contains(Faults(), *only) {
		t.Fatalf("-fault must be one of %s", strings.Join(Faults(), ", "))
	}
	var mu sync.Mutex
	var totals Totals
	began := time.Now()
	t.Cleanup(func() {
		fmt.Printf("%sreal time %s\n", &totals, time.Since(began).Round(time.Second))
		if totals.Runs != *seeds {
			t.Errorf("%d of %d runs came to an end", totals.Runs, *seeds)
		}
	})
	for i := range *seeds {
		seed := *firstSeed + uint64(i)
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			var r *Result
			synctest.Test(t, func(*testing.T) { r = Run(options(seed)) })
			reportInvalid(t, r)
			mu.Lock()
			defer mu.Unlock()
			totals.Add(r)
			if totals.Runs%100 == 0 {
				fmt.Printf("%d of %d seeds, %s\n", totals.Runs, *seeds, time.Since(began).Round(time.Second))
			}
		})
	}
}

func options(seed uint64) Options {
	o := Options{Seed: seed, Length: *length, Level: slog.LevelInfo, Fault: *only}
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
			t.Errorf("%s: %s %q", v.Checker, v.Detail, v.Problems)
		}
	}
	t.Errorf("run it again: make sim SEED=%d SEEDS=1 SIMFLAGS='-debug -fault=%s'", r.Options.Seed, r.Options.Fault)
}
