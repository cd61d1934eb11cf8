package main

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"cairn/client"
)

func (a *app) newResume() *cobra.Command {
	dryRun := false
	cmd := &cobra.Command{
		Use:   "resume",
		Short: "Let groups and timers go on after a restore or a recovery",
		Long: `After a restore or a recovery, groups hand nothing out, no timer fires, and no rule of 'cairn
expire' deletes streams. Otherwise a copy that was only made to test a backup would write to
customers. This command ends that, for the whole cluster.

Work that was done after the backup may be done again. The command first lists the processes
that go on at once, with their last steps. --dry-run only lists them.`,
		Example: `  cairn resume --dry-run
  cairn resume`,
		Args: noArgs,
	}
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only show which processes would go on")
	resume := a.request(func(ctx context.Context, c *client.Client, _ []string) error {
		listing, cancel := context.WithTimeout(ctx, a.timeout/2) // the list must not keep anybody from resuming
		defer cancel()
		if _, err := listRepeating(listing, c, a.stderr, newTable(a.stderr, namedProcessTitles()...)); err != nil {
			fmt.Fprintf(a.stderr, "cairn: not all processes that may repeat steps could be listed: %s\n", oneLine(err.Error()))
		}
		if err := c.ResumeWork(ctx); err != nil {
			return err
		}
		return a.printDone(map[string]bool{"resumed": true}, "groups hand out events, timers fire, and old streams expire\n")
	})
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if !dryRun {
			return resume(cmd, args)
		}
		c, _, err := a.connect(cmd.Context()) // there may be very many
		if err != nil {
			return err
		}
		defer c.Close()
		words := io.Discard
		if a.text() {
			words = a.stdout
		}
		held, err := listRepeating(cmd.Context(), c, words, a.newTable(namedProcessTitles()...))
		if err == nil && !held {
			fmt.Fprintln(words, "no process waits for 'cairn resume'")
		}
		return err
	}
	return cmd
}

// listRepeating adds the processes to t that go on as soon as the work is resumed, and writes to words what they will repeat. It reports
// whether any group of processes is held.
func listRepeating(ctx context.Context, c *client.Client, words io.Writer, t *table) (held bool, err error) {
	l, err := newProcessLister(ctx, c)
	if err != nil {
		return false, err
	}
	going, others := 0, 0
	for f, fault := range l.everywhere(ctx, func(g *client.Group) bool { held = held || g.Held; return g.Held }) {
		switch {
		case fault != nil:
			err = fault
		case f.Parked == nil && !f.LostTimer && (f.processState == nil || f.Waiting == nil || f.Overdue):
			going++
			t.addNamedProcess(f)
		case f.Process != "":
			others++
		}
	}
	if flushed := t.flush(); err == nil {
		err = flushed
	}
	if held {
		fmt.Fprintf(words, "processes that go on at once, because they are under way or their time is past: %s; others that have not ended: %s\n", thousands(going), thousands(others))
		fmt.Fprint(words, `the log can't know what processes did after its end, so each one does again what follows its last step:
  steps have the same keys as before, so receivers that compare keys recognise them
  steps that must not be done twice (DoOnce) are done again, too, and nobody is asked
  processes that sleep, or have no step yet, do the same when their events come
to keep a process from that, run 'cairn process end' before 'cairn resume'
`)
	}
	return held, err
}
