package trial

import (
	"encoding/json/v2"
	"fmt"
	"iter"
	"maps"
	"reflect"
	"slices"

	"cairn/event"
	"cairn/fsm/projection"
)

// Replaying the log cannot show that a schema weakens a guard, because rejected events are not stored. A schema's dry run
// therefore also tries variations of stored events, in which one value is replaced by a value on either side of the
// constants of the guards and the numbers in the row. A variation that the active schemas allow, and that the unchanged
// guards judge differently afterwards, proves that the schema changes a business rule.

const (
	probedEvents     = 8       // events of each type that are varied
	probedVariations = 256     // variations of one event
	probedBytes      = 8 << 10 // larger events are not varied
)

// probeGuards tries variations of e against the current rows, and records the first whose verdict changes.
func (t *trial) probeGuards(e *event.Event) {
	if t.probed == nil || t.Verdict != "" || t.probed[e.Type] >= probedEvents || len(e.Data) > probedBytes {
		return
	}
	_, guarded := t.now.gen.Concerns(t.now.catalog.Types().Current(e.Type))
	var data any
	if !guarded || e.ContentType != "" || json.Unmarshal(e.Data, &data) != nil {
		return
	}

	t.probed[e.Type]++
	tried := 0
	for variation := range variations(data, t.now.boundaries(e)) {
		tried++
		encoded, err := json.Marshal(variation, json.Deterministic(true))
		if err != nil || tried > probedVariations {
			return
		}

		varied := *e
		varied.Data = encoded
		active := t.now.judge(&varied)
		proposed := t.judge(&varied)
		sameVerdict := (active.violation == nil) == (proposed.violation == nil)
		if active.err != nil || proposed.err != nil || sameVerdict {
			continue
		}
		if e.Schema == 0 || t.catalog.Coming().Validate(e.Type, e.Schema, encoded) == nil {
			t.noteVerdict(&varied, active, proposed)
		}
	}
}

// noteVerdict records that unchanged guards judge e differently with the new schemas.
func (t *trial) noteVerdict(e *event.Event, active, proposed folded) {
	switch {
	case t.probed == nil || t.Verdict != "" || active.unsure || proposed.unsure:
	case active.violation == nil && proposed.violation != nil && t.isUnintended(e, proposed.violation):
		t.Verdict = fmt.Sprintf("%s %s is accepted now, and would violate %q", e.Type, clipData(e.Data), proposed.violation.Rule)
	case active.violation != nil && proposed.violation == nil && t.isUnintended(e, active.violation):
		t.Verdict = fmt.Sprintf("%s %s violates %q now, and would be accepted", e.Type, clipData(e.Data), active.violation.Rule)
	}
}

// isUnintended reports whether a changed verdict on e is due to the schemas. A new definition may intend it, unless it
// keeps the guard although the data of e changes. Unchanged rules get other values for a pinned type only if the author has
// stated the new version, or has corrected a conversion, and both record the intent.
func (t *trial) isUnintended(e *event.Event, v *projection.Violation) bool {
	if t.gen.IsPinned(e.Type) && t.gen.Definition().SameExceptPins(t.now.gen.Definition()) {
		return false
	}
	if !t.redefined {
		return true
	}
	before, errBefore := t.now.catalog.Upcast(t.now.gen, e)
	after, errAfter := t.catalog.Upcast(t.gen, e)
	if errBefore != nil || errAfter != nil {
		return false
	}
	sameData := event.SameContent(&event.Event{Data: before.Data}, &event.Event{Data: after.Data})
	return !sameData && t.gen.HasGuard(v.Rule) && t.now.gen.HasGuard(v.Rule)
}

// judge evaluates the guards for the first row of e, without changing it. The result has the row's current state.
func (t *trial) judge(e *event.Event) (result folded) {
	converted, err := t.catalog.Upcast(t.gen, e)
	if err != nil {
		return folded{err: err}
	}
	in := projection.NewInput(converted)
	key, ok, err := t.gen.Key(in)
	if err != nil || !ok {
		return folded{err: err}
	}
	row := t.rows[key]
	if row != nil {
		result.state = row.current.State
		result.unsure = row.unknown || row.stopped != nil
	}
	_, _, result.violation, result.err = t.gen.Step(result.state, in, true)
	return result
}

// boundaries returns the values near which the guards' verdict on e is likely to change.
func (t *trial) boundaries(e *event.Event) []any {
	values := slices.Concat([]any{true, false, 0.0}, t.gen.GuardConstants(t.catalog.Types().Current(e.Type)))
	state := t.judge(e).state
	if state == nil {
		state = t.gen.Definition().Init
	}

	var fields map[string]any
	if json.Unmarshal(state, &fields) == nil {
		for _, name := range slices.Sorted(maps.Keys(fields)) {
			if number, ok := fields[name].(float64); ok {
				values = append(values, number)
			}
		}
	}

	for _, value := range slices.Clone(values) {
		if number, ok := value.(float64); ok {
			values = append(values, number-1, number+1)
		}
	}
	return values
}

// variations yields copies of the JSON value v in which one scalar is replaced by a candidate of the same kind. Of a list,
// it varies only the first element.
func variations(v any, candidates []any) iter.Seq[any] {
	return func(yield func(any) bool) {
		switch v := v.(type) {
		case map[string]any:
			for _, name := range slices.Sorted(maps.Keys(v)) {
				for member := range variations(v[name], candidates) {
					varied := maps.Clone(v)
					varied[name] = member
					if !yield(varied) {
						return
					}
				}
			}
		case []any:
			if len(v) == 0 {
				return
			}
			for first := range variations(v[0], candidates) {
				if !yield(append([]any{first}, v[1:]...)) {
					return
				}
			}
		default:
			for _, candidate := range candidates {
				if reflect.TypeOf(candidate) == reflect.TypeOf(v) && !yield(candidate) {
					return
				}
			}
		}
	}
}

// probeExamples probes the guards with the old data of the pending schemas' examples, for types without stored events.
func (t *trial) probeExamples() {
	pending, _, _ := t.catalog.Pending()
	for _, r := range pending.Schemas {
		// Only for these versions is the old data what clients send now.
		isNext := r.Number-1 <= max(1, t.now.catalog.Types().Newest(r.Type))
		isNewName := t.catalog.Awaits(r.Type) != nil
		for _, example := range r.Examples {
			e := exampleOf(t.now.gen, r.Type, r.Number-1, example.Old)
			if e != nil && example.Schema == nil && isNext && !isNewName {
				t.probeGuards(e)
			}
		}
	}
}
