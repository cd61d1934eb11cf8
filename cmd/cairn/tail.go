package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"cairn/client"
)

// tailFlags are the flags of `cairn tail`.
type tailFlags struct {
	filters   filterFlags
	all       bool
	after     logPosition
	fromStart bool
	now       bool
	limit     int
	raw       bool
}

func (a *app) newTail() *cobra.Command {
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
		RunE: func(cmd *cobra.Command, args []string) error { return a.tail(cmd, args, &f) },
	}
	flags := cmd.Flags()
	flags.BoolVar(&f.now, "now", false, "start with the next event (the default)")
	flags.Var(&f.after, "after", "start after this position: 812, or 812@LOG with the id of its log")
	flags.BoolVar(&f.fromStart, "from-start", false, "start with the first event")
	flags.IntVarP(&f.limit, "limit", "n", 0, "maximum number of results; 0 means no limit")
	flags.BoolVarP(&f.all, "all", "a", false, "subscribe to all streams (the default without STREAM)")
	rawFlag(cmd, &f.raw)
	a.schemaFlag(cmd)
	a.fullFlag(cmd)
	f.filters.register(cmd, false)
	return cmd
}

func (a *app) tail(cmd *cobra.Command, args []string, f *tailFlags) error {
	filter, err := f.filters.chosen(cmd)
	if err != nil {
		return err
	}
	stream, err := streamOrAll(cmd, args, f.all, &filter)
	if err != nil {
		return err
	}
	starts := countChanged(cmd, "now", "after", "from-start")
	if starts > 1 {
		return usagef(cmd, "specify only one of --now, --after and --from-start")
	}
	ctx := cmd.Context()
	c, cluster, err := a.connect(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	if f.after.log == "" { // without a log ID, the server would wait for a mistyped position past the end
		f.after.log = cluster.Log
	}
	filter.Stream = stream
	o := client.FollowOptions{Filter: filter, After: f.after.position, Log: f.after.log, Raw: f.raw}
	if starts == 0 || f.now {
		if o.After, o.Log, err = c.Position(ctx); err != nil {
			return err
		}
	}
	err = a.follow(ctx, c, o, a.newEventWriter(stream != "", "DATA"), f.limit)
	if ctx.Err() != nil && errors.Is(err, context.Canceled) {
		return nil // Ctrl-C is the normal way to stop tailing
	}
	return err
}

// follow subscribes to events and prints them. Output is buffered while catching up, and flushed after each event once
// live.
func (a *app) follow(ctx context.Context, c *client.Client, o client.FollowOptions, w *eventWriter, limit int) error {
	live, lost := false, false
	logf := func(format string, args ...any) { fmt.Fprintf(a.stderr, "cairn: "+format+"\n", args...) }
	var flushErr error
	o.CaughtUp = func(position uint64) {
		flushErr = w.flush()
		if !live && a.text() && isTerminal(a.stderr) {
			logf("up to date at position %d, waiting for new events; press Ctrl-C to stop", position)
		}
		if lost {
			logf("reconnected")
		}
		live, lost = true, false
	}
	o.Interrupted = func(err error) {
		flushErr = errors.Join(flushErr, w.flush())
		if !lost && ctx.Err() == nil {
			logf("lost the connection (%s), trying again", oneLine(lastLine(err)))
		}
		lost = true
	}
	defer func() { _ = w.flush() }()
	n := 0
	for e, err := range c.Follow(ctx, o) {
		if err == nil {
			w.writeConversation(e)
			err = w.err
		}
		if err == nil && live {
			err = w.flush()
		}
		if err = errors.Join(flushErr, err); err != nil {
			return err
		}
		if n++; n == limit {
			break
		}
	}
	return w.flush()
}
