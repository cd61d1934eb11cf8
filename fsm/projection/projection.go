package projection

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"

	"cairn/event"
	"cairn/fsm/projection/expr"
	"cairn/fsm/projection/schema"
)

// Projection is a compiled definition.
//
// A projection folds events into rows: the key expression selects the row, and the rules for the event's type change or
// delete it. Guards are conditions that can reject an append. An alias is another name of a renamed event type.
type Projection struct {
	*source

	match    Match             // the filter of def, extended to aliases
	listed   map[string]string // the name that def lists, by alias
	former   map[string]bool   // for each alias that is older than its listed name, whether a rename between them converts the data
	wasOther map[string]bool   // see WasOther
	shown    map[string]string // the value of event.type, by name, where it is not the listed name
	written  *schema.Registry  // the schemas when these rules were first defined; nil until Catalog.WithAliases

	types *schema.Registry          // the schemas at the last call of Catalog.WithAliases
	pins  map[string]schema.Version // the pinned version, by each name of its type
}

// source is the part of a Projection that depends only on its definition and engine. The generations of an unchanged
// definition share it.
type source struct {
	def      *Definition
	engine   int
	text     []byte // the definition as an event stores it; nil if it comes from no event
	position uint64 // of an event that stores it; 0 until a catalog has it
	byStream bool
	indexes  []*Index
	init     expr.Value

	once     sync.Once // guards the results of compile
	compiled *code
	err      error
}

// code holds the compiled expressions of a definition.
type code struct {
	key    *program
	rules  map[string]*rules // rules for each event type that the definition lists
	others *rules            // rules for all other event types

	numbered []*rules // all rules, by rules.number

	readsState func(member string) bool // reports whether a rule "when" or "ends" may read a member of the state
}

// rules are the rules for the events of one type.
type rules struct {
	when   *program // computes the row's merge patch; nil leaves the state unchanged
	ends   *program // condition that deletes the row; may be nil
	parts  *program // splits the event into parts; nil means a single part
	guards []guard  // the event type's guards, followed by those of "*"

	readsData bool // these rules or the key may read event.data

	number   int   // identifies the rules within this process
	needs    needs // what all expressions read, including the key
	keyNeeds needs // what the key and parts read
	rowNeeds needs // what when and ends read
}

// folds reports whether an event may change a row.
func (r *rules) folds() bool { return r.when != nil || r.ends != nil }

// partName is the variable with the part of an event that is being folded.
const partName = "part"

type guard struct {
	Guard
	holds *program
}

// program is a compiled expression of a definition.
type program struct {
	*expr.Program
	path             string // location in the definition, for error messages
	needData, ofMeta bool   // whether it may read event.data and event.meta
	ofPart           bool   // the program takes "part" as its last variable
}

// Compile compiles a definition for an expression engine. d must come from ParseDefinition, and
// must not be changed afterwards. The error is an *Error.
func Compile(d *Definition, engine int) (*Projection, error) {
	s, err := newSource(d, engine, nil)
	if err != nil {
		return nil, err
	}
	if _, err := s.compile(); err != nil {
		return nil, err
	}
	return newProjection(s), nil
}

// newProjection returns a projection that knows no schemas yet; see Catalog.WithAliases.
func newProjection(s *source) *Projection {
	return &Projection{source: s, match: s.def.Match, types: schema.Empty()}
}

// newSource does not compile the expressions yet, which takes most of the time.
func newSource(d *Definition, engine int, text []byte) (s *source, err error) {
	s = &source{def: d, engine: engine, text: text, byStream: d.byStream()}
	if s.init, err = expr.Parse(d.Init); err != nil {
		return nil, wrong("init", "%v", err)
	}
	if s.indexes, err = compileIndexes(d.Indexes); err != nil {
		return nil, err
	}
	return s, nil
}

// compile compiles the expressions on its first call.
func (s *source) compile() (*code, error) {
	s.once.Do(func() { s.compiled, s.err = compileExpressions(s.def, s.engine) })
	return s.compiled, s.err
}

// code returns the compiled expressions. Only Catalog.Replay defers their compilation, for definitions that have compiled
// before with the same engine.
func (s *source) code() *code {
	compiled, err := s.compile()
	if err != nil {
		panic(fmt.Sprintf("projection: compile the accepted definition of %s: %v", s.def.Name, err))
	}
	return compiled
}

func compileExpressions(d *Definition, engine int) (p *code, err error) {
	p = &code{rules: map[string]*rules{}}
	keyVariables := []string{"event"}
	rowVariables := []string{"event", "state"}
	isParted := len(d.Parts) > 0
	if isParted {
		keyVariables = append(keyVariables, partName)
		rowVariables = append(rowVariables, partName)
	}

	c := compiler{engine: engine}
	if p.key, err = c.one("key", d.Key, "a string, or null for events that belong to no row", []expr.Kind{expr.String, expr.Null}, keyVariables...); err != nil {
		return nil, err
	}
	when, err := c.byType("when", d.When, "a map, the merge patch for the row", []expr.Kind{expr.Map, expr.Null}, rowVariables...)
	if err != nil {
		return nil, err
	}
	ends, err := c.byType("ends", d.Ends, "true or false", []expr.Kind{expr.Bool}, rowVariables...)
	if err != nil {
		return nil, err
	}
	parts, err := c.byType("parts", d.Parts, "a list", []expr.Kind{expr.List, expr.Null}, "event")
	if err != nil {
		return nil, err
	}
	guards := map[string][]guard{}
	for _, typ := range slices.Sorted(maps.Keys(d.Guards)) {
		for i, g := range d.Guards[typ] {
			holds, err := c.one(fmt.Sprintf("guards.%s[%d].rule", typ, i), g.Rule, "true or false", []expr.Kind{expr.Bool}, rowVariables...)
			if err != nil {
				return nil, err
			}
			guards[typ] = append(guards[typ], guard{g, holds})
		}
	}
	if c.patterns > maxPatterns {
		return nil, wrong("definition", "the patterns of all matches() are too complex together: their total weight is %d, the limit is %d. "+
			"The weight of a pattern is its length times its counted repeats, such as {2,5}", c.patterns, maxPatterns)
	}
	rulesOf := func(typ string) *rules {
		r := &rules{
			when:   cmp.Or(when[typ], when["*"]),
			ends:   cmp.Or(ends[typ], ends["*"]),
			parts:  cmp.Or(parts[typ], parts["*"]),
			guards: slices.Concat(guards[typ], guards["*"]),
		}
		partIsData := isParted && r.parts == nil
		r.readsData = partIsData || slices.ContainsFunc(p.programs(r), func(one *program) bool { return one.needData })
		r.needs = needsOf(p.programs(r)...)
		r.keyNeeds = needsOf(p.key, r.parts)
		r.rowNeeds = needsOf(r.when, r.ends)
		if partIsData {
			r.needs.allData = true
			r.keyNeeds.allData = true
		}
		r.number = len(p.numbered)
		p.numbered = append(p.numbered, r)
		return r
	}
	p.others = rulesOf("") // no event type is empty, so this selects only the "*" rules
	for _, sources := range d.byType() {
		for typ := range sources {
			p.rules[typ] = rulesOf(typ)
		}
	}
	for typ := range guards {
		p.rules[typ] = rulesOf(typ)
	}
	delete(p.rules, "*") // "*" is not an event type; its rules are in p.others
	var read StateFields
	for _, byType := range []map[string]*program{when, ends} {
		for _, rule := range byType {
			read.Add(rule.MembersRead("state"))
		}
	}
	p.readsState = read.Has
	return p, nil
}

// compiler compiles the expressions of one definition.
type compiler struct {
	engine   int
	patterns int // total weight of the patterns of all matches()
}

// byType compiles the expressions of a member, by type of event.
func (c *compiler) byType(
	member string,
	sources map[string]string,
	yields string,
	kinds []expr.Kind,
	variables ...string,
) (map[string]*program, error) {
	all := map[string]*program{}
	for _, typ := range slices.Sorted(maps.Keys(sources)) {
		one, err := c.one(member+"."+typ, sources[typ], yields, kinds, variables...)
		if err != nil {
			return nil, err
		}
		all[typ] = one
	}
	return all, nil
}

// one compiles the expression at a path in the definition.
func (c *compiler) one(path, source, yields string, kinds []expr.Kind, variables ...string) (*program, error) {
	compiled, err := schema.CompileExpression(c.engine, path, source, variables...)
	if err != nil {
		return nil, err
	}
	if !compiled.Yields(kinds...) {
		return nil, &Error{Path: path, Line: 1, Column: 1, Message: "must yield " + yields}
	}
	c.patterns += compiled.Patterns()
	return &program{
		Program:  compiled,
		path:     path,
		needData: compiled.Reads("event", "data"),
		ofMeta:   compiled.Reads("event", "meta"),
		ofPart:   slices.Contains(variables, partName),
	}, nil
}

// Definition returns what p was compiled from.
func (p *Projection) Definition() *Definition { return p.def }

// Guarding reports whether the projection has guards (invariants enforced at append time).
func (p *Projection) Guarding() bool { return p.def.Guarding() }

// Ends reports whether the projection has rules that delete rows.
func (p *Projection) Ends() bool { return len(p.def.Ends) > 0 }

// ByStream reports whether the key of a row is the name of its events' stream.
func (p *Projection) ByStream() bool { return p.byStream }

// Filter returns a filter that selects all events that match, and possibly others.
func (p *Projection) Filter() event.Filter { return p.match.Filter() }

// Matches reports whether the projection selects an event. An event that was imported already erased never matches.
func (p *Projection) Matches(e *event.Event) bool { return !e.ErasedCopy && p.match.Matches(e) }

// rulesOf returns the rules for the events of a type.
func (p *Projection) rulesOf(typ string) *rules {
	compiled := p.code()
	if r := compiled.rules[p.Listed(typ)]; r != nil {
		return r
	}
	return compiled.others
}

// programs returns all expressions that run for events with the given rules.
func (p *Projection) programs(r *rules) []*program { return p.code().programs(r) }

func (c *code) programs(r *rules) []*program { return append([]*program{c.key}, r.programs()...) }

// programs returns the expressions of r, which do not include the key.
func (r *rules) programs() []*program {
	all := []*program{r.when, r.ends, r.parts}
	for _, g := range r.guards {
		all = append(all, g.holds)
	}
	return slices.DeleteFunc(all, func(one *program) bool { return one == nil })
}

// HasGuard reports whether one of the guards has this rule.
func (p *Projection) HasGuard(rule string) bool {
	for _, guards := range p.def.Guards {
		if slices.ContainsFunc(guards, func(g Guard) bool { return g.Rule == rule }) {
			return true
		}
	}
	return false
}

// GuardConstants returns the strings and numbers in the guards for events of a type.
func (p *Projection) GuardConstants(typ string) (constants []any) {
	for _, g := range p.rulesOf(typ).guards {
		constants = append(constants, g.holds.Constants()...)
	}
	return constants
}

// Concerns reports whether events of a type may change a row, and whether guards check them.
func (p *Projection) Concerns(typ string) (folds, guarded bool) {
	r := p.rulesOf(typ)
	return r.folds(), len(r.guards) > 0
}

// ReadsState reports whether a rule for events of a type reads the row.
func (p *Projection) ReadsState(typ string) bool {
	r := p.rulesOf(typ)
	return r.when.readsState() || r.ends.readsState() || slices.ContainsFunc(r.guards, func(g guard) bool { return g.holds.readsState() })
}

func (p *program) readsState() bool {
	return p != nil && (p.Reads("state", "") || p.CheckMembers("state", nil) != nil)
}
