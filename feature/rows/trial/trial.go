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
	"iter"
	"slices"
	"strings"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/rows"
	"cairn/feature/rows/intent"
	"cairn/fsm"
	"cairn/fsm/fold"
	"cairn/fsm/projection"
	"cairn/fsm/projection/expr"
)

// A definition is tested with existing events before it is proposed. It is tested with the oldest
// events, in the order in which it will fold them, and with the newest, which are most similar to
// future events. Both samples have a fixed size, so that the findings do not depend on the speed of the
// machine. The build and the leader's checks cover all other events.
const (
	trialTime   = 500 * time.Millisecond // time limit for each end of the log, which only expensive rules reach
	trialOldest = 5_000                  // number of oldest events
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
	RollbackWarnings []string        // likewise, and see removalWarnings; Warnings includes them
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
	// TypeNameWarnings describes the guards for which the name of a renamed type is ambiguous. Warnings includes them.
	TypeNameWarnings []string

	indexFaults []string       // the part of Warnings that concerns indexes
	firstStop   *api.FailedRow // the first event that stops a row, which a guard's error does not do; or nil
	locksRows   bool           // a first definition with an edition and guards stops rows, and no release has consent for that
	unfolded    int            // the part of Failed that a build skips; see failUnfolded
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

	budget    *budget
	events    int // number of events that the current sample has read
	maxEvents int // size of a sample; 0 if only time and memory limit it
	deletedEvents
	oldStates [][]byte // the rows of the oldest sample, if the definition has indexes

	opened    []*trialRow // the rows of the current event; this and the following fields are reused
	firstOpen fold.OpenRow
	input     projection.Input
	parts     []folded
}

func newTrial(c *projection.Catalog, g *projection.Generation) *trial {
	return &trial{catalog: c, gen: g, rows: map[string]*trialRow{}, budget: &budget{left: unlimited}}
}

// forget discards the rows of this run and of its baseline, but keeps the findings.
func (t *trial) forget() {
	t.rows = map[string]*trialRow{}
	t.bytes = 0
	t.events = 0
	if t.now != nil {
		t.now.forget()
	}
}

// full reports whether the sample has all of its events, or the rows take too much memory.
func (t *trial) full() bool {
	hasAllEvents := t.maxEvents > 0 && t.events >= t.maxEvents
	return hasAllEvents || t.bytes > trialBytes || t.now != nil && t.now.full()
}

// try runs a dry run over the oldest and newest events. Its generation and catalog need not be active or in the log.
func try(ctx context.Context, m fsm.Reader, t *trial) (Result, error) {
	v := m.View(0)
	defer v.Close()
	t.maxEvents = trialOldest
	leftBefore := t.budget.left
	reached, err := t.foldSample(ctx, v, 0, false /* past */)
	if t.sawDeleted {
		t.budget.refund(leftBefore - t.budget.left)
	}
	if err == nil && reached < v.Position() && t.sawDeleted { // deleted events must not displace the others
		t.forget()
		reached, err = t.foldSample(ctx, v, reached, true /* past */)
	}
	if err != nil || reached >= v.Position() {
		return t.Result, err
	}

	// The log is longer than the sample, so skip ahead to the newest events.
	from, err := t.findNewest(ctx, v, reached)
	if err != nil {
		return t.Result, err
	}
	t.keepStates()
	t.forget()
	_, err = t.foldSample(ctx, v, from-1, true /* past */)
	return t.Result, err
}

// findNewest returns the position of the first of the trialNewest newest events after a position.
func (t *trial) findNewest(ctx context.Context, v *fsm.View, after uint64) (from uint64, err error) {
	defer t.budget.spendSince(time.Now())
	ctx, cancel := context.WithTimeout(ctx, t.budget.left)
	defer cancel()
	newest := 0
	from = v.Position()
	err = v.Sample(ctx, fsm.Selection{Filter: t.gen.Filter(), After: after, Backward: true}, func(e *event.Event) (bool, error) {
		newest++
		from = e.Position
		return newest < trialNewest, nil
	})
	if errors.Is(err, ctx.Err()) {
		return from, nil
	}
	return from, err
}

// foldSample calls fold until the sample is full, trialTime has passed, or the budget is used up.
func (t *trial) foldSample(ctx context.Context, v *fsm.View, after uint64, past bool) (reached uint64, err error) {
	begun := time.Now()
	defer t.budget.spendSince(begun)
	end := begun.Add(min(trialTime, t.budget.left))
	for {
		after, err = t.fold(ctx, v, after, past, time.Until(end))
		hasTime := ctx.Err() == nil && time.Now().Before(end)
		canContinue := err == nil && after < v.Position() && !t.full()
		if !hasTime || !canContinue {
			return after, err
		}
	}
}

// fold tests the events after a position, with a time limit of most, and returns the position reached. If past is true,
// rows may have earlier events that were skipped.
func (t *trial) fold(ctx context.Context, v *fsm.View, after uint64, past bool, most time.Duration) (reached uint64, err error) {
	ctx, cancel := context.WithTimeout(ctx, most)
	defer cancel()
	t.view = v
	t.streamEnds = map[string]uint64{}
	if t.now != nil {
		t.now.view = v
		t.now.streamEnds = t.streamEnds
	}

	if t.seesDeleted && !past && !t.hasGivenUp() {
		reached, err = t.scan(ctx, after, false /* past */, true /* withDeleted */)
		if err != nil || !t.hasGivenUp() {
			return reached, err
		}
		after = reached
		for run := t; run != nil; run = run.now {
			for _, row := range run.rows {
				row.unknown = true
			}
		}
	}
	return t.scan(ctx, after, past || t.hasGivenUp(), false /* withDeleted */)
}

// scan is the loop of fold.
func (t *trial) scan(ctx context.Context, after uint64, past, withDeleted bool) (reached uint64, err error) {
	v := t.view
	if withDeleted {
		defer v.Index().Hide(v.Index().Hidden())
		v.SeenBy(t.gen)
	}

	reached = after
	stopped := false
	err = v.Sample(ctx, fsm.Selection{Filter: t.gen.Filter(), After: after}, func(e *event.Event) (bool, error) {
		stopped = t.full() || withDeleted && t.hasGivenUp()
		if stopped {
			return false, nil
		}
		startsRow := t.gen.ByStream() && e.Version == 1
		err := t.takeStored(e, past && !startsRow)
		reached = e.Position
		t.events++
		return true, err
	})
	if stopped || err != nil && errors.Is(err, ctx.Err()) {
		return reached, nil
	}
	if err != nil {
		return reached, err
	}
	return v.Position(), nil
}

// takeStored is take for an event that may be erased or deleted.
func (t *trial) takeStored(e *event.Event, unknown bool) error {
	resolved, err := t.resolve(e)
	if resolved == nil || err != nil {
		return err
	}
	if t.now != nil && t.isDeleted(e) {
		return t.compareDeleted(e, resolved, unknown)
	}
	t.take(resolved, unknown)
	return nil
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
	t.compareParts(e, active, t.step(e, unknown, active))
}

func (t *trial) compareParts(e *event.Event, active, proposed []folded) {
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
// The result is valid until the next call.
func (t *trial) step(e *event.Event, unknown bool, now []folded) []folded {
	defer t.closeRows()
	upcasted, err := t.catalog.Upcast(t.gen, e)
	if err != nil {
		for _, key := range t.catalog.Stranded(t.gen, e) {
			if key != "" {
				row := t.openRow(key, false /* unknown */)
				row.open.Stop(e.Position, err.Error())
				row.resume(key, true /* isCertain */)
				t.noteStop(key, e, err)
			}
			if !t.isDeleted(e) { // rows.RetainedCheck judges a deleted event, and knows the author's consent
				t.fail(key, e, err)
			}
		}
		return []folded{{err: err}}
	}
	t.parts = t.parts[:0]
	t.input.Select(t.gen.Projection, upcasted)
	for more := true; more; more = t.input.NextPart() {
		failedBefore := partAt(now, len(t.parts)).err != nil
		t.parts = append(t.parts, t.part(e, &t.input, unknown, failedBefore))
	}
	return t.parts
}

// part applies e to one of the rows that it affects. If excused is true, errors from evaluating guards are not reported.
func (t *trial) part(e *event.Event, in *projection.Input, unknown, excused bool) folded {
	key, ok, err := t.gen.Key(in)
	if err != nil {
		switch folds, judged := t.gen.Concerns(in.Type()); {
		case folds:
			t.fail("", e, err)
		case judged && !t.isDeleted(e):
			t.failUnfolded(e, err)
		}
	}
	if !ok {
		return folded{err: err}
	}

	row := t.openRow(key, unknown)
	result := folded{key: key, unsure: row.unknown && t.gen.ReadsState(in.Type())}
	var guardErr error
	if !t.isDeleted(e) {
		result.violation, guardErr = t.gen.Violated(row.open.State(), in)
	}
	changed, err := row.open.Fold(t.gen, in, e.Position, fold.SizeOf(e)) // a stored event changes its row even if a guard would reject it
	result.err = cmp.Or(guardErr, err)                                   // in the order in which an append encounters them
	switch {
	case err != nil:
		row.resume(key, !result.unsure)
		if !result.unsure {
			t.noteStop(key, e, err)
		}
	case changed && row.open.State().Exists():
		result.state = row.open.State().JSON()
	case changed:
		result.state = []byte("ended")
	}
	if !excused {
		err = cmp.Or(err, guardErr)
	}

	switch {
	case err != nil && result.unsure: // the error may be due to the unknown earlier state
	case err != nil:
		t.fail(key, e, err)
	case changed || result.violation != nil:
		t.count(e)
	}
	return result
}

// count adds an event to Result.Tried, only once even if it affects several rows.
func (t *trial) count(e *event.Event) {
	if t.tried != e.Position && !t.isDeleted(e) {
		t.tried = e.Position
		t.Tried++
	}
}

// fail records an event for which a rule or a guard fails, and its row.
func (t *trial) fail(key string, e *event.Event, why error) {
	if key == "" && t.Lost == nil && t.gen.Guarding() {
		t.Lost = &api.FailedRow{Position: e.Position, Reason: why.Error()}
	}
	t.addFailure(key, e, why)
}

// noteStop records an event at which a build would stop a row.
func (t *trial) noteStop(key string, e *event.Event, why error) {
	if t.firstStop == nil {
		t.firstStop = &api.FailedRow{Key: strings.Clone(key), Position: e.Position, Reason: why.Error()} // the key shares the memory of its event
	}
}

// failUnfolded records an event without a key whose type has guards, but no rule. Another such event could not be appended, but a
// build skips the stored one, so it is missing from no row.
func (t *trial) failUnfolded(e *event.Event, why error) {
	if t.failed != e.Position {
		t.unfolded++
	}
	t.addFailure("", e, why)
}

func (t *trial) addFailure(key string, e *event.Event, why error) {
	t.count(e)
	if t.failed != e.Position && !t.isDeleted(e) {
		t.failed = e.Position
		t.Failed++
	}
	if key != "" {
		row := t.rows[key]
		if row.reported {
			return
		}
		row.reported = true
	}
	if len(t.Stops) < trialStops {
		t.Stops = append(t.Stops, api.FailedRow{Key: key, Position: e.Position, Reason: why.Error()})
	}
}

// Definition tests a definition with existing events. It does nothing if the projection already
// has this definition. If the definition is not valid, the error is a *projection.Error.
func Definition(ctx context.Context, m fsm.Reader, name string, body []byte) (Result, error) {
	return tryDefinition(ctx, m, name, body, true /* seesDeleted */)
}

func tryDefinition(ctx context.Context, m fsm.Reader, name string, body []byte, seesDeleted bool) (Result, error) {
	catalog := m.Catalog()
	definition, err := catalog.Parse(name, body)
	if err != nil || catalog.Defines(definition) {
		return Result{}, err
	}

	g, err := defined(m, catalog, definition)
	if err != nil {
		return Result{}, err
	}
	if err := checkStated(ctx, m, catalog, g.Projection); err != nil {
		return Result{}, err
	}
	run := newTrial(catalog, g)
	run.seesDeleted = seesDeleted
	if err := run.inherit(ctx, m); err != nil {
		return Result{}, err
	}
	result, err := try(ctx, m, run)
	if err != nil {
		return result, err
	}

	live, _ := catalog.Find(name)
	if live == nil || live.MissingDowncast(catalog.Types()) == "" { // an accepted fault blocks no edit
		result.MissingDowncast = g.MissingDowncast(catalog.Coming())
	}
	result.Guarding = g.Guarding()
	result.KeepsRules = intent.KeepsRules(catalog, definition) && catalog.Newest(name).Engine == g.Engine
	result.Examples = tryExamples(m, catalog, g)
	result.indexFaults = run.indexWarnings()
	result.Warnings = append(catalog.Warnings(g), result.indexFaults...)
	result.TypeNameWarnings = typeNameWarnings(catalog, g, run.gen)
	result.Warnings = append(result.Warnings, result.TypeNameWarnings...)
	if isCompared(catalog, definition) {
		return result, nil
	}
	needsConsent := live == nil && definition.Edition > 0 && m.ClusterVersion() >= event.ClusterVersionConsent
	result.locksRows = needsConsent && g.Guarding() && result.firstStop != nil

	v := m.View(0)
	defer v.Close()
	if result.RollbackFault, result.RollbackWarnings, err = rows.RollbackFault(ctx, v, catalog, g); err != nil {
		return result, err
	}
	result.RollbackWarnings = append(result.RollbackWarnings, removalWarnings(catalog, g)...)
	result.Warnings = append(result.Warnings, result.RollbackWarnings...)
	return result, nil
}

// keepStates saves the rows of a sample for indexWarnings.
func (t *trial) keepStates() {
	if len(t.gen.Indexes()) == 0 {
		return
	}
	t.oldStates = slices.Collect(t.states(false /* withUnknown */))
}

// states yields the states of the kept and the current rows.
func (t *trial) states(withUnknown bool) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for _, state := range t.oldStates {
			if !yield(state) {
				return
			}
		}
		for _, row := range t.rows {
			if (withUnknown || !row.unknown) && !yield(row.current.State) {
				return
			}
		}
	}
}

// indexWarnings describes the index fields for which no row of the dry run has a usable value. A row whose earlier events were
// skipped can only refute a warning, because those events may have set the field.
func (t *trial) indexWarnings() (warnings []string) {
	values := func(withUnknown bool) iter.Seq[expr.Value] {
		return func(yield func(expr.Value) bool) {
			for state := range t.states(withUnknown) {
				if value, err := expr.Parse(state); err == nil && !yield(value) {
					return
				}
			}
		}
	}
	for _, index := range t.gen.Indexes() {
		if len(index.Warnings(values(false))) > 0 {
			warnings = append(warnings, index.Warnings(values(true))...)
		}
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
