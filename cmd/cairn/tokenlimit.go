package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/event"
)

const rateHelp = "requests per second that each node takes, where each further event of an append counts as one; 0 is no limit"

// newTokenLimits returns the commands that change the limit of a token.
func (a *app) newTokenLimits() []*cobra.Command {
	var rate uint32
	limit := &cobra.Command{
		Use:   "limit NAME --rate N",
		Short: "Slow a token to so many requests per second",
		Long: `Slow a token, without a restart. Requests beyond its rate get the status 429, and nothing
of them is written. Cairn's clients wait and send them again.

Whoever has the cluster's secret is never limited.`,
		Example: `  cairn token limit billing --rate 500
  cairn token limit billing --rate 0    # no limit`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 1 && !cmd.Flags().Changed("rate") {
				return usagef(cmd, "give the requests per second with --rate; 0 is no limit")
			}
			return exactArgs(1, "the name of a token")(cmd, args)
		},
		RunE: a.changeLimit(func(c *client.Client, ctx context.Context, name string) (client.Token, error) {
			return c.LimitToken(ctx, name, rate)
		}),
	}
	limit.Flags().Uint32Var(&rate, "rate", 0, rateHelp)
	return []*cobra.Command{limit, {
		Use:     "pause NAME",
		Short:   "Refuse the requests of a token until it is resumed",
		Long:    "Refuse the requests of a token with the status 429, until 'cairn token resume'.\nTimers that it has set still fire.",
		Example: `  cairn token pause billing`,
		Args:    exactArgs(1, "the name of a token"),
		RunE:    a.changeLimit((*client.Client).PauseToken),
	}, {
		Use:     "resume NAME",
		Short:   "Take the requests of a paused token again",
		Long:    "Take the requests of a paused token again. It keeps its rate.",
		Example: `  cairn token resume billing`,
		Args:    exactArgs(1, "the name of a token"),
		RunE:    a.changeLimit((*client.Client).ResumeToken),
	}}
}

// changeLimit returns what runs a command that changes a limit, and prints the limit as it is then.
func (a *app) changeLimit(change func(*client.Client, context.Context, string) (client.Token, error)) func(*cobra.Command, []string) error {
	return a.request(func(ctx context.Context, c *client.Client, args []string) error {
		t, err := change(c, ctx, args[0])
		switch {
		case client.IsNotFound(err):
			return noToken(args[0])
		case err != nil:
			return err
		}
		return a.printDone(&t, "limit of %s: %s\n", printable(t.Name), limitText(t.Limit))
	})
}

func limitText(l event.Limit) string {
	switch {
	case l.Paused && l.Rate > 0:
		return fmt.Sprintf("paused, else %d/s", l.Rate)
	case l.Paused:
		return "paused"
	case l.Rate > 0:
		return fmt.Sprintf("%d/s", l.Rate)
	}
	return "none"
}
