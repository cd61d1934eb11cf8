package events

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"cairn/client"
	"cairn/cmd/cairn/cli"
)

// removalTime is how long a command waits for the outcome of an erasure or a deletion.
const removalTime = 10 * time.Minute

// toRemove calls f, which performs an erasure or deletion. If f outlasts --timeout and the cluster has a leader,
// toRemove prints a notice and keeps waiting for up to removalTime.
func toRemove(parent context.Context, a *cli.App, f func(context.Context, *client.Client) error) error {
	return a.WithClientFor(parent, max(removalTime, a.Timeout), func(ctx context.Context, c *client.Client) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		notice := time.AfterFunc(a.Timeout, func() {
			if s, err := c.Discover(ctx); err != nil || s.Leader == "" { // without a reachable leader the removal cannot progress
				cancel()
				return
			}
			fmt.Fprintln(a.Stderr, "cairn: still waiting for the outcome; if you interrupt this command, run it again later")
		})
		defer notice.Stop()

		err := f(ctx, c)
		if ctx.Err() != nil && parent.Err() == nil {
			err = errors.Join(context.DeadlineExceeded, err)
		}
		return err
	})
}

// removalFlags are the flags shared by commands that permanently remove data.
type removalFlags struct{ dryRun, yes bool }

// agreeTo fetches and prints a removal plan and asks for confirmation. agreed is false if the user declines or
// --dry-run is set. show prints the plan and reports whether there is anything to remove.
func agreeTo[P any](ctx context.Context, a *cli.App, f removalFlags, question string, get func(context.Context, *client.Client) (P, error), show func(io.Writer, *P) bool) (plan P, agreed bool, err error) {
	err = toRemove(ctx, a, func(ctx context.Context, c *client.Client) (err error) {
		plan, err = get(ctx, c)
		return err
	})
	switch {
	case err != nil:
	case f.dryRun && !a.Text():
		err = a.PrintJSON(plan)
	case f.dryRun:
		fmt.Fprintf(a.Stdout, "On %s:\n", a.Resolved.Label())
		show(a.Stdout, &plan)
	default:
		fmt.Fprintf(a.Stderr, "On %s:\n", a.Resolved.Label())
		if show(a.Stderr, &plan) && !f.yes {
			err = a.Confirm(a.Resolved.Label(), question)
		}
	}
	return plan, err == nil && !f.dryRun, err
}
