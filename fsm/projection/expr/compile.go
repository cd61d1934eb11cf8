package expr

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/types"
)

// kinds is a bit set of Kinds, such as the possible result types of a subexpression.
type kinds uint16

const (
	nothing  kinds = 0
	anything kinds = 1<<(Optional+1) - 1
)

func setOf(all ...Kind) (s kinds) {
	for _, k := range all {
		s |= 1 << k
	}
	return s
}

func (s kinds) has(k Kind) bool { return s&(1<<k) != 0 }

// String lists the kinds for a message.
func (s kinds) String() string {
	if s == anything {
		return "anything"
	}
	var names []string
	for k := Null; k <= Optional; k++ {
		if s.has(k) {
			names = append(names, k.String())
		}
	}
	return strings.Join(names, " or ")
}

// compiled is a compiled subexpression.
type compiled struct {
	run     eval
	kinds   kinds
	path    string // field path for error messages, such as "event.data"; "" for other expressions
	literal bool   // the value is constant, so run needs no frame and never fails

	fixedMap *fixedMap // set if the expression is a map literal with constant names
	slot     int       // one more than the slot if the expression is a variable; otherwise 0
}

// sourcePos is a 1-based line and column in the expression's source.
type sourcePos struct{ line, column int }

func (at sourcePos) before(other sourcePos) bool {
	return at.line < other.line || at.line == other.line && at.column < other.column
}

func (at sourcePos) fail(format string, args ...any) error {
	return &Error{at.line, at.column, fmt.Sprintf(format, args...)}
}

// wrap attaches this source position to err, unless err already has one.
func (at sourcePos) wrap(err error) error {
	if err == nil {
		return nil
	}
	if e, ok := err.(*Error); ok {
		return e
	}
	return &Error{at.line, at.column, err.Error()}
}

type variable struct {
	name string
	slot int
}

// compiler turns a syntax tree into functions. It never sees values that depend on an event.
//
// Each node becomes a closure that calls the closures of its operands. The compiler also tracks the kinds of value that a
// node may yield, and so rejects an expression such as size(1) before it is evaluated.
type compiler struct {
	engine int
	arithmetic
	*functions
	source       []rune
	info         *ast.SourceInfo
	scope        []variable // variables in scope, innermost last
	slots        int
	loops        int // current nesting depth of comprehensions
	reads        map[string]*reads
	patterns     int    // total weight of the patterns of matches()
	nodes        int    // static cost so far: one step per syntax node, plus extra for long field names
	constantWork int    // steps spent on constant folding
	inner        string // while compiling a.b within a.b.c, this is "c"; "" if all of a.b is read
}

func (c *compiler) pos(id int64) sourcePos {
	at := c.info.GetStartLocation(id)
	return sourcePos{max(at.Line(), 1), max(at.Column()+1, 1)}
}

func (c *compiler) expr(e ast.Expr) (compiled, error) {
	at := c.pos(e.ID())
	c.nodes++
	switch e.Kind() {
	case ast.LiteralKind:
		v, err := c.literal(e)
		if err != nil {
			return compiled{}, at.wrap(err)
		}
		return constant(v), nil
	case ast.IdentKind:
		return c.ident(e.AsIdent(), at)
	case ast.SelectKind:
		return c.member(e.AsSelect().Operand(), e.AsSelect().FieldName(), at, false /* optional */)
	case ast.CallKind:
		return c.call(e, at)
	case ast.ListKind:
		return c.list(e.AsList(), at)
	case ast.MapKind:
		return c.mapping(e.AsMap(), at)
	case ast.StructKind:
		return compiled{}, at.fail("%s{…} is not supported: there are no messages; write a map, such as {'a': 1}", e.AsStruct().TypeName())
	}
	return compiled{}, at.fail("this syntax is not supported")
}

func constant(v Value) compiled {
	return compiled{run: func(*frame) (Value, error) { return v, nil }, kinds: setOf(v.kind), literal: true}
}

func (c *compiler) literal(e ast.Expr) (Value, error) {
	switch v := e.AsLiteral().(type) {
	case types.Bool:
		return BoolOf(bool(v)), nil
	case types.Int:
		return c.arithmetic.literal(fmt.Sprint(v), float64(v))
	case types.Uint:
		return c.arithmetic.literal(fmt.Sprint(v), float64(v))
	case types.Double:
		from, _ := c.info.GetOffsetRange(e.ID())
		return c.arithmetic.literal(doubleText.FindStringSubmatch(string(c.source[from.Start:]))[1], float64(v))
	case types.String:
		if !utf8.ValidString(string(v)) {
			return Value{}, fmt.Errorf("the string is not UTF-8")
		}
		return TextOf(string(v)), nil
	case types.Null:
		return Value{}, nil
	}
	return Value{}, fmt.Errorf("bytes are not supported, use a string")
}

// doubleText matches the number at the beginning of a literal. It may have white space after its sign.
var doubleText = regexp.MustCompile(`^[-\s]*([0-9]*\.?[0-9]*(?:[eE][-+]?[0-9]+)?)`)

// typeNames are the identifiers of types. All numbers have the same type.
var typeNames = map[string]Kind{
	"null_type": Null, "bool": Bool, "int": Number, "uint": Number, "double": Number, "string": String,
	"list": List, "map": Map, "timestamp": Timestamp, "duration": Duration, "type": Type, "optional_type": Optional,
}

func (c *compiler) lookup(name string) (variable, bool) {
	for i := len(c.scope) - 1; i >= 0; i-- {
		if c.scope[i].name == name {
			return c.scope[i], true
		}
	}
	return variable{}, false
}

func (c *compiler) ident(name string, at sourcePos) (compiled, error) {
	v, ok := c.lookup(name)
	if !ok {
		if k, ok := typeNames[name]; ok {
			return constant(typeOf(k)), nil
		}
		return compiled{}, at.fail("unknown name %s: the variables here are %s", name, c.inScope())
	}
	if r := c.outer(v); r != nil {
		r.whole = true
	}
	return variableOf(v), nil
}

func variableOf(v variable) compiled {
	slot := v.slot
	return compiled{run: func(f *frame) (Value, error) { return f.slots[slot], nil }, kinds: anything, path: v.name, slot: slot + 1}
}

// outer returns the record of what the expression reads of a variable of the program. It returns
// nil for a variable that a macro declares.
func (c *compiler) outer(v variable) *reads {
	if r := c.reads[v.name]; r != nil && v.slot < len(c.reads) {
		return r
	}
	return nil
}

func (c *compiler) inScope() string {
	var names []string
	for _, v := range c.scope {
		names = append(names, v.name)
	}
	if len(names) == 0 {
		return "none"
	}
	return strings.Join(names, ", ")
}

// operand compiles x in the field selection x.name. If x is a program variable or one of its fields, it records that
// only the field name is read, not all of x.
func (c *compiler) operand(e ast.Expr, name string, at sourcePos) (compiled, error) {
	inner := c.inner
	c.inner = ""
	if e.Kind() == ast.IdentKind {
		if v, ok := c.lookup(e.AsIdent()); ok {
			if r := c.outer(v); r != nil {
				r.add(name, at)
				r.addInner(name, inner)
				return variableOf(v), nil
			}
		}
	}
	if e.Kind() == ast.SelectKind { // pass name to the nested call that compiles e's own operand
		c.inner = name
	}
	return c.expr(e)
}

// member compiles operand.name, or operand.?name, which yields an optional.
func (c *compiler) member(operand ast.Expr, name string, at sourcePos, optional bool) (compiled, error) {
	if name == "history" && !optional && c.isEvent(operand) {
		return c.historyMark(), nil
	}
	receiver, err := c.operand(operand, name, at)
	if err != nil {
		return compiled{}, err
	}
	if receiver.kinds&setOf(Map, Optional) == nothing {
		return compiled{}, at.fail("a %s has no members%s", receiver.kinds, suggestForName(name))
	}
	c.nodes += len(name) >> 4
	out := compiled{kinds: anything}
	if receiver.path != "" {
		out.path = receiver.path + "." + name
	}
	if optional {
		out.kinds = setOf(Optional)
	} else if k, ok := eventKinds[name]; ok && c.engine >= Decimals && c.isEvent(operand) {
		out.kinds = k
	}
	out.run = func(f *frame) (Value, error) {
		v, err := receiver.run(f)
		if err != nil {
			return Value{}, err
		}
		if optional || v.kind == Optional {
			return f.optionalMember(v, name, receiver.path, at)
		}
		if v.kind != Map {
			return Value{}, notMap(v, name, receiver.path, at)
		}
		if i := v.node.find(name); i >= 0 {
			return v.node.values[i], nil
		}
		return Value{}, at.fail("%s has no member %s", orPart(receiver.path), quote(name))
	}
	if receiver.slot > 0 && !optional {
		out.run = variableMember(receiver.slot-1, name, out.run)
	}
	return out, nil
}

// variableMember returns a shortcut for variable.name, the most frequent expression. It calls general unless the member exists.
func variableMember(slot int, name string, general eval) eval {
	likely := max(slices.Index(EventNames, name), 0)
	return func(f *frame) (Value, error) {
		v := &f.slots[slot]
		if v.kind != Map {
			return general(f)
		}
		if n := v.node; likely < len(n.names) && n.names[likely] == name {
			return n.values[likely], nil
		}
		if i := v.node.find(name); i >= 0 {
			return v.node.values[i], nil
		}
		return general(f)
	}
}

// eventKinds holds the static types of the fields that every event has.
var eventKinds = map[string]kinds{
	"causation_id": setOf(String), "compensates": setOf(String), "correlation_id": setOf(String), "id": setOf(String), "stream": setOf(String),
	"type": setOf(String), "tags": setOf(List), "time": setOf(Timestamp), "position": setOf(Number), "version": setOf(Number),
}

// isEvent reports whether an expression is the program's variable event itself.
func (c *compiler) isEvent(e ast.Expr) bool {
	if e.Kind() != ast.IdentKind || e.AsIdent() != "event" {
		return false
	}
	v, ok := c.lookup("event")
	return ok && c.outer(v) != nil
}

// optionalMember finds a member that may be missing: after ".?", or in a value that is an optional
// itself.
func (f *frame) optionalMember(v Value, name, path string, at sourcePos) (Value, error) {
	v, ok := f.present(v)
	if !ok {
		return none, nil
	}
	if v.kind != Map {
		return Value{}, notMap(v, name, path, at)
	}
	if i := v.node.find(name); i >= 0 {
		return someOf(v.node.values[i]), nil
	}
	return none, nil
}

func notMap(v Value, name, path string, at sourcePos) error {
	return at.fail("%s is a %s, it has no member %s", orPart(path), v.kind, quote(name))
}

// present returns the value to which an optional access applies. It is false if there is none: for an
// empty optional, and from engine Nulls on for null.
func (f *frame) present(v Value) (Value, bool) {
	if v.kind == Optional {
		if len(v.node.values) == 0 {
			return Value{}, false
		}
		v = v.node.values[0]
	}
	return v, v.kind != Null || f.program.engine < Nulls
}

func orPart(path string) string {
	if path == "" {
		return "the value"
	}
	return path
}

func (c *compiler) list(l ast.ListExpr, at sourcePos) (compiled, error) {
	parts, err := c.exprs(l.Elements())
	if err != nil {
		return compiled{}, err
	}
	isOptional := make([]bool, len(parts))
	for _, i := range l.OptionalIndices() {
		isOptional[i] = true
	}
	return compiled{kinds: setOf(List), run: func(f *frame) (Value, error) {
		if err := f.spend(1 + len(parts)); err != nil {
			return Value{}, at.wrap(err)
		}
		out := make([]Value, 0, len(parts))
		for i, part := range parts {
			v, err := part.run(f)
			if err != nil {
				return Value{}, err
			}
			if isOptional[i] {
				if v.kind != Optional {
					return Value{}, at.fail("an element with '?' must be an optional, not a %s", v.kind)
				}
				out = append(out, v.node.values...)
				continue
			}
			out = append(out, v)
		}
		return ListOf(out...), nil
	}}, nil
}

func (c *compiler) exprs(all []ast.Expr) ([]compiled, error) {
	out := make([]compiled, len(all))
	for i, e := range all {
		var err error
		if out[i], err = c.expr(e); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// syntaxMessage shortens a message of the parser. It removes the list of all symbols that would
// have been valid.
func syntaxMessage(s string) string {
	s, _, _ = strings.Cut(strings.TrimPrefix(s, "Syntax error: "), " expecting ")
	if s == "mismatched input '<EOF>'" {
		return "the expression is incomplete"
	}
	return s
}
