// Command jepsen-lite injects faults into a Cairn cluster, records what its clients observe, and checks that history
// against Cairn's guarantees. See README.md for usage.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"cairn/jepsen-lite/check"
	"cairn/jepsen-lite/history"
	"cairn/jepsen-lite/nemesis"
	"cairn/jepsen-lite/partial"
	"cairn/jepsen-lite/workload"
)

func main() {
	if err := run(context.Background(), os.Args[1:], os.Stdout, os.Stderr); err != nil {
		fmt.Fprintf(os.Stderr, "jepsen-lite: %v\n", err)
		os.Exit(exitCode(err))
	}
}

// settings holds the command-line flags of a run.
type settings struct {
	nodes     int
	standby   bool // add one more node, which never votes
	naive     bool // the decisions workload expires holds without a condition
	workloads []string
	nemeses   []string
	partial   []string
	length    time.Duration
	roundTrip time.Duration
	rate      float64
	seed      uint64
	out       string
	binary    string
	from      string // the commit or binary to upgrade from
	bug       string
	again     string // directory of a saved report to recheck
	timeout   time.Duration
}

// errInvalid causes exit status 1, errRefused 3, errTooLittle 4, and any other error 2. Only errInvalid indicates a
// defect in Cairn.
var (
	errInvalid   = errors.New("the run is invalid")
	errRefused   = errors.New("not supported on this machine")
	errTooLittle = errors.New("inconclusive: no guarantee was violated, but there was too little activity for a verdict; try a longer -time")
)

func exitCode(err error) int {
	switch {
	case errors.Is(err, errInvalid):
		return 1
	case errors.Is(err, errRefused):
		return 3
	case errors.Is(err, errTooLittle):
		return 4
	}
	return 2
}

func run(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	s, err := parse(args, stderr)
	if errors.Is(err, flag.ErrHelp) {
		return nil
	}
	if err != nil {
		return err
	}
	if s.again != "" {
		h, err := history.Load(s.again)
		if err != nil {
			return err
		}
		return checkHistory(s, h, s.again, stdout)
	}
	return experiment(ctx, s, stdout)
}

func parse(args []string, stderr io.Writer) (*settings, error) {
	s := &settings{}
	var workloads, nemeses, partials string
	f := flag.NewFlagSet("jepsen-lite", flag.ContinueOnError)
	f.SetOutput(stderr)
	f.IntVar(&s.nodes, "nodes", 5, "number of nodes, 1 to 9")
	f.BoolVar(&s.naive, "naive-timeouts", false, "let the decisions workload expire holds without a condition; the run must then be invalid")
	f.BoolVar(&s.standby, "standby", false, "add a node with -standby, and check that it never votes")
	f.StringVar(&workloads, "workload", "all", "comma-separated workloads; all excludes reuse and decisions")
	f.StringVar(&nemeses, "nemesis", "kill,pause,partition", "comma-separated fault types, all or none")
	f.StringVar(&partials, "partial", "none", "comma-separated partial faults that follow, for 20 s each (needs FUSE): all, none, "+strings.Join(partial.Names(), ", "))
	f.DurationVar(&s.length, "time", time.Minute, "duration of the fault-injection phase")
	f.DurationVar(&s.roundTrip, "round-trip", 0, "round trip between the nodes, as if each were in a zone of its own")
	f.Float64Var(&s.rate, "rate", 200, "operations per second")
	f.Uint64Var(&s.seed, "seed", 0, "seed of all random choices; 0 = a random one, which is printed")
	f.StringVar(&s.out, "out", "jepsen-report", "directory for the report; an earlier report there is replaced")
	f.StringVar(&s.binary, "binary", "", "cairn-node to test; \"\" = build this repository")
	f.StringVar(&s.from, "upgrade-from", "", "commit, or path of a cairn-node, that the nodes run before the upgrade nemesis upgrades them")
	f.StringVar(&s.bug, "bug", "", "inject this bug into the nodes to test the checkers; list shows the bugs")
	f.StringVar(&s.again, "check", "", "recheck the history in this report directory without running a cluster")
	f.DurationVar(&s.timeout, "check-timeout", time.Minute, "how long the search for a linearization may take")
	f.Usage = func() {
		fmt.Fprintf(stderr, `Inject faults into a Cairn cluster and check that its guarantees hold.

Usage:
  go run ./jepsen-lite [flags]

Examples:
  go run ./jepsen-lite -nodes 3 -nemesis kill,partition -time 2m
  go run ./jepsen-lite -nemesis all -upgrade-from HEAD~1 -time 10m -seed 42
  go run ./jepsen-lite -check jepsen-report

Exit status: 0 = every checker passed; 1 = a guarantee was violated; 2 = the run failed for another
reason; 3 = this machine does not allow namespaces or FUSE; 4 = inconclusive (too little activity).

Workloads:
%s
Nemeses:
%s
Flags:
`, workload.Describe(), nemesis.Describe())
		f.PrintDefaults()
	}
	if err := f.Parse(args); err != nil {
		return nil, err
	}
	if f.NArg() > 0 {
		return nil, fmt.Errorf("unexpected argument %q; -help lists the flags", f.Arg(0))
	}
	var err error
	known := slices.DeleteFunc(workload.All(), func(w string) bool {
		return (w == workload.Reuse || w == workload.Decisions) && workloads == "all"
	})
	if s.workloads, err = choose("-workload", workloads, known); err != nil {
		return nil, err
	}
	// An upgrade needs an older binary, which may not support -archive.
	impossible := "upgrade"
	if s.from != "" {
		impossible = "archive"
	}
	all := slices.DeleteFunc(nemesis.All(), func(n string) bool { return n == impossible && nemeses == "all" })
	if s.nemeses, err = choose("-nemesis", nemeses, all); err != nil {
		return nil, err
	}
	if s.partial, err = choose("-partial", partials, partial.Names()); err != nil {
		return nil, err
	}
	return s, s.validate()
}

// choose parses a comma-separated flag value, "all" or "none", and rejects unknown names.
func choose(name, text string, known []string) ([]string, error) {
	switch text {
	case "all":
		return known, nil
	case "none", "":
		return nil, nil
	}
	chosen := strings.Split(text, ",")
	for _, c := range chosen {
		if !slices.Contains(known, c) {
			return nil, fmt.Errorf("%s: %q is not one of %s", name, c, strings.Join(known, ", "))
		}
	}
	return chosen, nil
}

func (s *settings) validate() error {
	switch {
	case s.nodes < 1 || s.nodes > 9:
		return fmt.Errorf("-nodes: %d is not between 1 and 9", s.nodes)
	case s.standby && (s.nodes == 9 || s.from != ""):
		return errors.New("-standby cannot be used with nine nodes, or with -upgrade-from because the older binary may not support standbys")
	case s.length < time.Second || s.length > 24*time.Hour:
		return fmt.Errorf("-time: %s is not between 1 s and 24 h", s.length)
	case s.roundTrip < 0 || s.roundTrip > 200*time.Millisecond:
		return fmt.Errorf("-round-trip: %s is not between 0 and 200 ms", s.roundTrip)
	case s.rate < 1 || s.rate > 5000:
		return fmt.Errorf("-rate: %g is not between 1 and 5000", s.rate)
	case len(s.workloads) == 0 && s.again == "":
		return errors.New("-workload: at least one is needed")
	case slices.Contains(s.nemeses, "upgrade") && s.from == "":
		return errors.New("-nemesis upgrade needs -upgrade-from, a commit")
	case slices.Contains(s.nemeses, "archive") && s.from != "":
		return errors.New("-nemesis archive cannot be used with -upgrade-from because the older binary may not support archiving")
	case s.bug != "" && s.binary != "":
		return errors.New("-bug cannot be used with -binary because bugs are injected at build time")
	case len(s.partial) > 0 && s.nodes < 3:
		return errors.New("-partial needs at least three nodes")
	case s.out == "":
		return errors.New("-out: must name a directory")
	case s.nodes == 1 && (s.runs("readback") || len(s.nemeses) > 0):
		return errors.New("-nodes: faults and the readback workload need more than one node")
	}
	return nil
}

// runs reports whether the run includes one of these workloads.
func (s *settings) runs(workloads ...string) bool {
	return slices.ContainsFunc(workloads, func(w string) bool { return slices.Contains(s.workloads, w) })
}

// command returns the command that repeats the run.
func (s *settings) command() string {
	text := fmt.Sprintf("go run ./jepsen-lite -nodes %d -workload %s -nemesis %s -time %s -rate %g -seed %d",
		s.nodes, strings.Join(s.workloads, ","), cmp.Or(strings.Join(s.nemeses, ","), "none"), s.length, s.rate, s.seed)
	if len(s.partial) > 0 {
		text += " -partial " + strings.Join(s.partial, ",")
	}
	if s.roundTrip > 0 {
		text += " -round-trip " + s.roundTrip.String()
	}
	if s.naive {
		text += " -naive-timeouts"
	}
	if s.standby {
		text += " -standby"
	}
	if s.from != "" {
		text += " -upgrade-from " + s.from
	}
	if s.bug != "" {
		text += " -bug " + s.bug
	}
	return text
}

// checkHistory runs the checkers, prints their results and writes the report.
func checkHistory(s *settings, h *history.History, dir string, stdout io.Writer) error {
	options := check.Options{Timeout: s.timeout}
	verdicts := check.All(h, options)
	fmt.Fprintln(stdout)
	for _, v := range verdicts {
		word := "valid  "
		if v.Undecided {
			word = "unclear"
		} else if !v.Valid {
			word = "INVALID"
		}
		fmt.Fprintf(stdout, "%s  %-12s %s\n", word, v.Checker, v.Detail)
		if !v.Valid {
			fmt.Fprintf(stdout, "           Guarantee: %s\n", v.Proves)
		}
		for _, p := range v.Problems {
			fmt.Fprintf(stdout, "           %s\n", p)
		}
	}
	printOverlaps(h, stdout)
	err := timeline(h, dir, options)
	fmt.Fprintf(stdout, "\nreport: %s\nrerun:  %s\n", dir, h.Command)
	switch {
	case slices.ContainsFunc(verdicts, func(v check.Verdict) bool { return v.Broken() }):
		return errors.Join(errInvalid, err)
	case !check.Valid(verdicts):
		return errors.Join(errTooLittle, err)
	}
	return err
}

// overlapOccasions are the labels of the metric cairn_entry_overlaps_total.
var overlapOccasions = []string{"proposal", "leader_change", "full_disk", "removal"}

// printOverlaps shows which faults met several Raft entries in flight, if any entries overlapped.
func printOverlaps(h *history.History, stdout io.Writer) {
	var counts []string
	total := int64(0)
	for _, at := range overlapOccasions {
		sum := int64(0)
		for i := range h.Nodes {
			sum += h.Nodes[i].Worked["overlaps at "+at]
		}
		total += sum
		counts = append(counts, fmt.Sprintf("%s %d", strings.ReplaceAll(at, "_", " "), sum))
	}
	if total > 0 {
		fmt.Fprintf(stdout, "\ntimes with several entries in flight: %s\n", strings.Join(counts, ", "))
	}
}

// timeline writes Porcupine's visualization of one stream's history.
func timeline(h *history.History, dir string, o check.Options) error {
	f, err := os.Create(dir + "/timeline.html")
	if err != nil {
		return err
	}
	return errors.Join(check.Timeline(h, o, f), f.Close())
}
