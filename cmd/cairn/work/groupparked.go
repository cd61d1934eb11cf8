package work

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
)

func newGroupParked(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "parked NAME",
		Short: "List parked (dead-lettered) events and their reasons",
		Long: `List a consumer group's parked (dead-lettered) events, each with its last failure reason.
HOLDS shows whether the event blocks later events with the same key. Resolve parked events
with 'cairn group retry' or 'cairn group drop'.`,
		Example: `  cairn group parked mailer
  cairn group parked mailer --output json | jq -r .reason`,
		Args: oneGroup,
	}
	a.FullFlag(cmd)
	cmd.RunE = a.Connected(func(ctx context.Context, c *client.Client, args []string) error {
		name := args[0]
		if g, err := c.Group(ctx, name); err == nil && g.Delayed > 0 { // ignore errors: the token may only be allowed to list parked events
			fmt.Fprintf(a.Stderr, "cairn: %s for a retry: 'cairn group show %s' lists them\n", words.Plural(g.Delayed, "other event waits", "other events wait"), words.Printable(name))
		}
		t := a.NewTable("POSITION", "STREAM", "TYPE", "ATTEMPTS", "SINCE", "HOLDS", "REASON")
		err := cli.AddAll(t, c.Parked(ctx, name), func(p client.ParkedEvent) {
			t.Add(&p, p.Position, cli.Styled(p.Stream, cli.Cyan), cli.Styled(p.Type, cli.Bold), p.Attempts, cli.Styled(p.Time.UTC().Format(time.RFC3339), cli.Dim),
				words.YesNo(p.Holds), cli.Styled(parkedReason(&p), cli.Red))
		})
		return explainGroup(name, err)
	})
	return cmd
}

// parkedReason describes why an event is parked, and names the erasure that removed its data, if any.
func parkedReason(p *client.ParkedEvent) string {
	switch {
	case p.Erasure == "":
		return cmp.Or(p.Reason, "-")
	case p.Reason == "":
		return "data removed by erasure " + p.Erasure
	}
	return p.Reason + " (erasure " + p.Erasure + ")"
}

func newGroupRetry(a *cli.App) *cobra.Command {
	return newDecideParked(a, &cobra.Command{
		Use:   "retry NAME [POSITION…]",
		Short: "Redeliver parked or delayed events",
		Long: `Immediately redeliver events that are parked or waiting for a retry. Specify their positions,
or --all. A parked event that did not block later events with its key is delivered out of
order.`,
		Example: `  cairn group retry mailer 812 815
  cairn group retry mailer --all`,
	}, "queued for redelivery", (*client.Client).RetryParked)
}

func newGroupDrop(a *cli.App) *cobra.Command {
	return newDecideParked(a, &cobra.Command{
		Use:   "drop NAME [POSITION…]",
		Short: "Drop parked events without processing them",
		Long: `Acknowledge parked events as if a worker had handled them. Specify their positions, or --all.
The events remain in the log.`,
		Example: `  cairn group drop mailer 812
  cairn group drop mailer --all`,
	}, "dropped", (*client.Client).DropParked)
}

// newDecideParked sets Args, RunE and --all on a command that retries or drops parked events.
func newDecideParked(a *cli.App, cmd *cobra.Command, done string, decide func(*client.Client, context.Context, string, ...uint64) (int, error)) *cobra.Command {
	all := false
	cmd.Args = cli.RangeArgs(1, 1000, "the name of a group and up to 999 positions")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		places, err := cli.ParsePositions(args[1:])
		if err != nil {
			return cli.Usagef(cmd, "%v", err)
		}
		if all == (len(places) > 0) {
			return cli.Usagef(cmd, "specify either positions or --all")
		}
		return onGroup(a, func(ctx context.Context, c *client.Client, name string) error {
			cluster, err := c.Cluster(ctx)
			if err != nil {
				return err
			}
			var positions []uint64 // empty means all events
			for _, at := range places {
				if err := at.CheckWithin(&cluster); err != nil {
					return err
				}
				positions = append(positions, at.Position)
			}
			n, err := decide(c, ctx, name, positions...)
			if err != nil {
				return err
			}
			return a.PrintDone(map[string]int{"events": n}, "%s %s\n", words.Plural(n, "event is", "events are"), done)
		})(cmd, args)
	}
	cmd.Flags().BoolVar(&all, "all", false, "apply to all such events in the group")
	return cmd
}
