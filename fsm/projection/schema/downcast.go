package schema

import (
	"encoding/json"
	"math"

	"cairn/event"
)

// down downcasts e in place to the given version of typ, undoing renames on the way, and reports whether it succeeded.
// Data that predates the first schema of typ is left unchanged.
func (g *Registry) down(e *event.Event, typ string, number uint32) bool {
	for e.Type != typ || e.Schema > number {
		switch {
		case e.Schema > g.Newest(e.Type):
			return false
		case e.Schema == 0: // version 0 of a new type name equals the last version of the old name
			older := g.older[e.Type]
			if older == "" {
				return false
			}
			e.Type = older
			e.Schema = g.Newest(older)
		default:
			var least uint32 // under a later name, all versions must be undone
			if e.Type == typ {
				least = number
			}
			if !g.stepDown(e, least) {
				return false
			}
		}
	}
	if e.Schema == 0 || e.Schema == number {
		return true
	}
	return g.Upcast(e, number) == nil && e.Schema == number // a downcast skipped past the target version
}

// stepDown converts e to an older schema version of its type and reports whether it succeeded. It goes below version
// least only if an explicit downcast targets such a version.
func (g *Registry) stepDown(e *event.Event, least uint32) bool {
	versions := g.types[e.Type]
	current := versions.steps[e.Schema-1]
	if current.DownTo() < least && current.Corrects() && versions.steps[e.Schema-2].plain(e.Data) == nil {
		// The downcast would lead past the target, and back through the upcast that this version replaces.
		direct := *e
		direct.Schema--
		if g.down(&direct, e.Type, least) {
			*e = direct
			return true
		}
	}
	if current.downcast != nil {
		downcast, err := current.downcast.get()
		if err != nil {
			return false
		}
		data, _, err := downcast.run(e, math.MaxInt)
		older := current.DownTo()
		if err != nil || older > 0 && versions.steps[older-1].plain(data) != nil {
			return false
		}
		e.Data = data
		e.Schema = older
		return true
	}
	if e.Schema == 1 && current.upcasts[0] == nil {
		e.Schema = 0
		return true
	}

	// Without a downcast, find the latest older version in which the data can be served unchanged.
	for older := e.Schema; older > least; {
		older--
		if older > 0 && versions.steps[older-1].plain(e.Data) != nil {
			continue
		}
		if g.givesAgain(e, older) {
			e.Schema = older
			return true
		}
	}
	return false
}

// givesAgain reports whether e's data can be served unchanged as version older, because upcasting it from that version
// reproduces it. The upcast may drop fields, which an older client would ignore.
func (g *Registry) givesAgain(e *event.Event, older uint32) bool {
	upcasted := *e
	upcasted.Schema = older
	_, err := g.upcastThrough(&upcasted, math.MaxInt, func(typ string, _ uint32) uint32 {
		if typ != e.Type {
			return 0
		}
		return e.Schema
	})
	if err != nil || upcasted.Type == e.Type && upcasted.Schema != e.Schema {
		return false
	}
	part, _, err := decode(upcasted.Data)
	if err != nil {
		return false
	}
	whole, _, err := decode(e.Data)
	return err == nil && contains(whole, part)
}

// contains reports whether two JSON values are equal, apart from members that part lacks.
func contains(whole, part any) bool {
	switch part := part.(type) {
	case map[string]any:
		whole, ok := whole.(map[string]any)
		if !ok {
			return false
		}
		for name, member := range part {
			counterpart, found := whole[name]
			if !found || !contains(counterpart, member) {
				return false
			}
		}
		return true
	case []any:
		whole, ok := whole.([]any)
		if !ok || len(whole) != len(part) {
			return false
		}
		for i, element := range part {
			if !contains(whole[i], element) {
				return false
			}
		}
		return true
	case json.Number:
		whole, ok := whole.(json.Number)
		return ok && event.SameContent(&event.Event{Data: []byte(whole)}, &event.Event{Data: []byte(part)})
	}
	return whole == part
}
