package projection

import (
	"maps"
	"slices"
)

// Earlier rules ignore an event type that was introduced after them. This file finds the types for which a rollback to such
// rules would change what their guards see.

// ForgottenTypes applies to a generation that restores earlier rules. It returns the types that next would ignore, although
// the live rules let them change a part of the row on which a guard of next depends. replacedPosition is where the successor
// of the earlier rules was last submitted.
func (c *Catalog) ForgottenTypes(next *Generation) (types []string, replacedPosition uint64) {
	entry := c.names[next.Name]
	retired := entry.retiredAs(next.def)
	if entry.live == nil || len(retired) == 0 {
		return nil, 0
	}
	guarded := next.guardedState()
	for _, typ := range slices.Sorted(maps.Keys(entry.live.rules)) {
		isKept := next.MayMatchType(typ) && next.rulesOf(typ).folds()
		if !isKept && entry.live.MayMatchType(typ) && guarded.isChangedBy(entry.live.rules[typ], entry.live.def.When[typ]) {
			types = append(types, typ)
		}
	}
	return types, retired[0].replacedPosition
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
