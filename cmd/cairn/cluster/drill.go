package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
	"cairn/internal/sleep"
	"cairn/jepsen-lite/drill"
)

const (
	// mostDrillSteps limits the number of operations in a drill (fault-injection test), to bound its memory use.
	mostDrillSteps = 150_000
	// drillPatience is how long the final verification waits for an unresponsive cluster.
	drillPatience = time.Minute
	// drillMargin is how long a drill runs before and after its command.
	drillMargin = 3 * time.Second

	ExitDrillBroken, ExitDrillUnclear = 3, 4
)

type drillFlags struct {
	length  time.Duration
	rate    int
	report  string
	command []string
}

func newDrill(a *cli.App) *cobra.Command {
	var f drillFlags
	cmd := &cobra.Command{
		Use:   "drill [-- COMMAND…]",
		Short: "Verify consistency while you inject faults",
		Long: `Test a running cluster, even in production, while you kill, pause or disconnect its nodes.
The drill runs appends, retries, conflicting appends, reads and subscriptions at a low rate
and shows the effect on clients. It then reports any lost, duplicated, reordered or stale
events, and writes an HTML latency report. Ctrl-C stops it early, still with a verdict.

It uses only new streams in the category cairndrill, and deletes them unless a guarantee
was violated. Their event headers remain in the log. Subscribers, consumer groups and
projections that match all events also receive these events.

Given an admin token, it creates a restricted token for itself and revokes it at the end.
Any other token needs --append, --read and --delete for 'cairndrill-*'.

It uses the addresses that you specify and any reachable addresses that the nodes
advertise. With --pin it uses only your addresses, such as that of a proxy.

With a COMMAND, the drill runs until the command exits, and --time is an upper limit.

The exit code is 0 if all guarantees held, 3 if one was violated, 4 if the result is
inconclusive, and 1 if the drill could not run.`,
		Example: `  cairn cluster drill --time 5m
  cairn cluster drill --context production --pin --report drill.html
  cairn cluster drill -- ssh db2 sudo systemctl restart cairn-node`,
		RunE: func(cmd *cobra.Command, args []string) error {
			f.command = args
			if len(args) > 0 && cmd.ArgsLenAtDash() != 0 {
				return cli.Usagef(cmd, "put -- before the command that injects faults")
			}
			if len(args) > 0 && !cmd.Flags().Changed("time") {
				f.length = min(time.Hour, mostDrillSteps/time.Duration(max(f.rate, 1))*time.Second)
			}
			switch {
			case f.length < time.Second || f.rate < 1 || f.rate > 1000:
				return cli.Usagef(cmd, "--time must be at least 1s, and --rate between 1 and 1000")
			case f.length.Seconds()*float64(f.rate) > mostDrillSteps || f.length > 2*time.Hour:
				return cli.Usagef(cmd, "a drill keeps all its steps in memory, so it takes at most %s and two hours: lower --time or --rate", words.Thousands(mostDrillSteps))
			}
			return drillCommand(cmd.Context(), a, f)
		},
	}
	cli.DurationVar(cmd.Flags(), &f.length, "time", time.Minute, "duration of the drill")
	cmd.Flags().IntVar(&f.rate, "rate", 20, "operations per second, in addition to ten appends that measure latency")
	cmd.Flags().StringVar(&f.report, "report", "", "HTML file to write (default cairn-drill-DATE-TIME.html)")
	return cmd
}

func drillCommand(ctx context.Context, a *cli.App, f drillFlags) error {
	a.SlowShutdown.Store(true) // after Ctrl-C the drill needs time to read back, verify and clean up
	// The drill must also finish if the terminal is closed, or if Ctrl-C has killed the reader of its output pipe.
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGHUP)
	defer stop()
	brokenPipes := make(chan os.Signal, 1)
	signal.Notify(brokenPipes, syscall.SIGPIPE)
	defer signal.Stop(brokenPipes)
	if len(f.command) > 0 {
		if _, err := exec.LookPath(f.command[0]); err != nil {
			return err
		}
	}
	options, release, err := drillOptions(ctx, a, f)
	if err != nil {
		return err
	}
	defer release()
	d, err := drill.New(ctx, options)
	if err != nil {
		return err
	}
	defer d.Close()
	report, err := createReport(f.report)
	if err != nil {
		return err
	}
	defer report.Close()
	fmt.Fprintf(a.Stderr, "The drill writes about %d small events a second to new streams %s*, and deletes them at the end.\nIt connects to %s.\n",
		10+f.rate, d.Prefix(), words.Printable(strings.Join(options.Addresses, ", ")))

	result, err := runDrill(ctx, a, d, f)
	if err != nil {
		return err
	}
	if result.Verdict != drill.Broken {
		fmt.Fprintf(a.Stderr, "%6s  deleting the streams\n", "")
	}
	cleanUpDrill(context.WithoutCancel(ctx), d, result)
	writeErr := errors.Join(result.WriteHTML(report), report.Close())
	if writeErr != nil {
		fmt.Fprintf(a.Stderr, "cairn: write the report: %v\n", writeErr)
	}
	if err := printDrill(a, result, report.Name()); err != nil {
		return err
	}
	switch {
	case result.Verdict == drill.Broken:
		return &cli.ReportedError{Err: cli.ExitCodeError(ExitDrillBroken)}
	case result.Verdict == drill.Unclear:
		return &cli.ReportedError{Err: cli.ExitCodeError(ExitDrillUnclear)}
	case writeErr != nil:
		return &cli.ReportedError{Err: writeErr}
	}
	return nil
}

// createReport creates the report file before the drill starts, so that a bad path fails early. With the default name
// it never overwrites a file.
func createReport(name string) (*os.File, error) {
	if name != "" {
		return os.Create(name)
	}
	return os.OpenFile(time.Now().Format("cairn-drill-20060102-150405.html"), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o666)
}

// runDrill runs the drill for --time or, if there is a fault-injection command, concurrently with that command.
func runDrill(ctx context.Context, a *cli.App, d *drill.Drill, f drillFlags) (*drill.Result, error) {
	limited, cancel := context.WithTimeout(ctx, f.length)
	defer cancel()
	if len(f.command) == 0 {
		fmt.Fprintf(a.Stderr, "Now break things. The drill ends after %s, or with Ctrl-C.\n\n", f.length)
		return d.Run(limited, drillPatience)
	}
	running, stop := context.WithCancel(context.WithoutCancel(ctx))
	ended := make(chan error, 1)
	go func() {
		defer stop()
		ended <- breakThings(limited, a, f.command)
	}()
	fmt.Fprintln(a.Stderr)
	r, err := d.Run(running, drillPatience)
	cancel()
	switch commandErr := <-ended; {
	case commandErr == nil || err != nil:
	case ctx.Err() != nil:
		r.Notes = append(r.Notes, "The command was interrupted.")
	default:
		r.Doubt(fmt.Sprintf("The command did not succeed: %v.", commandErr))
	}
	return r, err
}

// breakThings runs the fault-injection command. If ctx is done first, the command gets SIGTERM and 30 seconds to revert
// its faults.
func breakThings(ctx context.Context, a *cli.App, args []string) error {
	if err := sleep.For(ctx, drillMargin); err != nil {
		return errors.New("the drill ended before the command started")
	}
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Stdin = os.Stdin
	cmd.Stdout = a.Stderr // stdout is reserved for the verdict
	cmd.Stderr = a.Stderr
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = 30 * time.Second
	err := cmd.Run()
	if ctx.Err() != nil {
		return errors.New("the drill ended first")
	}
	_ = sleep.For(ctx, drillMargin) // cancellation only shortens the margin
	return err
}

// cleanUpDrill deletes the drill's streams, unless they are evidence of a violated guarantee.
func cleanUpDrill(ctx context.Context, d *drill.Drill, r *drill.Result) {
	if r.Verdict == drill.Broken {
		r.Notes = append(r.Notes, fmt.Sprintf("The streams were kept for inspection: cairn streams --prefix %s", d.Prefix()))
	} else if left, err := d.CleanUp(ctx); err != nil {
		r.Notes = append(r.Notes, fmt.Sprintf("%s are not deleted (%s). 'cairn expire %s --after 1d' would delete them.", words.Counted(left, "stream"), words.OneLine(cli.Explain(err)), drill.Category))
	}
}

func printDrill(a *cli.App, r *drill.Result, report string) error {
	if !a.Text() {
		return a.PrintJSON(struct {
			*drill.Result
			Report string `json:"report"`
		}{r, report})
	}
	var b strings.Builder
	b.WriteString("\n")
	for _, p := range r.Promises {
		writePromise(&b, p)
	}
	if r.Verdict == drill.Broken {
		b.WriteString("These positions count only the events of the drill.\n")
	}
	fmt.Fprintf(&b, "\n%s and %s succeeded, and subscribers got %s.\n", words.Counted(r.Appends, "append"), words.Counted(r.Reads, "read"), words.Counted(r.Deliveries, "event"))
	if r.Failed > 0 {
		fmt.Fprintf(&b, "%s failed, for example: %s\n", words.Counted(r.Failed, "single attempt"), words.OneLine(r.Failure))
	}
	b.WriteString(r.Felt() + "\n")
	for _, note := range r.Notes {
		b.WriteString(words.OneLine(note) + "\n")
	}
	_, err := fmt.Fprintf(a.Stdout, "%sThe report is in %s\n\n%s\n", b.String(), words.Printable(report), words.OneLine(r.Summary))
	return err
}

func writePromise(w io.Writer, p drill.Promise) {
	word := string(p.Verdict)
	if p.Verdict == drill.Broken {
		word = "BROKEN"
	}
	fmt.Fprintf(w, "%-8s %s\n", word, p.Text)
	for _, problem := range p.Problems {
		fmt.Fprintf(w, "           %s\n", words.OneLine(problem))
	}
}
