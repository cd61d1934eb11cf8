package schema

import (
	"maps"
	"math"
	"slices"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"cairn/event"
)

// weigh computes the worst-case validation cost of a schema and returns its number of subschemas. It returns an error
// if the schema is unsupported or too expensive.
//
// The validator does not memoize, so two references to the same subschema cost twice as much. In a recursive schema,
// the cost can double with each level.
func (d *document) weigh() (parts int, err error) {
	w := make(weigher)
	for depth := range d.cost {
		cost, err := w.cost(d.schema, depth)
		if err != nil {
			return 0, err
		}
		d.cost[depth] = cost
	}
	if d.cost[0] > maxCost {
		return 0, refusef("schema", "applies itself too many times to the same value")
	}
	d.isSimple = !slices.ContainsFunc(slices.Collect(maps.Keys(w)), hasRareKeyword)
	return len(w), nil
}

// weigher memoizes the validation cost of each subschema.
type weigher map[*jsonschema.Schema]*weight

type weight struct {
	inPlace, all, either []*jsonschema.Schema // subschemas, as returned by the functions inPlace and within
	own                  float64
	byDepth              [event.MaxDepth + 1]float32 // cost by nesting depth; 0 if not computed yet
}

// weighing marks a schema whose cost is being computed.
const weighing = -1

// cost returns how many schemas s applies, including itself, on the way from a value to one value
// that is nested depth levels deeper.
func (w weigher) cost(s *jsonschema.Schema, depth int) (float64, error) {
	memo := w[s]
	if memo == nil {
		if err := allowed(s); err != nil {
			return 0, err
		}
		memo = &weight{inPlace: inPlace(s), own: 1 + float64(len(s.Required))}
		memo.all, memo.either = within(s)
		if s.Enum != nil {
			memo.own += float64(len(s.Enum.Values))
		}
		w[s] = memo
	}
	if memo.leaf() {
		return memo.own, nil
	}
	switch memo.byDepth[depth] {
	case 0: // not computed yet
	case weighing:
		return 0, refusef("schema", "applies itself to the same value endlessly")
	default:
		return float64(memo.byDepth[depth]), nil
	}
	memo.byDepth[depth] = weighing
	sum := memo.own
	add := func(list []*jsonschema.Schema, depth int, to func(cost float64)) (err error) {
		for i := 0; i < len(list) && err == nil; i++ {
			var cost float64
			cost, err = w.cost(list[i], depth)
			to(cost)
		}
		return err
	}
	err := add(memo.inPlace, depth, func(cost float64) { sum += cost })
	if err == nil && depth > 0 {
		costliest := 0.0
		if err = add(memo.all, depth-1, func(cost float64) { sum += cost }); err == nil {
			err = add(memo.either, depth-1, func(cost float64) { costliest = max(costliest, cost) })
		}
		sum += costliest
	}
	memo.byDepth[depth] = float32(min(sum, math.MaxFloat32)) // so that sums stay finite
	return float64(memo.byDepth[depth]), err
}

// leaf reports whether a schema applies no other schema. Then its cost does not depend on the depth.
func (w *weight) leaf() bool { return len(w.inPlace) == 0 && len(w.all) == 0 && len(w.either) == 0 }

// inPlace returns the schemas that s applies to the same value.
func inPlace(s *jsonschema.Schema) []*jsonschema.Schema {
	var list []*jsonschema.Schema
	for _, one := range []*jsonschema.Schema{s.Ref, s.Not, s.If, s.Then, s.Else} {
		if one != nil {
			list = append(list, one)
		}
	}
	for _, some := range [][]*jsonschema.Schema{s.AllOf, s.AnyOf, s.OneOf} {
		list = append(list, some...)
	}
	for _, one := range s.DependentSchemas {
		list = append(list, one)
	}
	return list
}

// within returns the subschemas that s applies to an array element or object member. Every schema in all may apply to
// the same child value, but at most one in either does.
func within(s *jsonschema.Schema) (all, either []*jsonschema.Schema) {
	additional, _ := s.AdditionalProperties.(*jsonschema.Schema)
	for _, one := range []*jsonschema.Schema{s.PropertyNames, additional, s.UnevaluatedProperties, s.Contains, s.Items2020, s.UnevaluatedItems} {
		if one != nil {
			all = append(all, one)
		}
	}
	for _, one := range s.PatternProperties {
		all = append(all, one)
	}
	for _, one := range s.Properties {
		either = append(either, one)
	}
	return all, append(either, s.PrefixItems...)
}

// allowed returns an error if a schema is not of draft 2020-12, or uses a part that is not supported.
func allowed(s *jsonschema.Schema) error {
	switch {
	case s.Bool != nil:
	case s.DraftVersion != 2020:
		return refusef("schema", "has a part of another draft: all parts must be 2020-12")
	case s.DynamicRef != nil:
		return refusef("schema", `uses "$dynamicRef", which is not supported: use "$ref"`)
	}
	return nil
}
