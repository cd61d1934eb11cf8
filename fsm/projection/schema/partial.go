package schema

import (
	"bytes"
	"maps"
	"slices"
	"strings"

	"cairn/event"
	"cairn/fsm/projection/expr"
)

// An ordinary upcast needs the whole payload in a known version. Two kinds of event lack that: a wiped event retains only
// the fields that projections read, and an event from before its type's first schema may conform to no version. This file
// evaluates upcasts field by field, to find out what they would make of the fields that matter.
//
// For example, if only the field a is known, the upcast {"x": data.a, "y": data.b} yields a known x and an unknown y.
//
// Projections that pin an earlier version use the same evaluation for downcasts, because they too need only some fields.

// maxPartialSteps limits the evaluation steps of one upcast, for all its fields together.
const maxPartialSteps = 1 << 19

// Conversion is the sequence of upcasts and downcasts from one schema version to another.
type Conversion struct {
	Type string  // name of the type after the conversion
	End  Version // version of the data after the conversion
	// OnlyRenames is true if no upcast changes the data, except possibly the one that gives the type its next name.
	OnlyRenames bool
	steps       []Step // omits those that return their input
	impossible  bool   // one of the versions is unknown
}

// Step is one upcast or downcast of a Conversion. Conversions that share one have equal Steps.
type Step struct {
	expression *lazy[*upcast]
	Reversed   bool // the expression is an upcast that stands in for a missing downcast; see partialRun.reverse
}

// Steps returns the steps in order, except those that return their input. The caller must not change the result.
func (c Conversion) Steps() []Step { return c.steps }

// KeepsData reports whether every step of the conversion returns its input.
func (c Conversion) KeepsData() bool { return len(c.steps) == 0 && !c.impossible }

// Then returns the conversion that applies c and then next.
func (c Conversion) Then(next Conversion) Conversion {
	return Conversion{Type: next.Type, End: next.End, steps: slices.Concat(c.steps, next.steps), impossible: c.impossible || next.impossible}
}

// FullConversion returns the upcasts from a version to those that goal returns for each name. Data that predates a first
// schema without an upcast may or may not conform to it. If conforms is false, the conversion prefers an upcast from
// version 0 to those for version 1.
func (g *Registry) FullConversion(from Version, conforms bool, goal func(typ string) uint32) Conversion {
	return g.conversion(from.Type, from.Number, conforms, goal, func(*chain) uint32 { return 0 })
}

// Conversion is like FullConversion, but omits the schemas from before event.ClusterVersionReleases. Those never applied to
// the wiped or nonconforming events of their time, and applying them now would change existing rows.
func (g *Registry) Conversion(typ string, version uint32, conforms bool, goal func(typ string) uint32) Conversion {
	return g.conversion(typ, version, conforms, goal, (*chain).newestBeforeReleases)
}

func (g *Registry) conversion(typ string, version uint32, conforms bool, goal func(typ string) uint32, omitted func(*chain) uint32) Conversion {
	result := Conversion{Type: typ, OnlyRenames: true}
	name := typ
	for g.types[name] != nil {
		versions := g.types[name]
		last := min(goal(name), versions.newest())
		version = max(version, omitted(versions))
		if version == 0 && versions.steps[0].upcasts[0] == nil && (conforms || versions.next(0, last) == nil) {
			version = 1
		}
		followsRename := version < last
		for next := versions.next(version, last); next != nil; next = versions.next(version, last) {
			_, source := next.upcastFrom(version)
			if strings.TrimSpace(source) != "data" {
				result.steps = append(result.steps, Step{expression: next.upcasts[version]})
				result.OnlyRenames = result.OnlyRenames && name == typ && next.Renamed != ""
			}
			version = next.Number
			result.Type = name
			if next.Renamed != "" {
				result.Type = next.Renamed
			}
		}
		if versions.renamed == "" || last < versions.newest() {
			break
		}
		if !followsRename && !versions.steps[last-1].KeepsData() {
			break // the data was never converted for the new name, so that name's upcasts do not fit it
		}
		name = versions.renamed
		version = versions.entry
	}
	result.End = g.VersionOf(name, version)
	return result
}

// newestBeforeReleases returns the latest version that was registered before event.ClusterVersionReleases, or 0.
func (c *chain) newestBeforeReleases() uint32 {
	n := c.newest()
	for n > 0 && c.steps[n-1].Version >= event.ClusterVersionReleases {
		n--
	}
	return n
}

// Partial is event data of which only some top-level fields are known. A known field may be known to be absent.
type Partial struct {
	value expr.Value
	known map[string]bool // whether each of these fields is known
	rest  bool            // whether all other fields are known
}

// Whole returns complete data as a Partial. Nothing is known of invalid JSON.
func Whole(data []byte) Partial {
	value, err := expr.Parse(data)
	return Partial{value: value, rest: err == nil}
}

// Retained returns the fields that remain of a wiped payload. Those in asked were retained if they existed.
func Retained(data []byte, asked map[string]bool) Partial {
	p := Partial{value: Whole(data).value, known: map[string]bool{}}
	if p.value.Kind() != expr.Map {
		return p
	}
	maps.Copy(p.known, asked)
	for name := range p.value.Members() {
		p.known[name] = true
	}
	return p
}

// knows reports whether the named fields are known, or all fields if all is true.
func (p Partial) knows(names []string, all bool) bool {
	if all {
		return p.rest && !slices.Contains(slices.Collect(maps.Values(p.known)), false)
	}
	for _, name := range names {
		known, listed := p.known[name]
		if !known && (listed || !p.rest) {
			return false
		}
	}
	return true
}

// Select returns the canonical JSON of the named fields, or of all data if all is true. It returns nil if one of them is
// unknown.
func (p Partial) Select(names []string, all bool) []byte {
	if !p.knows(names, all) {
		return nil
	}
	selected := p.value
	if !all && (len(names) == 0 || p.value.Kind() == expr.Map) {
		fields := maps.Collect(p.value.Members())
		maps.DeleteFunc(fields, func(name string, _ expr.Value) bool { return !slices.Contains(names, name) })
		selected = mapOf(fields)
	}
	data, err := selected.AppendJSON(nil, event.MaxData)
	if err != nil {
		return nil
	}
	return data
}

// Agrees reports whether the fields that Select would return are known and equal in p and other.
func (p Partial) Agrees(other Partial, names []string, all bool) bool {
	data := p.Select(names, all)
	return data != nil && bytes.Equal(data, other.Select(names, all))
}

// Contradicts reports whether a field of other has a different value in p, as far as p is known.
func (p Partial) Contradicts(other Partial) bool {
	for name := range other.value.Members() {
		if field := []string{name}; p.knows(field, false /* all */) && !p.Agrees(other, field, false /* all */) {
			return true
		}
	}
	return false
}

func mapOf(fields map[string]expr.Value) expr.Value {
	names := slices.Sorted(maps.Keys(fields))
	values := make([]expr.Value, len(names))
	for i, name := range names {
		values[i] = fields[name]
	}
	return expr.MapOf(names, values)
}

// Apply converts data, which belongs to e, and returns the evaluation steps that it took. A field of the result is unknown
// if its expression fails, or if it reads an unknown field.
func (c Conversion) Apply(e *event.Event, data Partial) (_ Partial, took int) {
	if c.impossible {
		return Partial{}, 0
	}
	for _, s := range c.steps {
		u, err := s.expression.get()
		if err != nil {
			return Partial{}, took
		}
		run := partialRun{event: e, data: data}
		if s.Reversed {
			data = run.reverse(u.program)
		} else {
			data = run.upcast(u.program)
		}
		took += run.took
	}
	return data, took
}

// Convert is Apply for an event that has its payload. It returns data with at least the given fields, or nil if one of them
// is unknown.
func (c Conversion) Convert(e *event.Event, fields Fields) (data []byte, took int) {
	current := *e
	for len(c.steps) > 0 && !c.steps[0].Reversed {
		u, err := c.steps[0].expression.get()
		if err != nil {
			return nil, took
		}
		converted, spent, err := u.run(&current, maxPartialSteps)
		took += spent
		if err != nil {
			break // the failing entry may be one that is not needed
		}
		current.Data = converted
		c.steps = c.steps[1:]
	}
	if c.KeepsData() {
		return current.Data, took
	}
	converted, spent := c.Apply(e, Whole(current.Data))
	return converted.Select(fields.Names, fields.All), took + spent + len(current.Data)>>4
}

// partialRun evaluates one upcast for partly known data.
type partialRun struct {
	event *event.Event
	data  Partial
	took  int
}

func (r *partialRun) upcast(p *expr.Program) Partial {
	if p.Fields() == nil {
		return r.eval(p)
	}
	values := map[string]expr.Value{}
	known := map[string]bool{}
	rest := true
	if p.Edited() != nil {
		if kind := r.data.value.Kind(); kind != expr.Map && kind != expr.Null {
			return Partial{}
		}
		maps.Insert(values, r.data.value.Members())
		maps.Copy(known, r.data.known)
		rest = r.data.rest
		for _, name := range p.Edited() {
			delete(values, name)
			known[name] = true
		}
		r.took += len(values)
	}
	for _, field := range p.Fields() {
		result := r.eval(field.Program)
		known[field.Name] = result.rest
		maps.Insert(values, result.value.Members())
	}
	return Partial{value: mapOf(values), known: known, rest: rest}
}

// reverse undoes the upcast p. A field that p copies is restored from its copy. Any other field that p reads is known only if
// p reproduces the data from it, as when it supplies a default. The remaining fields stay as they are.
func (r *partialRun) reverse(p *expr.Program) Partial {
	again := r.upcast(p)
	_, readsAll := p.MembersRead("data")
	if p.Edited() != nil {
		readsAll = slices.ContainsFunc(p.Fields(), func(entry expr.Field) bool { return InputsOf(entry).All })
	}
	isOpaque := p.Fields() == nil || readsAll || p.Reads("event", "data")
	if isOpaque || r.data.value.Kind() != expr.Map {
		if again.Agrees(r.data, nil, true /* all */) {
			return r.data
		}
		return Partial{}
	}

	values := maps.Collect(r.data.value.Members())
	known := map[string]bool{}
	maps.Copy(known, r.data.known)
	for _, field := range p.Fields() {
		if field.CopyOf("data") != "" {
			delete(values, field.Name)
		} else if again.Agrees(r.data, []string{field.Name}, false /* all */) {
			continue
		}
		for _, name := range slices.DeleteFunc(InputsOf(field).Names, p.Passes) {
			known[name] = false
			delete(values, name)
		}
	}
	for _, field := range p.Fields() {
		source := field.CopyOf("data")
		hasBetterCopy := p.Passes(source) || known[source] && field.Name != source // the one with the same name counts
		if source == "" || hasBetterCopy {
			continue
		}
		known[source] = r.data.knows([]string{field.Name}, false /* all */)
		if value, ok := r.data.value.Member(field.Name); ok {
			values[source] = value
		}
	}
	r.took += (1 + len(values)) * len(p.Fields())
	return Partial{value: mapOf(values), known: known, rest: r.data.rest}
}

// eval returns the result of p, which is either entirely known or entirely unknown.
func (r *partialRun) eval(p *expr.Program) Partial {
	// These members may be wiped, or may have been changed by an earlier upcast.
	unknownMember := p.Reads("event", "data") || p.Reads("event", "meta") || p.Reads("event", "type")
	if unknownMember || !r.data.knows(p.MembersRead("data")) {
		return Partial{}
	}
	members := expr.EventMembers(r.event)
	value, took, err := p.EvalWithin(maxPartialSteps-r.took, r.data.value, expr.MapOf(expr.EventNames, members[:]))
	r.took += took
	if err != nil {
		return Partial{}
	}
	data, err := value.AppendJSON(nil, event.MaxData) // as in an ordinary upcast, this turns times into strings
	if err != nil {
		return Partial{}
	}
	r.took += len(data) >> 4
	return Whole(data)
}

// Converts reports whether readers of the latest version receive the stored event e with all upcasts applied that would
// change its data, and with a result that is valid under that version.
func (g *Registry) Converts(e *event.Event) bool {
	converted := *e
	if g.Upcast(&converted, 0) != nil {
		return false
	}
	switch {
	case e.ContentType != "":
		return true
	case converted.Schema > 0, e.Schema > 0 && g.Newest(converted.Type) == 0:
		return g.Validate(converted.Type, 0, converted.Data) == nil
	}
	missed := g.Conversion(converted.Type, 0, true /* conforms */, g.Newest)
	return missed.KeepsData()
}

// MissesUpcast reports whether the earlier schemas before convert the stored event e, but g does not.
func (g *Registry) MissesUpcast(before *Registry, e *event.Event) bool {
	return !e.Erased && !g.Converts(e) && before.Converts(e)
}

// Misreads reports whether readers of the latest version receive the stored event e without any error, although it misses
// an upcast that would change or move one of its fields.
func (g *Registry) Misreads(e *event.Event) bool {
	read := *e
	if g.Upcast(&read, 0) != nil || read.Schema > 0 || e.ContentType != "" {
		return false
	}
	missed := g.Conversion(read.Type, 0, true /* conforms */, g.Newest)
	stored := Whole(read.Data)
	var inputs []string
	for name := range stored.value.Members() {
		if missed.reads(name) {
			inputs = append(inputs, name)
		}
	}
	converted, _ := missed.Apply(&read, stored)
	return !stored.Agrees(converted, inputs, false /* all */)
}

// reads reports whether one of the upcasts may read a field.
func (c Conversion) reads(field string) bool {
	return slices.ContainsFunc(c.steps, func(s Step) bool {
		u, err := s.expression.get()
		if err == nil && u.program.Edited() != nil {
			return s.passes(field) || slices.ContainsFunc(s.Entries(), func(entry expr.Field) bool { return entry.Reads("data", field) })
		}
		return err != nil || u.program.Reads("data", field)
	})
}
