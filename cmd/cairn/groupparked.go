package main

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"cairn/client"
)

func (a *app) newGroupParked() *cobra.Command {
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
	a.fullFlag(cmd)
	cmd.RunE = a.onGroup(func(ctx context.Context, c *client.Client, name string) error {
		if g, err := c.Group(ctx, name); err == nil && g.Delayed > 0 { // ignore errors: the token may only be allowed to list parked events
			fmt.Fprintf(a.stderr, "cairn: %s for a retry: 'cairn group show %s' lists them\n", plural(g.Delayed, "other event waits", "other events wait"), printable(name))
		}
		t := a.newTable("POSITION", "STREAM", "TYPE", "ATTEMPTS", "SINCE", "HOLDS", "REASON")
		return addAll(t, c.Parked(ctx, name), func(p client.ParkedEvent) {
			t.add(&p, p.Position, cell{p.Stream, cyan}, cell{p.Type, bold}, p.Attempts, cell{p.Time.UTC().Format(time.RFC3339), dim},
				yesNo(p.Holds), cell{cmp.Or(p.Reason, "-"), red})
		})
	})
	return cmd
}

func (a *app) newGroupRetry() *cobra.Command {
	return a.newDecideParked(&cobra.Command{
		Use:   "retry NAME [POSITION…]",
		Short: "Redeliver parked or delayed events",
		Long: `Immediately redeliver events that are parked or waiting for a retry. Specify their positions,
or --all. A parked event that did not block later events with its key is delivered out of
order.`,
		Example: `  cairn group retry mailer 812 815
  cairn group retry mailer --all`,
	}, "queued for redelivery", (*client.Client).RetryParked)
}

func (a *app) newGroupDrop() *cobra.Command {
	return a.newDecideParked(&cobra.Command{
		Use:   "drop NAME [POSITION…]",
		Short: "Drop parked events without processing them",
		Long: `Acknowledge parked events as if a worker had handled them. Specify their positions, or --all.
The events remain in the log.`,
		Example: `  cairn group drop mailer 812
  cairn group drop mailer --all`,
	}, "dropped", (*client.Client).DropParked)
}

// newDecideParked sets Args, RunE and --all on a command that retries or drops parked events.
func (a *app) newDecideParked(cmd *cobra.Command, done string, decide func(*client.Client, context.Context, string, ...uint64) (int, error)) *cobra.Command {
	all := false
	cmd.Args = rangeArgs(1, 1000, "the name of a group and up to 999 positions")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		places, err := parsePositions(args[1:])
		if err != nil {
			return usagef(cmd, "%v", err)
		}
		if all == (len(places) > 0) {
			return usagef(cmd, "specify either positions or --all")
		}
		return a.onGroup(func(ctx context.Context, c *client.Client, name string) error {
			cluster, err := c.Cluster(ctx)
			if err != nil {
				return err
			}
			var positions []uint64 // empty means all events
			for _, at := range places {
				if err := at.within(&cluster); err != nil {
					return err
				}
				positions = append(positions, at.position)
			}
			n, err := decide(c, ctx, name, positions...)
			if err != nil {
				return err
			}
			return a.printDone(map[string]int{"events": n}, "%s %s\n", plural(n, "event is", "events are"), done)
		})(cmd, args)
	}
	cmd.Flags().BoolVar(&all, "all", false, "apply to all such events in the group")
	return cmd
}
