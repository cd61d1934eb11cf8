package rows

import (
	"context"
	"fmt"
	"slices"

	"github.com/go-json-experiment/json/jsontext"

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
	guarded          stateFields
	awaited          map[string]stateFields // by row key
	urgentExamples   int                    // the number of leading examples that need consent
}

// stateFields is a set of top-level fields of a row.
type stateFields struct {
	names []string
	all   bool
}

func (f *stateFields) add(names []string, all bool) {
	f.names = append(f.names, names...)
	slices.Sort(f.names)
	f.names = slices.Compact(f.names)
	f.all = f.all || all
}

func (f *stateFields) includes(c jsondiff.Change) bool {
	path := slices.Collect(jsontext.Pointer(c.Path).Tokens())
	return f.all || len(path) == 0 || slices.Contains(f.names, path[0])
}

func newDifferences(ctx context.Context, m fsm.Reader, live, next *projection.Generation) (d *differences, err error) {
	d = &differences{oldInit: live.Definition().Init, newInit: next.Definition().Init}
	d.Projection = live.Name
	for _, g := range []*projection.Generation{live, next} {
		for _, typ := range append(g.RuleTypes(), "*") {
			for _, guard := range g.ExpressionsOf(typ).Guards {
				d.guarded.add(guard.MembersRead("state"))
			}
		}
	}
	d.awaited, err = awaitedFields(ctx, m, live.Name)
	return d, err
}

// hasDependents reports whether a guard or a waiting workflow reads any value.
func (d *differences) hasDependents() bool {
	return d.guarded.all || len(d.guarded.names) > 0 || len(d.awaited) > 0
}

// awaitedFields returns the fields that waiting workflows read in a projection, by row key.
func awaitedFields(ctx context.Context, m fsm.Reader, name string) (map[string]stateFields, error) {
	v := m.View(0)
	defer v.Close()
	awaited := map[string]stateFields{}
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
			fields := awaited[row.Key]
			fields.add(condition.StateFields())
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
	if p.new.Failed != nil && p.old.Failed == nil {
		d.Stopped++
		reason := fmt.Sprintf("at position %d: %s", p.new.Failed.Position, p.new.Failed.Reason)
		d.addExample(api.RowDifference{Key: p.key, Kind: api.RowStopped, Reason: reason}, true /* needsConsent */)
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

	isGuarded := slices.ContainsFunc(changes, d.guarded.includes)
	if isGuarded {
		d.Guarded++
	}
	awaited, hasWaiter := d.awaited[p.key]
	isAwaited := hasWaiter && (existed != exists || slices.ContainsFunc(changes, awaited.includes))
	if isAwaited {
		d.Awaited++
	}
	for _, c := range changes[:min(len(changes), maxExampleFields)] {
		example.Fields = append(example.Fields, api.FieldDifference(c))
	}
	d.addExample(example, isGuarded || isAwaited)
	return nil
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
		at = d.urgentExamples
		d.urgentExamples++
	}
	if at < maxExamples {
		d.Examples = slices.Insert(d.Examples[:min(len(d.Examples), maxExamples-1)], at, example)
	}
}
