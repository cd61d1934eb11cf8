package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/event"
	"cairn/feature/offline"
	"cairn/fsm/projection"
	"cairn/fsm/projection/schema"
	"cairn/internal/pattern"
)

func (a *app) newSchemaCheck() *cobra.Command {
	var file string
	cmd := &cobra.Command{
		Use:   "check [TYPE]",
		Short: "Check all stored events against the newest schemas",
		Long: `Read all events of a type, or of all types with schemas, convert each to the newest
schema and validate the result. Print the events that can't be converted or are invalid,
and exit with 1 if there are any. Events of types that were renamed to TYPE are
included. A token with --define checks the streams that it may read.

--file treats the schema in a file as the next schema of TYPE, to see the effect before
you register it. It also prints which projections could not go on or would compute other
values, what programs that name no schema would read, who appended the newest events, and
what would happen if they sent them again. With --output json, the last line has that as trial.
If 'cairn schema put' would refuse the schema, the exit code is 1, too.`,
		Example: `  cairn schema check
  cairn schema check ItemAdded
  cairn schema check ItemAdded -f item-3.yaml`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 1 || len(args) == 0 && file != "" {
				return usagef(cmd, "check takes one type")
			}
			k := &schemaCheck{app: a, typ: append(args, "")[0]}
			if file != "" {
				var err error
				if k.next, err = a.readRegistration(cmd, file); err != nil {
					return err
				}
			}
			return k.run(cmd.Context())
		},
	}
	registrationFlag(cmd, &file)
	return cmd
}

// schemaCheck is one run of `cairn schema check`.
type schemaCheck struct {
	app    *app
	typ    string // "" = all types that have schemas
	next   []byte // schema of typ to try; nil = none
	number uint32 // of next
	types  *schema.Registry
	isTeam bool     // the token has the right define, and is no admin
	within []string // patterns of the streams that are checked; empty = all

	out   *table // nil = NDJSON
	bar   *progress
	head  uint64 // position of the newest event at the start
	count int    // events checked
	found int    // invalid events

	refusal string // why 'cairn schema put' would refuse next
}

func (k *schemaCheck) run(ctx context.Context) error {
	c, _, err := k.app.connect(ctx)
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
	if err := k.narrow(ctx, c); err != nil {
		return err
	}
	if k.app.text() {
		k.out = newTable(k.app.stdout, "POSITION", "STREAM", "VERSION", "TYPE", "SCHEMA", "WHY")
		k.out.limit = 0
	}
	k.bar = newProgress(k.app.stderr)
	defer k.bar.clear()
	k.head = k.bar.headOf(ctx, c)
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

// narrow limits the check to the streams that a team may read, and says so.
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
		fmt.Fprintf(k.app.stderr, "only the streams that the token may read are checked: %s\n", printable(strings.Join(k.within, " ")))
	}
	return nil
}

// filters returns filters that together choose each event to check once.
func (k *schemaCheck) filters(types []string) (all []event.Filter) {
	var places []event.Filter
	for _, p := range k.within {
		begin, open := strings.CutSuffix(p, "*")
		if open {
			places = append(places, event.Filter{StreamPrefix: begin})
		}
		if name := strings.TrimSuffix(begin, "-"); !open {
			places = append(places, event.Filter{Stream: p})
		} else if name != begin && name != "" { // 'order-*' covers 'order', too
			places = append(places, event.Filter{Stream: name})
		}
	}
	if len(places) == 0 {
		places = []event.Filter{{}}
	}
	for some := range slices.Chunk(types, event.MaxQueryTerms/2) {
		for _, f := range places {
			f.Query.Items = []event.QueryItem{{Types: some}}
			all = append(all, f)
		}
	}
	return all
}

// preview prints what the schema would change for projections and programs. A token that only reads may
// not ask for that.
func (k *schemaCheck) preview(ctx context.Context, c *client.Client) error {
	k.bar.clear()
	t, err := c.TrySchema(ctx, k.typ, k.number, k.next)
	if p, ok := errors.AsType[*client.Problem](err); ok && p.Code == client.CodeForbidden {
		if k.isTeam { // it may register schemas, but not this one
			k.refusal = printable(detail(p))
			return nil
		}
		fmt.Fprintf(k.app.stderr, "projections and programs were not checked: %s\n", printable(detail(p)))
		return nil
	}
	if err != nil {
		return err
	}
	k.refusal = t.Refusal
	unreadable := t.Unreadable
	t.Unreadable = nil // they are in the table
	printSchemaTrial(k.app.stderr, &t)
	if k.app.output != "json" || !t.Found() { // programs that read a pipe count the lines
		return nil
	}
	t.Unreadable = unreadable
	line := foundEvent{Type: k.typ, Schema: k.number, Why: "the schema would disturb programs or projections: see trial", Trial: &t}
	if u := t.Unnamed; u != nil {
		line.Position, line.Stream = u.Position, u.Stream
	}
	return k.app.printJSON(line)
}

// foundEvent is a line of the output as JSON.
type foundEvent struct {
	Position uint64 `json:"position"`
	Stream   string `json:"stream"`
	Version  uint64 `json:"version"`
	Type     string `json:"type"`
	Schema   uint32 `json:"schema"`
	Why      string `json:"why"`

	Trial *client.SchemaTrial `json:"trial,omitzero"` // only in the last line, if it found something
}

// load reads the schemas in the order of the log, because a new name of a type depends on the
// schemas before it.
func (k *schemaCheck) load(ctx context.Context, c *client.Client) error {
	k.types = schema.Empty()
	err := eachSchema(c.AllOfStream(ctx, event.StreamTypes, client.ReadOptions{Raw: true}), func(s *event.SchemaRegistered) error {
		r, err := schema.Restored(s)
		if err == nil {
			err = k.add(r)
		}
		if err != nil {
			return fmt.Errorf("schema %d of type %q can't be used by this program: %w", s.Number, s.Type, err)
		}
		return nil
	})
	if client.IsNotFound(err) { // no type has a schema yet
		err = nil
	}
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
		r.Engine, r.Version = projection.EngineAt(cluster.ClusterVersion), projection.SchemaVersionAt(cluster.ClusterVersion)
		return k.add(r)
	}
	k.number = k.types.Newest(k.typ)
	if k.number > 0 && add(k.number) == nil {
		return nil // it is already the newest
	}
	k.number++
	if err := add(k.number); err != nil {
		return fmt.Errorf("it can't be schema %d of type %q: %w", k.number, k.typ, err)
	}
	return nil
}

func (k *schemaCheck) add(r *schema.Registration) error {
	types, err := k.types.With(r)
	if err != nil && !errors.Is(err, schema.ErrUnchanged) {
		return err
	}
	k.types = types
	return nil
}

// names returns the types whose events are checked.
func (k *schemaCheck) names() []string {
	if k.typ == "" {
		return k.types.Types()
	}
	var names []string
	for _, name := range k.types.Types() {
		for now := name; now != ""; now, _ = k.types.Renamed(now) {
			if now == k.typ {
				names = append(names, name)
				break
			}
		}
	}
	return names
}

// read checks the events that a filter chooses. done of all passes are finished.
func (k *schemaCheck) read(ctx context.Context, c *client.Client, filter event.Filter, done, passes float64) error {
	for e, err := range c.AllEvents(ctx, filter, client.ReadOptions{Raw: true}) {
		if filter.Stream != "" && client.IsNotFound(err) { // a right may name a stream that doesn't exist
			return nil
		}
		if err != nil {
			return err
		}
		if e.Erased { // there is nothing to check
			continue
		}
		k.count++
		k.bar.report(progressState{offline.Progress{Done: uint64(k.count), Unit: "events"}, (done + fractionOf(e.Position, k.head)) / passes})
		if why := k.types.Check(&e); why != nil {
			k.found++
			if err := k.report(&e, why.Error()); err != nil {
				return err
			}
		}
	}
	return nil
}

func (k *schemaCheck) report(e *event.Event, why string) error {
	if k.out == nil {
		return k.app.printJSON(foundEvent{e.Position, e.Stream, e.Version, e.Type, e.Schema, why, nil})
	}
	k.out.row(cell{e.Position, dim}, cell{e.Stream, cyan}, e.Version, cell{e.Type, bold}, e.Schema, cell{why, red})
	return k.out.err
}

// conclude prints the result.
func (k *schemaCheck) conclude() error {
	k.bar.clear()
	if k.out != nil {
		if err := k.out.flush(); err != nil {
			return err
		}
	}
	var faults []string
	if k.found > 0 {
		faults = append(faults, fmt.Sprintf("%s of %s don't match the newest schema", thousands(k.found), counted(k.count, "event")))
	}
	if k.refusal != "" {
		faults = append(faults, "'cairn schema put' would refuse the schema: "+k.refusal)
	}
	if len(faults) > 0 {
		return errors.New(strings.Join(faults, "; "))
	}
	if k.out == nil {
		return nil
	}
	_, err := fmt.Fprintf(k.app.stdout, "checked %s: all match the newest schema\n", counted(k.count, "event"))
	return err
}
