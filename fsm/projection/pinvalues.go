package projection

import (
	"maps"
	"slices"

	"cairn/fsm/projection/schema"
)

// PinsWithOtherValues returns the versions that p pins although an upcast to the latest one changes a value that p reads.
func (p *Projection) PinsWithOtherValues(types *schema.Registry) (all []schema.Version) {
	pins := p.def.pinsByName(types)
	for _, typ := range slices.Sorted(maps.Keys(p.def.Schemas)) {
		pin, isPinned := pins[typ]
		if isPinned && !types.SameUnits(p.FieldsUnder(types.Names(typ)), pin, types.Latest(typ)) {
			all = append(all, types.AsPin(pin))
		}
	}
	return all
}
