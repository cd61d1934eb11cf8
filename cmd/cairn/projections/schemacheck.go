package projections

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/release"
	"cairn/cmd/cairn/words"
	"cairn/event"
	"cairn/feature/offline"
	"cairn/fsm/projection"
	"cairn/fsm/projection/schema"
	"cairn/internal/pattern"
)

func newSchemaCheck(a *cli.App) *cobra.Command {
	var file string
	cmd := &cobra.Command{
		Use:   "check [TYPE]",
		Short: "Validate stored events against the latest schemas",
		Long: `Read all events of a type, or of all types that have schemas, upcast each to the latest
version and validate the result. Print the events that fail, and exit with 1 if there are any.
Events of types that were renamed to TYPE are included. With a --define token, only the
streams that it can read are checked.

--file treats a schema file as the next version of TYPE, to preview it before you register it.
This also shows which projections would fail or compute different values, what clients that
specify no version would read, which clients appended the latest events, and what would happen
if they sent those events again. With --output json, the last line reports this in "trial".
The exit code is also 1 if 'cairn schema put' would reject the schema.`,
		Example: `  cairn schema check
  cairn schema check ItemAdded
  cairn schema check ItemAdded -f item-3.yaml`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 1 || len(args) == 0 && file != "" {
				return cli.Usagef(cmd, "check takes one type")
			}
			k := &schemaCheck{app: a, file: file}
			if len(args) == 1 {
				k.typ = args[0]
			}
			if file != "" {
				var err error
				if k.next, err = readRegistration(a, cmd, file); err != nil {
					return err
				}
			}
			return k.run(cmd.Context())
		},
	}
	registrationFlag(cmd, &file)
	return cmd
}

// schemaCheck is one run of 'cairn schema check'. It builds a local copy of the cluster's schema registry, adds the
// candidate schema, and validates the stored events against that copy, so nothing has to be registered.
type schemaCheck struct {
	app    *cli.App
	file   string // the source of next
	typ    string // event type to check; empty means all types that have schemas
	next   []byte // candidate schema from --file, or nil
	number uint32 // version number of the candidate schema
	types  *schema.Registry
	strict *schema.Registry // see strictSchemas
	isTeam bool             // the token has the define permission but is not an admin
	within []string         // patterns of the streams to check; empty means all

	out   *cli.Table // nil when the output is NDJSON
	bar   *cli.Progress
	head  uint64 // position of the newest event at the start
	count int    // events checked
	found int    // invalid events

	refusal string // reason why 'cairn schema put' would reject the candidate schema
}

func (k *schemaCheck) run(ctx context.Context) error {
	c, _, err := k.app.Connect(ctx)
	if err != nil {
		return err
	}
	defer c.Close()

	if err := k.load(ctx, c); err != nil {
		return err
	}
	names := k.names()
	if len(names) == 0 {
		return noSchemas(k.typ)
	}
	k.strict, err = strictSchemas(ctx, c)
	if err != nil {
		return err
	}
	if err := k.narrow(ctx, c); err != nil {
		return err
	}

	if k.app.Text() {
		k.out = cli.NewTable(k.app.Stdout, "POSITION", "STREAM", "VERSION", "TYPE", "SCHEMA", "WHY")
		k.out.Limit = 0
	}
	k.bar = cli.NewProgress(k.app.Stderr)
	defer k.bar.Clear()
	k.head = k.bar.HeadOf(ctx, c)

	filters := k.filters(names)
	for done, filter := range filters {
		if err := k.read(ctx, c, filter, float64(done), float64(len(filters))); err != nil {
			return err
		}
	}
	if k.next != nil {
		if err := k.preview(ctx, c); err != nil {
			return err
		}
	}
	return k.conclude()
}

// narrow restricts the check to the streams that a team's token can read, and prints a notice if it does.
func (k *schemaCheck) narrow(ctx context.Context, c *client.Client) error {
	me, err := c.WhoAmI(ctx)
	if err != nil && !client.IsNotFound(err) { // a node without tokens has no such route
		return err
	}
	k.isTeam = len(me.Define) > 0 && !me.Admin
	if k.isTeam && !slices.Contains(me.Read, "*") {
		k.within = pattern.Both(me.Read, []string{"*"})
	}
	if len(k.within) > 0 {
		fmt.Fprintf(k.app.Stderr, "only the streams that the token may read are checked: %s\n", words.Printable(strings.Join(k.within, " ")))
	}
	return nil
}

// filters returns disjoint filters that together match all events to check.
func (k *schemaCheck) filters(types []string) (all []event.Filter) {
	var streamFilters []event.Filter
	for _, streamPattern := range k.within {
		prefix, isPrefix := strings.CutSuffix(streamPattern, "*")
		if !isPrefix {
			streamFilters = append(streamFilters, event.Filter{Stream: streamPattern})
			continue
		}
		streamFilters = append(streamFilters, event.Filter{StreamPrefix: prefix})
		name := strings.TrimSuffix(prefix, "-")
		if name != prefix && name != "" { // 'order-*' covers 'order', too
			streamFilters = append(streamFilters, event.Filter{Stream: name})
		}
	}
	if len(streamFilters) == 0 {
		streamFilters = []event.Filter{{}}
	}

	for typeChunk := range slices.Chunk(types, event.MaxQueryTerms/2) {
		for _, f := range streamFilters {
			f.Query.Items = []event.QueryItem{{Types: typeChunk}}
			all = append(all, f)
		}
	}
	return all
}

// preview prints the candidate schema's impact on projections and clients. It skips this for a read-only token, which
// may not run a trial.
func (k *schemaCheck) preview(ctx context.Context, c *client.Client) error {
	k.bar.Clear()
	trial, err := c.TrySchema(ctx, k.typ, k.number, k.next)
	if problem, ok := errors.AsType[*client.Problem](err); ok && problem.Code == client.CodeForbidden {
		if k.isTeam { // the token may register schemas, but not for this type
			k.refusal = words.Printable(cli.ProblemDetail(problem))
			return nil
		}
		fmt.Fprintf(k.app.Stderr, "projections and clients were not checked: %s\n", words.Printable(cli.ProblemDetail(problem)))
		return nil
	}
	if err != nil {
		return err
	}

	if trial.Refusal == "" {
		trial.Refusal = schemaRefusal(ctx, k.app, c, k.typ, k.number, k.next)
	}
	k.refusal = trial.Refusal
	unreadable := trial.Unreadable
	trial.Unreadable = nil // the table already lists the unreadable events
	printSchemaTrial(k.app.Stderr, &trial, typesOf(ctx, c))
	if k.app.Output != "json" || !trial.Found() { // add the line only for an explicit -o json, because scripts count piped lines
		return nil
	}

	trial.Unreadable = unreadable
	line := foundEvent{Type: k.typ, Schema: k.number, Why: "the schema would affect clients or projections: see trial", Trial: &trial}
	if u := trial.Unnamed; u != nil {
		line.Position, line.Stream = u.Position, u.Stream
	}
	return k.app.PrintJSON(line)
}

// foundEvent is the JSON output line for an invalid event.
type foundEvent struct {
	Position uint64 `json:"position"`
	Stream   string `json:"stream"`
	Version  uint64 `json:"version"`
	Type     string `json:"type"`
	Schema   uint32 `json:"schema"`
	Why      string `json:"why"`

	Trial *client.SchemaTrial `json:"trial,omitzero"` // set only in the last line, if the trial found problems
}

// load reads the registered schemas and adds the candidate, if there is one.
func (k *schemaCheck) load(ctx context.Context, c *client.Client) (err error) {
	k.types, err = release.RegisteredSchemas(ctx, c)
	if err != nil || k.next == nil {
		return err
	}
	cluster, err := c.Cluster(ctx)
	if err != nil {
		return err
	}

	add := func(number uint32) error {
		r, err := schema.Parse(k.typ, number, k.next)
		if err != nil {
			return err
		}
		r.Engine = projection.EngineAt(cluster.ClusterVersion)
		r.Version = projection.SchemaVersionAt(cluster.ClusterVersion)
		types, err := k.types.With(r)
		if err != nil && !errors.Is(err, schema.ErrUnchanged) {
			return err
		}
		k.app.PrintWarnings(cli.InputName(k.file), r.Warnings())
		k.types = types
		return nil
	}

	k.number = k.types.Newest(k.typ)
	if k.number > 0 && add(k.number) == nil {
		return nil // the candidate is identical to the latest registered schema
	}
	k.number++
	if err := add(k.number); err != nil {
		return fmt.Errorf("it can't be schema %d of type %q: %w", k.number, k.typ, err)
	}
	return nil
}

// names returns the types whose events are checked.
func (k *schemaCheck) names() []string {
	if k.typ == "" {
		return k.types.Types()
	}
	var names []string
	for _, name := range k.types.Types() {
		for laterName := name; laterName != ""; laterName, _ = k.types.Renamed(laterName) {
			if laterName == k.typ {
				names = append(names, name)
				break
			}
		}
	}
	return names
}

// read validates the events that match filter. done and passes are the finished and total numbers of filters, for the
// progress bar.
func (k *schemaCheck) read(ctx context.Context, c *client.Client, filter event.Filter, done, passes float64) error {
	for e, err := range c.AllEvents(ctx, filter, client.ReadOptions{Raw: true}) {
		if filter.Stream != "" && client.IsNotFound(err) { // a permission may name a stream that does not exist
			return nil
		}
		if err != nil {
			return err
		}
		if e.Erased { // an erased event has no data to validate
			continue
		}

		k.count++
		fraction := (done + cli.FractionOf(e.Position, k.head)) / passes
		k.bar.Report(cli.ProgressState{Progress: offline.Progress{Done: uint64(k.count), Unit: "events"}, Fraction: fraction})
		if checkErr := checkStored(k.types, k.strict, &e); checkErr != nil {
			k.found++
			if err := k.report(&e, checkErr.Error()); err != nil {
				return err
			}
		}
	}
	return nil
}

func (k *schemaCheck) report(e *event.Event, why string) error {
	if k.out == nil {
		return k.app.PrintJSON(foundEvent{e.Position, e.Stream, e.Version, e.Type, e.Schema, why, nil})
	}
	k.out.Row(cli.Styled(e.Position, cli.Dim), cli.Styled(e.Stream, cli.Cyan), e.Version, cli.Styled(e.Type, cli.Bold), e.Schema, cli.Styled(why, cli.Red))
	return k.out.Err
}

func (k *schemaCheck) conclude() error {
	k.bar.Clear()
	if k.out != nil {
		if err := k.out.Flush(); err != nil {
			return err
		}
	}

	var faults []string
	if k.found > 0 {
		faults = append(faults, fmt.Sprintf("%s of %s don't match the newest schema", words.Thousands(k.found), words.Counted(k.count, "event")))
	}
	if k.refusal != "" {
		faults = append(faults, "'cairn schema put' would reject the schema: "+k.refusal)
	}
	if len(faults) > 0 {
		return errors.New(strings.Join(faults, "; "))
	}
	return k.app.PrintText("checked %s: all match the newest schema", words.Counted(k.count, "event"))
}
