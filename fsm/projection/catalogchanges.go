package projection

import (
	"fmt"
	"hash/fnv"
	"maps"
	"slices"

	"cairn/fsm/projection/expr"
)

// This file records when the catalog changed how existing events and rows are read.

// activation is an entry in the immutable list of schema activations, newest first.
type activation struct {
	position uint64
	typ      string
	older    *activation
}

// activated returns the list of activations after the event at position has changed the active schemas from those of c
// to those of next.
func (c *Catalog) activated(next *Catalog, position uint64) *activation {
	if c.pending == nil { // no other schema is accepted while one is pending
		return &activation{position: position, typ: next.newest.Type, older: c.changed}
	}
	list := c.changed
	for _, r := range c.pending.Schemas {
		list = &activation{position: position, typ: r.Type, older: list}
	}
	return list
}

// Changed returns the position of the last event that activated a schema. A query evaluated before it may have matched
// different events, because a schema can rename an event type.
func (c *Catalog) Changed() uint64 {
	if c.changed == nil {
		return 0
	}
	return c.changed.position
}

// TypesChangedAfter returns the stored event types that may be read differently because of a schema that was activated
// after position. It includes all names of a renamed type.
func (c *Catalog) TypesChangedAfter(position uint64) []string {
	if c.Changed() <= position {
		return nil
	}
	changed := map[string]bool{}
	for a := c.changed; a != nil && a.position > position; a = a.older {
		changed[c.types.Current(a.typ)] = true
	}
	for _, typ := range c.types.Types() {
		if changed[c.types.Current(typ)] {
			changed[typ] = true
		}
	}
	return slices.Sorted(maps.Keys(changed))
}

// RedefinedAfter reports whether a projection has no live generation, or got its current rules after position. A rebuild
// for an erasure or a schema does not count, because it changes only the rows of the affected events. Neither does a
// change of the indexes.
func (c *Catalog) RedefinedAfter(name string, position uint64) bool {
	n := c.names[name]
	return n.live == nil || n.redefined > position
}

// RulesID identifies the rules and schema versions with which a live generation computes its rows. A rebuild for an erasure
// or an index keeps it, so pages with the same RulesID belong together.
func (c *Catalog) RulesID(live *Generation) string {
	digest := fnv.New64a()
	for _, typ := range slices.Sorted(maps.Keys(live.Schemas)) {
		fmt.Fprintf(digest, "%s%d", expr.Quote(typ), live.Schemas[typ])
	}
	return fmt.Sprintf("%d-%x", c.names[live.Name].redefined, digest.Sum64())
}

// redefinedWith returns the value of n.redefined once live, which may be nil, has replaced n.live.
func (n named) redefinedWith(live *Generation) uint64 {
	if live == nil || sameRules(n.live, live) {
		return n.redefined
	}
	return live.Live
}

// sameRules reports whether two generations compute the same rows from the same events. a may be nil.
func sameRules(a, b *Generation) bool {
	if a == nil || a == b {
		return a == b
	}
	return a.Engine == b.Engine && a.UnseenThrough == b.UnseenThrough && a.Definition().SameRows(b.Definition())
}
