package definitions

import (
	"fmt"

	"cairn/event"
	"cairn/fsm/projection"
	"cairn/fsm/projection/schema"
)

// Types returns the registry that the set's schemas produce on a new cluster.
func (s *Set) Types() (types *schema.Registry, err error) {
	types = schema.Empty()
	for _, d := range s.Schemas {
		r := d.Registration
		r.Engine = projection.EngineAt(event.ClusterVersionNewest)
		r.Version = projection.SchemaVersionAt(event.ClusterVersionNewest)
		r.Continues = r.Renamed != "" && types.IsNew(r.Renamed)
		if types, err = types.With(&r); err != nil {
			return nil, fmt.Errorf("%s: %w", d.Source, err)
		}
	}
	return types, nil
}

// Adopt applies an edition to the set: each projection gets the edition, and the schema versions that follow from the set alone.
// It fails if a projection omits the version of a type that has several. Load calls it for a folder with an edition.
func (s *Set) Adopt(edition int) error {
	s.Edition = edition
	types, err := s.Types()
	if err != nil {
		return err
	}
	for i := range s.Projections {
		p := &s.Projections[i]
		compiled, err := p.PinSoleVersions(types)
		if err != nil {
			return err
		}
		if unstated := compiled.UnstatedTypes(types); len(unstated) > 0 {
			return fmt.Errorf("%s: %w", p.Source, projection.UnstatedVersionError(types, unstated[0], "the folder"))
		}
		p.Definition.Edition = uint32(edition)
		p.JSON = p.Definition.Canonical()
	}
	return nil
}

// PinSoleVersions completes p.Definition for the types that have only one version, and returns it compiled.
func (p *Projection) PinSoleVersions(types *schema.Registry) (*projection.Projection, error) {
	compiled, err := projection.Compile(p.Definition, projection.EngineAt(event.ClusterVersionNewest))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", p.Source, err)
	}
	for _, typ := range compiled.UnstatedTypes(types) {
		if projection.HasOneVersion(types, typ) {
			p.Definition.SetPin(types.Latest(typ)) // the compiled expressions do not depend on pins
		}
	}
	return compiled, nil
}
