package events

import (
	"bufio"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"iter"

	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/importer"
	"cairn/cmd/cairn/release"
	"cairn/cmd/cairn/words"
	"cairn/event"
	"cairn/feature/offline"
	eventlog "cairn/log"
)

func NewExport(a *cli.App) *cobra.Command {
	var prefix, data string
	var after cli.Position
	var follow, newIDs bool
	cmd := &cobra.Command{
		Use:   "export [STREAM]",
		Short: "Write events to stdout as NDJSON, for 'cairn import'",
		Long: `Write the events of one stream, or of all streams, to stdout in log order, as the NDJSON
that 'cairn import' reads. Imported events keep their IDs but get new positions, versions
and times. "origin" records the position in this log, so that an import into the same log
skips the event.

Events are written as stored, with their schema version, or with "before_schemas" if they
predate the first schema. Register the schemas at the destination first. System streams,
whose names begin with '$', are omitted.

--follow keeps writing new events until Ctrl-C. Pipe it into an import to keep another
cluster up to date until your clients switch over.

--new-ids replaces the event IDs, because a log never accepts the ID of a deleted event
again. Use it to import a stream from a restored node into the log that deleted it. Every
export of the same log produces the same IDs. "causation_id" is not changed.

--data reads a stopped node, like 'cairn backup --data'.`,
		Example: `  cairn export > all.ndjson
  cairn export account-42 > account-42.ndjson
  cairn export --prefix account- | gzip > accounts.ndjson.gz
  cairn export --follow --node 10.0.0.1:7070 | cairn import --node 10.0.1.1:7070
  cairn export --data /var/lib/cairn/node-1 > all.ndjson`,
		RunE: func(cmd *cobra.Command, args []string) error {
			stream, err := streamOrAll(cmd, args, false, &event.Filter{})
			if err != nil {
				return err
			}
			if stream != "" && prefix != "" {
				return cli.Usagef(cmd, "specify a stream or --prefix, not both")
			}
			filter := event.Filter{StreamPrefix: prefix}
			if data != "" && follow {
				return cli.Usagef(cmd, "--follow needs a running node, and --data reads a stopped one")
			}
			if data != "" {
				return exportStopped(cmd.Context(), a, data, stream, filter, after, newIDs)
			}
			return export(cmd.Context(), a, stream, filter, after, follow, newIDs)
		},
	}
	cmd.Flags().StringVar(&prefix, "prefix", "", "only streams whose names have this prefix")
	cmd.Flags().Var(&after, "after", "start after this position: 812, or 812@LOG with the id of its log")
	cmd.Flags().BoolVar(&follow, "follow", false, "continue with new events as they are appended")
	cmd.Flags().BoolVar(&newIDs, "new-ids", false, "replace the event IDs, to import into a log that has deleted these events")
	cli.OfflineDataFlag(cmd, &data)
	return cmd
}

func export(ctx context.Context, a *cli.App, stream string, filter event.Filter, after cli.Position, follow, newIDs bool) error {
	c, cluster, err := a.Connect(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	stored := client.ReadOptions{Raw: true} // export events as they were appended
	listed, err := c.Types(ctx)             // unlike reading '$types', this needs no permission for that stream
	if err != nil {
		return err
	}
	types := map[string]bool{}
	for _, t := range listed {
		types[t.Type] = true
	}
	x := newExporter(a, cluster.Log, after.Position, types)
	x.head, x.newIDs = x.bar.HeadOf(ctx, c), newIDs
	if follow {
		filter.Stream, after.Log = stream, cmp.Or(after.Log, cluster.Log)
		return x.follow(ctx, c, client.FollowOptions{Filter: filter, After: after.Position, Log: after.Log, Raw: true})
	}
	if stream != "" {
		return x.write(c.AllOfStream(ctx, stream, stored))
	}
	stored.After, stored.Log = after.Position, after.Log
	return x.write(c.AllEvents(ctx, filter, stored))
}

// follow subscribes to events and writes them. Output is buffered while catching up, and flushed after each event once
// live.
func (x *exporter) follow(ctx context.Context, c *client.Client, o client.FollowOptions) error {
	var flushErr error
	o.CaughtUp = func(uint64) { x.live, flushErr = true, x.w.Flush() }
	o.Interrupted = func(err error) {
		if ctx.Err() == nil {
			x.bar.Printf("lost the connection (%s), trying again", words.OneLine(cli.LastLine(err)))
		}
	}
	err := x.write(func(yield func(event.Event, error) bool) {
		for e, err := range c.Follow(ctx, o) {
			if ctx.Err() != nil && errors.Is(err, context.Canceled) {
				return // Ctrl-C is the normal way to stop --follow
			}
			if !yield(e, errors.Join(flushErr, err)) {
				return
			}
		}
	})
	return errors.Join(err, flushErr)
}

// exportStopped exports the events of a stopped node.
func exportStopped(ctx context.Context, a *cli.App, dir, stream string, filter event.Filter, after cli.Position, newIDs bool) (err error) {
	log, err := offline.OpenLog(eventlog.Disk, dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, log.Close()) }()
	files, err := log.Log(ctx)
	if err != nil {
		return err
	}
	types := map[string]bool{}
	err = release.EachSchema(log.Events(event.Filter{Stream: event.StreamTypes}), func(s *event.SchemaRegistered) error {
		types[s.Type] = true
		return nil
	})
	if err != nil {
		return err
	}
	filter.Stream = stream
	found := stream == ""
	x := newExporter(a, files.Log, after.Position, types)
	x.head, x.newIDs = files.Position, newIDs
	err = x.write(func(yield func(event.Event, error) bool) {
		for e, err := range log.Events(filter) {
			found = true
			if err == nil {
				err = ctx.Err()
			}
			if !yield(e, err) {
				return
			}
		}
	})
	if err == nil && !found {
		err = fmt.Errorf("there is no stream %q in %s", stream, dir)
	}
	return err
}

// exporter writes events to stdout as NDJSON.
type exporter struct {
	a     *cli.App
	log   string          // ID of the source log
	after uint64          // start after this position
	types map[string]bool // event types that have a schema; their unversioned events predate the first schema
	head  uint64          // approximate last position, for the progress bar; zero if unknown
	bar   *cli.Progress
	w     *bufio.Writer // buffers stdout
	live  bool          // the subscription has caught up, so flush after each event

	newIDs bool // replace event IDs using otherID
}

func newExporter(a *cli.App, log string, after uint64, types map[string]bool) *exporter {
	x := &exporter{a: a, log: log, after: after, types: types, bar: cli.NewProgress(a.Stderr), w: bufio.NewWriterSize(a.Stdout, 64<<10)}
	x.bar.Shown = x.bar.Shown && !cli.IsTerminal(a.Stdout)
	return x
}

// otherID returns the replacement ID for --new-ids. It depends on the log ID, so if a reimported stream is deleted
// again, the next restore yields fresh IDs.
func (x *exporter) otherID(id string) string {
	if id == "" {
		return ""
	}
	sum := sha256.Sum256([]byte(x.log + id))
	return importer.OtherIDPrefix + hex.EncodeToString(sum[:16])
}

// write writes one line per event, skipping system events.
func (x *exporter) write(events iter.Seq2[event.Event, error]) error {
	defer x.bar.Clear()
	var buf []byte
	n := 0
	last := cli.Position{Log: x.log}
	for e, err := range events {
		if err == nil && (event.IsSystem(e.Stream) || e.Position <= x.after) {
			continue
		}
		if err != nil {
			if ferr := x.w.Flush(); ferr != nil || n == 0 {
				return cmp.Or(ferr, err)
			}
			return &cli.PartialError{Done: "export ended after " + words.Counted(n, "event"), Err: err, Next: fmt.Sprintf("continue with --after %s, and append the output to this one", last)}
		}
		if e.Schema == 0 && x.types[e.Type] {
			e.Schema = event.BeforeSchemas
		}
		if x.newIDs {
			e.ID, e.Compensates = x.otherID(e.ID), x.otherID(e.Compensates)
		}
		if buf, err = client.EncodeEvent(buf[:0], &e); err != nil {
			return err
		}
		last.Position = e.Position
		buf = append(cli.AppendQuoted(append(buf[:len(buf)-1], `,"origin":`...), last.String()), "}\n"...)
		if _, err := x.w.Write(buf); err != nil {
			return err
		}
		if x.live {
			if err := x.w.Flush(); err != nil {
				return err
			}
		}
		n++
		x.bar.Report(cli.ProgressState{Progress: offline.Progress{Done: uint64(n), Unit: "events"}, Fraction: cli.FractionOf(e.Position-x.after, x.head-min(x.after, x.head))})
	}
	if x.bar.Shown {
		x.bar.Printf("%s exported", words.Counted(n, "event"))
	}
	return x.w.Flush()
}
