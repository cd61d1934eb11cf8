package projection

import (
	"errors"
	"maps"
	"slices"

	"cairn/event"
	"cairn/fsm/projection/expr"
	"cairn/fsm/projection/schema"
)

// Earlier rules ignore an event type that was introduced after them, and do not know the values that a later schema has added
// to an enum. This file finds the types for which a rollback to such rules would change what their guards see.

// Rollback describes a generation that restores earlier rules. It lists only types that change a part of the row on which one
// of the restored guards depends.
type Rollback struct {
	ReplacedPosition uint64   // where the successor of the earlier rules was last submitted
	Forgotten        []string // types that only the live rules apply
	Reverted         []string // types for which other rules, written for an earlier schema version, replace the live ones
}

// RollbackTo returns the zero value unless next restores earlier rules.
func (c *Catalog) RollbackTo(next *Generation) (r Rollback) {
	entry := c.names[next.Name]
	live := entry.live
	retired := entry.retiredAs(next.def)
	if live == nil || len(retired) == 0 {
		return r
	}
	r.ReplacedPosition = retired[0].replacedPosition
	guarded := next.guardedState()
	for _, typ := range slices.Sorted(maps.Keys(live.rules)) {
		if !live.MayMatchType(typ) || !guarded.isChangedBy(live.rules[typ], live.def.When[typ]) {
			continue
		}
		isEdited := !isSameExpression(live.def.When[typ], next.def.When[next.Listed(typ)])
		switch {
		case !next.MayMatchType(typ) || !next.rulesOf(typ).folds():
			r.Forgotten = append(r.Forgotten, typ)
		case isEdited && c.coming.Precedes(next.Receives(typ), live.Receives(typ)):
			r.Reverted = append(r.Reverted, typ)
		}
	}
	return r
}

// UnknownText returns a field that the rules of g read from the stored event e, and whose text their schema version forbids,
// or "". Numbers do not count, because rules compute with them instead of listing them.
func (c *Catalog) UnknownText(g *Generation, e *event.Event) (field string) {
	pin := g.Receives(e.Type)
	isLater := c.coming.Precedes(pin, schema.Version{Type: e.Type, Number: e.Schema})
	if !isLater || pin.Number == 0 || e.Erased || e.ContentType != "" {
		return ""
	}
	received, err := c.Upcast(g, e)
	if err != nil {
		return "" // the event stops its row, which other checks report
	}
	violation, ok := errors.AsType[*schema.Violation](c.coming.Validate(pin.Type, pin.Number, received.Data))
	data, err := expr.Parse(received.Data)
	if !ok || err != nil {
		return ""
	}
	for _, name := range g.fieldsRead(pin.Type).Names {
		value, isPresent := data.Member(name)
		isForbidden := slices.ContainsFunc(violation.Errors, func(v event.ViolationError) bool { return v.Path == "/"+name })
		if isPresent && isForbidden && value.Kind() == expr.String {
			return name
		}
	}
	return ""
}

// stateFields is a set of top-level fields of a row.
type stateFields struct {
	names map[string]bool
	all   bool
}

func (f *stateFields) has(name string) bool { return f.all || f.names[name] }

func (f *stateFields) isEmpty() bool { return !f.all && len(f.names) == 0 }

// add adds the fields that an expression reads, and reports whether one of them is new.
func (f *stateFields) add(names []string, all bool) (grew bool) {
	grew = all && !f.all || slices.ContainsFunc(names, func(name string) bool { return !f.has(name) })
	f.all = f.all || all
	for _, name := range names {
		f.names[name] = true
	}
	return grew
}

// isChangedBy reports whether rules may change one of the fields. patch is the source of r.when.
func (f *stateFields) isChangedBy(r *rules, patch string) bool {
	switch {
	case f.isEmpty():
		return false
	case r.ends != nil:
		return true
	case r.when == nil || isSameExpression(patch, "{}"):
		return false
	}
	for _, entry := range r.when.Fields() {
		if f.has(entry.Name) {
			return true
		}
	}
	return r.when.Fields() == nil
}

// guardedState returns the fields of a row that the guards read, and those from which the rules compute them.
func (p *Projection) guardedState() *stateFields {
	fields := &stateFields{names: map[string]bool{}}
	all := append(slices.Collect(maps.Values(p.rules)), p.others)
	for _, r := range all {
		for _, g := range r.guards {
			fields.add(g.holds.MembersRead("state"))
		}
	}
	for grew := !fields.isEmpty(); grew; {
		grew = false
		for _, r := range all {
			grew = fields.addInputsOf(r) || grew
		}
	}
	return fields
}

// addInputsOf adds the fields that rules read to change one of f, and reports whether one of them is new.
func (f *stateFields) addInputsOf(r *rules) (grew bool) {
	if r.ends != nil {
		grew = f.add(r.ends.MembersRead("state"))
	}
	if r.when == nil {
		return grew
	}
	if r.when.Fields() == nil {
		return f.add(r.when.MembersRead("state")) || grew
	}
	for _, entry := range r.when.Fields() {
		if f.has(entry.Name) {
			grew = f.add(entry.MembersRead("state")) || grew
		}
	}
	return grew
}
