package rows

import (
	"cmp"
	"context"
	"encoding/json/jsontext"
	"fmt"
	"slices"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/process"
	"cairn/fsm"
	"cairn/fsm/fold"
	"cairn/fsm/projection"
	"cairn/internal/jsondiff"
	"cairn/internal/watchdog"
)

const (
	maxExamples      = 5
	maxExampleFields = 10
)

// differences counts how the rows of a new generation differ from the live ones. It is not safe for concurrent use.
type differences struct {
	api.RowComparison
	oldInit, newInit []byte
	guarded          projection.StateFields
	awaited          map[string]*projection.StateFields // by row key
	addsGuards       bool                               // see the function of this name
	urgentExamples   int                                // the number of leading examples that need consent
}

// changesAny reports whether one of the changes of a row concerns one of the fields.
func changesAny(changes []jsondiff.Change, fields *projection.StateFields) bool {
	return slices.ContainsFunc(changes, func(c jsondiff.Change) bool {
		path := slices.Collect(jsontext.Pointer(c.Path).Tokens())
		return len(path) == 0 || fields.Has(path[0])
	})
}

// newDifferences returns an empty count. live is nil for a first definition, whose values have no readers yet.
func newDifferences(ctx context.Context, m fsm.Reader, live, next *projection.Generation) (d *differences, err error) {
	d = &differences{oldInit: next.Definition().Init, newInit: next.Definition().Init, addsGuards: addsGuards(live, next)}
	d.Projection = next.Name
	d.UnderEdition = isUnderEdition(m, m.Catalog(), next.Name)
	if live == nil {
		return d, nil
	}

	d.oldInit = live.Definition().Init
	if d.awaited, err = awaitedFields(ctx, m, live.Name); err != nil {
		return nil, err
	}
	for _, g := range []*projection.Generation{live, next} {
		d.guarded.AddGuarded(g.Projection)
		for _, fields := range d.awaited {
			fields.AddInputs(g.Projection)
		}
	}

	// Guards read the initial state for every row that does not exist yet. A field that arrives with its first guard changes no verdict.
	var guardedBefore projection.StateFields
	guardedBefore.AddGuarded(live.Projection)
	changes, err := jsondiff.OfValues(d.oldInit, d.newInit)
	d.GuardedInit = changesAny(changes, &guardedBefore)
	return d, err
}

// hasDependents reports whether a guard or a waiting workflow reads any value.
func (d *differences) hasDependents() bool {
	return !d.guarded.IsEmpty() || len(d.awaited) > 0
}

// awaitedFields returns the fields that waiting workflows read in a projection, by row key.
func awaitedFields(ctx context.Context, m fsm.Reader, name string) (map[string]*projection.StateFields, error) {
	v := m.View(0)
	defer v.Close()
	awaited := map[string]*projection.StateFields{}
	tagged := event.Filter{Query: event.Query{Items: []event.QueryItem{{Tags: []string{process.RowTag}}}}}
	err := v.Each(ctx, fsm.Selection{Filter: tagged}, func(e *event.Event) (bool, error) {
		row := awaitedRow(m, e)
		if row == nil || row.Projection != name {
			return true, watchdog.Check(ctx)
		}
		version, err := v.Version(e.Stream)
		if err != nil || version != e.Version { // any later event ends the wait
			return true, err
		}
		if condition, err := projection.CompileCondition(row.Where); err == nil { // no value satisfies an invalid condition
			fields := cmp.Or(awaited[row.Key], new(projection.StateFields))
			fields.Add(condition.StateFields())
			awaited[row.Key] = fields
		}
		return true, nil
	})
	return awaited, err
}

// awaitedRow returns the row for which a workflow began to wait with e, or nil.
func awaitedRow(m fsm.Reader, e *event.Event) *api.ProcessRow {
	g := m.Groups().Find(event.Category(e.Stream))
	if g == nil {
		return nil
	}
	workflow := process.GroupOf(g.Name, g.Key, g.Match.Types)
	if workflow == nil {
		return nil
	}
	row, _ := process.RowWait(workflow, e)
	return row
}

// rowPair is one row under the live and the new definition, as of the same position.
type rowPair struct {
	key      string
	old, new projection.Row
}

func (d *differences) add(p *rowPair) error {
	existed, exists := fold.Exists(&p.old), fold.Exists(&p.new)
	if !existed && !exists {
		return nil
	}
	if p.new.Failed != nil && (p.old.Failed == nil || d.addsGuards) {
		d.addStopped(p.key, p.new.Failed)
		return nil
	}

	changes, err := jsondiff.OfValues(stateOr(&p.old, d.oldInit), stateOr(&p.new, d.newInit))
	if err != nil {
		return fmt.Errorf("compare a row of projection %s: %w", d.Projection, err)
	}
	example := api.RowDifference{Key: p.key}
	resumes := p.old.Failed != nil && p.new.Failed == nil
	switch {
	case !existed:
		d.Appeared++
		example.Kind = api.RowAppeared
	case !exists:
		d.Vanished++
		example.Kind = api.RowVanished
	case len(changes) > 0 || resumes:
		d.Changed++
		example.Kind = api.RowChanged
	default:
		d.Unchanged++
		return nil
	}

	isGuarded := changesAny(changes, &d.guarded)
	if isGuarded {
		d.Guarded++
	}
	awaited, hasWaiter := d.awaited[p.key]
	isAwaited := hasWaiter && (existed != exists || changesAny(changes, awaited))
	if isAwaited {
		d.Awaited++
	}
	for _, c := range changes[:min(len(changes), maxExampleFields)] {
		example.Fields = append(example.Fields, api.FieldDifference(c))
	}
	d.addExample(example, isGuarded || isAwaited)
	return nil
}

// addStopped counts a failure. key is empty if it could not be computed.
func (d *differences) addStopped(key string, f *projection.Failure) {
	d.Stopped++
	reason := fmt.Sprintf("at position %d: %s", f.Position, f.Reason)
	d.addExample(api.RowDifference{Key: key, Kind: api.RowStopped, Reason: reason}, true /* needsConsent */)
}

func stateOr(row *projection.Row, init []byte) []byte {
	if row.State == nil {
		return init
	}
	return row.State
}

func (d *differences) addExample(example api.RowDifference, needsConsent bool) {
	at := len(d.Examples)
	if needsConsent {
		at = min(at, d.urgentExamples)
		d.urgentExamples = at + 1
	}
	if at < maxExamples {
		d.Examples = slices.Insert(d.Examples[:min(len(d.Examples), maxExamples-1)], at, example)
	}
}
