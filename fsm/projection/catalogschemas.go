package projection

import (
	"errors"
	"fmt"
	"slices"

	"cairn/event"
	"cairn/fsm/projection/schema"
)

// This file contains the catalog's handling of schemas.

// Pending is a schema that is registered but not yet active. It waits until the projections affected by its upcast have
// been rebuilt.
type Pending struct {
	Type   string
	Number uint32
	ID     uint64 // position of the event that registered the schema
}

func (c *Catalog) register(body *event.SchemaRegistered, position uint64) (*Catalog, error) {
	if err := checkEngine(body.Engine); err != nil {
		return nil, fmt.Errorf("schema %d of type %s: %w", body.Number, body.Type, err)
	}
	r, err := schema.Restored(body)
	if err != nil {
		return nil, event.Refuse("schema %d of type %s: %v", body.Number, body.Type, err)
	}
	coming, err := c.coming.Restore(r)
	switch {
	case errors.Is(err, schema.ErrUnchanged):
		return nil, &event.Unchanged{Position: position - 1}
	case err != nil:
		return nil, event.Refuse("schema %d of type %s: %v", body.Number, body.Type, err)
	case c.pending != nil:
		return nil, event.RefuseForNow("schema %d of type %s is not active yet", c.pending.Number, c.pending.Type)
	case c.schemas >= maxSchemas:
		return nil, event.Refuse("there are already %d schemas, which is the limit", maxSchemas)
	}
	if name := c.losesRules(r, coming); name != "" {
		return nil, event.Refuse("projection %s has rules for type %s, but its events would be read as type %s, which has none: add rules for %s to the projection first",
			name, r.Type, r.Renamed, r.Renamed)
	}
	if r.Continues && !c.coming.IsNew(r.Renamed) {
		return nil, event.Refuse("type %s is not a new name", r.Renamed)
	}
	next := *c
	next.coming, next.schemas, next.newest = coming, c.schemas+1, r
	if r.Converts() && len(next.folding(body.Type)) > 0 {
		next.pending = &Pending{Type: body.Type, Number: body.Number, ID: position}
	} else {
		next.types = coming
	}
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

// folding returns the names of the projections that may fold events of a type.
func (c *Catalog) folding(typ string) []string {
	return slices.DeleteFunc(c.Names(), func(name string) bool {
		n := c.names[name]
		return !n.live.folds(typ) && !n.next.folds(typ) && !c.LacksAliases(name)
	})
}

// Pending returns the schema that is registered but not yet active, or nil. lacking lists the affected projections that
// have no generation for it, and with lists the generations that will go live together with it.
func (c *Catalog) Pending() (p *Pending, lacking []string, with []*Generation) {
	if c.pending == nil {
		return nil, nil, nil
	}
	for _, name := range c.folding(c.pending.Type) {
		n := c.names[name]
		if n.next != nil && c.waits(n.next) {
			with = append(with, n.next)
		} else {
			lacking = append(lacking, name)
		}
	}
	return c.pending, lacking, with
}

// waits reports whether a generation was defined for the pending schema.
func (c *Catalog) waits(g *Generation) bool {
	return c.pending != nil && g.Schemas[c.pending.Type] == c.pending.Number
}

func (c *Catalog) enforceSchema(body *event.SchemaLiveKeeps, position uint64) (*Catalog, error) {
	p, lacking, with := c.Pending()
	switch {
	case c.types.Newest(body.Type) >= body.Number:
		return nil, &event.Unchanged{Position: position - 1}
	case p == nil || p.Type != body.Type || p.Number != body.Number:
		return nil, event.Refuse("schema %d of type %s is not registered", body.Number, body.Type)
	}
	for _, name := range lacking {
		if !slices.Contains(body.Keeps, name) || c.LacksAliases(name) {
			return nil, event.Refuse("projection %s has no generation for schema %d of type %s", name, body.Number, body.Type)
		}
	}
	next := *c
	next.types, next.pending = c.coming, nil
	result := &next
	for _, g := range with {
		if c.names[g.Name].live == nil && slices.Contains(body.Later, g.Name) {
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

// Awaits returns the pending schema if it renames its event type to name, and nil otherwise. Appends of that name must
// wait for the schema, because clients that query the old name would miss them.
func (c *Catalog) Awaits(name string) *Pending {
	if c.pending == nil {
		return nil
	}
	if r := c.coming.Registration(c.pending.Type, c.pending.Number); !r.Continues || r.Renamed != name {
		return nil
	}
	return c.pending
}

// Coming returns all registered schemas, including the pending one.
func (c *Catalog) Coming() *schema.Registry { return c.coming }

// Types returns the active schemas.
func (c *Catalog) Types() *schema.Registry { return c.types }
