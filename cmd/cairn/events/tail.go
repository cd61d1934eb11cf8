package events

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
)

type tailFlags struct {
	filters   filterFlags
	all       bool
	after     cli.Position
	fromStart bool
	now       bool
	limit     int
	raw       bool
}

func NewTail(a *cli.App) *cobra.Command {
	var f tailFlags
	cmd := &cobra.Command{
		Use:   "tail [STREAM]",
		Short: "Subscribe to events and print them as they are appended",
		Long: `Subscribe to one stream or all streams, and print each event once, in order, until Ctrl-C.
If a node fails, the subscription resumes on another one.

The subscription starts with the next event (--now), after a position (--after), or with
the first event (--from-start).`,
		Example: `  cairn tail
  cairn tail account-42 --from-start
  cairn tail --type FundsDeposited --tag customer:9
  cairn tail --after 812 --output json | my-program`,
		RunE: func(cmd *cobra.Command, args []string) error { return tail(a, cmd, args, &f) },
	}
	flags := cmd.Flags()
	flags.BoolVar(&f.now, "now", false, "start with the next event (the default)")
	flags.Var(&f.after, "after", "start after this position: 812, or 812@LOG with the id of its log")
	flags.BoolVar(&f.fromStart, "from-start", false, "start with the first event")
	flags.IntVarP(&f.limit, "limit", "n", 0, "maximum number of results; 0 means no limit")
	flags.BoolVarP(&f.all, "all", "a", false, "subscribe to all streams (the default without STREAM)")
	rawFlag(cmd, &f.raw)
	a.SchemaFlag(cmd)
	a.FullFlag(cmd)
	f.filters.register(cmd, false)
	return cmd
}

func tail(a *cli.App, cmd *cobra.Command, args []string, f *tailFlags) error {
	filter, err := f.filters.chosen(cmd)
	if err != nil {
		return err
	}
	stream, err := streamOrAll(cmd, args, f.all, &filter)
	if err != nil {
		return err
	}
	startFlags := cli.CountChanged(cmd, "now", "after", "from-start")
	if startFlags > 1 {
		return cli.Usagef(cmd, "specify only one of --now, --after and --from-start")
	}

	ctx := cmd.Context()
	c, cluster, err := a.Connect(ctx)
	if err != nil {
		return err
	}
	defer c.Close()

	if f.after.Log == "" { // without a log ID, the server would wait for a mistyped position past the end
		f.after.Log = cluster.Log
	}
	filter.Stream = stream
	o := client.FollowOptions{Filter: filter, After: f.after.Position, Log: f.after.Log, Raw: f.raw}
	if startFlags == 0 || f.now {
		if o.After, o.Log, err = c.Position(ctx); err != nil {
			return err
		}
	}

	err = follow(ctx, a, c, o, a.NewEventWriter(stream != "", "DATA"), f.limit)
	if ctx.Err() != nil && errors.Is(err, context.Canceled) {
		return nil // Ctrl-C is the normal way to stop tailing
	}
	return err
}

// follow subscribes to events and prints them. Output is buffered while catching up, and flushed after each event once
// live.
func follow(ctx context.Context, a *cli.App, c *client.Client, o client.FollowOptions, w *cli.EventWriter, limit int) error {
	live := false // the subscription has caught up at least once
	lost := false // the connection has broken since it last caught up
	logf := func(format string, args ...any) { fmt.Fprintf(a.Stderr, "cairn: "+format+"\n", args...) }
	var flushErr error
	o.CaughtUp = func(position uint64) {
		flushErr = w.Flush()
		if !live && a.Text() && cli.IsTerminal(a.Stderr) {
			logf("up to date at position %d, waiting for new events; press Ctrl-C to stop", position)
		}
		if lost {
			logf("reconnected")
		}
		live = true
		lost = false
	}
	o.Interrupted = func(err error) {
		flushErr = errors.Join(flushErr, w.Flush())
		if !lost && ctx.Err() == nil {
			logf("lost the connection (%s), trying again", words.OneLine(cli.LastLine(err)))
		}
		lost = true
	}

	defer func() { _ = w.Flush() }()
	printed := 0
	for e, err := range c.Follow(ctx, o) {
		if err == nil {
			w.Write(e)
			err = w.Err
		}
		if err == nil && live {
			err = w.Flush()
		}
		if err = errors.Join(flushErr, err); err != nil {
			return err
		}
		printed++
		if printed == limit {
			break
		}
	}
	return w.Flush()
}
