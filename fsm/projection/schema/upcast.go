package schema

import (
	"fmt"
	"math"
	"slices"

	"cairn/event"
	"cairn/fsm/projection/expr"
)

// NeedsUpcast reports whether events stored with this type and schema version may need an upcast. It costs one map
// lookup.
func (g *Registry) NeedsUpcast(typ string, schema uint32) bool {
	c := g.types[typ]
	return c != nil && schema >= c.from && schema < c.newest()
}

// Upcasting reports whether any type has events that may have to be upcast.
func (g *Registry) Upcasting() bool {
	for _, c := range g.types {
		if c.from < c.newest() {
			return true
		}
	}
	return false
}

// Upcast converts e, a copy of a stored event, from version e.Schema to version to of its type. It sets Data and
// Schema, and also Type if one of the steps renames the type.
//
// If to is 0, the target is the latest version, following renames. Upcast does not change system events, events with
// non-JSON data, events already at the target version, or events for which there is no upcast.
//
// On failure e is unchanged, and the error identifies the failing step. Its text is stored in projection rows, so it
// must never change.
func (g *Registry) Upcast(e *event.Event, to uint32) error {
	_, err := g.upcastThrough(e, math.MaxInt, func(typ string, newest uint32) uint32 {
		if to == 0 {
			return newest
		}
		if typ != e.Type { // to refers to the original type, so stop after a rename
			return 0
		}
		return min(to, newest)
	})
	return err
}

// UpcastTo is Upcast to the version that goal returns for each type, where 0 leaves the event unchanged. steps is the
// limit, and took how many steps it took, as in expr.Program.EvalWithin.
func (g *Registry) UpcastTo(e *event.Event, goal func(typ string) uint32, steps int) (took int, err error) {
	return g.upcastThrough(e, steps, func(typ string, newest uint32) uint32 { return min(goal(typ), newest) })
}

// upcastThrough upcasts e, following renames. goal returns the target version for each type.
//
// Each step jumps to the latest version that has an upcast from the current one. Data that predates the first schema is
// treated as version 1 if it conforms and version 1 has no upcast. That rule applies only if the target version was
// registered at event.ClusterVersionForms or later, because existing projections must keep producing the same rows.
// If such data does not conform, it still follows a chain that only renames the type.
func (g *Registry) upcastThrough(e *event.Event, steps int, goal func(typ string, newest uint32) uint32) (took int, err error) {
	if e.ContentType != "" || event.IsSystem(e.Stream) {
		return 0, nil
	}
	current := *e
	var parsed expr.Value // current.Data, or null if it has not been parsed
	for g.NeedsUpcast(current.Type, current.Schema) {
		versions := g.types[current.Type]
		target := goal(current.Type, versions.newest())
		if current.Schema >= target {
			break
		}
		lacksFirstUpcast := current.Schema == 0 && versions.steps[0].upcasts[0] == nil
		if lacksFirstUpcast && versions.steps[target-1].Version >= event.ClusterVersionForms {
			value, fits, spent := versions.steps[0].fits(current.Data, steps-took)
			parsed = value
			took += spent
			if took > steps {
				return took, fmt.Errorf("schema %d of type %s takes too much work", 1, current.Type)
			}
			if fits {
				current.Schema = 1
				continue
			}
		}
		next := versions.next(current.Schema, target)
		if next == nil && target == versions.newest() && versions.onlyRenames() {
			current.Type, current.Schema = versions.renamed, versions.entry
			continue
		}
		if next == nil {
			break
		}
		converter, err := next.upcasts[current.Schema].get()
		if err != nil {
			return took, fmt.Errorf("upcast of type %s to schema %d: %w", next.Type, next.Number, err)
		}
		data, spent, err := converter.runParsed(&current, parsed, steps-took)
		took += spent
		if err != nil {
			return took, fmt.Errorf("upcast of type %s to schema %d: %s", next.Type, next.Number, clip(err.Error()))
		}
		current.Data = data
		parsed = expr.Value{}
		current.Schema = next.Number
		if next.Renamed != "" {
			current.Type, current.Schema = next.Renamed, versions.entry
		}
	}

	e.Type = current.Type
	e.Schema = current.Schema
	e.Data = current.Data
	return took, nil
}

// next returns the latest schema version, up to last, that has an upcast from version older, or nil.
func (c *chain) next(older, last uint32) *step {
	for n := last; n > older; n-- {
		if s := c.steps[n-1]; s.upcasts[older] != nil {
			return s
		}
	}
	return nil
}

// onlyRenames reports whether c gives its type a new name under the rules of event.ClusterVersionPlainRenames, and none of its
// upcasts changes the data.
func (c *chain) onlyRenames() bool {
	last := c.steps[len(c.steps)-1]
	changesData := func(s *step) bool { return s.Converts() && !s.KeepsData() }
	return last.Continues && last.Version >= event.ClusterVersionPlainRenames && !slices.ContainsFunc(c.steps, changesData)
}
