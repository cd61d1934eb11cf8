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

type dailySettings struct {
	binaries               []string
	data                   string
	orders                 int // at the smaller size
	trickle, settle, limit time.Duration
}

// dailyActions are measured in this order.
var dailyActions = []struct {
	name string
	take func(*dailyStore, context.Context) (cost, error)
}{
	{"a page of streams", (*dailyStore).measurePage},
	{"one deletion", (*dailyStore).measureDeletion},
	{"one erasure", (*dailyStore).measureErasures},
	{"the trickle", (*dailyStore).measureTrickle},
}

func parseDaily(args []string, stderr io.Writer) (*dailySettings, error) {
	s := &dailySettings{}
	flags := flag.NewFlagSet("bench-scale daily", flag.ContinueOnError)
	flags.SetOutput(stderr)
	binaries := flags.String("bin", "bin/cairn-node", "the servers to measure, separated by commas")
	flags.StringVar(&s.data, "data", ".cairn-bench-daily", "new directory for the nodes' data and output; a successful run deletes it")
	flags.IntVar(&s.orders, "orders", 6000, "orders at the smaller size; the larger one has ten times as many")
	flags.DurationVar(&s.trickle, "trickle", time.Minute, "length of the trickle of deletions")
	flags.DurationVar(&s.settle, "settle", 11*time.Second, "time without uploads that ends a measurement; nodes upload every ten seconds")
	flags.DurationVar(&s.limit, "limit", 15*time.Minute, "timeout for the whole run")
	if err := flags.Parse(args); err != nil {
		return nil, err
	}
	switch {
	case flags.NArg() > 0:
		return nil, fmt.Errorf("unexpected argument %q", flags.Arg(0))
	case s.orders <= 0 || s.orders%ordersPerDay != 0:
		return nil, fmt.Errorf("-orders must be a positive multiple of %d", ordersPerDay)
	case s.trickle <= 0 || int(s.trickle/trickleInterval) >= s.orders/2:
		return nil, errors.New("-trickle must be positive, and have fewer seconds than there are -orders")
	}
	s.binaries = strings.Split(*binaries, ",")
	var err error
	s.data, err = filepath.Abs(s.data)
	return s, err
}

// runDaily builds and measures a store of each size for each binary.
func runDaily(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	s, err := parseDaily(args, stderr)
	if err != nil {
		return err
	}
	if err := os.Mkdir(s.data, 0o755); err != nil {
		return fmt.Errorf("-data must be a new directory: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, s.limit)
	defer cancel()

	var stores []*dailyStore
	for _, binary := range s.binaries {
		for _, orders := range []int{s.orders, s.orders * growthFactor} {
			store, err := newDailyStore(s, fmt.Sprintf("node-%d", len(stores)+1), binary, orders)
			if err != nil {
				return err
			}
			stores = append(stores, store)
		}
	}
	err = inParallel(ctx, len(stores), func(ctx context.Context, i int) error { return stores[i].run(ctx) })
	_, writeErr := io.WriteString(stdout, dailyTable(stores)) // also after an interruption
	if err := errors.Join(err, writeErr); err != nil {
		return fmt.Errorf("%w; the nodes' output is in %s, which you must delete before the next run", err, s.data)
	}
	return os.RemoveAll(s.data)
}

// dailyTable has one row for each action and resource, and three columns for each binary: both sizes and their ratio.
func dailyTable(stores []*dailyStore) string {
	var headings []string
	for pair := range slices.Chunk(stores, 2) {
		headings = append(headings, pair[0].String(), measure.Count(pair[1].orders)+" orders", "ratio")
	}
	table := measure.NewTable("---:", "Cost for the node", headings...)
	for a, action := range dailyActions {
		for r := range resourceCount {
			var cells []string
			for pair := range slices.Chunk(stores, 2) {
				if a >= min(len(pair[0].costs), len(pair[1].costs)) {
					cells = append(cells, "–", "–", "–")
					continue
				}
				small, large := pair[0].costs[a][r], pair[1].costs[a][r]
				ratio := "–"
				if small > 0 {
					ratio = fmt.Sprintf("%.1f", float64(large)/float64(small))
				}
				cells = append(cells, r.format(small), r.format(large), ratio)
			}
			table.Row(action.name+", "+resourceNames[r], cells...)
		}
	}
	return table.String()
}
