package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"cairn/bench/measure"
)

const (
	// growthFactor is the ratio between the two sizes.
	growthFactor = 10
	// leastTenants leaves room for the tenants that act; see tenantturn.go.
	leastTenants = 5
	mostTenants  = 2000
)

type tenantSettings struct {
	binaries    []string
	data        string
	tenants     int // at the smaller size
	turns       int
	idle, limit time.Duration
	bound       time.Duration // for one action
}

func parseTenants(args []string, stderr io.Writer) (*tenantSettings, error) {
	s := &tenantSettings{}
	flags := flag.NewFlagSet("bench-scale tenants", flag.ContinueOnError)
	flags.SetOutput(stderr)
	binaries := flags.String("bin", "bin/cairn-node", "the servers to measure, separated by commas")
	flags.StringVar(&s.data, "data", ".cairn-bench-tenants", "new directory for the nodes' data and output; a successful run deletes it")
	flags.IntVar(&s.tenants, "tenants", 500, "tenants at the smaller size; the larger one has ten times as many")
	flags.IntVar(&s.turns, "turns", 3, "how often each node is measured")
	flags.DurationVar(&s.idle, "idle", 2*time.Second, "how long idling is measured in each turn")
	flags.DurationVar(&s.bound, "bound", 15*time.Second, "time after which one action is abandoned, and reported as over that time")
	flags.DurationVar(&s.limit, "limit", 20*time.Minute, "timeout for the whole run")
	if err := flags.Parse(args); err != nil {
		return nil, err
	}
	switch {
	case flags.NArg() > 0:
		return nil, fmt.Errorf("unexpected argument %q", flags.Arg(0))
	case s.tenants < leastTenants || s.tenants > mostTenants:
		return nil, fmt.Errorf("-tenants must be from %d to %d", leastTenants, mostTenants)
	case s.turns < 1 || s.idle <= 0 || s.bound <= 0:
		return nil, errors.New("-turns, -idle and -bound must be positive")
	}
	s.binaries = strings.Split(*binaries, ",")
	for _, binary := range s.binaries {
		if _, err := os.Stat(binary); err != nil {
			return nil, fmt.Errorf("-bin: %w", err)
		}
	}
	var err error
	s.data, err = filepath.Abs(s.data)
	return s, err
}

// runTenants builds the tenant application at both sizes for each binary, and measures all of them in turns.
func runTenants(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	s, err := parseTenants(args, stderr)
	if err != nil {
		return err
	}
	if err := os.Mkdir(s.data, 0o755); err != nil {
		return fmt.Errorf("-data must be a new directory: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, s.limit)
	defer cancel()

	boards, err := buildBoards(ctx, s, stderr)
	if err == nil {
		err = measureBoards(ctx, s, boards, stderr)
		_, writeErr := io.WriteString(stdout, growthTable(boards, s.bound)) // also after an interruption
		err = errors.Join(err, writeErr)
	}
	if err != nil {
		return fmt.Errorf("%w; the nodes' output is in %s, which you must delete before the next run", err, s.data)
	}
	return os.RemoveAll(s.data)
}

// buildBoards returns the smaller and the larger board of each binary, in that order. It builds them concurrently, because
// a build mostly waits for its erasures and releases, which run one at a time.
func buildBoards(ctx context.Context, s *tenantSettings, progress io.Writer) (boards []*board, err error) {
	for _, binary := range s.binaries {
		for _, tenants := range []int{s.tenants, s.tenants * growthFactor} {
			b, err := newBoard(fmt.Sprintf("node-%d", len(boards)+1), binary, tenants, s.data)
			if err != nil {
				return nil, err
			}
			boards = append(boards, b)
		}
	}

	begun := time.Now()
	var printing sync.Mutex // guards progress
	return boards, inParallel(ctx, len(boards), func(ctx context.Context, i int) error {
		if err := boards[i].build(ctx); err != nil {
			return fmt.Errorf("build %s: %w", boards[i], err)
		}
		printing.Lock()
		defer printing.Unlock()
		fmt.Fprintf(progress, "built %s in %s\n", boards[i], measure.Short(time.Since(begun)))
		return nil
	})
}

// measureBoards measures one board at a time, except for the long period of idling with the scrubber.
func measureBoards(ctx context.Context, s *tenantSettings, boards []*board, progress io.Writer) error {
	take := func(b *board, measureTurn func(*turn) error) error {
		if err := measureTurn(&turn{board: b, idle: s.idle, bound: s.bound, progress: progress}); err != nil {
			return fmt.Errorf("measure %s: %w", b, err)
		}
		return nil
	}
	for number := range s.turns {
		for _, b := range boards {
			fmt.Fprintf(progress, "turn %d: %s\n", number+1, b)
			if err := take(b, func(t *turn) error { return t.take(ctx) }); err != nil {
				return err
			}
		}
	}
	for _, b := range boards {
		fmt.Fprintf(progress, "expiry: %s\n", b)
		if err := take(b, func(t *turn) error { return t.takeExpiries(ctx, s.turns) }); err != nil {
			return err
		}
	}

	fmt.Fprintf(progress, "idling with the scrubber for %s\n", measure.Short(scrubbingPeriods*s.idle))
	return inParallel(ctx, len(boards), func(ctx context.Context, i int) error {
		return take(boards[i], func(t *turn) error { return t.takeScrubbing(ctx) })
	})
}

// growthTable has one row for each action, and three columns for each binary: both sizes and their ratio.
func growthTable(boards []*board, bound time.Duration) string {
	var headings []string
	for pair := range slices.Chunk(boards, 2) {
		headings = append(headings, pair[0].String(), measure.Count(pair[1].tenants)+" tenants", "ratio")
	}
	table := measure.NewTable("---:", "CPU time of the node", headings...)
	for a, name := range actionNames {
		var cells []string
		for pair := range slices.Chunk(boards, 2) {
			small, large := &pair[0].results[a], &pair[1].results[a]
			ratio := "–"
			if small.hasMedian() && large.hasMedian() {
				ratio = fmt.Sprintf("%.1f", float64(median(large.samples))/float64(median(small.samples)))
			}
			cells = append(cells, small.text(bound), large.text(bound), ratio)
		}
		table.Row(name, cells...)
	}
	return table.String()
}

// result is what the turns have measured for one action on one board.
type result struct {
	samples []time.Duration // CPU times
	isOver  bool            // the action has exceeded the bound, so later turns skip it
}

func (r *result) hasMedian() bool { return !r.isOver && len(r.samples) > 0 }

func (r *result) text(bound time.Duration) string {
	switch {
	case r.isOver:
		return "over " + measure.Short(bound)
	case len(r.samples) == 0:
		return "–"
	}
	return measure.Short(median(r.samples))
}

func median(samples []time.Duration) time.Duration {
	sorted := slices.Sorted(slices.Values(samples))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}
