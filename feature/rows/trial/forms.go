package trial

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/rows"
	"cairn/fsm"
	"cairn/fsm/projection"
	"cairn/fsm/projection/schema"
	"cairn/internal/jsondiff"
)

// A new schema version changes events that projections have already applied. To preview its effect, each projection is
// run with both the active and the new version, and the results are compared.

// folded is the result of applying an event to one row in a dry run.
type folded struct {
	key       string                // row key; empty if the event has no row
	state     []byte                // row state after the event, or "ended"; nil if unchanged
	violation *projection.Violation // the violated guard, if any
	err       error                 // error from evaluating a rule or guard
	unsure    bool                  // the result depends on earlier events that the dry run skipped
}

// told describes the row for a message, as "row KEY <verb> STATE".
func (f *folded) told(verb string) string {
	if f.state == nil {
		return "no row " + verb + " changed"
	}
	return fmt.Sprintf("row %q %s %s", f.key, verb, clipData(f.state))
}

// refuse records that a guard would reject e. Only the most recent rejections are kept.
func (t *trial) refuse(e *event.Event, f *folded) {
	n := len(t.Refused)
	if n > 0 && t.Refused[n-1].Position == e.Position {
		return // already recorded for another part of this event
	}
	t.refusals++
	if len(t.Refused) >= 2*trialStops {
		t.Refused = append(t.Refused[:0], t.Refused[trialStops:]...)
	}
	t.Refused = append(t.Refused, api.RefusedEvent{
		Projection: t.gen.Name,
		Stream:     e.Stream,
		Position:   e.Position,
		Reason:     f.violation.Message,
	})
}

// compare records differences between e's results under the active schema and the proposed one. Errors are reported separately, as
// failures.
func (t *trial) compare(e *event.Event, active, proposed folded) {
	if active.err != nil || proposed.err != nil {
		return
	}
	t.noteVerdict(e, active, proposed)
	if proposed.violation != nil && active.violation == nil {
		t.refuse(e, &proposed)
	}

	sameRow := bytes.Equal(active.state, proposed.state) && (active.key == proposed.key || active.state == nil)
	if t.Changed != nil || sameRow {
		return
	}
	row := t.rows[proposed.key]
	if row != nil && row.stopped != nil {
		return // the row failed earlier, so its state is not comparable
	}

	reason := fmt.Sprintf("%s now; %s", active.told("is"), proposed.told("would be"))
	if active.key == proposed.key && active.state != nil && proposed.state != nil {
		changes, err := jsondiff.OfValues(active.state, proposed.state)
		if err == nil && len(changes) == 0 {
			return
		}
		reason = fmt.Sprintf("%s now, and would be %s", active.told("is"), clipData(proposed.state))
		if err == nil && max(len(active.state), len(proposed.state)) > clippedBytes {
			reason = fmt.Sprintf("row %q would change: %s", active.key, jsondiff.Excerpt(changes))
		}
	}
	t.Changed = &api.ChangedValues{Projection: t.gen.Name, Position: e.Position, Reason: reason}
}

// SchemaFaults lists reasons to reject a schema. Stops and Examples concern projections with guards, because an event that such a
// projection cannot apply can no longer be appended.
type SchemaFaults struct {
	Stops    map[string][]api.FailedRow // rows that would newly fail, by projection
	Examples []api.FailedExample        // projections that can't fold an example of the schema: all such events would be refused
	Hazards  []Hazard
}

// Schema returns the reasons to reject a schema. registration is the event that would register it.
func Schema(ctx context.Context, m fsm.Reader, registration *event.Event, r *schema.Registration) (SchemaFaults, error) {
	c := m.Catalog()
	next, err := c.With(registration)
	if refusal, ok := errors.AsType[*event.Refusal](err); ok && refusal.NotNow {
		return SchemaFaults{}, fsm.Refusal(&event.Outcome{Code: event.NotNow, Reason: refusal.Reason}) // Apply might accept it unchecked
	}
	if err != nil || next == c {
		return SchemaFaults{}, nil // Apply will reject the registration, or has already applied it
	}

	tried, err := tryForms(ctx, m, c, next, false /* all */)
	if err != nil {
		return SchemaFaults{}, err
	}
	return schemaFaults(ctx, m, c, next, []*schema.Registration{r}, tried)
}

func schemaFaults(
	ctx context.Context, m fsm.Reader, c, next *projection.Catalog, added []*schema.Registration, tried map[string]Result,
) (faults SchemaFaults, err error) {
	faults.Stops = map[string][]api.FailedRow{}
	for name, t := range tried {
		if next.Newest(name).Guarding() && len(t.Stops) > 0 {
			faults.Stops[name] = t.Stops
		}
	}
	for _, r := range added {
		failed := failedExamples(m, c, next, r, true /* guards */)
		faults.Examples = append(faults.Examples, failed...)
	}
	faults.Hazards, err = findHazards(ctx, m, c, next, tried)
	return faults, err
}

// tryForms dry-runs the projections that a schema affects, and returns the results by name. next is the catalog after
// the registration. Projections with guards run first, because they determine whether the schema is rejected. The
// others run only if all is true.
func tryForms(ctx context.Context, m fsm.Reader, c, next *projection.Catalog, all bool) (map[string]Result, error) {
	pending, _, _ := next.Pending()
	if pending == nil {
		return nil, nil // no projection is affected
	}

	shared := schemaBudget()
	tried := map[string]Result{}
	names := c.Names()
	rank := func(name string) int {
		if c.Newest(name).Guarding() {
			return 0
		}
		return 1
	}
	slices.SortStableFunc(names, func(a, b string) int { return rank(a) - rank(b) })

	for _, name := range names {
		g := c.Newest(name)
		proposed := successor(m, next, name)
		wanted := all || g.Guarding()
		if !wanted || !pending.Reaches(proposed) {
			continue
		}

		if isCompared(next, proposed.Definition()) && statesConverted(next, proposed) {
			tried[name] = Result{} // findHazards still checks its downcasts
			continue
		}

		active := newTrial(c, g)
		result, err := tryForm(ctx, m, newTrial(next, proposed), active, shared)
		if err != nil {
			return nil, err
		}
		result.Stops = slices.DeleteFunc(result.Stops, active.hasFailed) // the schema has not caused these
		result.Stops, err = newStops(m, g, result.Stops)
		if err != nil {
			return nil, err
		}
		if onlyCorrects(pending, proposed) {
			result.Verdict = ""
		}
		tried[name] = result
	}
	return tried, nil
}

// onlyCorrects reports whether the pending schemas change the events of g only by replacing the upcasts of older versions.
// The latest version then keeps its meaning, and other verdicts on older events are the purpose of the change.
func onlyCorrects(pending *projection.Pending, g *projection.Generation) bool {
	corrects := false
	for _, r := range pending.Schemas {
		alone := projection.Pending{Schemas: []*schema.Registration{r}}
		switch {
		case !alone.Converts(g):
		case r.Renamed != "":
			return false
		case r.Corrects():
			corrects = true
		case !r.KeepsData():
			return false
		}
	}
	return corrects
}

// tryForm dry-runs a projection with the proposed schema and the active schema side by side.
func tryForm(ctx context.Context, m fsm.Reader, proposed, active *trial, b *budget) (Result, error) {
	proposed.budget = b
	proposed.seesDeleted = b.forDeleted > 0
	proposed.beside(active)
	proposed.probeExamples()
	tried, err := try(ctx, m, proposed)
	return tried, cmp.Or(err, proposed.unread, active.unread)
}

// beside makes the dry run t compare its results with the dry run for the active schemas. When they skip to the end of a long log,
// both start from the currently stored rows, as if the latest events were appended again.
func (t *trial) beside(active *trial) {
	t.now = active
	active.seesDeleted = t.seesDeleted
	t.stored = active.gen
	active.stored = active.gen
	if t.gen.Guarding() && active.gen.Guarding() {
		t.redefined = !t.gen.Definition().SameRows(active.gen.Definition())
		t.probed = map[string]int{}
	}
}

// hasFailed reports whether this dry run has encountered the failure f too.
func (t *trial) hasFailed(f api.FailedRow) bool {
	row := t.rows[f.Key]
	if row != nil && !row.unknown {
		return row.stopped != nil
	}
	return slices.ContainsFunc(t.Stops, func(own api.FailedRow) bool {
		return own.Key == f.Key && (f.Key != "" || own.Position == f.Position)
	})
}

// newStops returns the failures that g has not already recorded.
func newStops(m fsm.Reader, g *projection.Generation, failed []api.FailedRow) (stops []api.FailedRow, err error) {
	v := m.View(0)
	defer v.Close()
	for i := range failed {
		known, err := rows.HasFailed(v, g, &failed[i])
		if err != nil {
			return nil, err
		}
		if !known {
			stops = append(stops, failed[i])
		}
	}
	return stops, nil
}
