package namecheck

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"cel.dev/cel-go/common/ast"

	"cairn/fsm/projection/schema"
)

// anyType is the key of the rules for all other event types. It also stands for the types that a definition does not name.
const anyType = "*"

// rule is one expression of a projection.
type rule struct {
	member string // key, when, ends, parts or guards
	typ    string // the event type under which it is listed, or anyType
	place  string
	tree   ast.Expr
	types  []string // the event types for which it is evaluated
}

// projectionChecker holds the state of the checks of one projection.
type projectionChecker struct {
	*checker
	Projection
	rules     []*rule
	parts     map[string]ast.Expr // by event type
	state     shape
	stepsLeft int
}

func (c *checker) checkProjection(definition Projection) {
	p := &projectionChecker{checker: c, Projection: definition, parts: map[string]ast.Expr{}, state: unknown, stepsLeft: maxSteps}
	p.parseRules()
	p.assignTypes()
	p.state = p.writtenState()
	for _, r := range p.rules {
		p.checkEventFields(r)
		p.checkStateFields(r)
	}
	p.checkIndexes()
}

func (p *projectionChecker) expressionsOf(member string) map[string]string {
	return map[string]map[string]string{"parts": p.Parts, "when": p.When, "ends": p.Ends}[member]
}

func (p *projectionChecker) parseRules() {
	add := func(member, typ, place, source string) {
		r := &rule{member: member, typ: typ, place: place, tree: parse(source, "event", "state", "part")}
		p.rules = append(p.rules, r)
		if member == "parts" {
			p.parts[typ] = r.tree
		}
	}
	p.addTypeList("match.types", p.Match.Types)
	add("key", anyType, "key", p.Key)
	for _, member := range []string{"when", "parts", "ends"} {
		expressions := p.expressionsOf(member)
		types := slices.Sorted(maps.Keys(expressions))
		p.addTypeList(member, types)
		for _, typ := range types {
			add(member, typ, member+"."+typ, expressions[typ])
		}
	}
	guarded := slices.Sorted(maps.Keys(p.Guards))
	p.addTypeList("guards", guarded)
	for _, typ := range guarded {
		for i, g := range p.Guards[typ] {
			add("guards", typ, fmt.Sprintf("guards.%s[%d].rule", typ, i), g.Rule)
		}
	}
}

func (p *projectionChecker) addTypeList(place string, types []string) {
	p.typeLists = append(p.typeLists, TypeList{Source: p.Source, Place: place, Types: types})
}

// assignTypes determines the event types of each rule. Without match.types, they are those that the definition names.
func (p *projectionChecker) assignTypes() {
	var named []string
	for _, r := range p.rules {
		w, _ := p.walk(r, anyType)
		p.addTypeList(r.place, w.typeNames)
		named = append(named, w.typeNames...)
		if r.member != "key" {
			named = append(named, r.typ)
		}
	}
	slices.Sort(named)
	named = slices.Compact(named)
	if p.Match.Types != nil {
		named = p.Match.Types
	}
	for _, r := range p.rules {
		r.types = []string{r.typ}
		if r.typ == anyType {
			r.types = p.withoutOwnRule(r.member, named)
		}
	}
}

// withoutOwnRule returns the types that have no entry in a member of the definition, under any of their names.
func (p *projectionChecker) withoutOwnRule(member string, types []string) []string {
	expressions := p.expressionsOf(member)
	hasRule := func(name string) bool { return name != anyType && expressions[name] != "" }
	return slices.DeleteFunc(slices.Clone(types), func(typ string) bool { return slices.ContainsFunc(p.Types.Names(typ), hasRule) })
}

// dataOf returns the shape of the data that the rules receive for a type. Rules that state no version may handle all of them.
func (p *projectionChecker) dataOf(typ string) shape {
	if pin, ok := p.Types.PinOf(p.Definition.Schemas, typ); ok {
		return p.shapeOf(pin)
	}
	var versions []shape
	for _, name := range p.Types.StoredNames([]string{typ, p.Types.Current(typ)}) {
		for number := range p.Types.Newest(name) {
			versions = append(versions, p.shapeOf(schema.Version{Type: name, Number: number + 1}))
		}
	}
	if versions == nil {
		return unknown
	}
	return union(versions...)
}

func eventWith(data shape) value {
	return value{shape{{members: map[string]shape{"data": data}}}, "event"}
}

// walk evaluates a rule for the events of one type.
func (p *projectionChecker) walk(r *rule, typ string) (*walker, value) {
	if p.stepsLeft <= 0 {
		return &walker{}, anyValue
	}
	data := p.dataOf(typ)
	p.stepsLeft -= len(data)
	variables := scope{"event": eventWith(data), "state": {p.state, "state"}, "part": {data, "event.data"}}
	parts, isSplit := p.parts[typ]
	if !isSplit {
		parts, isSplit = p.parts[anyType]
	}
	if isSplit {
		splitter := walker{stepsLeft: &p.stepsLeft}
		variables["part"] = splitter.member(splitter.eval(parts, variables), elements)
	}
	w := &walker{stepsLeft: &p.stepsLeft}
	return w, w.eval(r.tree, variables)
}

// writtenState returns the shape of the rows. A null in a merge patch removes its field, and so does not write it.
func (p *projectionChecker) writtenState() shape {
	var initial any
	if json.Unmarshal(p.Init, &initial) != nil {
		return unknown
	}
	written := []shape{shapeOfJSON(initial)}
	for _, r := range p.rules {
		if r.member != "when" {
			continue
		}
		for _, typ := range r.types {
			_, patch := p.walk(r, typ)
			written = append(written, patch.edited(func(members map[string]shape) {
				maps.DeleteFunc(members, func(_ string, member shape) bool { return len(member) == 0 })
			}))
		}
	}
	return union(written...)
}

// checkEventFields reports the undeclared fields that a rule reads. A rule that branches may read a field of only some of its types.
func (p *projectionChecker) checkEventFields(r *rule) {
	lackedBy := map[string]map[string]bool{} // event types by path
	for _, typ := range r.types {
		w, _ := p.walk(r, typ)
		for _, m := range w.misses {
			path := m.path()
			if lackedBy[path] == nil {
				lackedBy[path] = map[string]bool{}
			}
			lackedBy[path][typ] = true
			isCertain := !w.branches || len(lackedBy[path]) == len(r.types)
			id := fmt.Sprintf("projection %s uses %s in %s", p.Name, path, r.name())
			if strings.HasPrefix(path, "event.") && isCertain && p.isNew(id) {
				p.reportf(id, p.Source, "%s: %s does not declare %s%s", r.place, p.schemaName(typ), path, m.advice())
			}
		}
	}
}

// name is the place of r without the index of a guard, which changes when others are added.
func (r *rule) name() string {
	if r.member == "guards" {
		return "guards." + r.typ
	}
	return r.place
}

func (p *projectionChecker) schemaName(typ string) string {
	if pin, ok := p.Types.PinOf(p.Definition.Schemas, typ); ok {
		pin = p.Types.AsPin(pin)
		return fmt.Sprintf("schema %s/%d", pin.Type, pin.Number)
	}
	return "the schema of " + typ
}

// checkStateFields reports the unwritten fields that a rule reads or removes.
func (p *projectionChecker) checkStateFields(r *rule) {
	if len(r.types) == 0 {
		return // the rule never runs
	}
	w, result := p.walk(r, r.types[0])
	if r.member == "when" {
		for _, name := range result.names() {
			w.member(value{p.state, "state"}, name)
		}
	}
	p.reportUnwritten(r.place, w.misses)
}

func (p *projectionChecker) checkIndexes() {
	for _, index := range slices.Sorted(maps.Keys(p.Indexes)) {
		var w walker
		for _, field := range p.Indexes[index] {
			if _, argument, hasCollation := strings.Cut(field, "("); hasCollation {
				field = strings.TrimSuffix(argument, ")")
			}
			v := value{p.state, "state"}
			for name := range strings.SplitSeq(field, ".") {
				v = w.member(v, name)
			}
		}
		p.reportUnwritten("indexes."+index, w.misses)
	}
}

func (p *projectionChecker) reportUnwritten(place string, misses []miss) {
	for _, m := range misses {
		id := fmt.Sprintf("projection %s uses %s", p.Name, m.path())
		if strings.HasPrefix(m.path(), "state.") && p.isNew(id) {
			p.reportf(id, p.Source, "%s: neither init nor a rule writes %s%s", place, m.path(), m.advice())
		}
	}
}
