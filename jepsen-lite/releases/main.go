// Command releases checks that releasing a schema never changes what an application does. It runs a seeded script of
// business commands on two clusters, one undisturbed and one with random releases, and compares every result. It uses
// real binaries, and only the calls that users make. See the section "Releases" in ../README.md.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"syscall"

	"cairn/jepsen-lite/releases/app"
	"cairn/jepsen-lite/releases/bank"
)

// The exit statuses are those of jepsen-lite.
const (
	exitValid   = 0
	exitInvalid = 1
	exitFailed  = 2
	exitUnclear = 4
)

type settings struct {
	current, old    programs // old is set only for an upgrade
	upgradeFrom     string
	seed, seeds     int
	nodes, clusters int
	releases        int
	changes         []bank.Change
	kinds           []bank.Kind
	interruptions   []interruption
	out             string
	verbose         bool
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	status, err := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "releases:", err)
	}
	os.Exit(status)
}

func parse(args []string, stderr io.Writer) (*settings, error) {
	s := &settings{changes: bank.Changes, kinds: weightedKinds, interruptions: interruptions}
	f := flag.NewFlagSet("releases", flag.ContinueOnError)
	f.SetOutput(stderr)
	f.StringVar(&s.current.node, "node", "bin/cairn-node", "`path` of the node")
	f.StringVar(&s.current.cli, "cli", "bin/cairn", "`path` of the CLI")
	f.StringVar(&s.upgradeFrom, "upgrade-from", "", "start on this `release`: a commit, or the path of its cairn-node, with its cairn beside it")
	f.IntVar(&s.seed, "seed", 0, "the first seed (default: a fresh one)")
	f.IntVar(&s.seeds, "seeds", 12, "number of consecutive seeds")
	f.IntVar(&s.nodes, "nodes", 3, "nodes per cluster; a single node restarts instead of changing the leader")
	f.IntVar(&s.clusters, "clusters", 4, "number of clusters that are tested concurrently")
	f.IntVar(&s.releases, "releases", 3, "releases per seed, not counting those before an upgrade")
	f.StringVar(&s.out, "out", "jepsen-report", "`directory` for the evidence of violations")
	f.BoolVar(&s.verbose, "v", false, "also print the reason for each refusal")
	subset(f, &s.changes, "changes", "what releases change")
	subset(f, &s.kinds, "types", "the event types that releases change")
	subset(f, &s.interruptions, "interruptions", "what happens during a release")
	if err := f.Parse(args); err != nil {
		return nil, err
	}
	if f.NArg() > 0 || s.seed < 0 || min(s.seeds, s.nodes, s.clusters, s.releases) < 1 {
		return nil, errors.New("all numbers must be positive, and all arguments must be flags: see -help")
	}
	if s.releases > maxReleases {
		return nil, fmt.Errorf("-releases is limited to %d: raise -seeds instead", maxReleases)
	}
	if s.seed == 0 {
		s.seed = 1 + rand.IntN(1e9)
	}
	return s, nil
}

// subset defines a flag that replaces a list with some of its values.
func subset[T ~string](f *flag.FlagSet, list *[]T, name, usage string) {
	known := slices.Compact(slices.Sorted(slices.Values(*list)))
	f.Func(name, fmt.Sprintf("%s: a comma-separated `list` of %v (default: all)", usage, known), func(value string) error {
		*list = nil
		for word := range strings.SplitSeq(value, ",") {
			if !slices.Contains(known, T(word)) {
				return fmt.Errorf("choose from %v", known)
			}
			*list = append(*list, T(word))
		}
		return nil
	})
}

func run(ctx context.Context, args []string, stdout, stderr io.Writer) (status int, err error) {
	s, err := parse(args, stderr)
	if errors.Is(err, flag.ErrHelp) {
		return exitValid, nil
	}
	if err != nil {
		return exitFailed, err
	}
	dir, err := os.MkdirTemp("", "cairn-releases-")
	if err != nil {
		return exitFailed, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	if err := s.findPrograms(ctx, dir); err != nil {
		return exitFailed, err
	}
	apps := map[string]app.App{}
	for _, language := range app.Languages {
		apps[language], err = app.Start(language)
		if err != nil {
			return exitFailed, err
		}
		defer apps[language].Close()
	}
	report := &report{out: stdout, counts: map[string]int{}}
	report.printf("seeds %d to %d", s.seed, s.seed+s.seeds-1)
	if err := runBatches(ctx, s, apps, report, dir); err != nil {
		return exitFailed, err
	}
	return report.conclude(), nil
}

// runBatches divides the seeds among clusters, and stops at the first error that is not a violation.
func runBatches(ctx context.Context, s *settings, apps map[string]app.App, report *report, dir string) error {
	ctx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	var batches sync.WaitGroup
	slots := make(chan struct{}, s.clusters)
	for done := 0; done < s.seeds; done += batchSize {
		slots <- struct{}{}
		if ctx.Err() != nil {
			break
		}
		batches.Go(func() {
			defer func() { <-slots }()
			b := &batch{settings: s, apps: apps, report: report, turns: make(chan struct{}, concurrentReleases)}
			if err := b.run(ctx, dir, s.seed+done, min(batchSize, s.seeds-done)); err != nil {
				abort(err)
			}
		})
	}
	batches.Wait()
	return context.Cause(ctx)
}
