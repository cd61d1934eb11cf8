package access

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
	"cairn/event"
)

const rateHelp = "requests per second per node; batches, large bodies and guards count extra; 0 means no limit"

// newTokenLimits returns the commands that rate-limit, pause and resume a token.
func newTokenLimits(a *cli.App) []*cobra.Command {
	var rate uint32
	limit := &cobra.Command{
		Use:   "limit NAME --rate N",
		Short: "Set a token's rate limit",
		Long: `Set a token's rate limit, without a restart. Requests over the limit get status 429 and write
nothing. Cairn's client libraries wait and retry them.

Each of these counts as one more request: an additional event in an append, 16 KiB sent or
received, and 1,000 evaluation steps of guards.

Requests authenticated with the cluster secret are never limited.`,
		Example: `  cairn token limit billing --rate 500
  cairn token limit billing --rate 0    # no limit`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 1 && !cmd.Flags().Changed("rate") {
				return cli.Usagef(cmd, "specify the requests per second with --rate; 0 means no limit")
			}
			return cli.ExactArgs(1, "the name of a token")(cmd, args)
		},
		RunE: changeLimit(a, func(c *client.Client, ctx context.Context, name string) (client.Token, error) {
			return c.LimitToken(ctx, name, rate)
		}),
	}
	limit.Flags().Uint32Var(&rate, "rate", 0, rateHelp)
	return []*cobra.Command{limit, {
		Use:     "pause NAME",
		Short:   "Reject a token's requests until it is resumed",
		Long:    "Reject a token's requests with status 429 until 'cairn token resume'.\nTimers that it has set still fire, and its workers can finish their current deliveries.",
		Example: `  cairn token pause billing`,
		Args:    cli.ExactArgs(1, "the name of a token"),
		RunE:    changeLimit(a, (*client.Client).PauseToken),
	}, {
		Use:     "resume NAME",
		Short:   "Resume a paused token",
		Long:    "Accept a paused token's requests again. Its rate limit is unchanged.",
		Example: `  cairn token resume billing`,
		Args:    cli.ExactArgs(1, "the name of a token"),
		RunE:    changeLimit(a, (*client.Client).ResumeToken),
	}}
}

// changeLimit returns a RunE function that applies change to the named token and prints the resulting limit.
func changeLimit(a *cli.App, change func(*client.Client, context.Context, string) (client.Token, error)) func(*cobra.Command, []string) error {
	return a.Request(func(ctx context.Context, c *client.Client, args []string) error {
		t, err := change(c, ctx, args[0])
		switch {
		case client.IsNotFound(err):
			return noToken(args[0])
		case err != nil:
			return err
		}
		return a.PrintDone(&t, "limit of %s: %s\n", words.Printable(t.Name), limitText(t.Limit))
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
