// Package trial dry-runs projection definitions and schemas against existing events before they are proposed, to
// report faults early. It stores nothing, and Apply does not depend on its results.
//
// Package httpapi calls it. All functions are safe for concurrent use.
package trial

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/rows"
	"cairn/fsm"
	"cairn/fsm/fold"
	"cairn/fsm/projection"
	"cairn/fsm/projection/expr"
)

// A definition is tested with existing events before it is proposed. It is tested with the oldest
// events, in the order in which it will fold them, and with the newest, which are most similar to
// future events.
const (
	trialTime   = 500 * time.Millisecond // time limit for each end of the log
	trialNewest = 1_000                  // number of newest events
	trialBytes  = 32 << 20               // memory limit for rows
	trialStops  = 1_000                  // maximum number of failed rows reported
)

// Result is the result of testing a definition with existing events.
type Result struct {
	Tried            int             // number of tested events that the definition has rules for
	Guarding         bool            // the definition has guards
	KeepsRules       bool            // the projection already has these rules, schema versions and engine
	Failed           int             // number of tested events on which a rule or guard failed
	MissingDowncast  string          // see projection.Projection.MissingDowncast
	RollbackFault    string          // see rows.RollbackFault
	RollbackWarnings []string        // likewise; Warnings includes them
	Unseen           uint64          // matching events that are skipped because they were deleted; see fsm.View.CountUnseen
	Drops            bool            // the live rows include deleted events that the new ones would skip
	Stops            []api.FailedRow // the first failed event of each row; Key is "" if the event has no row
	// Examples lists the event types (in Key) whose latest schema has an example that the definition fails on.
	Examples []api.FailedRow
	// Refused lists the latest events that guards would reject, and Changed is the first event that produces a
	// different row. In a schema dry run, both cover only differences from the active schema.
	Refused []api.RefusedEvent
	Changed *api.ChangedValues
	Lost    *api.FailedRow // first failed event without a row key, which would make the guards reject all appends; nil without guards
	// Verdict describes an event that unchanged guards would judge differently because of a schema, or is "".
	Verdict  string
	Warnings []string // likely mistakes in a definition
}

// trial holds the state of one dry run. It is not safe for concurrent use.
type trial struct {
	Result
	catalog   *projection.Catalog
	gen       *projection.Generation
	rows      map[string]*trialRow
	bytes     int
	view      *fsm.View              // source of the events
	stored    *projection.Generation // supplies the starting state of rows whose earlier events were skipped; if nil, they start empty
	unread    error                  // first error from reading a stored row
	now       *trial                 // baseline run with the active schemas, or nil
	probed    map[string]int         // number of events varied by probeGuards, by type; nil unless both runs have guards
	redefined bool                   // the two runs have different rules
	tried     uint64                 // position of the last event counted in Result.Tried
	failed    uint64                 // position of the last event counted in Result.Failed
	refusals  int                    // number of events that guards would reject, including those dropped from Result.Refused
}

type trialRow struct {
	state    []byte
	unknown  bool           // the row's earlier events were skipped
	reported bool           // the row is already in Result.Stops
	shown    projection.Row // the row as the projection would store it; frozen after a failure
	before   projection.Row // the row before the current event, which is restored if that event fails
	at       uint64         // position of the current event
}

// show records the row's state after an event, or after one part of it.
func (r *trialRow) show(state []byte, e *event.Event) {
	if r.shown.Failed != nil {
		return
	}
	if r.at != e.Position {
		r.before = r.shown
		r.at = e.Position
	}
	if state == nil {
		r.shown = projection.Row{} // the event removed the row
		return
	}
	if r.shown.Events == 0 || r.shown.Last != e.Position {
		r.shown.Events++
	}
	r.shown.State = state
	r.shown.Last = e.Position
}

// stop marks the row as failed at e, and rolls back any parts of e that were already applied.
func (r *trialRow) stop(e *event.Event, why error) {
	if r.shown.Failed != nil {
		return
	}
	if r.at == e.Position {
		r.shown = r.before
	}
	r.shown.Failed = &projection.Failure{Position: e.Position, Reason: why.Error()}
}

func newTrial(c *projection.Catalog, g *projection.Generation) *trial {
	return &trial{catalog: c, gen: g, rows: map[string]*trialRow{}}
}

// forget discards the rows of this run and of its baseline, but keeps the findings.
func (t *trial) forget() {
	t.rows = map[string]*trialRow{}
	t.bytes = 0
	if t.now != nil {
		t.now.forget()
	}
}

// full reports whether the rows take too much memory.
func (t *trial) full() bool { return t.bytes > trialBytes || t.now != nil && t.now.full() }

// try runs a dry run over the oldest and newest events. Its generation and catalog need not be active or in the log.
func try(ctx context.Context, m fsm.Reader, t *trial) (Result, error) {
	v := m.View(0)
	defer v.Close()
	reached, err := t.fold(ctx, v, 0, false /* past */, trialTime)
	if err != nil || reached >= v.Position() {
		return t.Result, err
	}

	// The time or memory ran out, so skip ahead to the newest events.
	newest := 0
	from := v.Position()
	err = v.Sample(ctx, fsm.Selection{Filter: t.gen.Filter(), After: reached, Backward: true}, func(e *event.Event) (bool, error) {
		newest++
		from = e.Position
		return newest < trialNewest, nil
	})
	if err != nil && !errors.Is(err, ctx.Err()) {
		return t.Result, err
	}
	t.forget()
	_, err = t.fold(ctx, v, from-1, true /* past */, trialTime)
	return t.Result, err
}

// fold tests the events after a position, with a time limit of most, and returns the position reached. If past is true,
// rows may have earlier events that were skipped.
func (t *trial) fold(ctx context.Context, v *fsm.View, after uint64, past bool, most time.Duration) (reached uint64, err error) {
	ctx, cancel := context.WithTimeout(ctx, most)
	defer cancel()
	t.view = v
	if t.now != nil {
		t.now.view = v
	}

	reached = after
	stopped := false
	err = v.Sample(ctx, fsm.Selection{Filter: t.gen.Filter(), After: after}, func(e *event.Event) (bool, error) {
		stopped = t.full()
		if stopped {
			return false, nil
		}
		if t.gen.Matches(e) && !e.Erased {
			startsRow := t.gen.ByStream() && e.Version == 1
			t.take(e, past && !startsRow)
		}
		reached = e.Position
		return true, nil
	})
	if stopped || err != nil && errors.Is(err, ctx.Err()) {
		return reached, nil
	}
	if err != nil {
		return reached, err
	}
	return v.Position(), nil
}

// take tests one event, and compares the results with the baseline run, if any. unknown means that its rows may have skipped events.
func (t *trial) take(e *event.Event, unknown bool) {
	if t.now == nil {
		for _, f := range t.step(e, unknown, nil) {
			if f.violation != nil && !f.unsure {
				t.refuse(e, &f)
			}
		}
		return
	}
	if !unknown {
		t.probeGuards(e)
	}
	active := t.now.step(e, unknown, nil)
	proposed := t.step(e, unknown, active)
	for i := range max(len(active), len(proposed)) {
		t.compare(e, partAt(active, i), partAt(proposed, i))
	}
}

// partAt returns parts[i], or the zero value if i is out of range.
func partAt(parts []folded, i int) folded {
	if i >= len(parts) {
		return folded{}
	}
	return parts[i]
}

// step applies e, which the definition may split into several parts, each for one row. now holds the results under the active schema. A
// guard error is ignored if the same part failed there too, because the new schema did not cause it.
func (t *trial) step(e *event.Event, unknown bool, now []folded) (parts []folded) {
	upcasted, err := t.catalog.Upcast(t.gen, e)
	if err != nil {
		for _, key := range t.catalog.Stranded(t.gen, e) {
			t.fail(key, e, err)
			if key != "" {
				t.rows[key].stop(e, err)
			}
		}
		return []folded{{err: err}}
	}
	in := projection.NewInput(upcasted)
	for more := true; more; more = in.NextPart() {
		failedBefore := partAt(now, len(parts)).err != nil
		parts = append(parts, t.part(e, in, unknown, failedBefore))
	}
	return parts
}

// part applies e to one of the rows that it affects. If excused is true, errors from evaluating guards are not reported.
func (t *trial) part(e *event.Event, in *projection.Input, unknown, excused bool) folded {
	key, ok, err := t.gen.Key(in)
	folds, judged := t.gen.Concerns(in.Type())
	if err != nil && (folds || judged) {
		t.fail("", e, err)
	}
	if err != nil || !ok {
		return folded{err: err}
	}

	row := t.rowFor(key, unknown)
	// Run the step with and without guards, because a stored event changes its row even if a guard would reject it.
	_, _, violation, guardErr := t.gen.Step(row.state, in, true)
	next, changed, _, err := t.gen.Step(row.state, in, false)
	result := folded{key: key, violation: violation, err: cmp.Or(err, guardErr), unsure: row.unknown && t.gen.ReadsState(in.Type())}
	result.state = next
	if !changed {
		result.state = nil
	} else if next == nil {
		result.state = []byte("ended")
	}
	if err == nil {
		if guardErr != nil && !excused {
			err = guardErr
		}
		t.bytes += len(next) - len(row.state)
		row.state = next
		if changed {
			row.show(next, e)
		}
	} else if !result.unsure {
		row.stop(e, err)
	}

	switch {
	case err != nil && result.unsure: // the error may be due to the unknown earlier state
	case err != nil:
		t.fail(key, e, err)
	case changed || violation != nil:
		t.count(e)
	}
	return result
}

// rowFor returns the row with a key, and adds it on first use. If unknown is true, its earlier events were skipped.
func (t *trial) rowFor(key string, unknown bool) *trialRow {
	row := t.rows[key]
	if row != nil {
		return row
	}

	row = &trialRow{unknown: unknown}
	if unknown && t.stored != nil {
		earlier, err := fold.NewReader(t.view.State(), t.stored).Row(key)
		t.unread = cmp.Or(t.unread, err)
		row.state = earlier.State
		t.bytes += len(row.state)
	}
	t.rows[key] = row
	return row
}

// count adds an event to Result.Tried, only once even if it affects several rows.
func (t *trial) count(e *event.Event) {
	if t.tried != e.Position {
		t.tried = e.Position
		t.Tried++
	}
}

// fail records an event for which a rule or a guard fails, and its row.
func (t *trial) fail(key string, e *event.Event, why error) {
	t.count(e)
	if t.failed != e.Position {
		t.failed = e.Position
		t.Failed++
	}
	if key != "" {
		row := t.rows[key]
		if row == nil {
			row = &trialRow{}
			t.rows[key] = row
		}
		if row.reported {
			return
		}
		row.reported = true
	}
	if key == "" && t.Lost == nil && t.gen.Guarding() {
		t.Lost = &api.FailedRow{Position: e.Position, Reason: why.Error()}
	}
	if len(t.Stops) < trialStops {
		t.Stops = append(t.Stops, api.FailedRow{Key: key, Position: e.Position, Reason: why.Error()})
	}
}

// Definition tests a definition with existing events. It does nothing if the projection already
// has this definition. If the definition is not valid, the error is a *projection.Error.
func Definition(ctx context.Context, m fsm.Reader, name string, body []byte) (Result, error) {
	catalog := m.Catalog()
	definition, err := catalog.Parse(name, body)
	if err != nil || catalog.Defines(definition) {
		return Result{}, err
	}

	g, err := defined(m, catalog, definition)
	if err != nil {
		return Result{}, err
	}
	run := newTrial(catalog, g)
	result, err := try(ctx, m, run)
	if err != nil {
		return result, err
	}

	if live, _ := catalog.Find(name); live == nil || live.MissingDowncast(catalog.Types()) == "" { // an accepted fault blocks no edit
		result.MissingDowncast = g.MissingDowncast(catalog.Coming())
	}
	result.Guarding = g.Guarding()
	result.KeepsRules = catalog.KeepsRules(definition) && catalog.Newest(name).Engine == g.Engine
	result.Examples = tryExamples(m, catalog, g)
	result.Warnings = append(catalog.Warnings(g), run.indexWarnings()...)

	v := m.View(0)
	defer v.Close()
	if result.RollbackFault, result.RollbackWarnings, err = rows.RollbackFault(ctx, v, catalog, g); err != nil {
		return result, err
	}
	result.Warnings = append(result.Warnings, result.RollbackWarnings...)

	ctx, cancel := context.WithTimeout(ctx, 2*trialTime)
	defer cancel()
	proposal := event.ProjectionDefined{Name: name, Definition: definition.Canonical(), Engine: g.Engine, Schemas: g.Schemas, Version: g.Version}
	isLossless, err := rows.KeepDeleted(ctx, m, &proposal, false /* mayDrop */)
	if err != nil {
		return result, err
	}
	result.Drops = !isLossless

	latest := m.View(0)
	defer latest.Close()
	m.Catalog().Inherit(g, proposal.KeepsDeleted) // includes the deletions during the dry run
	result.Unseen, err = latest.CountUnseen(g)
	return result, err
}

// indexWarnings describes the index fields for which no row of the dry run has a usable value.
func (t *trial) indexWarnings() (warnings []string) {
	states := func(yield func(expr.Value) bool) {
		for _, row := range t.rows {
			state, err := expr.Parse(row.state)
			if err == nil && !yield(state) {
				return
			}
		}
	}
	for _, index := range t.gen.Indexes() {
		warnings = append(warnings, index.Warnings(states)...)
	}
	return warnings
}

// defined compiles d into a temporary generation for a dry run.
func defined(m fsm.Reader, c *projection.Catalog, d *projection.Definition) (*projection.Generation, error) {
	if err := cmp.Or(d.CheckVersion(m.ClusterVersion()), c.CheckNames(d)); err != nil {
		return nil, err
	}
	engine, version := c.RulesFor(d, m.ClusterVersion())
	p, err := projection.Compile(d, engine)
	if err != nil {
		return nil, err
	}
	g := generation(m, c, d.Name, p, engine)
	g.Version = version
	return g, checkOldNames(m, c, p)
}

// generation returns the generation that a projection would get if it were defined now.
func generation(m fsm.Reader, c *projection.Catalog, name string, p *projection.Projection, engine int) *projection.Generation {
	return &projection.Generation{Projection: c.WithAliases(p), Name: name, Engine: engine, Schemas: c.Pins(p), Version: m.ClusterVersion()}
}

// successor returns the generation that an existing projection has once the pending schemas of c are active.
func successor(m fsm.Reader, c *projection.Catalog, name string) *projection.Generation {
	newest := c.Newest(name)
	g := generation(m, c, name, newest.Projection, newest.Engine)
	c.Inherit(g, false /* keepsDeleted */)
	return g
}

// checkOldNames refuses a definition that has rules only for the new name of a renamed type, if
// there are events with the old name. Events from before the type's first schema keep the old name
// if that schema has no upcast.
func checkOldNames(m fsm.Reader, c *projection.Catalog, p *projection.Projection) error {
	v := m.View(0)
	defer v.Close()
	for oldName, newName := range c.OldNames(p.Definition()) {
		filter := p.Filter()
		filter.Query.Items = []event.QueryItem{{Types: []string{oldName}, Tags: p.Definition().Match.Tags}}
		visited := 0
		position := uint64(0)
		err := v.Each(context.Background(), fsm.Selection{Filter: filter}, func(e *event.Event) (bool, error) {
			if e.Schema == 0 && p.Matches(e) {
				position = e.Position
			}
			visited++
			return position == 0 && visited < trialNewest, nil
		})
		if err != nil {
			return err
		}
		if position > 0 {
			return &projection.Error{Path: "when", Message: fmt.Sprintf(
				"has rules for type %s, but none for its old name %s, which events from before its first schema keep, such as the one at position %d: add rules for both names",
				newName, oldName, position)}
		}
	}
	return nil
}
