package trial

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"cairn/client/api"
	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/projection"
	"cairn/fsm/projection/schema"
)

// SchemaPreview is what a schema would change if it were registered now.
type SchemaPreview struct {
	api.SchemaTrial
	Faults SchemaFaults // why the schema should be refused
}

// maxSchemaFindings limits each list of a SchemaPreview.
const maxSchemaFindings = 20

// PreviewSchema finds what a schema would change. registration is the event that would register it.
// Its time is limited, so it may not find everything.
func PreviewSchema(ctx context.Context, m fsm.Reader, registration *event.Event, r *schema.Registration) (t SchemaPreview, err error) {
	t.Type = r.Type
	t.Number = r.Number
	c := m.Catalog()
	next, err := c.With(registration)
	if err != nil || next == c {
		return t, nil // Apply will reject the registration, or has already applied it
	}
	all, err := preview(ctx, m, c, next, []*schema.Registration{r})
	if err != nil {
		return t, err
	}
	return all[0], nil
}

// preview finds what the schemas that next adds to c would change, and returns one result for each. They take effect
// together, so the findings about projections go to the last schema that has an upcast.
func preview(ctx context.Context, m fsm.Reader, c, next *projection.Catalog, added []*schema.Registration) ([]SchemaPreview, error) {
	if len(added) == 0 {
		return nil, nil
	}
	previews := make([]SchemaPreview, len(added))
	shared := &previews[len(previews)-1]
	for i, r := range added {
		previews[i].Type = r.Type
		previews[i].Number = r.Number
		previews[i].Examples = failedExamples(m, c, next, r, false /* guards */)
		if r.Converts() {
			shared = &previews[i]
		}
	}

	tried, err := tryForms(ctx, m, c, next, true /* all */)
	if err != nil {
		return nil, err
	}
	shared.Faults, err = schemaFaults(ctx, m, c, next, added, tried)
	if err != nil {
		return nil, err
	}

	refused := shared.addProjections(next, tried)
	for i, r := range added {
		if r.Number < next.Coming().Newest(r.Type) {
			continue // no client sees this version as the latest
		}
		reasons := refused
		if &previews[i] != shared {
			reasons = nil // a caller's permission to see a reason is checked together with the list of refusals
		}
		if err := tryWriters(ctx, m, c.Types(), next.Coming(), r.Type, reasons, &previews[i]); err != nil {
			return nil, err
		}
	}
	return previews, nil
}

// addProjections adds the findings of the projections' dry runs. It returns why guards would reject stored events, by position.
func (t *SchemaPreview) addProjections(c *projection.Catalog, tried map[string]Result) map[uint64]string {
	refused := map[uint64]string{}
	for _, name := range slices.Sorted(maps.Keys(tried)) {
		result := tried[name]
		for _, row := range result.Stops[:min(maxSchemaFindings, len(result.Stops))] {
			t.Stops = append(t.Stops, api.StoppedRow{Projection: name, Guarding: c.Newest(name).Guarding(), FailedRow: row})
		}
		if result.Changed != nil {
			t.Changed = append(t.Changed, *result.Changed)
		}
		slices.Reverse(result.Refused)
		t.Refused = append(t.Refused, result.Refused[:min(maxSchemaFindings, len(result.Refused))]...)
		for _, e := range result.Refused {
			refused[e.Position] = cmp.Or(refused[e.Position], "projection "+name+": "+e.Reason)
		}
	}
	return refused
}

// tryWriters reads the latest events of a type with the new schema, and simulates appending them again. refused maps
// the positions of events that guards would reject to the reason.
func tryWriters(ctx context.Context, m fsm.Reader, active, next *schema.Registry, typ string, refused map[uint64]string, t *SchemaPreview) error {
	ctx, cancel := context.WithTimeout(ctx, trialTime)
	defer cancel()
	v := m.View(0)
	defer v.Close()

	names := m.Access()
	writers := map[api.SchemaWriter]*api.SchemaWriter{}
	filter := event.Filter{Query: event.Query{Items: []event.QueryItem{{Types: []string{typ}}}}}
	err := v.Sample(ctx, fsm.Selection{Filter: filter, Backward: true}, func(e *event.Event) (bool, error) {
		if e.Erased || e.ContentType != "" {
			return true, nil
		}
		t.Tried++
		if err := next.Check(e); err != nil && len(t.Unreadable) < maxSchemaFindings {
			t.Unreadable = append(t.Unreadable, api.UnreadEvent{Stream: e.Stream, Position: e.Position, Reason: err.Error()})
		}
		t.readUnnamed(active, next, e)
		key := api.SchemaWriter{By: names.Name(e.ByNumber), Schema: e.Schema}
		w := writers[key]
		if w == nil {
			w = &api.SchemaWriter{By: key.By, Schema: key.Schema, Last: e.Position}
			writers[key] = w
		}
		w.Events++
		again(w, active, next, e, refused[e.Position])
		return t.Tried < trialNewest, nil
	})
	if errors.Is(err, ctx.Err()) {
		err = nil // the time is limited, so a partial result is expected
	}

	for _, w := range writers {
		t.Writers = append(t.Writers, *w)
	}
	slices.SortFunc(t.Writers, func(a, b api.SchemaWriter) int { return cmp.Compare(b.Last, a.Last) })
	t.Writers = t.Writers[:min(maxSchemaFindings, len(t.Writers))]
	return err
}

// readUnnamed keeps e as the preview's example if the new schema changes how it appears to clients that specify no schema version. For
// readability it prefers a short event to a newer long one.
func (t *SchemaPreview) readUnnamed(active, next *schema.Registry, e *event.Event) {
	const longEventBytes = 4 << 10
	if t.Unnamed != nil && (len(t.Unnamed.Before) <= longEventBytes || len(e.Data) > longEventBytes) {
		return
	}

	before, err := asUnnamed(active, e)
	if err != nil {
		return // these clients already fail on this event
	}
	upcasted := *e // the same event, as a client using the new schema would append it
	if next.Upcast(&upcasted, 0) != nil {
		return
	}

	candidates := []*event.Event{e}
	if next.ValidateEvent(&upcasted, upcasted.Schema) == nil { // otherwise no client could append it
		candidates = append(candidates, &upcasted)
	}
	for _, stored := range candidates {
		after, err := asUnnamed(next, stored)
		read := api.UnnamedRead{
			Stream:   e.Stream,
			Position: e.Position,
			Type:     after.Type,
			Schema:   after.Schema,
			Before:   slices.Clone(before.Data),
			After:    slices.Clone(after.Data),
		}
		if err != nil {
			read.After = nil
			read.Schema = 0
			read.Reason = err.Error()
			if stored != e {
				read.Reason = "if it were appended with the new schema: " + read.Reason
			}
		} else if after.Type == before.Type && event.SameContent(&after, &before) {
			continue
		}
		t.Unnamed = &read
		return
	}
}

// asUnnamed returns e as read by a client that specifies no schema version. An error means that the client's read would
// fail at e.
func asUnnamed(types *schema.Registry, e *event.Event) (event.Event, error) {
	converted := *e
	unaware := types.Unaware()
	if unaware != nil {
		var beyond *schema.BeyondError
		if err := unaware.Upcast(&converted, 0); errors.As(err, &beyond) {
			return converted, err
		}
		return converted, nil
	}
	_ = types.Upcast(&converted, 0) // after an error the event is read as it is stored
	return converted, nil
}

// again records what would happen if e were appended again without a schema version. refused is the reason why a guard
// would reject e with its current meaning, or "".
func again(w *api.SchemaWriter, active, next *schema.Registry, e *event.Event, refused string) {
	if _, err := sent(active, e); err != nil {
		return // the active schemas would also reject it
	}
	resent, err := sent(next, e)
	if err != nil {
		w.Refused++
		w.Reason = cmp.Or(w.Reason, err.Error())
		return
	}

	stored := *e
	if next.Upcast(&stored, 0) != nil || next.Upcast(&resent, 0) != nil {
		return
	}
	if resent.Type != stored.Type || !event.SameContent(&resent, &stored) {
		w.Changed++
		w.Reason = cmp.Or(w.Reason, fmt.Sprintf("%s would be read as %s, but the stored event as %s", clipData(e.Data), clipData(resent.Data), clipData(stored.Data)))
	} else if refused != "" {
		w.Refused++
		w.Reason = cmp.Or(w.Reason, refused)
	}
}

// sent returns e as it would be stored if the client specified no schema version.
func sent(types *schema.Registry, e *event.Event) (event.Event, error) {
	resent := *e
	resent.Schema = 0
	if types.Newest(e.Type) == 0 {
		return resent, nil
	}
	number, err := types.Choose(&resent)
	if number != event.BeforeSchemas {
		resent.Schema = number
	}
	return resent, err
}

// clippedBytes limits the data that a message quotes.
const clippedBytes = 80

func clipData(data []byte) string {
	if len(data) <= clippedBytes {
		return string(data)
	}
	return strings.ToValidUTF8(string(data[:clippedBytes]), "") + "…"
}

// failedExamples returns the projections that would fail on one of the schema's examples, or whose guards would reject
// it, each with the first reason. Problems that also occur with the old data are ignored. If guards is true, it reports
// only evaluation failures, and only for guarded projections that are certain to receive such events.
func failedExamples(m fsm.Reader, c, next *projection.Catalog, r *schema.Registration, guards bool) (failed []api.FailedExample) {
	for _, name := range c.Names() {
		g := c.Newest(name)
		if len(r.Examples) == 0 || guards && !g.Guarding() {
			continue
		}
		proposed := successor(m, next, name)
		if !proposed.Definition().SameRows(g.Definition()) {
			continue // the dry run of the new definition has tried the examples
		}
		for i := range r.Examples {
			ex := &r.Examples[i]
			older := r.Number - 1
			if ex.Schema != nil {
				older = *ex.Schema
			}
			before := exampleOf(g, r.Type, older, ex.Old)
			after := newExample(next, proposed, r, ex)
			if before == nil || after == nil {
				continue
			}
			isExpected := expects(g, before.Type) || expects(g, after.Type)
			if guards && !isExpected {
				continue
			}
			refusedBefore, err := foldsAlone(c, g, before)
			if err != nil {
				continue
			}
			refused, err := foldsAlone(next, proposed, after)
			if refused != nil && refusedBefore == nil && !guards {
				err = fmt.Errorf("a guard refuses it, and not the old data: %s", cmp.Or(refused.Message, refused.Rule))
			}
			if err != nil {
				failed = append(failed, api.FailedExample{Projection: name, Reason: fmt.Sprintf("examples[%d].new: %v", i, err)})
				break
			}
		}
	}
	return failed
}

// newExample builds an event that g matches from the example's new data, or returns nil.
func newExample(c *projection.Catalog, g *projection.Generation, r *schema.Registration, ex *schema.Example) *event.Event {
	typ := r.Type
	number := r.Number
	if r.Renamed != "" {
		typ, number = c.Coming().Renamed(r.Type)
	}
	return exampleOf(g, typ, number, ex.New)
}

// exampleOf builds an event with the given type and data that g matches, or returns nil if it cannot.
func exampleOf(g *projection.Generation, typ string, number uint32, data []byte) *event.Event {
	match := &g.Definition().Match
	e := &event.Event{Position: 1, Version: 1, Type: typ, ID: "example", Schema: number, Data: data, Tags: match.Tags, AppendSize: 1}
	streams := append(slices.Clone(match.Streams), "example-1", match.Category+"-1", match.StreamPrefix+"1", match.StreamPrefix+"-1")
	for _, p := range match.Reach() {
		streams = append(streams, strings.Replace(p, "*", "1", 1))
	}
	for _, stream := range streams {
		e.Stream = stream
		if g.Matches(e) {
			return e
		}
	}
	return nil
}

// expects reports whether g is certain to receive events of a type, because it names the type or matches all streams.
// Otherwise the type may never occur in its streams.
func expects(g *projection.Generation, typ string) bool {
	d := g.Definition()
	typ = g.Listed(typ)
	_, when := d.When[typ]
	_, guards := d.Guards[typ]
	_, parts := d.Parts[typ]
	_, ends := d.Ends[typ]
	everywhere := !d.Match.NamesStreams() && len(d.Match.Tags) == 0
	return when || guards || parts || ends || everywhere || slices.Contains(d.Match.Types, typ)
}

// foldsAlone applies e to a new row. It returns a guard violation in refused, not as an error.
func foldsAlone(c *projection.Catalog, g *projection.Generation, e *event.Event) (refused *projection.Violation, err error) {
	run := newTrial(c, g)
	for _, part := range run.step(e, false /* unknown */, nil) {
		isIrrelevant := part.key == "" && run.Failed == 0 // no rule or guard needs the event
		if !isIrrelevant && (part.violation != nil || part.err != nil) {
			return part.violation, part.err
		}
	}
	return nil, nil
}

// tryExamples applies the examples of each type's latest schema to g, and returns the failures by type. It ignores
// errors that may depend on the row's state, which is unknown here.
func tryExamples(m fsm.Reader, c *projection.Catalog, g *projection.Generation) (failed []api.FailedRow) {
	types := c.Coming()
	for _, typ := range types.Types() {
		r := types.Registration(typ, types.Newest(typ))
		for i := range r.Examples {
			e := newExample(c, g, r, &r.Examples[i])
			if e == nil || !expects(g, e.Type) {
				continue
			}
			_, err := foldsAlone(c, g, e)
			if err == nil {
				continue
			}
			failsInAnyState := !g.ReadsState(e.Type) || strings.Contains(err.Error(), ": event.")
			if failsInAnyState {
				failed = append(failed, api.FailedRow{Key: e.Type, Reason: fmt.Sprintf("examples[%d].new of schema %d: %v", i, r.Number, err)})
				break
			}
		}
	}
	return failed
}
