// Command guards finds the early returns of a package that none of its tests depends on:
//
//	go run ./jepsen-lite/guards ./cluster/storage > report.tsv
//	go run ./jepsen-lite/guards -survivors report.tsv ./cluster/storage
//
// It disables each guard once, and runs the package's tests until one fails. A guard is a condition that leads to a
// return, other than `err != nil`. A condition is disabled as a whole, so a guard that a test notices may still have
// an untested part.
//
// The tests are compiled only once, with a switch in every guard. A first pass records which guards each test takes,
// which means that the condition was true. Only those tests can notice the guard, and they run cheapest first.
//
// The report has one line for each guard, with five fields separated by tabs: the verdict, the position, the function,
// the condition, and the test that noticed or the number of tests that passed. The verdicts are:
//
//	noticed    a test failed, crashed or hung without the guard
//	untaken    no test makes the condition true
//	unnoticed  the tests that take the guard pass without it
//
// The last two are survivors. They do not change the exit code, because many are harmless shortcuts. A flaky test can
// make a survivor appear noticed.
//
// The code under test runs without its checks, with the user's permissions. Use a container for a package whose tests
// rely on a guard to stay away from real files or hosts.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	stop()
	if err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintln(os.Stderr, "guards:", err)
		os.Exit(1)
	}
}

// The verdicts of a report.
const (
	noticed   = "noticed"
	untaken   = "untaken"
	unnoticed = "unnoticed"
)

type options struct {
	tests     string
	survivors string
	budget    time.Duration
	parallel  int
}

func run(ctx context.Context, args []string, stdout, stderr io.Writer) (err error) {
	var opts options
	flags := flag.NewFlagSet("guards", flag.ContinueOnError)
	flags.SetOutput(stderr)
	flags.StringVar(&opts.tests, "run", ".", "use only the tests that match this `regexp`")
	flags.StringVar(&opts.survivors, "survivors", "", "disable only the survivors of this earlier `report`")
	flags.DurationVar(&opts.budget, "budget", 0, "start no further test for a guard that has used this much CPU time (0 = no limit)")
	flags.IntVar(&opts.parallel, "parallel", runtime.NumCPU(), "run this many tests at once")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if flags.NArg() != 1 {
		return errors.New("specify the directory of one package after the flags, such as ./log")
	}
	if opts.parallel < 1 {
		return errors.New("-parallel must be at least 1")
	}

	scratchDir, err := os.MkdirTemp("", "guards")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(scratchDir)) }()
	b, err := buildBinary(ctx, flags.Arg(0), scratchDir)
	if err != nil {
		return err
	}
	guards := b.guards
	if opts.survivors != "" {
		if guards, err = survivorsOf(opts.survivors, guards); err != nil {
			return err
		}
	}
	tests, err := recordTests(ctx, b, opts)
	if err != nil {
		return err
	}
	counts, err := report(ctx, b, guards, tests, opts, stdout)
	if err != nil {
		return err
	}
	fmt.Fprintf(stderr, "%s: %d guards, %d noticed, %d untaken, %d unnoticed\n",
		flags.Arg(0), len(guards), counts[noticed], counts[untaken], counts[unnoticed])
	return nil
}

// survivorsOf returns those of the guards that survived in the report.
func survivorsOf(reportPath string, guards []guard) ([]guard, error) {
	text, err := os.ReadFile(reportPath)
	if err != nil {
		return nil, err
	}
	survived := map[string]bool{}
	for line := range strings.Lines(string(text)) {
		fields := strings.Split(line, "\t")
		if len(fields) != 5 {
			return nil, fmt.Errorf("%s is not a report of this command, because it has the line %q", reportPath, line)
		}
		if fields[0] != noticed {
			survived[guard{function: fields[2], condition: fields[3]}.name()] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(guards), func(g guard) bool { return !survived[g.name()] }), nil
}

// recordTests runs each test with all guards enabled, and returns the recordings, cheapest first.
func recordTests(ctx context.Context, b *binary, opts options) ([]recording, error) {
	names, err := b.testNames(ctx, opts.tests)
	if err != nil {
		return nil, err
	}
	if len(names) == 0 {
		return nil, fmt.Errorf("no test matches %q", opts.tests)
	}
	tests := make([]recording, len(names))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(opts.parallel)
	for i, name := range names {
		group.Go(func() (err error) {
			tests[i], err = b.record(ctx, name)
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	slices.SortFunc(tests, func(a, b recording) int { return cmp.Compare(a.cpu, b.cpu) })
	return tests, nil
}

// report prints each guard's line as soon as its verdict is known, and returns the number of guards for each verdict.
func report(ctx context.Context, b *binary, guards []guard, tests []recording, opts options, out io.Writer) (map[string]int, error) {
	var mu sync.Mutex // protects counts and out
	counts := map[string]int{}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(opts.parallel)
	for _, g := range guards {
		group.Go(func() error {
			verdict, evidence, err := judge(ctx, b, g, tests, opts.budget)
			if err != nil {
				return err
			}
			mu.Lock()
			defer mu.Unlock()
			counts[verdict]++
			_, err = fmt.Fprintf(out, "%s\t%s:%d\t%s\t%s\n", verdict, g.file, g.line, g.name(), evidence)
			return err
		})
	}
	return counts, group.Wait()
}

// judge disables the guard in the tests that take it, until one of them notices or the budget is used up.
func judge(ctx context.Context, b *binary, g guard, tests []recording, budget time.Duration) (verdict, evidence string, err error) {
	takers := slices.DeleteFunc(slices.Clone(tests), func(test recording) bool { return !test.takes[g.number] })
	if len(takers) == 0 {
		return untaken, "0 of 0 tests", nil
	}
	passed := 0
	var used time.Duration
	for _, test := range takers {
		if budget > 0 && used >= budget {
			break
		}
		failed, err := b.notices(ctx, test, g)
		if err != nil {
			return "", "", err
		}
		if failed {
			return noticed, test.name, nil
		}
		passed++
		used += max(test.cpu, time.Millisecond) // some systems report zero for a short process
	}
	return unnoticed, fmt.Sprintf("%d of %d tests", passed, len(takers)), nil
}
