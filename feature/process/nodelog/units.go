package nodelog

import (
	"maps"
	"slices"

	"cairn/client/api"
	"cairn/fsm/projection"
	"cairn/fsm/projection/expr"
	"cairn/fsm/projection/schema"
)

// CheckUnits returns a *projection.UnitError if the condition of a row wait may depend on a value that has another unit than
// in the worker's schema versions. Unlike a decision, a wait states which fields it reads, so the others do not matter.
func CheckUnits(c *projection.Catalog, row *api.ProcessRow, pins map[string]uint32) error {
	mismatch := c.CheckUnits(row.Projection, pins)
	if mismatch == nil {
		return nil
	}
	condition, err := projection.CompileCondition(row.Where)
	if err != nil {
		return mismatch
	}
	live, _ := c.Find(row.Projection)
	var awaited projection.StateFields
	awaited.Add(condition.StateFields())
	awaited.AddInputs(live.Projection)

	types := c.Types()
	for _, typ := range types.Types() {
		worker, isPinned := types.PinOf(pins, typ)
		if !isPinned {
			worker = types.Default(typ)
		}
		rules := live.Receives(typ)
		isComparable := live.MayMatchType(typ) && types.CheckPin(worker) == nil
		if isComparable && !types.SameUnits(dataInputs(live, rules.Type, &awaited), rules, worker) {
			return mismatch
		}
	}
	return nil
}

// dataInputs returns the data fields of an event type that may select or end a row, or change one of the awaited fields.
func dataInputs(g *projection.Generation, typ string, awaited *projection.StateFields) schema.Fields {
	rules := g.ExpressionsOf(typ)
	key, err := expr.Compile(projection.Engine, g.Definition().Key, "event")
	isSeparable := err == nil && !g.Parted() && rules.When != nil && rules.When.Fields() != nil
	if !isSeparable {
		return g.FieldsRead(typ)
	}

	programs := []*expr.Program{key}
	if rules.Ends != nil {
		programs = append(programs, rules.Ends)
	}
	for _, entry := range rules.When.Fields() {
		if awaited.Has(entry.Name) {
			programs = append(programs, entry.Program)
		}
	}
	names := map[string]bool{}
	for _, p := range programs {
		if readsAny := p.AddReads(names, "event", "data"); readsAny {
			return schema.Fields{All: true}
		}
	}
	return schema.Fields{Names: slices.Sorted(maps.Keys(names))}
}
