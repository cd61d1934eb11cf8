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
	"slices"
	"syscall"

	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/release"
	"cairn/cmd/cairn/words"
	"cairn/event"
	"cairn/event/appendjson"
	"cairn/feature/backup"
	"cairn/feature/offline"
	"cairn/fsm/access"
	"cairn/internal/pattern"
)

func NewExport(a *cli.App) *cobra.Command {
	x := &exporter{a: a}
	var data string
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

--full adds "time", "position", "version" and the author, "by". For a whole log or a prefix
it includes the schema registrations, so that 'cairn import --data' can create a log with the
same events and times. Unlike the default lines, these are not valid appends for the HTTP API.
With --follow, the export of a prefix omits the schemas.
--tenant is like --full --prefix, adds the tenant's workflows, and prints the commands that
recreate its expiry rules to stderr; see docs/tenants.md.
--definitions also writes the current definitions to a new folder for 'cairn apply'.

--follow keeps writing new events until Ctrl-C. Pipe it into an import to keep another
cluster up to date until your clients switch over.

--new-ids replaces the event IDs, because a log never accepts the ID of a deleted event
again. Use it to import a stream from a restored node into the log that deleted it. Every
export of the same log produces the same IDs. "causation_id" is not changed. For a file that
you already have, use 'cairn import --removed-anew' instead.

--data reads a stopped node, even from a damaged or read-only disk, including the events in
its Raft log. It skips what is destroyed, names every gap, and then exits with 4. A gap can
leave it unknown whether other appends in the Raft log were accepted. --undecided writes only
the events of those appends; review them before you import them.`,
		Example: `  cairn export > all.ndjson
  cairn export --full --definitions definitions > all.ndjson
  cairn export account-42 > account-42.ndjson
  cairn export --prefix account- | gzip > accounts.ndjson.gz
  cairn export --tenant acme. > acme.ndjson
  cairn export --follow --node 10.0.0.1:7070 | cairn import --history --node 10.0.1.1:7070
  cairn export --data /var/lib/cairn/node-1 > all.ndjson`,
		RunE: func(cmd *cobra.Command, args []string) error {
			stream, err := streamOrAll(cmd, args, false, &event.Filter{})
			if err != nil {
				return err
			}
			if x.tenant != "" {
				hasOtherSelection := stream != "" || x.filter.StreamPrefix != "" || len(x.tags) > 0
				switch {
				case !access.IsTenantPrefix(x.tenant) || event.IsSystem(x.tenant):
					return cli.Usagef(cmd, "--tenant must be a prefix such as 'acme.', which ends with '.', ':' or '/'")
				case hasOtherSelection || x.follows || data != "":
					return cli.Usagef(cmd, "--tenant cannot be combined with a stream, --prefix, --tag, --follow or --data")
				}
				x.filter.StreamPrefix = x.tenant
				x.full = true
			}
			if len(x.tags) > 0 {
				x.filter.Query.Items = []event.QueryItem{{Tags: x.tags}}
			}
			x.filter.Stream = stream
			switch {
			case stream != "" && x.filter.StreamPrefix != "":
				return cli.Usagef(cmd, "specify a stream or --prefix, not both")
			case stream != "" && len(x.tags) > 0:
				return cli.Usagef(cmd, "specify a stream or --tag, not both")
			case x.undecided && (data == "" || x.full):
				return cli.Usagef(cmd, "--undecided needs --data, and cannot be combined with --full")
			case data == "":
				return x.fromCluster(cmd.Context())
			case x.follows:
				return cli.Usagef(cmd, "--follow needs a running node, and --data reads a stopped one")
			case x.definitions != "":
				return cli.Usagef(cmd, "--definitions needs a running node, and --data reads a stopped one")
			}
			return x.fromStopped(cmd.Context(), data)
		},
	}
	cmd.Flags().StringVar(&x.filter.StreamPrefix, "prefix", "", "only streams whose names have this prefix")
	cmd.Flags().StringArrayVar(&x.tags, "tag", nil, "only events with all these tags; repeatable")
	cmd.Flags().StringVar(&x.tenant, "tenant", "", "the streams and workflows of the tenant with this prefix, such as 'acme.'; implies --full")
	cli.RequireValues(cmd.Flags(), "tag", "tenant")
	cmd.Flags().Var(&x.after, "after", "start after this position: 812, or 812@LOG with the id of its log")
	cmd.Flags().BoolVar(&x.follows, "follow", false, "continue with new events as they are appended")
	cmd.Flags().BoolVar(&x.newIDs, "new-ids", false, "replace the event IDs, to import into a log that has deleted these events")
	cmd.Flags().BoolVar(&x.full, "full", false, "include times, positions, versions, authors and schemas")
	cmd.Flags().StringVar(&x.definitions, "definitions", "", "also write the definitions to this new folder, for 'cairn apply'")
	cmd.Flags().BoolVar(&x.undecided, "undecided", false, "with --data: write only the appends whose outcome is unknown because of damage")
	cli.OfflineDataFlag(cmd, &data)
	return cmd
}

func (x *exporter) fromCluster(ctx context.Context) error {
	c, cluster, err := x.a.Connect(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	if x.definitions != "" {
		warnings, err := release.Export(ctx, c, x.a.ReadDocuments, x.definitions)
		if err != nil {
			return err
		}
		x.a.PrintWarnings(x.definitions, warnings)
	}

	options := client.ReadOptions{Raw: true} // export events as they were appended
	types, err := c.Types(ctx)               // unlike reading '$types', this needs no permission for that stream
	if err != nil {
		return err
	}
	x.start(cluster.Log)
	for _, t := range types {
		x.types[t.Type] = true
	}
	seesSchemas := true
	if x.full {
		x.abandoned, err = release.Abandoned(c.AllOfStream(ctx, event.StreamTypes, options))
		seesSchemas = !cli.IsForbidden(err)
		if err != nil && seesSchemas && !client.IsNotFound(err) {
			return err
		}
	}
	switch {
	case !x.addsSchemas() || len(types) == 0:
	case !seesSchemas:
		fmt.Fprintln(x.a.Stderr, "cairn: warning: the export omits the schemas, because the token may not read '$types'; --definitions writes them to a folder")
	case x.follows:
		fmt.Fprintln(x.a.Stderr, "cairn: warning: the export omits the schemas, because it follows a prefix; --definitions writes them to a folder")
	}
	x.head = x.bar.HeadOf(ctx, c)

	if x.follows {
		return x.follow(ctx, c, client.FollowOptions{
			Filter: x.filter,
			After:  x.after.Position,
			Log:    cmp.Or(x.after.Log, cluster.Log),
			Raw:    true,
		})
	}
	if x.filter.Stream != "" {
		return x.write(c.AllOfStream(ctx, x.filter.Stream, options))
	}
	options.After, options.Log = x.after.Position, x.after.Log
	if !x.addsSchemas() {
		return x.write(c.AllEvents(ctx, x.filter, options))
	}
	events, err := x.withPrefix(ctx, c, options, seesSchemas)
	if err != nil {
		return err
	}
	return x.write(events)
}

// follow subscribes to events and writes them. Output is buffered while catching up, and flushed after each event once
// live.
func (x *exporter) follow(ctx context.Context, c *client.Client, o client.FollowOptions) error {
	var flushErr error
	o.CaughtUp = func(uint64) {
		flushErr = x.w.Flush()
		x.live = true
	}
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

// fromStopped exports the events of a stopped node.
func (x *exporter) fromStopped(ctx context.Context, dir string) (err error) {
	log, err := x.a.Salvage(ctx, dir)
	if err != nil {
		return err
	}
	defer func() {
		if errors.Is(err, syscall.EPIPE) {
			err = cli.ErrBrokenPipe
		}
		err = cmp.Or(log.Close(), err) // a silent error must not hide that temporary files remain
	}()

	x.start(log.LogID)
	if x.undecided {
		if err := x.writeUndecided(log.UndecidedEvents()); err != nil {
			return err
		}
		return x.reportLoss(log)
	}

	err = release.EachSchema(log.Events(event.Filter{Stream: event.StreamTypes}), func(s *event.SchemaRegistered) error {
		x.types[s.Type] = true
		return nil
	})
	if err != nil {
		return err
	}
	if x.full {
		x.abandoned, err = release.Abandoned(log.Events(event.Filter{Stream: event.StreamTypes}))
		if err != nil {
			return err
		}
	}

	found := false
	x.head = log.Position + log.Remnants
	events := eventSeq(func(yield func(event.Event, error) bool) {
		for e, err := range log.Events(x.filter) {
			found = true
			if err == nil {
				err = ctx.Err()
			}
			if !yield(e, err) {
				return
			}
		}
	})
	if x.addsSchemas() {
		events = merged(events, log.Events(event.Filter{Stream: event.StreamTypes}))
	}
	if err := x.write(events); err != nil {
		return err
	}

	if err := x.reportLoss(log); err != nil {
		return err
	}
	switch {
	case found:
	case x.filter.Stream != "":
		return fmt.Errorf("there is no stream %q in %s", x.filter.Stream, dir)
	case pattern.Resembles(x.filter.StreamPrefix) || slices.ContainsFunc(x.tags, pattern.Resembles):
		fmt.Fprintln(x.a.Stderr, "cairn: warning: no event matches, and --prefix and --tag do not take patterns: leave out the '*'")
	}
	return nil
}

// reportLoss prints what the log lacks, and returns cli.ErrIncomplete if it has gaps.
func (x *exporter) reportLoss(log *offline.Salvaged) error {
	cli.PrintLoss(x.a.Stderr, &log.Extent)
	if len(log.Gaps) > 0 {
		return cli.ErrIncomplete
	}
	return nil
}

// writeUndecided writes events that have no position, and therefore no origin.
func (x *exporter) writeUndecided(events []event.Event) error {
	for _, e := range events {
		if !x.filter.Matches(&e) {
			continue
		}
		if x.newIDs {
			e.ID, e.Compensates = x.otherID(e.ID), x.otherID(e.Compensates)
		}
		w := appendjson.Encoder{MarksErased: true}
		w.Event(&e, true)
		if w.Err != nil {
			return w.Err
		}
		if _, err := x.w.Write(append(w.B, '\n')); err != nil {
			return err
		}
	}
	return x.w.Flush()
}

// exporter writes events to stdout as NDJSON.
type exporter struct {
	a         *cli.App
	log       string          // ID of the source log
	types     map[string]bool // event types that have a schema; their unversioned events predate the first schema
	abandoned []uint64        // see release.Abandoned
	head      uint64          // approximate last position, for the progress bar; zero if unknown
	bar       *cli.Progress
	w         *bufio.Writer // buffers stdout
	live      bool          // the subscription has caught up, so flush after each event

	definedKeys map[string][]definedKey // by workflow name; only a tenant's export sets it

	// The remaining fields hold the arguments and flags.
	filter                event.Filter
	tags                  []string
	after                 cli.Position
	definitions, tenant   string
	follows, newIDs, full bool
	undecided             bool
}

// start prepares the export of a log.
func (x *exporter) start(log string) {
	x.log = log
	x.types = map[string]bool{}
	x.bar = cli.NewProgress(x.a.Stderr)
	x.w = bufio.NewWriterSize(x.a.Stdout, 64<<10)
	x.bar.Shown = x.bar.Shown && !cli.IsTerminal(x.a.Stdout)
}

// otherID returns the replacement ID for --new-ids. It depends on the log ID, so if a reimported stream is deleted
// again, the next restore yields fresh IDs.
func (x *exporter) otherID(id string) string {
	if id == "" {
		return ""
	}
	sum := sha256.Sum256([]byte(x.log + id))
	return "again-" + hex.EncodeToString(sum[:16])
}

// encode appends the line of an event to buf.
func (x *exporter) encode(buf []byte, e *event.Event, origin cli.Position) ([]byte, error) {
	if e.Schema == 0 && x.types[e.Type] {
		e.Schema = event.BeforeSchemas
	}
	if x.newIDs {
		e.ID, e.Compensates = x.otherID(e.ID), x.otherID(e.Compensates)
	}
	w := appendjson.Encoder{B: buf, MarksErased: true}
	w.Event(e, true)
	w.B = w.B[:len(w.B)-1] // reopen the object
	w.Member("origin", origin.String())
	if x.full {
		w.Raw(`,"position":`)
		w.Number(e.Position)
		w.Raw(`,"version":`)
		w.Number(e.Version)
		w.Member("time", event.FormatTime(e.Time))
		w.Member("by", e.By)
	}
	return append(w.B, "}\n"...), w.Err
}

// write writes one line per event. It skips system events, except for the schemas of a full export.
func (x *exporter) write(events iter.Seq2[event.Event, error]) error {
	defer x.bar.Clear()
	var buf []byte
	exported := 0
	warned := false
	last := cli.Position{Log: x.log}
	for e, err := range events {
		if x.full && !warned && event.IsDeletion(&e) {
			warned = true
			x.bar.Printf("the log has deleted events, which are not exported; rows rebuilt from this export will not count them")
		}
		if err != nil {
			if flushErr := x.w.Flush(); flushErr != nil || exported == 0 {
				return cmp.Or(flushErr, err)
			}
			return &cli.PartialError{
				Done: "export ended after " + words.Counted(exported, "event"),
				Err:  err,
				Next: fmt.Sprintf("continue with --after %s, and append the output to this one", last),
			}
		}
		isSchema := backup.IsSchema(&e) && !slices.Contains(x.abandoned, e.Position)
		isWanted := !event.IsSystem(e.Stream) || x.full && isSchema
		if !isWanted || e.Position <= x.after.Position {
			continue
		}

		last.Position = e.Position
		if buf, err = x.encode(buf[:0], &e, last); err != nil {
			return err
		}
		if _, err := x.w.Write(buf); err != nil {
			return err
		}
		if x.live {
			if err := x.w.Flush(); err != nil {
				return err
			}
		}

		exported++
		scanned := e.Position - x.after.Position
		total := x.head - min(x.after.Position, x.head)
		x.bar.Report(cli.ProgressState{
			Progress: offline.Progress{Done: uint64(exported), Unit: "events"},
			Fraction: cli.FractionOf(scanned, total),
		})
	}
	if x.bar.Shown {
		x.bar.Printf("%s exported", words.Counted(exported, "event"))
	}
	return x.w.Flush()
}
