package events

import (
	"context"
	"errors"
	"fmt"
	"iter"

	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/event"
)

type readFlags struct {
	filters     filterFlags
	all         bool
	from        cli.Position
	position    cli.Position
	id          string
	limit       int
	desc, local bool
	raw         bool

	projection, row string
}

func NewRead(a *cli.App) *cobra.Command {
	var f readFlags
	cmd := &cobra.Command{
		Use:   "read [STREAM]",
		Short: "Read the events of a stream, or of all streams",
		Long: `Read the events of a stream. Without a stream, read the events of all streams that match a
filter, or every event with --all.

Reads are linearizable: the result includes every append acknowledged before the command
started. --local reads from one node without contacting the others, and may be stale. Events
are upcast to the latest schema of their type; --raw disables that, and --schema selects an
older version.

--projection and --row read the events that belong to a row. A projection keyed by a data
field therefore works as a secondary index on that field.

For AI agent conversations, the table shows the message text. '--output json' prints the
complete events.`,
		Example: `  cairn read account-42
  cairn read account-42 --desc --limit 1
  cairn read account-42 --type FundsWithdrawn
  cairn read --all --from 1000 --limit 50
  cairn read --type FundsDeposited --tag customer:9 --since 2026-01-01T00:00:00Z
  cairn read --projection sku --row tea --desc --limit 20
  cairn read --position 812 --output json
  cairn read account-42 --id 0198c5b2-7f3a-7c11-9d0e-2f4b6a8c1e35`,
		RunE: func(cmd *cobra.Command, args []string) error { return read(a, cmd, args, &f) },
	}
	flags := cmd.Flags()
	flags.BoolVarP(&f.all, "all", "a", false, "read all streams, including system streams, whose names begin with '$'")
	flags.Var(&f.from, "from", "start at this version of the stream, or at this position of the log")
	cli.LimitFlag(cmd, &f.limit)
	flags.BoolVar(&f.desc, "desc", false, "newest first")
	flags.Var(&f.position, "position", "read only the event at this position")
	flags.BoolVar(&f.local, "local", false, "read from one node without contacting the others; may be stale")
	flags.StringVar(&f.id, "id", "", "read only the stream's event with this ID")
	flags.StringVar(&f.projection, "projection", "", "read only the events of a row of this projection")
	flags.StringVar(&f.row, "row", "", "key of the row")
	cli.RequireValues(flags, "projection", "row")
	rawFlag(cmd, &f.raw)
	a.SchemaFlag(cmd)
	a.FullFlag(cmd)
	f.filters.register(cmd, true)
	return cmd
}

func read(a *cli.App, cmd *cobra.Command, args []string, f *readFlags) error {
	filter, err := f.filters.chosen(cmd)
	if err != nil {
		return err
	}
	stream, err := streamOrAll(cmd, args, f.all, &filter)
	switch {
	case err != nil:
		return err
	case (f.row == "") != (f.projection == ""):
		return cli.Usagef(cmd, "--projection and --row must be used together")
	case f.row != "" && stream != "":
		return cli.Usagef(cmd, "--row selects events of all streams and cannot be combined with a stream")
	case f.position.Position > 0 && (stream != "" || f.all || f.row != "" || !filter.IsZero()):
		return cli.Usagef(cmd, "--position selects one event and cannot be combined with a stream or filter")
	case f.id != "" && !filter.IsZero():
		return cli.Usagef(cmd, "--id selects one event and cannot be combined with a filter")
	case f.id != "" && stream == "":
		return cli.Usagef(cmd, "--id needs the stream of the event")
	case stream == "" && f.position.Position == 0 && !f.all && filter.IsZero() && f.row == "":
		return cli.Usagef(cmd, "specify a stream or --all")
	case stream == "" && f.desc && f.from.Position > 0:
		return cli.Usagef(cmd, "--from and --desc cannot be combined when reading all streams")
	}

	c, cluster, err := a.Connect(cmd.Context())
	if err != nil {
		return err
	}
	defer c.Close()
	if err := f.position.CheckWithin(&cluster); err != nil {
		return err
	}
	if stream == "" {
		if err := f.from.CheckWithin(&cluster); err != nil {
			return err
		}
	}

	w := a.NewEventWriter(stream != "", "DATA")
	err = cli.AddAll(w.Table, f.events(cmd.Context(), c, stream, filter), w.Write)
	if f.id != "" {
		return err
	}
	return cli.ExplainStream(err)
}

func (f *readFlags) events(ctx context.Context, c *client.Client, stream string, filter event.Filter) iter.Seq2[event.Event, error] {
	o := client.ReadOptions{Limit: f.limit, Descending: f.desc, Local: f.local, Raw: f.raw, Projection: f.projection, Row: f.row}
	switch {
	case f.position.Position > 0:
		o.After = f.position.Position - 1
		o.Log = f.position.Log
		o.Limit = 1
		o.Descending = false
		return eventAt(c.AllEvents(ctx, event.Filter{}, o), f.position)
	case f.id != "":
		return func(yield func(event.Event, error) bool) { yield(c.EventByID(ctx, stream, f.id, o)) }
	case stream != "":
		o.From = f.from.Position
		o.Log = f.from.Log
		filter.Stream = stream
		return fromVersion(ctx, c, filter, o)
	}
	if f.from.Position > 0 {
		o.After = f.from.Position - 1
		o.Log = f.from.Log
	}
	return c.AllEvents(ctx, filter, o)
}

// eventAt yields the first event, which must have the given position.
func eventAt(events iter.Seq2[event.Event, error], at cli.Position) iter.Seq2[event.Event, error] {
	return func(yield func(event.Event, error) bool) {
		for e, err := range events {
			if p, ok := errors.AsType[*client.Problem](err); ok && p.Code == client.CodeBeyondEnd {
				err = fmt.Errorf("there is no event at position %s: the newest is at %d", at, p.LastPosition)
			}
			if err != nil || e.Position == at.Position {
				yield(e, err)
				return
			}
		}
		yield(event.Event{}, fmt.Errorf("there is no event at position %s", at))
	}
}

// fromVersion yields the events of a stream that match filter, starting at version o.From. It fails if that version
// does not exist, unless it is the stream's next version, for which a caller may be polling.
func fromVersion(ctx context.Context, c *client.Client, filter event.Filter, o client.ReadOptions) iter.Seq2[event.Event, error] {
	return func(yield func(event.Event, error) bool) {
		yielded := 0
		for e, err := range c.AllEvents(ctx, filter, o) {
			yielded++
			if !yield(e, err) {
				return
			}
		}
		if yielded > 0 || o.From < 2 {
			return
		}
		if version, err := c.Head(ctx, filter.Stream); err == nil && o.From > version+1 {
			yield(event.Event{}, fmt.Errorf("stream %q has no version %d: it is at version %d", filter.Stream, o.From, version))
		}
	}
}
