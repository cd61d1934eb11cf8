package cluster

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
)

func NewTop(a *cli.App) *cobra.Command {
	var during time.Duration
	var total bool
	cmd := &cobra.Command{
		Use:   "top",
		Short: "Show cluster load by token and projection",
		Long: `Sample all nodes for two seconds and show each token's activity per second, busiest first.
APPENDED and READ count events. LIMITED counts rate-limited requests, and REFUSED counts
requests rejected for other reasons. 'cairn token limit' sets a rate limit.

A second table shows the share of a node's time that each projection uses. Time under GUARDS
delays all appends. Time under FOLDING delays other projections.

Without the metrics or admin permission, only your own token is shown.`,
		Example: `  cairn top
  cairn top --for 10s
  cairn top --total    # since the nodes started`,
		Args: func(cmd *cobra.Command, args []string) error {
			if during <= 0 || during > time.Minute {
				return cli.Usagef(cmd, "--for must be more than 0s, and at most 1m")
			}
			return cli.NoArgs(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if total {
				during = 0
			}
			a.Timeout += during
			return a.Request(func(ctx context.Context, c *client.Client, _ []string) error {
				u, err := c.Usage(ctx, during)
				if client.IsNotFound(err) {
					return errors.New("the node runs an older release, which does not track usage by token")
				}
				if err != nil {
					return err
				}
				return printUsage(a, &u, total)
			})(cmd, args)
		},
	}
	cli.DurationVar(cmd.Flags(), &during, "for", 2*time.Second, "sampling period")
	cmd.Flags().BoolVar(&total, "total", false, "show totals since each node started, instead of current rates")
	cmd.MarkFlagsMutuallyExclusive("for", "total")
	return cmd
}

// printUsage prints per-second rates or, if total is set, cumulative totals.
func printUsage(a *cli.App, u *client.Usage, total bool) error {
	if len(u.Missing) > 0 {
		fmt.Fprintf(a.Stderr, "cairn: the figures omit these nodes, which did not respond or run an older release: %s\n", strings.Join(u.Missing, ", "))
	}
	if !a.Text() {
		return a.PrintJSON(u)
	}
	unit := "/S"
	roundUp := func(n float64) cli.Amount { return cli.OrDash(uint64(math.Ceil(n))) }
	if total {
		unit = ""
	}
	tokens := a.NewTable("TOKEN", "REQUESTS"+unit, "APPENDED"+unit, "READ"+unit, "IN"+unit, "OUT"+unit, "LIMITED"+unit, "REFUSED"+unit, "SUBSCRIPTIONS", "LIMIT")
	for _, t := range u.Tokens {
		used := t.PerSecond
		if total {
			used = t.Total
		}
		tokens.Row(t.Name, roundUp(used.Requests), roundUp(used.Appended), roundUp(used.Read), words.Bytes(int64(used.Received)), words.Bytes(int64(used.Sent)),
			roundUp(used.Limited), roundUp(used.Refused), cli.OrDash(uint64(t.Subscriptions)), limitShown(&t))
	}
	if err := tokens.End(); err != nil || len(u.Projections) == 0 {
		return err
	}
	fmt.Fprintln(a.Stdout)
	projections := a.NewTable("PROJECTION", "GUARDS", "FOLDING")
	for _, p := range u.Projections {
		if total {
			projections.Row(p.Name, fmt.Sprintf("%.3fs", p.Total.Guards), fmt.Sprintf("%.3fs", p.Total.Folding))
		} else {
			projections.Row(p.Name, fmt.Sprintf("%.1f%%", 100*p.PerSecond.Guards), fmt.Sprintf("%.1f%%", 100*p.PerSecond.Folding))
		}
	}
	return projections.End()
}

func limitShown(t *client.TokenUsage) string {
	switch {
	case t.Paused:
		return "paused"
	case t.Rate > 0:
		return words.Thousands(uint64(t.Rate)) + "/s"
	}
	return "-"
}
