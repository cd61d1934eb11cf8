package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cairn/client"
)

func (a *app) newTop() *cobra.Command {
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
				return usagef(cmd, "--for must be more than 0s, and at most 1m")
			}
			return noArgs(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if total {
				during = 0
			}
			a.timeout += during
			return a.request(func(ctx context.Context, c *client.Client, _ []string) error {
				u, err := c.Usage(ctx, during)
				if client.IsNotFound(err) {
					return errors.New("the node runs an older release, which does not track usage by token")
				}
				if err != nil {
					return err
				}
				return a.printUsage(&u, total)
			})(cmd, args)
		},
	}
	durationVar(cmd.Flags(), &during, "for", 2*time.Second, "sampling period")
	cmd.Flags().BoolVar(&total, "total", false, "show totals since each node started, instead of current rates")
	cmd.MarkFlagsMutuallyExclusive("for", "total")
	return cmd
}

// printUsage prints per-second rates or, if total is set, cumulative totals.
func (a *app) printUsage(u *client.Usage, total bool) error {
	if len(u.Missing) > 0 {
		fmt.Fprintf(a.stderr, "cairn: the figures omit these nodes, which did not respond or run an older release: %s\n", strings.Join(u.Missing, ", "))
	}
	if !a.text() {
		return a.printJSON(u)
	}
	each, up := "/S", func(n float64) amount { return orDash(uint64(math.Ceil(n))) }
	if total {
		each = ""
	}
	tokens := a.newTable("TOKEN", "REQUESTS"+each, "APPENDED"+each, "READ"+each, "IN"+each, "OUT"+each, "LIMITED"+each, "REFUSED"+each, "SUBSCRIPTIONS", "LIMIT")
	for _, t := range u.Tokens {
		used := t.PerSecond
		if total {
			used = t.Total
		}
		tokens.row(t.Name, up(used.Requests), up(used.Appended), up(used.Read), bytesText(int64(used.Received)), bytesText(int64(used.Sent)),
			up(used.Limited), up(used.Refused), orDash(uint64(t.Subscriptions)), limitShown(&t))
	}
	if err := tokens.end(); err != nil || len(u.Projections) == 0 {
		return err
	}
	fmt.Fprintln(a.stdout)
	projections := a.newTable("PROJECTION", "GUARDS", "FOLDING")
	for _, p := range u.Projections {
		if total {
			projections.row(p.Name, fmt.Sprintf("%.3fs", p.Total.Guards), fmt.Sprintf("%.3fs", p.Total.Folding))
		} else {
			projections.row(p.Name, fmt.Sprintf("%.1f%%", 100*p.PerSecond.Guards), fmt.Sprintf("%.1f%%", 100*p.PerSecond.Folding))
		}
	}
	return projections.end()
}

func limitShown(t *client.TokenUsage) string {
	switch {
	case t.Paused:
		return "paused"
	case t.Rate > 0:
		return thousands(uint64(t.Rate)) + "/s"
	}
	return "-"
}
