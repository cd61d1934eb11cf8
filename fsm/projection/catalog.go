package projection

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"cairn/event"
	"cairn/fsm/projection/schema"
)

const (
	// maxProjections is how many projections a log may have at the same time.
	maxProjections = 128
	// maxSchemas is how many schemas all types together may have. Schemas can't be deleted.
	maxSchemas = 4096
)

// Catalog holds all projections with their generations (builds), and the schemas of all event types. It is derived from
// the '$projections', '$types' and '$erasures' streams and the set of deleted events. It is immutable and safe for
// concurrent use: With returns an updated copy.
//
// A new definition does not replace the old one immediately. It starts a generation that is built beside the live one:
//
//	event                live  next
//	defined at 10        -     10
//	generation 10 live   10    -
//	defined again at 50  10    50
//	generation 50 live   50    -
type Catalog struct {
	names       map[string]named
	guarding    []*Generation // live generations with guards, sorted by name
	types       *schema.Registry
	coming      *schema.Registry     // the active schemas plus the pending ones
	pending     *Pending             // schema or release that is not yet active, or nil
	schemas     int                  // number of schemas of all types
	newest      *schema.Registration // the schema that was added last
	neededUntil uint64               // position of the last event that retired a generation built from since-erased payloads
	changed     *activation          // the last schema activation, or nil
	deleted     deletedEvents        // events of deleted streams
	ended       *EndedRelease        // the last release that was activated or abandoned, or nil
	edited      uint64               // see Edited
	resumable   []*Generation        // the result of Borrowed when the last release was abandoned
}

// named is the catalog entry of one projection. It has a live generation, one that is being built (next), or both.
type named struct {
	live, next *Generation
	erased     uint64          // position of the latest erasure that may affect the projection's rows
	redefined  uint64          // position at which the live rules took effect
	retired    *[]RetiredRules // the definitions that were live before, newest first; Apply does not depend on them
	hadEdition bool            // the live definition has no edition, but an earlier one had; see UnderEdition
}

// newest returns the generation that was defined last, or nil.
func (n named) newest() *Generation {
	if n.next != nil {
		return n.next
	}
	return n.live
}

// Generation is one build of a projection. Each new definition or rebuild starts a generation, which goes live once it
// has caught up with the log.
type Generation struct {
	*Projection
	ID      uint64            // position of the event that defined the generation
	Defined uint64            // ID of the first generation with this definition; differs from ID after a rebuild
	Name    string            // name of the projection
	Engine  int               // version of the expression engine
	Schemas map[string]uint32 // schema version, by event type, to which events are upcast unless the definition pins one
	Live    uint64            // position of the event that made the generation live; 0 while it is being built
	Version uint32            // cluster version that fixes the evaluation rules; 0 before event.ClusterVersionStranded

	// Unseen holds the events that were deleted before the generation was defined, which it skips. A rebuild of an
	// unchanged definition, or one with other indexes, inherits the previous generation's set, so that totals still
	// include events deleted in between. So does a definition with event.ProjectionDefined.KeepsDeleted.
	deletedEvents
	firstSchemas map[string]uint32 // Schemas of the first of the consecutive generations with these rules
	firstVersion uint32            // Version of that generation

	Withdrawn *Withdrawn // a later definition that was rolled back, or nil

	// Refolds is the position of the newest erasure that the generation applies to the records of its predecessor
	// (fold.Refold). It is 0 if the generation is built from the whole log, or changes only guards.
	Refolds uint64
	origin  uint64 // see Origin; 0 if the generation is built from the whole log
}

// Withdrawn records a definition that could not go live while an erasure or a schema was waiting for it, and was
// therefore rolled back to the live definition.
type Withdrawn struct {
	Generation uint64 // position of the definition
	BlockedBy  uint64 // position of the event that prevented the definition from going live
}

// NewCatalog returns the catalog of a log without projections and schemas.
func NewCatalog() *Catalog {
	return &Catalog{names: map[string]named{}, types: schema.Empty(), coming: schema.Empty()}
}

// With returns a copy of c with a '$projections', '$types' or '$erasures' event applied. The event's position must be
// set. An *event.Refusal or *event.Unchanged error is the same on every node. Any other error means that this binary
// cannot interpret the event.
func (c *Catalog) With(e *event.Event) (*Catalog, error) { return c.withEvent(e, true /* compiles */) }

// Replay is With for an event that is already in the log. It compiles a definition only if the catalog needs its expressions,
// which is rare, so replaced definitions cost little. Call Compile after the last event.
func (c *Catalog) Replay(e *event.Event) (*Catalog, error) {
	return c.withEvent(e, false /* compiles */)
}

// Compile compiles the current definitions, if Replay has not.
func (c *Catalog) Compile() error {
	for _, g := range c.Generations() {
		if _, err := g.compile(); err != nil {
			return fmt.Errorf("compile projection %s: %w", g.Name, err)
		}
	}
	return nil
}

func (c *Catalog) withEvent(e *event.Event, compiles bool) (*Catalog, error) {
	next, err := c.apply(e, compiles)
	if err != nil {
		return next, err
	}
	if next.ErasuresAppliedBefore() > c.ErasuresAppliedBefore() {
		changed := *next
		changed.neededUntil = e.Position
		next = &changed
	}
	if next.types != c.types {
		changed := *next
		changed.changed = c.activated(next, e.Position)
		next = &changed
	}
	return next, nil
}

func (c *Catalog) apply(e *event.Event, compiles bool) (*Catalog, error) {
	switch {
	case e.Stream == event.StreamProjections && e.Type == event.TypeProjectionDefined:
		return withBody(c, e, func(c *Catalog, body *event.ProjectionDefined, position uint64) (*Catalog, error) {
			return c.define(body, position, compiles)
		})
	case e.Stream == event.StreamProjections && e.Type == event.TypeProjectionLive:
		return withBody(c, e, (*Catalog).enforce)
	case e.Stream == event.StreamProjections && e.Type == event.TypeProjectionDeleted:
		return withBody(c, e, (*Catalog).remove)
	case e.Stream == event.StreamTypes && e.Type == event.TypeSchemaRegistered:
		return withBody(c, e, (*Catalog).register)
	case e.Stream == event.StreamTypes && e.Type == event.TypeSchemaLive:
		return withBody(c, e, (*Catalog).enforceSchema)
	case e.Stream == event.StreamTypes && e.Type == event.TypeReleaseStaged:
		return withBody(c, e, (*Catalog).stage)
	case e.Stream == event.StreamTypes && e.Type == event.TypeSchemaStaged:
		return withBody(c, e, (*Catalog).stageSchema)
	case e.Stream == event.StreamTypes && e.Type == event.TypeReleaseLive:
		return withBody(c, e, (*Catalog).enforceRelease)
	case e.Stream == event.StreamTypes && e.Type == event.TypeReleaseAbandoned:
		return withBody(c, e, (*Catalog).abandon)
	case event.IsErasure(e):
		return withBody(c, e, (*Catalog).erase)
	case e.Stream == event.StreamErasures && e.Type == event.TypeErasuresReleased:
		return c, nil
	}
	return nil, fmt.Errorf("unknown event of stream %s and type %q: start a newer cairn-node: %w", e.Stream, e.Type, event.ErrMalformed)
}

func withBody[B any](c *Catalog, e *event.Event, apply func(*Catalog, *B, uint64) (*Catalog, error)) (*Catalog, error) {
	var body B
	if err := json.Unmarshal(e.Data, &body); err != nil {
		return nil, fmt.Errorf("%s of %s: %w", e.Type, e.Stream, err)
	}
	return apply(c, &body, e.Position)
}

// define starts a generation for a new definition or a rebuild. It replaces the one that is being built, if any.
func (c *Catalog) define(body *event.ProjectionDefined, position uint64, compiles bool) (*Catalog, error) {
	if err := checkEngine(body.Engine); err != nil {
		return nil, fmt.Errorf("projection %s: %w", body.Name, err)
	}
	entry, known := c.names[body.Name]
	g, err := entry.newGeneration(body, compiles)
	if err != nil {
		return nil, event.Refuse("projection %s: %v", body.Name, err)
	}

	if g.position == 0 { // otherwise an existing generation shares the source
		g.position = position
	}
	c.Inherit(g, body.KeepsDeleted)
	g.ID = position
	newest := entry.newest()
	sameDefinition := c.Defines(g.Definition())
	g.Defined = cmp.Or(body.Resumes, position)
	if sameDefinition && newest.Engine == g.Engine {
		g.Defined = newest.Defined
	}

	resumed := slices.IndexFunc(c.resumable, func(old *Generation) bool { return old.Defined == body.Resumes })
	if resumed >= 0 {
		g.deletedEvents = c.resumable[resumed].deletedEvents
	}
	if body.DropsDeleted {
		g.deletedEvents = c.deleted
	} else if sameDefinition && body.BlockedBy == 0 && (newest.Withdrawn == nil || body.Replaces > 0) {
		// A newer cluster version justifies a rebuild only if the projection's event types have schemas.
		rulesAreCurrent := newest.Engine >= g.Engine && (newest.Version >= g.Version || len(g.Schemas) == 0)
		if rulesAreCurrent && !c.outdated(newest) {
			return nil, &event.Unchanged{Position: newest.ID}
		}
	}
	if !sameDefinition && c.release().Defines(body.Name) {
		return nil, event.RefuseForNow("projection %s belongs to %s, which is not active yet", body.Name, c.pending)
	}

	if !sameDefinition && body.Replaces == 0 && body.Resumes == 0 {
		if err := c.checkPinsOf(g.def, body.Release > 0); err != nil {
			return nil, err
		}
	}
	isFromClient := !sameDefinition && body.Release == 0 && body.Replaces == 0
	if isFromClient && c.dependsOnRelease(g) {
		return nil, event.RefuseForNow("projection %s reads data that %s converts, which is not active yet", body.Name, c.pending)
	}
	if body.Replaces > 0 {
		if newest == nil || newest.ID != body.Replaces {
			return nil, event.RefuseForNow("projection %s was changed at the same time", body.Name)
		}
		g.Withdrawn = newest.Withdrawn
		if body.BlockedBy > 0 && !(sameDefinition && newest.Engine == g.Engine) {
			g.Withdrawn = &Withdrawn{Generation: newest.ID, BlockedBy: body.BlockedBy}
		}
	}
	if !known && len(c.names) >= maxProjections {
		return nil, event.Refuse("there are already %d projections, which is the limit: delete one first", maxProjections)
	}
	if !maps.Equal(g.Schemas, c.Pins(g.Projection)) {
		return nil, event.RefuseForNow("a schema was registered at the same time")
	}
	if body.Refolds > 0 {
		// With guards, Apply does the work, so the proposing node must have estimated all of it.
		unestimated := g.Guarding() && body.Refolds != entry.erased
		if !sameDefinition || !c.MayRefold(newest) || newest.Engine != g.Engine || unestimated {
			return nil, event.RefuseForNow("projection %s was changed at the same time", body.Name)
		}
		g.Refolds = entry.erased
		g.origin = newest.Origin()
	} else if c.changesOnlyGuards(entry.live, g) {
		g.origin = entry.live.Origin()
	}

	next := c.with(body.Name, named{live: entry.live, next: g})
	if !sameDefinition || body.Release > 0 {
		next.edited = position
	}
	if body.Release > 0 {
		if err := c.checkEnd(body.Release, false /* abandons */); err != nil {
			return nil, err
		}
		next.pending = c.pending.withMember(body.Name, entry.next)
	}
	return next, nil
}

// NewGeneration compiles the definition in a ProjectionDefined. It does not set the ID.
func NewGeneration(body *event.ProjectionDefined) (*Generation, error) {
	return named{}.newGeneration(body, true /* compiles */)
}

func (n named) newGeneration(body *event.ProjectionDefined, compiles bool) (*Generation, error) {
	s, err := n.sourceOf(body)
	if err == nil && compiles {
		_, err = s.compile()
	}
	if err != nil {
		return nil, err
	}
	return &Generation{Projection: newProjection(s), Name: body.Name, Engine: body.Engine, Schemas: body.Schemas, Version: body.Version}, nil
}

// sourceOf parses the definition in body, unless it repeats that of an existing generation, as it does after each erasure.
func (n named) sourceOf(body *event.ProjectionDefined) (*source, error) {
	for _, g := range []*Generation{n.next, n.live} {
		if g != nil && g.engine == body.Engine && bytes.Equal(g.text, body.Definition) {
			return g.source, nil
		}
	}
	d, err := ParseDefinition(body.Name, body.Definition)
	if err != nil {
		return nil, err
	}
	return newSource(d, body.Engine, body.Definition)
}

// Defines reports whether a projection already has this definition.
func (c *Catalog) Defines(d *Definition) bool {
	newest := c.names[d.Name].newest()
	return newest != nil && (newest.def == d || bytes.Equal(newest.def.Canonical(), d.Canonical()))
}

// Repeats reports whether e redefines a projection with its current definition.
func (c *Catalog) Repeats(e *event.Event) bool {
	var body event.ProjectionDefined
	if err := json.Unmarshal(e.Data, &body); err != nil {
		return false
	}
	d, err := ParseDefinition(body.Name, body.Definition)
	return err == nil && c.Defines(d)
}

// Continues reports whether g is the given generation, or may be a later build of its definition. It is false for nil.
func (g *Generation) Continues(generation uint64) bool {
	return g != nil && g.Defined <= generation && generation <= g.ID
}

// Successor returns the generation that stands for the one which body has started at a position, or nil if that was replaced. It is a
// build of the same definition, or else the live generation if that has had the definition ever since. The numbers alone do not show
// this, because an abandoned release drops the builds that would only reproduce the live rows.
func (c *Catalog) Successor(body *event.ProjectionDefined, position uint64) (*Generation, error) {
	d, err := ParseDefinition(body.Name, body.Definition)
	if err != nil {
		return nil, err
	}
	matches := func(g *Generation) bool {
		return g != nil && g.Defined <= position && g.Engine == body.Engine && bytes.Equal(g.def.Canonical(), d.Canonical())
	}
	live, next := c.Find(body.Name)
	switch {
	case matches(live) && (position <= live.ID || !matches(next)):
		return live, nil
	case matches(next):
		return next, nil
	}
	return nil, nil
}

// Newest returns the generation of a projection that was defined last, or nil.
func (c *Catalog) Newest(name string) *Generation { return c.names[name].newest() }

// Pins returns the schema version, by event type, to which a generation of p defined now would upcast events. That is
// the latest version, even if pending, of each type that p may match and of the types to which those were renamed.
func (c *Catalog) Pins(p *Projection) map[string]uint32 {
	p = c.WithAliases(p)
	pins := make(map[string]uint32)
	for _, t := range c.coming.Types() {
		if !p.MayMatchType(t) {
			continue
		}
		for t != "" && pins[t] == 0 { // follow the chain of renames
			pins[t] = c.coming.Newest(t)
			t, _ = c.coming.Renamed(t)
		}
	}
	if len(pins) == 0 {
		return nil
	}
	return pins
}

// folds reports whether a generation may fold events of a type, or of one that was renamed to it.
// It is false for nil.
func (g *Generation) folds(typ string) bool {
	if g == nil {
		return false
	}
	_, renamed := g.Schemas[typ]
	return renamed || g.MayMatchType(typ)
}

// enforce makes the generation that is being built live, in place of the previous one.
func (c *Catalog) enforce(body *event.ProjectionLive, position uint64) (*Catalog, error) {
	entry := c.names[body.Name]
	switch {
	case entry.live != nil && entry.live.ID == body.Generation:
		return nil, &event.Unchanged{Position: entry.live.Live}
	case entry.next == nil || entry.next.ID != body.Generation:
		return nil, event.Refuse("projection %s is not building a generation %d", body.Name, body.Generation)
	case c.waits(entry.next):
		return nil, event.Refuse("generation %d of projection %s goes live together with %s", body.Generation, body.Name, c.pending)
	}
	g := *entry.next
	g.Live = position
	return c.with(body.Name, named{live: &g}), nil
}

func (c *Catalog) remove(body *event.ProjectionDeleted, position uint64) (*Catalog, error) {
	if _, ok := c.names[body.Name]; !ok {
		return nil, event.Refuse("there is no projection %s", body.Name)
	}
	if c.release().Defines(body.Name) {
		return nil, event.RefuseForNow("projection %s belongs to %s, which is not active yet", body.Name, c.pending)
	}
	next := c.with(body.Name, named{})
	next.edited = position
	return next, nil
}

// CheckEvent performs the validation of a '$projections' or '$types' event that does not depend on the catalog. The
// leader calls it before proposing an event from another node.
func CheckEvent(e *event.Event) error {
	var body struct {
		Engine *int `json:"engine"`
	}
	if err := json.Unmarshal(e.Data, &body); err != nil {
		return fmt.Errorf("%s of %s: %w", e.Type, e.Stream, err)
	}
	if body.Engine == nil {
		return nil
	}
	return checkEngine(*body.Engine)
}

// outdated reports whether rebuilding g could produce different rows, because events were erased or a schema with an
// upcast was added after g was defined.
func (c *Catalog) outdated(g *Generation) bool {
	if c.HasErased(g) {
		return true
	}
	for typ, number := range c.Pins(g.Projection) {
		for n := g.Schemas[typ] + 1; n <= number; n++ {
			if r := c.coming.Registration(typ, n); r != nil && r.Converts() {
				return true
			}
		}
	}
	return false
}

// with returns a copy of c with one projection's entry replaced. A zero n removes the projection.
func (c *Catalog) with(name string, n named) *Catalog {
	if n != (named{}) {
		n.erased = max(n.erased, c.names[name].erased)
		n.redefined = c.names[name].redefinedWith(n.live)
		n.retired = c.names[name].retiredWith(n.live)
		n.hadEdition = c.names[name].hadEditionWith(n.live)
	}
	next := new(*c)
	next.names = maps.Clone(c.names)
	next.names[name] = n
	if n == (named{}) {
		delete(next.names, name)
	}
	next.guarding = slices.DeleteFunc(slices.Clone(c.guarding), func(g *Generation) bool { return g.Name == name })
	if n.live != nil && n.live.Guarding() {
		next.guarding = append(next.guarding, n.live)
		slices.SortFunc(next.guarding, func(a, b *Generation) int { return cmp.Compare(a.Name, b.Name) })
	}
	return next
}

// Names returns the names of all projections, sorted.
func (c *Catalog) Names() []string { return slices.Sorted(maps.Keys(c.names)) }

// Find returns a projection's live generation and the one that is being built. Either may be nil.
func (c *Catalog) Find(name string) (live, next *Generation) {
	n := c.names[name]
	return n.live, n.next
}

// Generations returns all generations, sorted by projection name, with each projection's live generation first.
func (c *Catalog) Generations() []*Generation {
	var all []*Generation
	for _, name := range c.Names() {
		for _, g := range []*Generation{c.names[name].live, c.names[name].next} {
			if g != nil {
				all = append(all, g)
			}
		}
	}
	return all
}

// Complete reports whether every schema is active, every generation is live, and no projection needs a rebuild after an
// erasure.
func (c *Catalog) Complete() bool {
	return c.pending == nil && !slices.ContainsFunc(c.Generations(), func(g *Generation) bool { return g.Live == 0 || c.HasErased(g) })
}

// Guarding returns the live generations that have guards (invariants enforced at append time), sorted by name.
func (c *Catalog) Guarding() []*Generation { return c.guarding }

// WentLive returns the generations with guards that the event at position made live.
func (c *Catalog) WentLive(position uint64) []*Generation {
	return slices.DeleteFunc(slices.Clone(c.guarding), func(g *Generation) bool { return g.Live != position })
}

// MayMatchType reports whether an event of a type can match.
func (p *Projection) MayMatchType(typ string) bool { return p.match.mayMatchType(typ) }
