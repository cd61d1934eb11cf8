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
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"cairn/bench/local"
)

func main() {
	if err := run(context.Background(), os.Args[1:], os.Stdout, os.Stderr); err != nil {
		fmt.Fprintf(os.Stderr, "bench-peers: %v\n", err)
		os.Exit(1)
	}
}

// settings are those of a run.
type settings struct {
	seconds, warmup float64
	repeat          int
	events          int // that the scan reads
	stores          []*contender
	bin, data, out  string

	fresh         bool          // the job of stores is wanted
	zones         bool          // zoneJobs are wanted
	roundTrip     time.Duration // added between the servers of an aged store
	fsync         time.Duration // added to each of their syncs
	rate          int           // random arrivals per second
	aged          []agedStore
	jobs          []job // of the aged stores
	languages     []language
	streams       int // of the aged stores
	cache         int // MiB; 0 = enough for all aged streams
	uncached      bool
	expiring      int
	secret, https bool
	tokens        bool
	profile       bool
	source        string // Cairn's repository

	replay replaySettings
	keep   bool // the servers' data is not removed
}

func run(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	s, err := parse(args, stderr)
	if errors.Is(err, flag.ErrHelp) {
		return nil
	}
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	// Only a directory that this run made is removed.
	if err := os.Mkdir(s.data, 0o755); err != nil {
		return fmt.Errorf("the directory for the servers' data must be a new one: %w", err)
	}
	if !s.keep {
		defer os.RemoveAll(s.data)
	}
	if len(s.aged) > 0 {
		err = s.measureAged(ctx, stdout, stderr)
	}
	if err == nil && len(s.replay.systems) > 0 {
		err = s.measureReplay(ctx, stdout, stderr)
	}
	if err == nil && len(s.stores) > 0 {
		err = s.measureFresh(ctx, stdout, stderr)
	}
	return cmp.Or(context.Cause(ctx), err)
}

// measureFresh measures appends and a scan on new stores, one store after the other.
func (s *settings) measureFresh(ctx context.Context, stdout, stderr io.Writer) error {
	r := newReport(s)
	for round := range s.repeat {
		order := slices.Clone(s.stores)
		if round%2 == 1 {
			slices.Reverse(order)
		}
		for _, c := range order {
			fmt.Fprintf(stderr, "round %d of %d: %s\n", round+1, s.repeat, c.name)
			if err := s.measure(ctx, c, r.of(c)); err != nil {
				return fmt.Errorf("%s: %w", c.name, err)
			}
		}
	}
	_, err := io.WriteString(stdout, r.String())
	return err
}

func parse(args []string, stderr io.Writer) (*settings, error) {
	s := &settings{}
	flags := flag.NewFlagSet("bench-peers", flag.ContinueOnError)
	flags.SetOutput(stderr)
	flags.Float64Var(&s.seconds, "seconds", 3, "how long each figure is measured")
	flags.Float64Var(&s.warmup, "warmup", 0.5, "seconds that each runs before it is measured")
	flags.IntVar(&s.repeat, "repeat", 5, "rounds over all stores; the replay jobs have one unless this is set")
	flags.IntVar(&s.events, "events", 200_000, "events that the scan reads, in thousands")
	flags.IntVar(&s.replay.log.events, "replay-events", 500_000, "events in the log of the replay jobs")
	flags.IntVar(&s.replay.log.streams, "replay-rows", 25_000, "streams in that log, and so rows of a projection that is keyed by stream")
	flags.BoolVar(&s.keep, "keep", false, "keep -data after the run, for example to profile a node with the log of the replay jobs")
	only := flags.String("only", "", "measure only stores whose name contains one of these texts, in any case: always,cairn")
	jobs := flags.String("jobs", "", "measure only these jobs: "+strings.Join(jobNames(), ","))
	languages := flags.String("languages", "go", "of the programs that use the aged stores: "+strings.Join(languageNames(), ","))
	flags.IntVar(&s.streams, "streams", 10_000, "streams of the aged stores, with 20 events each, and orders of the application")
	flags.IntVar(&s.cache, "cache", 0, "MiB for Cairn's stream cache and for the buffers of Postgres; 0 = Cairn's default, and buffers for all events")
	flags.DurationVar(&s.roundTrip, "round-trip", 0, "round trip to add between the servers of an aged store, such as 2ms")
	flags.DurationVar(&s.fsync, "fsync", 0, "time to add to each fsync of an aged store")
	flags.IntVar(&s.rate, "rate", 300, "calls per second in the jobs with random arrivals")
	flags.BoolVar(&s.uncached, "uncached", false, "also measure Cairn without its stream cache")
	flags.IntVar(&s.expiring, "expiring", 0, "unrelated streams that expire per second in an aged Cairn store during its turns")
	flags.BoolVar(&s.secret, "secret", false, "the servers of an aged store use TLS among themselves, Cairn's with a secret")
	flags.BoolVar(&s.https, "https", false, "clients use TLS to reach the aged stores")
	flags.BoolVar(&s.tokens, "tokens", false, "an aged Cairn store requires tokens, as Postgres always requires a password; needs -secret")
	flags.BoolVar(&s.profile, "profile", false, "write profiles of the processor time of Cairn's nodes and of callers in Go to -out")
	before := flags.String("before", "", "directory with an earlier version of Cairn to measure, too; make bench-programs BEFORE=… fills bin/before")
	flags.StringVar(&s.bin, "bin", "bin", "directory with cairn-node, cairn, bench-caller, bench-engines, etcd and nats-server")
	flags.StringVar(&s.source, "source", ".", "Cairn's repository, for the callers and clients in Python and TypeScript")
	flags.StringVar(&s.data, "data", ".cairn-bench-peers", "new directory for the servers' data, not on a disk in memory; removed at the end")
	flags.StringVar(&s.out, "out", ".cairn-bench-peers-report", "directory for the output of the servers")
	if err := flags.Parse(args); err != nil {
		return nil, err
	}
	s.replay.rounds = 1
	flags.Visit(func(f *flag.Flag) {
		if f.Name == "repeat" {
			s.replay.rounds = s.repeat
		}
	})
	switch {
	case flags.NArg() > 0:
		return nil, fmt.Errorf("unexpected argument %q", flags.Arg(0))
	case !(s.seconds > 0 && s.seconds <= 600) || !(s.warmup >= 0 && s.warmup <= 600):
		return nil, errors.New("-seconds must be above 0, -warmup not below, and both at most 600")
	case s.repeat < 1 || s.repeat > 100:
		return nil, errors.New("-repeat must be from 1 to 100")
	case s.events < 1000 || s.events > 10_000_000 || s.events%1000 != 0:
		return nil, errors.New("-events must be a number of thousands up to 10,000,000")
	case min(s.roundTrip, s.fsync) < 0 || max(s.roundTrip, s.fsync) > 200*time.Millisecond:
		return nil, errors.New("-round-trip and -fsync must be from 0 to 200ms")
	case s.rate < 1 || s.rate > 100_000:
		return nil, errors.New("-rate must be from 1 to 100,000")
	case s.tokens && !s.secret:
		return nil, errors.New("-tokens needs -secret, because the secret creates the first token")
	case s.replay.log.events > 100_000_000:
		return nil, errors.New("-replay-events must be at most 100,000,000")
	case s.replay.log.streams < 3 || s.replay.log.streams > s.replay.log.events:
		return nil, errors.New("-replay-rows must be from 3 to -replay-events")
	case s.streams < 100 || s.streams > 1_000_000:
		return nil, errors.New("-streams must be from 100 to 1,000,000")
	}
	for _, path := range []*string{&s.bin, &s.data, &s.out, &s.source, before} {
		if *path == "" {
			continue
		}
		var err error
		if *path, err = filepath.Abs(*path); err != nil {
			return nil, err
		}
	}
	if err := errors.Join(s.chooseJobs(*jobs), s.chooseLanguages(*languages)); err != nil {
		return nil, err
	}
	if (s.fresh || len(s.replay.jobs) > 0) && s.roundTrip+s.fsync > 0 {
		return nil, errors.New("-round-trip and -fsync apply only to aged stores: use -jobs zones")
	}
	return s, s.chooseStores(*only, *before)
}

// chooseStores takes the stores whose name contains one of some texts.
func (s *settings) chooseStores(only, before string) error {
	unwanted := func(name string) bool {
		named := func(text string) bool { return strings.Contains(strings.ToLower(name), strings.ToLower(text)) }
		return !slices.ContainsFunc(strings.Split(only, ","), named)
	}
	clients := filepath.Join(s.source, "clients")
	s.stores, s.aged = contenders(), []agedStore{{postgresName, s.bin, clients, nil, startPostgres}}
	if s.zones && !s.secret && !s.https { // the benchmark has no TLS for etcd
		s.aged = append(s.aged, agedStore{etcdName, s.bin, clients, nil, startEtcd})
	}
	s.replay.systems = []replaySystem{{name: postgresSQL}, {name: postgresFold}}
	if before != "" {
		s.replay.systems = append(s.replay.systems, replaySystem{name: "Cairn before", bin: before})
		s.stores = append(s.stores, cairnBefore(before)...)
		s.aged = append(s.aged, agedStore{"Cairn before", before, filepath.Join(before, "clients"), nil, startCairn})
	}
	if s.uncached {
		s.aged = append(s.aged, agedStore{"Cairn uncached", s.bin, clients, []string{"-stream-cache", "0"}, startCairn})
	}
	var flags []string
	if s.cache > 0 {
		flags = []string{"-stream-cache", fmt.Sprintf("%dMiB", s.cache)}
	}
	s.aged = append(s.aged, agedStore{cairnName, s.bin, clients, flags, startCairn})
	s.stores = slices.DeleteFunc(s.stores, func(c *contender) bool { return !s.fresh || unwanted(c.name) })
	s.aged = slices.DeleteFunc(s.aged, func(a agedStore) bool { return len(s.jobs) == 0 || unwanted(a.name) })
	s.replay.systems = append(s.replay.systems, replaySystem{name: cairnName, bin: s.bin})
	s.replay.systems = slices.DeleteFunc(s.replay.systems, func(r replaySystem) bool { return len(s.replay.jobs) == 0 || unwanted(r.name) })
	if len(s.stores)+len(s.aged)+len(s.replay.systems) == 0 {
		return fmt.Errorf("-only: no store of these jobs is named like %q", only)
	}
	return nil
}

// measure takes all figures of one store on a cluster of its own.
func (s *settings) measure(ctx context.Context, c *contender, r *results) (err error) {
	nodes, err := startNodes(c, s)
	defer func() {
		local.End(syscall.SIGKILL, nodes...)
		err = errors.Join(err, os.RemoveAll(filepath.Join(s.data, c.server)))
	}()
	if err != nil {
		return err
	}
	if r.version, err = versionOf(ctx, s.binary(c)); err != nil {
		return err
	}
	if err := s.rest(ctx, c, nodes, &r.idle); err != nil {
		return fmt.Errorf("idle: %w", err)
	}
	if err := s.fill(ctx, c, nodes); err != nil {
		return fmt.Errorf("filling it: %w", err)
	}
	for i, w := range works {
		if err := s.write(ctx, c, nodes, w, &r.figures[i]); err != nil {
			return fmt.Errorf("%s: %w", w, err)
		}
	}
	if err := s.scan(ctx, c, nodes, &r.figures[len(works)]); err != nil {
		return fmt.Errorf("scan: %w", err)
	}
	return nil
}

func (s *settings) duration() time.Duration { return time.Duration(s.seconds * float64(time.Second)) }
