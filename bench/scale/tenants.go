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
}

func parseTenants(args []string, stderr io.Writer) (*tenantSettings, error) {
	s := &tenantSettings{}
	flags := flag.NewFlagSet("bench-scale tenants", flag.ContinueOnError)
	flags.SetOutput(stderr)
	binaries := flags.String("bin", "bin/cairn-node", "the servers to measure, separated by commas")
	flags.StringVar(&s.data, "data", ".cairn-bench-tenants", "new directory for the nodes' data and output; a successful run deletes it")
	flags.IntVar(&s.tenants, "tenants", 500, "tenants at the smaller size; the larger one has ten times as many")
	flags.IntVar(&s.turns, "turns", 3, "how often each node is measured")
	flags.DurationVar(&s.idle, "idle", 3*time.Second, "how long idling is measured in each turn")
	flags.DurationVar(&s.limit, "limit", 20*time.Minute, "timeout for the whole run")
	if err := flags.Parse(args); err != nil {
		return nil, err
	}
	switch {
	case flags.NArg() > 0:
		return nil, fmt.Errorf("unexpected argument %q", flags.Arg(0))
	case s.tenants < leastTenants || s.tenants > mostTenants:
		return nil, fmt.Errorf("-tenants must be from %d to %d", leastTenants, mostTenants)
	case s.turns < 1 || s.idle <= 0:
		return nil, errors.New("-turns and -idle must be positive")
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

	boards, err := measureBoards(ctx, s, stderr)
	if err != nil {
		return fmt.Errorf("%w; the nodes' output is in %s, which you must delete before the next run", err, s.data)
	}
	if _, err := io.WriteString(stdout, growthTable(boards)); err != nil {
		return err
	}
	return os.RemoveAll(s.data)
}

// measureBoards returns the smaller and the larger board of each binary, in that order.
func measureBoards(ctx context.Context, s *tenantSettings, progress io.Writer) (boards []*board, err error) {
	for _, binary := range s.binaries {
		for _, tenants := range []int{s.tenants, s.tenants * growthFactor} {
			b, err := newBoard(fmt.Sprintf("node-%d", len(boards)+1), binary, tenants, s.data)
			if err != nil {
				return nil, err
			}
			begun := time.Now()
			if err := b.build(ctx); err != nil {
				return nil, fmt.Errorf("build %s: %w", b, err)
			}
			fmt.Fprintf(progress, "built %s in %s\n", b, measure.Short(time.Since(begun)))
			boards = append(boards, b)
		}
	}
	for turn := range s.turns {
		for _, b := range boards {
			begun := time.Now()
			if err := b.takeTurn(ctx, s.idle); err != nil {
				return nil, fmt.Errorf("measure %s: %w", b, err)
			}
			fmt.Fprintf(progress, "turn %d: measured %s in %s\n", turn+1, b, measure.Short(time.Since(begun)))
		}
	}
	return boards, nil
}

// growthTable has one row for each action, and three columns for each binary: both sizes and their ratio.
func growthTable(boards []*board) string {
	var headings []string
	for pair := range slices.Chunk(boards, 2) {
		headings = append(headings, pair[0].String(), measure.Count(pair[1].tenants)+" tenants", "ratio")
	}
	table := measure.NewTable("---:", "CPU time of the node", headings...)
	for action, name := range actionNames {
		var cells []string
		for pair := range slices.Chunk(boards, 2) {
			small := median(pair[0].samples[action])
			large := median(pair[1].samples[action])
			cells = append(cells, measure.Short(small), measure.Short(large), fmt.Sprintf("%.1f", float64(large)/float64(small)))
		}
		table.Row(name, cells...)
	}
	return table.String()
}

func median(samples []time.Duration) time.Duration {
	sorted := slices.Sorted(slices.Values(samples))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}
