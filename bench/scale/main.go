package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

func main() {
	if err := run(context.Background(), os.Args[1:], os.Stdout, os.Stderr); err != nil {
		fmt.Fprintf(os.Stderr, "bench-scale: %v\n", err)
		os.Exit(1)
	}
}

type settings struct {
	steps             []int // events, ascending
	nodes             int
	data              string
	out               string
	binary            string
	figures           []string
	buildTime         time.Duration
	small, bulk, keep bool
	uncompressed      bool
}

func run(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	if len(args) > 0 && (args[0] == "archive" || args[0] == "restore") {
		if err := runRestore(ctx, args[0], args[1:], stdout, stderr); !errors.Is(err, flag.ErrHelp) {
			return err
		}
		return nil
	}
	if len(args) > 0 && args[0] == "tenants" {
		if err := runTenants(ctx, args[1:], stdout, stderr); !errors.Is(err, flag.ErrHelp) {
			return err
		}
		return nil
	}
	if len(args) > 0 && args[0] == "daily" {
		if err := runDaily(ctx, args[1:], stdout, stderr); !errors.Is(err, flag.ErrHelp) {
			return err
		}
		return nil
	}
	s, err := parse(args, stderr)
	if errors.Is(err, flag.ErrHelp) {
		return nil
	}
	if err != nil {
		return err
	}
	if err := s.claim(); err != nil {
		return err
	}
	r, err := takeAll(ctx, s, stderr)
	if len(r.steps) > 0 { // also after a failure, because these figures took long to get
		_, writeErr := io.WriteString(stdout, r.markdown())
		err = errors.Join(err, writeErr)
	}
	if err != nil {
		return fmt.Errorf("%w; run the same command to resume, or delete %s", err, s.data)
	}
	if s.keep {
		return nil
	}
	return os.RemoveAll(s.data)
}

func parse(args []string, stderr io.Writer) (*settings, error) {
	s := &settings{}
	flags := flag.NewFlagSet("bench-scale", flag.ContinueOnError)
	flags.SetOutput(stderr)
	steps := flags.String("rows", "1000000,5000000,10000000,20000000", "events in the log at each step")
	chosen := flags.String("figures", strings.Join(figureNames(), ","), "figures to take")
	flags.IntVar(&s.nodes, "nodes", 1, "nodes of the cluster, 1 or 3")
	flags.StringVar(&s.data, "data", ".cairn-bench-scale", "directory for the nodes' data, on a real disk; an interrupted run resumes from it")
	flags.BoolVar(&s.small, "small", false, "use 61 bytes of data per event instead of 256")
	flags.BoolVar(&s.bulk, "bulk", false, "load all but the last 10 million events faster, with 6 GiB of memory and ascending IDs")
	flags.BoolVar(&s.uncompressed, "uncompressed", false, "do not wait for the compression of the loaded events, which can take hours; needs more disk")
	flags.BoolVar(&s.keep, "keep", false, "keep the data after a successful run, to measure it again")
	flags.DurationVar(&s.buildTime, "build-time", 0, "time after which a projection build is abandoned and its rate reported; 0 times the whole build")
	flags.StringVar(&s.out, "out", ".cairn-bench-scale-report", "directory for the output of the nodes")
	flags.StringVar(&s.binary, "bin", "bin/cairn-node", "the server to measure")
	if err := flags.Parse(args); err != nil {
		return nil, err
	}
	if flags.NArg() > 0 {
		return nil, fmt.Errorf("unexpected argument %q", flags.Arg(0))
	}
	if s.nodes != 1 && s.nodes != 3 {
		return nil, errors.New("-nodes must be 1 or 3")
	}
	var err error
	if s.steps, err = parseSteps(*steps); err != nil {
		return nil, err
	}
	s.figures = strings.Split(*chosen, ",")
	for _, name := range s.figures {
		if !slices.Contains(figureNames(), name) {
			return nil, fmt.Errorf("-figures: there is no figure %q", name)
		}
	}
	for _, path := range []*string{&s.data, &s.out, &s.binary} {
		if *path, err = filepath.Abs(*path); err != nil {
			return nil, err
		}
	}
	return s, nil
}

// With these, at most 80 of the 100 events of an append belong to the streams of 100 events.
const (
	leastEvents = 20_000
	mostSteps   = 8
)

func parseSteps(text string) ([]int, error) {
	var steps []int
	for field := range strings.SplitSeq(text, ",") {
		n, err := strconv.Atoi(field)
		if err != nil || n < leastEvents || n%1000 != 0 {
			return nil, fmt.Errorf("-rows: %q is not a number of thousands from %d on", field, leastEvents)
		}
		if len(steps) > 0 && n <= steps[len(steps)-1] {
			return nil, errors.New("-rows must ascend")
		}
		steps = append(steps, n)
	}
	if len(steps) > mostSteps {
		return nil, fmt.Errorf("-rows: there are at most %d", mostSteps)
	}
	return steps, nil
}
