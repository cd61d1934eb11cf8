package projection

import (
	"errors"
	"fmt"
	"slices"

	"cairn/event"
	"cairn/fsm/projection/schema"
)

// A schema with an upcast changes the data that projections receive from stored events. If it affects a projection, it is
// therefore activated in two steps. register adds it to Catalog.coming, for which new generations are built, while
// Catalog.types stays in force. activate then switches the schema and those generations at the same position. Any other
// schema is active as soon as it is registered.

// Pending is a registered schema or a staged release that is not yet active. It waits until the projections that it affects
// have been rebuilt. There is at most one at a time.
type Pending struct {
	ID      uint64                 // position of the event that registered the schema or staged the release
	Schemas []*schema.Registration // exactly one if Release is nil
	Release *Release
}

// Has reports whether a schema version is pending. It is false for nil.
func (p *Pending) Has(typ string, number uint32) bool {
	return p != nil && slices.ContainsFunc(p.Schemas, func(r *schema.Registration) bool { return r.Type == typ && r.Number == number })
}

// Converts reports whether g may fold events that a pending schema upcasts. g may be nil.
func (p *Pending) Converts(g *Generation) bool {
	return slices.ContainsFunc(p.Schemas, func(r *schema.Registration) bool { return r.Converts() && g.folds(r.Type) })
}

// Reaches is like Converts, but ignores the upcasts that g skips because its rules read no data.
func (p *Pending) Reaches(g *Generation) bool {
	return slices.ContainsFunc(p.Schemas, func(r *schema.Registration) bool {
		isIgnored := !g.IsPinned(r.Type) && g.skips(r) && !g.rulesOf(r.Type).readsData
		return r.Converts() && g.folds(r.Type) && !isIgnored
	})
}

// KeepsData reports whether no pending schema changes the data of stored events.
func (p *Pending) KeepsData() bool {
	return !slices.ContainsFunc(p.Schemas, func(r *schema.Registration) bool { return r.Converts() && !r.KeepsData() })
}

func (c *Catalog) register(body *event.SchemaRegistered, position uint64) (*Catalog, error) {
	if c.release() != nil && c.pending.Has(body.Type, body.Number) {
		return c, nil // the last event of this append activates the schema
	}
	next, err := c.withSchema(body, position)
	if err != nil {
		return nil, err
	}
	if c.pending != nil {
		return nil, event.RefuseForNow("%s is not active yet", c.pending)
	}

	r := next.newest
	name := c.losesRules(r, next.coming)
	if name != "" {
		return nil, event.Refuse("projection %s has rules for type %s, but its events would be read as type %s, which has none: "+
			"add rules for %s to the projection first, or release both together with 'cairn apply'", name, r.Type, r.Renamed, r.Renamed)
	}

	next.pending = &Pending{ID: position, Schemas: []*schema.Registration{r}}
	if !r.Converts() || !slices.ContainsFunc(c.Names(), next.isAffected) {
		next.types = next.coming
		next.pending = nil
	}
	return next, nil
}

// withSchema returns a copy of c with a schema that is not active.
func (c *Catalog) withSchema(body *event.SchemaRegistered, position uint64) (*Catalog, error) {
	if err := checkEngine(body.Engine); err != nil {
		return nil, fmt.Errorf("schema %d of type %s: %w", body.Number, body.Type, err)
	}
	r, err := schema.Restored(body)
	if err != nil {
		return nil, event.Refuse("schema %d of type %s: %v", body.Number, body.Type, err)
	}
	r.Position = position

	coming, err := c.coming.Restore(r)
	switch {
	case errors.Is(err, schema.ErrUnchanged):
		return nil, &event.Unchanged{Position: position - 1}
	case err != nil:
		return nil, event.Refuse("schema %d of type %s: %v", body.Number, body.Type, err)
	case c.schemas >= maxSchemas:
		return nil, event.Refuse("there are already %d schemas, which is the limit", maxSchemas)
	}
	if r.Continues && !c.coming.IsNew(r.Renamed) {
		return nil, event.Refuse("type %s is not a new name", r.Renamed)
	}

	next := *c
	next.coming = coming
	next.schemas++
	next.newest = r
	next.edited = position
	return &next, nil
}

// checkNewest validates the schema that was added between the catalogs before and c.
func (c *Catalog) checkNewest(before *Catalog) error {
	if err := before.coming.CheckNewest(c.coming, c.newest.Type); err != nil {
		return event.Refuse("schema %d of type %s: %v", c.newest.Number, c.newest.Type, err)
	}
	return nil
}

// losesRules returns the name of a projection that has rules for a type, but none for the new name
// that a registration gives the type. It returns "" if there is none.
func (c *Catalog) losesRules(r *schema.Registration, coming *schema.Registry) string {
	if r.Renamed == "" {
		return ""
	}
	for _, g := range c.Generations() {
		d := g.Definition().withAliases(coming)
		if d.Rules(r.Type) && !d.Rules(r.Renamed) {
			return g.Name
		}
	}
	return ""
}

// isAffected reports whether the pending schemas may change the rows of the named projection.
func (c *Catalog) isAffected(name string) bool {
	n := c.names[name]
	return c.pending.Converts(n.live) || c.pending.Converts(n.next) || c.LacksAliases(name)
}

// Pending returns the schema or release that is not yet active, or nil. lacking lists the affected projections that
// have no generation for it, and with lists the generations that will go live together with it.
func (c *Catalog) Pending() (p *Pending, lacking []string, with []*Generation) {
	if c.pending == nil {
		return nil, nil, nil
	}
	for _, name := range c.Names() {
		next := c.names[name].next
		if next != nil && c.waits(next) {
			with = append(with, next)
		} else if c.isAffected(name) {
			lacking = append(lacking, name)
		}
	}
	return c.pending, lacking, with
}

// waits reports whether a generation that is being built was defined for the pending schema or release.
func (c *Catalog) waits(g *Generation) bool {
	if c.pending == nil {
		return false
	}
	isPinned := func(r *schema.Registration) bool { return g.Schemas[r.Type] == r.Number }
	return c.release().Defines(g.Name) || slices.ContainsFunc(c.pending.Schemas, isPinned)
}

func (c *Catalog) enforceSchema(body *event.SchemaLiveKeeps, position uint64) (*Catalog, error) {
	switch {
	case c.types.Newest(body.Type) >= body.Number:
		return nil, &event.Unchanged{Position: position - 1}
	case !c.pending.Has(body.Type, body.Number) || c.release() != nil:
		return nil, event.Refuse("schema %d of type %s is not registered", body.Number, body.Type)
	}
	return c.activate(body.Keeps, body.Later, position)
}

// activate returns a copy of c in which the pending schemas and their generations are active. keeps and later are as in
// event.SchemaLiveKeeps.
func (c *Catalog) activate(keeps, later []string, position uint64) (*Catalog, error) {
	pending, lacking, waiting := c.Pending()
	for _, name := range lacking {
		if !slices.Contains(keeps, name) || c.LacksAliases(name) {
			return nil, event.Refuse("projection %s has no generation for %s", name, pending)
		}
	}

	next := *c
	next.types = c.coming
	next.pending = nil
	result := &next
	for _, g := range waiting {
		if c.names[g.Name].live == nil && slices.Contains(later, g.Name) {
			continue
		}
		live := *g
		live.Live = position
		result = result.with(g.Name, named{live: &live})
	}

	for _, name := range lacking {
		result = result.with(name, c.keepingRows(c.names[name]))
	}
	return result, nil
}

// Awaits returns the pending schema that renames its event type to name, or nil. Appends of that name must
// wait for the schema, because clients that query the old name would miss them.
func (c *Catalog) Awaits(name string) *schema.Registration {
	if c.pending == nil {
		return nil
	}
	r := c.coming.Renaming(name)
	if r != nil && c.types.Renaming(name) == nil {
		return r
	}
	return nil
}

// Coming returns all schemas, including the pending ones, which are discarded if their release is abandoned.
func (c *Catalog) Coming() *schema.Registry { return c.coming }

// Types returns the active schemas.
func (c *Catalog) Types() *schema.Registry { return c.types }
