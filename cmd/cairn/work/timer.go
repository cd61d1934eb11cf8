package work

import (
	"context"
	"encoding/json/v2"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
)

func NewTimer(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "timer",
		Short: "List, inspect and cancel scheduled appends (timers)",
		Long: `List, inspect and cancel timers. A timer is a scheduled append, created by an application or
by 'cairn append --at'. Its append conditions are checked when it fires.

A timer can be scheduled up to 100 years ahead. An idempotency key creates at most one timer,
and the same request can be retried for a day. A different request that reuses the key of a
finished timer is rejected with already-settled.`,
		Example: `  cairn append order-7 --type PaymentTimedOut --at 15m
  cairn timer list`,
	}
	one := cli.ExactArgs(1, "the id of one timer; 'cairn timer list' lists them")
	return cli.AsParent(cmd, newTimerList(a), &cobra.Command{
		Use:     "show ID",
		Short:   "Show a timer and its outcome",
		Long:    "Show a timer's events, due time and outcome.",
		Example: `  cairn timer show 01a297f5-2334-7a84-8758-34465e88828f`,
		Args:    one,
		RunE:    onTimer(a, (*client.Client).Timer),
	}, &cobra.Command{
		Use:   "cancel ID",
		Short: "Cancel a timer",
		Long: `Cancel a timer, so that its events are never appended. Cancelling the timer of a waiting
workflow instead wakes the workflow immediately, as if its deadline had passed.`,
		Example: `  cairn timer cancel 01a297f5-2334-7a84-8758-34465e88828f`,
		Args:    one,
		RunE:    onTimer(a, (*client.Client).CancelTimer),
	})
}

func newTimerList(a *cli.App) *cobra.Command {
	var refused, unexpected bool
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List pending or rejected timers",
		Long: `List pending timers, earliest first, or rejected timers, latest rejection first.

The cluster can reject the append of a timer when it is due. That is expected if one of its
conditions has failed, and unexpected otherwise, for example if a guard rejects its events. It is
also unexpected if only another timer of the same append, such as a reminder, has stopped it.`,
		Example: `  cairn timer list
  cairn timer list --unexpected`,
		Args: cli.NoArgs,
		RunE: a.Connected(func(ctx context.Context, c *client.Client, _ []string) error {
			if refused || unexpected {
				return listRefused(ctx, a, c, unexpected)
			}
			return listPending(ctx, a, c)
		}),
	}
	cmd.Flags().BoolVar(&refused, "refused", false, "list rejected timers, with the reason")
	cmd.Flags().BoolVar(&unexpected, "unexpected", false, "like --refused, but omit timers that had become obsolete")
	return cmd
}

func listRefused(ctx context.Context, a *cli.App, c *client.Client, onlyUnexpected bool) error {
	t := a.NewTable("DUE", "TIMER", "EVENTS", "REASON")
	return cli.AddAll(t, c.RefusedTimers(ctx, onlyUnexpected), func(timer client.Timer) {
		t.Add(&timer, timer.At.UTC().Format(time.RFC3339), cli.Styled(timer.ID, cli.Cyan), eventsOf(&timer), words.Printable(timer.Reason))
	})
}

func listPending(ctx context.Context, a *cli.App, c *client.Client) error {
	t := a.NewTable("DUE", "TIMER", "EVENTS")
	return cli.AddAll(t, c.Timers(ctx), func(timer client.Timer) {
		t.Add(&timer, timer.At.UTC().Format(time.RFC3339), cli.Styled(timer.ID, cli.Cyan), eventsOf(&timer))
	})
}

// eventsOf lists the type and stream of each of a timer's events.
func eventsOf(t *client.Timer) string {
	var all []string
	for _, raw := range t.Events {
		var e struct {
			Type   string `json:"type"`
			Stream string `json:"stream"`
		}
		if err := json.Unmarshal(raw, &e); err != nil {
			return "?"
		}
		all = append(all, words.Printable(e.Type+" of "+e.Stream))
	}
	switch {
	case len(all) == 0 && t.Position > 0:
		return "erased or deleted"
	case len(all) == 0:
		return "erased"
	}
	return strings.Join(all, ", ")
}

// onTimer returns a RunE function that calls f with the timer ID argument and prints the timer.
func onTimer(a *cli.App, f func(*client.Client, context.Context, string) (client.Timer, error)) func(*cobra.Command, []string) error {
	return a.Request(func(ctx context.Context, c *client.Client, args []string) error {
		t, err := f(c, ctx, args[0])
		if err != nil {
			return err
		}
		return a.Print(&t, "%s", timerText(&t))
	})
}

// timerText returns a human-readable description of a timer.
func timerText(t *client.Timer) string {
	s := fmt.Sprintf("%s: due at %s, %s", eventsOf(t), t.At.UTC().Format(time.RFC3339), t.State)
	if t.Position > 0 {
		s += fmt.Sprintf(" at position %d", t.Position)
	}
	if t.Reason != "" {
		s += ": " + words.Printable(t.Reason)
	}
	return s + "\n"
}
