package importer

import (
	"context"
	"fmt"
	"slices"

	"cairn/client"
	"cairn/cmd/cairn/release"
	"cairn/event"
	"cairn/fsm/projection"
	"cairn/fsm/projection/schema"
)

// rules is a local copy of a cluster's schemas and live projections.
type rules struct {
	catalog        *projection.Catalog
	generations    []*projection.Generation
	head           uint64 // the log's last position; 0 without projections
	clusterVersion uint32
	unkeyed        map[*projection.Generation]bool // the projections that could not compute the key of a stored event
}

func loadRules(ctx context.Context, c *client.Client, clusterVersion uint32) (*rules, error) {
	listed, err := c.Types(ctx)
	if err != nil {
		return nil, err
	}
	types := schema.Empty()
	if len(listed) > 0 { // reading the registrations needs another permission
		if types, err = release.RegisteredSchemas(ctx, c); err != nil {
			return nil, err
		}
	}

	r := &rules{catalog: projection.Detached(types), clusterVersion: clusterVersion, unkeyed: map[*projection.Generation]bool{}}
	all, err := c.Projections(ctx)
	if err != nil {
		return nil, err
	}
	for i := range all {
		if all[i].State != "live" {
			continue
		}
		if err := r.add(&all[i]); err != nil {
			return nil, fmt.Errorf("projection %s: %w", all[i].Name, err)
		}
	}
	return r, nil
}

func (r *rules) add(p *client.Projection) error {
	definition, err := p.FullDefinition()
	if err != nil {
		return err
	}
	if p.Engine > projection.Engine {
		return fmt.Errorf("it needs expression engine %d: use a newer cairn", p.Engine)
	}
	g, err := projection.NewGeneration(&event.ProjectionDefined{Name: p.Name, Definition: []byte(definition), Engine: max(p.Engine, 1), Version: r.clusterVersion})
	if err != nil {
		return err
	}
	g.ID = p.Generation
	g.Schemas = r.catalog.Pins(g.Projection)
	g.Projection = r.catalog.WithAliases(g.Projection)
	if len(p.TypeNames) > 0 {
		g.Projection = g.WithTypeNames(p.TypeNames)
	}
	r.catalog = r.catalog.WithLive(g)
	r.unkeyed[g] = p.Rows.Unkeyed > 0
	r.generations = append(r.generations, g)
	r.head = max(r.head, p.Head)
	return nil
}

// folding returns the projections whose rows e may change.
func (r *rules) folding(e *event.Event) []*projection.Generation {
	return slices.DeleteFunc(slices.Clone(r.generations), func(g *projection.Generation) bool {
		folds, _ := g.Concerns(e.Type)
		return !folds || !g.Matches(e)
	})
}

// validate returns the reason why the schemas reject e, or nil. Like a node, it sets the version with which e is stored.
func (r *rules) validate(e *event.Event) (err error) {
	types := r.catalog.Types()
	switch {
	case e.Schema == event.BeforeSchemas:
	case e.Schema > types.Newest(e.Type):
		return fmt.Errorf("type %q has no schema %d: register it first, for example with 'cairn apply'", e.Type, e.Schema)
	case e.Erased:
	case e.Schema == 0:
		e.Schema, err = types.Choose(e)
	default:
		err = types.ValidateEvent(e, e.Schema)
	}
	if e.Schema == event.BeforeSchemas {
		e.Schema = 0
	}
	if err != nil || e.Erased || !types.NeedsUpcast(e.Type, e.Schema) {
		return err
	}
	if v := types.UpcastViolation(*e); v != nil {
		return fmt.Errorf("after its upcast: %w", v)
	}
	return nil
}
