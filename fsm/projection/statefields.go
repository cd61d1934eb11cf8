package projection

import "slices"

// StateFields is a set of top-level fields of a row. The zero value is empty.
type StateFields struct {
	names []string
	all   bool
}

// Has reports whether the set includes a field.
func (f *StateFields) Has(name string) bool { return f.all || slices.Contains(f.names, name) }

// IsEmpty reports whether the set has no field.
func (f *StateFields) IsEmpty() bool { return !f.all && len(f.names) == 0 }

// Add adds the fields that an expression reads, and reports whether one of them is new.
func (f *StateFields) Add(names []string, all bool) (grew bool) {
	grew = all && !f.all
	f.all = f.all || all
	for _, name := range names {
		if !f.Has(name) {
			f.names = append(f.names, name)
			grew = true
		}
	}
	return grew
}

// AddGuarded adds the fields that the guards of p read, and their inputs.
func (f *StateFields) AddGuarded(p *Projection) {
	for _, r := range p.code().numbered {
		for _, g := range r.guards {
			f.Add(g.holds.MembersRead("state"))
		}
	}
	f.AddInputs(p)
}

// AddInputs adds the fields from which the rules of p compute those of f, directly or in several steps.
func (f *StateFields) AddInputs(p *Projection) {
	for grew := !f.IsEmpty(); grew; {
		grew = false
		for _, r := range p.code().numbered {
			grew = f.addInputsOf(r) || grew
		}
	}
}

// addInputsOf adds the fields that rules read to change one of f, and reports whether one of them is new.
func (f *StateFields) addInputsOf(r *rules) (grew bool) {
	if r.ends != nil {
		grew = f.Add(r.ends.MembersRead("state"))
	}
	if r.when == nil {
		return grew
	}
	if r.when.Fields() == nil {
		return f.Add(r.when.MembersRead("state")) || grew
	}
	for _, entry := range r.when.Fields() {
		if f.Has(entry.Name) {
			grew = f.Add(entry.MembersRead("state")) || grew
		}
	}
	return grew
}
