package work

import (
	"cmp"
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
)

func NewResume(a *cli.App) *cobra.Command {
	dryRun := false
	cmd := &cobra.Command{
		Use:   "resume",
		Short: "Resume consumer groups, timers and expiry after a restore or recovery",
		Long: `After a restore or recovery, consumer groups, timers and expiry rules are paused. Otherwise
a copy restored only to test a backup could cause side effects, such as emailing customers.
This command resumes them for the whole cluster.

Work done after the backup was taken may be repeated. The command first lists the workflows
that will resume immediately, with their latest steps. --dry-run only lists them.`,
		Example: `  cairn resume --dry-run
  cairn resume`,
		Args: cli.NoArgs,
	}
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only show which workflows would resume")
	a.AcceptSecret(cmd)
	resume := a.Request(func(ctx context.Context, c *client.Client, _ []string) error {
		listing, cancel := context.WithTimeout(ctx, a.Timeout/2) // a slow listing must leave time for the resume request
		defer cancel()
		if _, err := listRepeating(listing, c, a.Stderr, cli.NewTable(a.Stderr, namedProcessTitles()...)); err != nil {
			fmt.Fprintf(a.Stderr, "cairn: not all workflows that may repeat steps could be listed: %s\n", words.OneLine(err.Error()))
		}
		if err := c.ResumeWork(ctx); err != nil {
			return err
		}
		return a.PrintDone(map[string]bool{"resumed": true}, "consumer groups, timers and stream expiry have resumed\n")
	})
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if !dryRun {
			return resume(cmd, args)
		}
		c, _, err := a.Connect(cmd.Context()) // no overall deadline, because the list may be very long
		if err != nil {
			return err
		}
		defer c.Close()
		notes := io.Discard
		if a.Text() {
			notes = a.Stdout
		}
		held, err := listRepeating(cmd.Context(), c, notes, a.NewTable(namedProcessTitles()...))
		if held {
			fmt.Fprintln(notes, "to prevent this for a workflow, run 'cairn workflow end' before 'cairn resume'")
		} else if err == nil {
			fmt.Fprintln(notes, "no workflow waits for 'cairn resume'")
		}
		return err
	}
	return cmd
}

// listRepeating adds to t the workflow instances that will run as soon as work resumes, and writes a warning about
// repeated steps to notes. It reports whether any workflow's consumer group is paused by a restore.
func listRepeating(ctx context.Context, c *client.Client, notes io.Writer, t *cli.Table) (held bool, err error) {
	l, err := newProcessLister(ctx, c)
	if err != nil {
		return false, err
	}

	isHeld := func(g *client.Group) bool {
		held = held || g.Held
		return g.Held
	}
	resuming, others := 0, 0
	for instance, listErr := range l.everywhere(ctx, isHeld) {
		switch {
		case listErr != nil:
			err = listErr
		case instance.resumesAtOnce():
			resuming++
			addNamedProcess(t, instance)
		case instance.Process != "":
			others++
		}
	}
	err = cmp.Or(err, t.Flush())
	if held {
		fmt.Fprintf(notes, "workflows that resume immediately, because they are running or overdue: %s; others that have not ended: %s\n", words.Thousands(resuming), words.Thousands(others))
		fmt.Fprint(notes, `the log has no record of what workflows did after its end, so each repeats everything after its last recorded step:
  steps keep their idempotency keys, so receivers that check keys can deduplicate them
  steps that must not run twice (DoOnce) also run again, without confirmation
  workflows that are waiting, or have no step yet, do the same when their events arrive
`)
	}
	return held, err
}

// resumesAtOnce reports whether an instance runs as soon as its consumer group delivers events again.
func (f *processForm) resumesAtOnce() bool {
	if f.Parked != nil || f.LostTimer {
		return false
	}
	isRunning := f.processState == nil || f.Waiting == nil
	return isRunning || f.Overdue
}
