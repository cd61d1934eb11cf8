package release

import (
	"maps"
	"slices"

	"cairn/fsm/projection"
)

// A projection from before cluster version 11 has recorded no schema versions. As long as its file is unchanged, that must not fail a
// deployment or a check for differences.

// matchesFile reports whether a projection has the rules of its file, and all versions that the file states.
func matchesFile(current, file *projection.Definition) bool {
	if current == nil {
		return false
	}
	stated := *current
	stated.Schemas = nil
	if len(file.Schemas) > 0 {
		stated.Schemas = maps.Clone(current.Schemas)
		maps.DeleteFunc(stated.Schemas, func(typ string, _ uint32) bool {
			_, isStated := file.Schemas[typ]
			return !isStated
		})
	}
	var s Step
	return s.compare(stated.Canonical(), file.Canonical()) == nil && len(s.Changes) == 0
}

// withoutOutdated returns the versions of a folder, except for the types for which current follows a later, registered version.
func (p *planner) withoutOutdated(folder map[string]uint32, current *projection.Definition) map[string]uint32 {
	rest := maps.Clone(folder)
	maps.DeleteFunc(rest, func(typ string, _ uint32) bool {
		offered, _ := p.coming.PinOf(folder, typ)
		_, isPinned := p.coming.PinOf(current.Schemas, typ)
		return !isPinned && p.coming.Precedes(offered, p.registered.Latest(typ))
	})
	return rest
}

// Differs reports whether the plan has other work than to record the first schema versions of unchanged projections.
func (p *Plan) Differs() bool {
	return slices.ContainsFunc(p.Steps, func(s *Step) bool { return s.Pending() && !s.onlyRecords })
}
