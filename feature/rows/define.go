package rows

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/access"
	"cairn/fsm/fold"
	"cairn/fsm/projection"
	"cairn/fsm/projection/schema"
	"cairn/internal/watchdog"
)

// DefineCommand returns the command that defines a projection. It uses the schemas known here, and
// the newest expression engine that all nodes have. If the definition is not valid, the error is a
// *projection.Error.
func DefineCommand(m fsm.Reader, name string, body []byte) (event.Command, error) {
	defined, err := Definition(m, name, body)
	if err != nil {
		return event.Command{}, err
	}
	return event.SystemCommand(event.StreamProjections, event.TypeProjectionDefined, defined)
}

// Definition returns the payload of the event in DefineCommand.
func Definition(m fsm.Reader, name string, body []byte) (event.ProjectionDefined, error) {
	d, err := m.Catalog().Parse(name, body)
	if err != nil {
		return event.ProjectionDefined{}, err
	}
	err = cmp.Or(d.CheckVersion(m.ClusterVersion()), m.Catalog().CheckNames(d), m.Catalog().CheckTotal(d))
	if err != nil {
		return event.ProjectionDefined{}, err
	}
	engine, version := m.Catalog().RulesFor(d, m.ClusterVersion())
	return withDefinition(m, d, event.ProjectionDefined{Engine: engine, Version: version})
}

// ErrNoGeneration means that no generation of a projection has started at a position.
var ErrNoGeneration = errors.New("the projection has never had this generation")

// Successor is like projection.Catalog.Successor, but reads the generation's definition from the log if it has left the catalog.
func Successor(m fsm.Reader, c *projection.Catalog, name string, generation uint64) (*projection.Generation, error) {
	live, next := c.Find(name)
	for _, g := range []*projection.Generation{live, next} {
		if g != nil && g.ID == generation {
			return g, nil
		}
	}

	v := m.View(0)
	defer v.Close()
	if generation == 0 || generation > v.Position() {
		return nil, ErrNoGeneration
	}
	e, err := v.Stored(generation)
	if err != nil {
		return nil, fmt.Errorf("read the definition at position %d: %w", generation, err)
	}
	var body event.ProjectionDefined
	isDefinition := e.Stream == event.StreamProjections && e.Type == event.TypeProjectionDefined && json.Unmarshal(e.Data, &body) == nil
	if !isDefinition || body.Name != name {
		return nil, ErrNoGeneration
	}
	return c.Successor(&body, generation)
}

// RedefineCommand returns the command that defines a projection again with the same definition, and
// with the schemas known here. g is its newest generation.
func RedefineCommand(m fsm.Reader, g *projection.Generation) (event.Command, error) {
	body := event.ProjectionDefined{Engine: g.Engine, Version: m.ClusterVersion()}
	if m.ClusterVersion() >= event.ClusterVersionReplaces {
		body.Replaces = g.ID
	}
	return defineCommand(m, g.Definition(), body)
}

// EraseCommand returns the command that replaces the live generation g with one that lacks the erased events. If possible,
// the new generation recomputes only the affected rows.
func EraseCommand(ctx context.Context, m fsm.Reader, c *projection.Catalog, g *projection.Generation) (event.Command, error) {
	if m.ClusterVersion() < event.ClusterVersionRefolds || !c.MayRefold(g) {
		return RedefineCommand(m, g)
	}
	v := m.View(0)
	defer v.Close()
	body := event.ProjectionDefined{Engine: g.Engine, Version: m.ClusterVersion(), Replaces: g.ID}
	history := v.RowHistory(c, g, v.Position(), func() error { return watchdog.Check(ctx) })
	onlyAffectedRows, err := history.WorthRefolding(c.Erased(g.Name), m.ClusterVersion())
	if err != nil {
		return event.Command{}, err
	}
	if onlyAffectedRows {
		body.Refolds = c.Erased(g.Name)
	}
	return defineCommand(m, g.Definition(), body)
}

// WithdrawCommand returns the command that replaces a blocked generation with an exact copy of the active definition.
func WithdrawCommand(m fsm.Reader, live, blocked *projection.Generation, by *fold.BlockedError) (event.Command, error) {
	return defineCommand(m, live.Definition(), event.ProjectionDefined{
		Engine: live.Engine, Version: live.Version, Replaces: blocked.ID, BlockedBy: by.Position,
	})
}

func defineCommand(m fsm.Reader, d *projection.Definition, body event.ProjectionDefined) (event.Command, error) {
	body, err := withDefinition(m, d, body)
	if err != nil {
		return event.Command{}, err
	}
	return event.SystemCommand(event.StreamProjections, event.TypeProjectionDefined, body)
}

// withDefinition fills in the definition and its schemas.
func withDefinition(m fsm.Reader, d *projection.Definition, body event.ProjectionDefined) (event.ProjectionDefined, error) {
	p, err := projection.Compile(d, body.Engine)
	if err != nil {
		return body, err
	}
	if body.Version < event.ClusterVersionStranded {
		body.Version = 0
	}
	body.Name = d.Name
	body.Definition = json.RawMessage(d.Canonical())
	body.Schemas = m.Catalog().Pins(p)
	return body, nil
}

// LiveCommand returns the command that activates a projection generation. built is the position to which the voters
// have built it.
func LiveCommand(g *projection.Generation, built uint64) (event.Command, error) {
	return event.SystemCommand(event.StreamProjections, event.TypeProjectionLive, event.ProjectionLive{
		Name: g.Name, Generation: g.ID, Built: built,
	})
}

// SchemaLiveCommand returns the command that activates a pending schema or release, and the generations built for it. keeps lists
// the projections that need no rebuild, because the upcast changes none of their events up to position built (see
// UpcastAffects). later lists new projections that are not activated with the schema.
func SchemaLiveCommand(p *projection.Pending, built uint64, keeps, later []string) (event.Command, error) {
	if p.Release != nil {
		return event.SystemCommand(event.StreamTypes, event.TypeReleaseLive, event.ReleaseLive{Release: p.ID, Built: built, Keeps: keeps, Later: later})
	}
	return event.SystemCommand(event.StreamTypes, event.TypeSchemaLive, event.SchemaLiveKeeps{
		SchemaLive: event.SchemaLive{Type: p.Schemas[0].Type, Number: p.Schemas[0].Number, Built: built}, Keeps: keeps, Later: later,
	})
}

// A schema may rename its event type. If no event has used the new name, clients that read the old name also receive
// the new events, as a later schema version. All nodes must therefore agree on whether the name was used.

// PrepareSchema sets the fields of a schema registration that depend on the log: the expression engine, the rules
// version, and whether the new name continues the old type.
func PrepareSchema(m fsm.Reader, r *schema.Registration) error {
	version := m.ClusterVersion()
	r.Engine = projection.EngineAt(version)
	r.Version = projection.SchemaVersionAt(version)
	r.Continues = false
	if r.Renamed == "" || version < event.ClusterVersionForms || !m.Catalog().Coming().IsNew(r.Renamed) {
		return nil
	}
	v := m.View(0).WithDeleted() // projections may have folded deleted events
	defer v.Close()
	used, err := v.HasType(r.Renamed)
	r.Continues = !used
	return err
}

// MayRead reports whether c may read the named projection as it is defined in catalog.
func MayRead(catalog *projection.Catalog, c *access.Caller, name string) bool {
	if c.MayReadProjection(name) {
		return true
	}
	live, next := catalog.Find(name)
	lacksPermission := func(g *projection.Generation) bool {
		return g != nil && c.MissingToRead(g.Definition().Match.Reach()) != ""
	}
	exists := live != nil || next != nil
	return c.MayDefine(name) && exists && !lacksPermission(live) && !lacksPermission(next)
}
