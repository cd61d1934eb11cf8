// Command releases checks that releases, rolling deployments and rollbacks never change a business result, that ordinary releases
// are accepted, and that every effect of a release is planned or refused. Seeded scenarios compare every result with an
// undisturbed cluster or with a model. They use real binaries, and only the calls that users make.
// See the section "Releases" in ../README.md.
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
	"cairn/jepsen-lite/releases/refund"
	"cairn/jepsen-lite/releases/shop"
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
	scenarios       []string
	edits           []shop.Edit
	routes          []route
	editions        []string
	removals        []removal
	differences     []refund.Difference
	skipDecisions   bool
	largeLog        bool
	out             string
	verbose         bool
}

func (s *settings) runs(scenario string) bool { return slices.Contains(s.scenarios, scenario) }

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
	s := &settings{
		changes:       bank.Changes,
		kinds:         weightedKinds,
		interruptions: interruptions,
		scenarios:     []string{scenarioSchemas, scenarioRollbacks, scenarioWorkflows, scenarioEffects},
		edits:         shop.Edits,
		routes:        routes,
		editions:      []string{edition2027, noEdition},
		removals:      removals,
		differences:   refund.Differences,
	}
	f := flag.NewFlagSet("releases", flag.ContinueOnError)
	f.SetOutput(stderr)
	f.StringVar(&s.current.node, "node", "bin/cairn-node", "`path` of the node")
	f.StringVar(&s.current.cli, "cli", "bin/cairn", "`path` of the CLI")
	f.StringVar(&s.upgradeFrom, "upgrade-from", "", "start on this `release`: a commit, or the path of its cairn-node, with its cairn beside it")
	f.IntVar(&s.seed, "seed", 0, "the first seed (default: a fresh one)")
	f.IntVar(&s.seeds, "seeds", 12, "number of consecutive seeds")
	f.IntVar(&s.nodes, "nodes", 3, "nodes per cluster; a single node restarts instead of changing the leader")
	f.IntVar(&s.clusters, "clusters", 4, "number of clusters that are tested concurrently")
	f.IntVar(&s.releases, "releases", 3, "releases per seed and scenario, not counting rollbacks and those before an upgrade")
	f.StringVar(&s.out, "out", "jepsen-report", "`directory` for the evidence of violations")
	f.BoolVar(&s.verbose, "v", false, "also print the reason for each refusal")
	f.BoolVar(&s.largeLog, "large-log", false, "with the first seed, also register a faulty upcast on 300,000 events")
	f.BoolVar(&s.skipDecisions, "skip-decisions", false, "in rollbacks, make no decisions from rows")
	subset(f, &s.scenarios, "scenarios", "what each seed runs")
	subset(f, &s.changes, "changes", "in schemas, what releases change")
	subset(f, &s.kinds, "types", "in schemas, the event types that releases change")
	subset(f, &s.interruptions, "interruptions", "in schemas, what happens during a release")
	subset(f, &s.edits, "edits", "in rollbacks, what releases change")
	subset(f, &s.routes, "routes", "in rollbacks, how definitions are released")
	subset(f, &s.editions, "editions", "in rollbacks, the editions that the seeds use in turn")
	subset(f, &s.removals, "removals", "in rollbacks, how events are removed")
	subset(f, &s.differences, "differences", "in workflows, how the versions differ")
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
	report := &report{out: stdout, counts: map[string]int{}, skipsSchemas: !s.runs(scenarioSchemas)}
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
