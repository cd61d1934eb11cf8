package expr

import (
	"math/bits"
	"slices"
	"strconv"
	"strings"

	"cel.dev/cel-go/common/ast"
)

// mapping compiles a map literal. Its members are evaluated in the order of the source, and stored
// in byte order of their names.
func (c *compiler) mapping(m ast.MapExpr, at sourcePos) (compiled, error) {
	entries := m.Entries()
	keys := make([]compiled, len(entries))
	values := make([]compiled, len(entries))
	isOptional := make([]bool, len(entries))
	names := make([]string, 0, len(entries)) // the keys that are literals
	for i, e := range entries {
		entry := e.AsMapEntry()
		isOptional[i] = entry.IsOptional()
		var err error
		keys[i], err = c.expr(entry.Key())
		if err != nil {
			return compiled{}, err
		}
		if !keys[i].kinds.has(String) {
			return compiled{}, c.pos(entry.Key().ID()).fail("a map's key must be a string, not a %s; string(…) makes one", keys[i].kinds)
		}
		values[i], err = c.expr(entry.Value())
		if err != nil {
			return compiled{}, err
		}
		if entry.Key().Kind() == ast.LiteralKind && !isOptional[i] {
			v, _ := c.literal(entry.Key())
			if slices.Contains(names, v.text()) {
				return compiled{}, c.pos(entry.Key().ID()).fail("the key %s is there twice", quote(v.text()))
			}
			names = append(names, v.text())
		}
	}
	if len(names) == len(entries) {
		literal := newFixedMap(names, values, at)
		return compiled{run: literal.run, kinds: setOf(Map), fixedMap: literal}, nil
	}
	return compiled{run: computedMap(keys, values, isOptional, at), kinds: setOf(Map)}, nil
}

// fixedMap makes maps whose names are all literals. The results share the list of names.
type fixedMap struct {
	names  []string // sorted
	values []eval   // in the order of the source
	ranks  []int    // for each of values, the index of its name
	at     sourcePos
}

func newFixedMap(source []string, values []compiled, at sourcePos) *fixedMap {
	m := &fixedMap{names: slices.Sorted(slices.Values(source)), at: at}
	for i, name := range source {
		rank, _ := slices.BinarySearch(m.names, name)
		m.ranks = append(m.ranks, rank)
		m.values = append(m.values, values[i].run)
	}
	return m
}

func (m *fixedMap) run(f *frame) (Value, error) { return m.fill(f, newNode(m.names, len(m.names))) }

// fill sets the values of a node that has m.names.
func (m *fixedMap) fill(f *frame, out *node) (Value, error) {
	if err := f.spend(1 + len(m.values)); err != nil {
		return Value{}, m.at.wrap(err)
	}
	for i, run := range m.values {
		v, err := run(f)
		if err != nil {
			return Value{}, err
		}
		out.values[m.ranks[i]] = v
	}
	return Value{head: head{kind: Map}, node: out}, nil
}

// computedMap makes maps with computed keys or optional members, which must be sorted in each evaluation.
func computedMap(keys, values []compiled, isOptional []bool, at sourcePos) eval {
	return func(f *frame) (Value, error) {
		if err := f.spend(1 + len(values)); err != nil {
			return Value{}, at.wrap(err)
		}
		out := &node{}
		for i := range keys {
			key, err := keys[i].run(f)
			if err != nil {
				return Value{}, err
			}
			if key.kind != String {
				return Value{}, at.fail("a map's key must be a string, not a %s; string(…) makes one", key.kind)
			}
			v, err := values[i].run(f)
			if err != nil {
				return Value{}, err
			}
			if isOptional[i] {
				if v.kind != Optional {
					return Value{}, at.fail("a member with '?' must be an optional, not a %s", v.kind)
				}
				if len(v.node.values) == 0 {
					continue
				}
				v = v.node.values[0]
			}
			sortSteps := textSteps(len(key.text())) * bits.Len(uint(len(keys)))
			if err := f.spend(sortSteps); err != nil {
				return Value{}, at.wrap(err)
			}
			out.add(key.text(), v)
		}
		return out.asMap(at)
	}
}

// asMap sorts n's members and returns them as a Map. A duplicate key is an error.
func (n *node) asMap(at sourcePos) (Value, error) {
	if duplicate, ok := n.order(); !ok {
		return Value{}, at.fail("the key %s is there twice", quote(duplicate))
	}
	return Value{head: head{kind: Map}, node: n}, nil
}

// index compiles operand[key], or operand[?key], which yields an optional.
func (c *compiler) index(operand, key ast.Expr, at sourcePos, optional bool) (compiled, error) {
	if key.Kind() == ast.LiteralKind {
		if v, err := c.literal(key); err == nil && v.kind == String {
			return c.member(operand, v.text(), at, optional)
		}
	}

	container, err := c.expr(operand)
	if err != nil {
		return compiled{}, err
	}
	subscript, err := c.expr(key)
	if err != nil {
		return compiled{}, err
	}
	if container.kinds&setOf(List, Map, Optional) == nothing {
		return compiled{}, at.fail("a %s has no elements", container.kinds)
	}
	if subscript.kinds&setOf(Number, String) == nothing {
		return compiled{}, at.fail("an index must be a number or a string, not a %s", subscript.kinds)
	}

	out := compiled{kinds: anything}
	if optional {
		out.kinds = setOf(Optional)
	}
	out.run = func(f *frame) (Value, error) {
		v, err := container.run(f)
		if err != nil {
			return Value{}, err
		}
		k, err := subscript.run(f)
		if err != nil {
			return Value{}, err
		}
		isOptional := optional || v.kind == Optional
		if isOptional {
			var present bool
			v, present = f.present(v)
			if !present {
				return none, nil
			}
		}
		found, whyAbsent, err := f.element(v, k, container.path)
		switch {
		case err != nil:
			return Value{}, at.wrap(err)
		case isOptional && whyAbsent != "":
			return none, nil
		case whyAbsent != "":
			return Value{}, at.fail("%s", whyAbsent)
		case isOptional:
			return someOf(found), nil
		}
		return found, nil
	}
	return out, nil
}

// element returns v[key]. If there is no such element, whyAbsent holds the error message.
func (f *frame) element(v, key Value, path string) (found Value, whyAbsent string, err error) {
	switch {
	case v.kind == Map && key.kind == String:
		if err := f.spend(textSteps(len(key.text()))); err != nil {
			return Value{}, "", err
		}
		if i := v.node.find(key.text()); i >= 0 {
			return v.node.values[i], "", nil
		}
		return Value{}, orPart(path) + " has no member " + quoted(key.text()), nil
	case v.kind == List && key.kind == Number:
		i, err := f.program.integer(f, key)
		if err != nil {
			return Value{}, "", err
		}
		if i < 0 || i >= int64(len(v.node.values)) {
			return Value{}, orPart(path) + " has no element " + strconv.FormatInt(i, 10), nil
		}
		return v.node.values[i], "", nil
	}
	return Value{}, "", kindError("an index", v, key)
}

func quoted(s string) string {
	return strings.TrimSpace(string(appendString(nil, clip(s))))
}
