package expr

import (
	"slices"

	"cel.dev/cel-go/common/ast"
)

// A macro looks like a function call, but decides itself whether and how often its arguments are evaluated. In
// items.all(x, x > 0), for example, x declares a variable, and x > 0 runs once per element. The compiler gives each such
// variable a slot, an index into frame.slots, which the macro sets before it runs its body.

// has compiles has(a.b), which is true if a has a member b.
func (c *compiler) has(args []ast.Expr, at sourcePos) (compiled, error) {
	if len(args) != 1 || args[0].Kind() != ast.SelectKind {
		return compiled{}, at.fail("has() takes a member, such as has(state.balance)")
	}
	sel := args[0].AsSelect()
	receiver, err := c.operand(sel.Operand(), sel.FieldName(), at)
	if err != nil {
		return compiled{}, err
	}
	name := sel.FieldName()
	c.nodes += len(name) >> 4
	return compiled{kinds: setOf(Bool), run: func(f *frame) (Value, error) {
		v, err := receiver.run(f)
		if err != nil {
			return Value{}, err
		}
		found, err := f.optionalMember(v, name, receiver.path, at)
		return BoolOf(err == nil && len(found.node.values) == 1), err
	}}, nil
}

// bind compiles cel.bind(name, value, body).
func (c *compiler) bind(args []ast.Expr, at sourcePos) (compiled, error) {
	if len(args) != 3 || args[0].Kind() != ast.IdentKind {
		return compiled{}, at.fail("cel.bind() takes a name, a value and an expression")
	}
	value, err := c.expr(args[1])
	if err != nil {
		return compiled{}, err
	}

	slot := c.declare(args[0].AsIdent())
	defer c.forget(1)
	body, err := c.expr(args[2])
	if err != nil {
		return compiled{}, err
	}
	return compiled{kinds: body.kinds, run: func(f *frame) (Value, error) {
		v, err := value.run(f)
		if err != nil {
			return Value{}, err
		}
		f.slots[slot] = v
		return body.run(f)
	}}, nil
}

// optMap compiles optional.optMap(name, body) and optional.optFlatMap(name, body). They evaluate
// the body with the value of the optional, if it has one. The body of optFlatMap yields an optional
// itself.
func (c *compiler) optMap(name string, target ast.Expr, args []ast.Expr, at sourcePos) (compiled, error) {
	wrap := name == "optMap"
	if len(args) != 2 || args[0].Kind() != ast.IdentKind {
		return compiled{}, at.fail("%s() takes a name and an expression", name)
	}

	receiver, err := c.expr(target)
	if err != nil {
		return compiled{}, err
	}
	slot := c.declare(args[0].AsIdent())
	defer c.forget(1)

	body, err := c.expr(args[1])
	if err != nil {
		return compiled{}, err
	}
	if !receiver.kinds.has(Optional) || !wrap && !body.kinds.has(Optional) {
		return compiled{}, at.fail("%s() needs an optional, such as state.?balance", name)
	}
	return compiled{kinds: setOf(Optional), run: func(f *frame) (Value, error) {
		v, err := receiver.run(f)
		if err != nil || v.kind == Optional && v.Len() == 0 {
			return v, err
		}
		if v.kind != Optional {
			return Value{}, at.fail("it takes an optional, not a %s", v.kind)
		}
		f.slots[slot] = v.node.values[0]
		v, err = body.run(f)
		if err != nil {
			return Value{}, err
		}
		if wrap {
			return someOf(v), nil
		}
		if v.kind != Optional {
			return Value{}, at.fail("it takes an optional, not a %s", v.kind)
		}
		return v, nil
	}}, nil
}

// orValue compiles a.orValue(b) and a.or(b). They evaluate b only if a is empty.
func (c *compiler) orValue(name string, target ast.Expr, args []ast.Expr, at sourcePos) (compiled, error) {
	unwrap := name == "orValue"
	if len(args) != 1 {
		return compiled{}, at.fail("%s() takes one argument, not %d", name, len(args))
	}

	parts, err := c.exprs([]ast.Expr{target, args[0]})
	if err != nil {
		return compiled{}, err
	}
	receiver, other := parts[0], parts[1]
	if !receiver.kinds.has(Optional) || !unwrap && !other.kinds.has(Optional) {
		return compiled{}, at.fail("%s() needs an optional, such as state.?balance", name)
	}

	out := compiled{kinds: anything}
	if !unwrap {
		out.kinds = setOf(Optional)
	}
	out.run = func(f *frame) (Value, error) {
		v, err := receiver.run(f)
		switch {
		case err != nil:
			return Value{}, err
		case v.kind != Optional:
			return Value{}, at.fail("it takes an optional, not a %s", v.kind)
		case len(v.node.values) == 0:
			v, err = other.run(f)
			if err == nil && !unwrap && v.kind != Optional {
				return Value{}, at.fail("it takes an optional, not a %s", v.kind)
			}
			return v, err
		case unwrap:
			return v.node.values[0], nil
		}
		return v, nil
	}
	return out, nil
}

// declare adds a variable to the scope until forget is called.
func (c *compiler) declare(name string) (slot int) {
	slot = c.slots
	c.slots++
	c.scope = append(c.scope, variable{name, slot})
	return slot
}

func (c *compiler) forget(n int) { c.scope = c.scope[:len(c.scope)-n] }

// loopForm specifies how many variables a comprehension can declare, and how many arguments follow them.
type loopForm struct {
	variables []int
	least     int
	most      int
}

// loops are the comprehensions by name.
var loops = map[string]loopForm{
	"all":           {variables: []int{1, 2}, least: 1, most: 1},
	"exists":        {variables: []int{1, 2}, least: 1, most: 1},
	"exists_one":    {variables: []int{1, 2}, least: 1, most: 1},
	"existsOne":     {variables: []int{1, 2}, least: 1, most: 1},
	"map":           {variables: []int{1}, least: 1, most: 2},
	"filter":        {variables: []int{1}, least: 1, most: 1},
	"transformList": {variables: []int{2}, least: 1, most: 2},
	"transformMap":  {variables: []int{2}, least: 1, most: 2},
}

// loop is a compiled comprehension.
type loop struct {
	name   string
	at     sourcePos
	over   compiled
	slots  []int // loop variables: either the list element or map key alone, or the index or key and the value
	filter *compiled
	body   compiled
	nodes  int // step cost of filter and body per iteration
}

// comprehension compiles target.name(variables…, [filter,] body).
func (c *compiler) comprehension(name string, target ast.Expr, args []ast.Expr, at sourcePos) (compiled, error) {
	form := c.over[name]
	variables := 0
	for _, n := range form.variables {
		rest := len(args) - n
		if rest >= form.least && rest <= form.most {
			variables = n
		}
	}
	if variables == 0 {
		return compiled{}, at.fail("%s() does not take %d arguments", name, len(args))
	}

	over, err := c.expr(target)
	if err != nil {
		return compiled{}, err
	}
	if over.kinds&setOf(List, Map) == nothing {
		return compiled{}, at.fail("%s() goes over a list or map, not a %s", name, over.kinds)
	}

	c.loops++
	if c.loops > MaxNesting {
		return compiled{}, at.fail("comprehensions such as map() and filter() can be nested at most %d levels deep", MaxNesting)
	}
	nodesBefore := c.nodes
	l := &loop{name: name, at: at, over: over}
	for _, arg := range args[:variables] {
		if arg.Kind() != ast.IdentKind {
			return compiled{}, c.pos(arg.ID()).fail("this must be the name of a variable")
		}
		n := arg.AsIdent()
		if len(l.slots) == 1 && n == args[0].AsIdent() {
			return compiled{}, c.pos(arg.ID()).fail("the variable %s is declared twice", n)
		}
		l.slots = append(l.slots, c.declare(arg.AsIdent()))
	}

	parts, err := c.exprs(args[variables:])
	c.forget(variables)
	c.loops--
	if err != nil {
		return compiled{}, err
	}

	l.nodes = c.nodes - nodesBefore
	l.body = parts[len(parts)-1]
	if len(parts) == 2 {
		l.filter = &parts[0]
	}
	return l.compiled()
}

func (l *loop) compiled() (compiled, error) {
	bodyIsCondition := slices.Contains([]string{"all", "exists", "exists_one", "existsOne", "filter"}, l.name)
	invalidBody := bodyIsCondition && !l.body.kinds.has(Bool)
	invalidFilter := l.filter != nil && !l.filter.kinds.has(Bool)
	if invalidBody || invalidFilter {
		return compiled{}, l.at.fail("%s() needs a condition that is a bool", l.name)
	}

	switch l.name {
	case "all":
		return compiled{run: l.quantify(false /* decisive */), kinds: setOf(Bool)}, nil
	case "exists":
		return compiled{run: l.quantify(true /* decisive */), kinds: setOf(Bool)}, nil
	case "exists_one", "existsOne":
		return compiled{run: l.count, kinds: setOf(Bool)}, nil
	case "filter": // filter(x, condition) runs as map(x, condition, x)
		condition := l.body
		l.filter = &condition
		l.body = variableOf(variable{slot: l.slots[0]})
	case "sortBy":
		return compiled{run: l.sortBy, kinds: setOf(List)}, nil
	case "transformMap":
		return compiled{run: l.transformMap, kinds: setOf(Map)}, nil
	}
	return compiled{run: l.transform, kinds: setOf(List)}, nil
}

// each sets the variables to each element, and calls do. It goes through maps in byte order of
// their names. It ends when do returns stop.
func (l *loop) each(f *frame, do func(i int, n *node) (stop bool, err error)) error {
	v, err := l.over.run(f)
	if err != nil {
		return err
	}
	if v.kind != List && v.kind != Map {
		return l.at.fail("%s() goes over a list or map, not a %s", l.name, v.kind)
	}

	for i, value := range v.node.values {
		if err := f.spend(1 + l.nodes); err != nil {
			return l.at.wrap(err)
		}
		key := NumberOf(int64(i))
		if v.kind == Map {
			key = TextOf(v.node.names[i])
		}
		switch {
		case len(l.slots) == 2:
			f.slots[l.slots[0]] = key
			f.slots[l.slots[1]] = value
		case v.kind == Map:
			f.slots[l.slots[0]] = key
		default:
			f.slots[l.slots[0]] = value
		}
		stop, err := do(i, v.node)
		if stop || err != nil {
			return err
		}
	}
	return nil
}

// holds evaluates a condition of the loop.
func (l *loop) holds(f *frame, condition *compiled) (bool, error) {
	v, err := condition.run(f)
	if err == nil && v.kind != Bool {
		err = l.at.fail("%s() needs a condition that is a bool, not a %s", l.name, v.kind)
	}
	return v.Truth(), err
}

// quantify implements all() and exists(). It short-circuits on the first element whose condition equals decisive, even
// if an earlier element caused an error. If there is no such element, it returns the first error, if any.
func (l *loop) quantify(decisive bool) eval {
	return func(f *frame) (Value, error) {
		decided := false
		var firstErr error
		err := l.each(f, func(int, *node) (bool, error) {
			truth, err := l.holds(f, &l.body)
			if err == nil {
				decided = truth == decisive
				return decided, nil
			}
			if firstErr == nil {
				firstErr = err
			}
			return false, f.outlive(err)
		})
		if err == nil && !decided {
			err = firstErr
		}
		return BoolOf(decided == decisive), err
	}
}

// sortBy orders the elements by the value of the body for each.
func (l *loop) sortBy(f *frame) (Value, error) {
	var elements, keys []Value
	err := l.each(f, func(int, *node) (bool, error) {
		elements = append(elements, f.slots[l.slots[0]])
		key, err := l.body.run(f)
		keys = append(keys, key)
		return false, err
	})
	if err != nil {
		return Value{}, err
	}
	sorted, err := f.sortedBy(elements, keys)
	return sorted, l.at.wrap(err)
}

// count runs exists_one().
func (l *loop) count(f *frame) (Value, error) {
	found := 0
	err := l.each(f, func(int, *node) (bool, error) {
		truth, err := l.holds(f, &l.body)
		if truth {
			found++
		}
		return false, err
	})
	return BoolOf(found == 1), err
}

// transform runs map(), transformList() and filter().
func (l *loop) transform(f *frame) (Value, error) {
	var out []Value
	err := l.each(f, func(int, *node) (bool, error) {
		v, passes, err := l.transformed(f)
		if passes {
			out = append(out, v)
		}
		return false, err
	})
	return ListOf(out...), err
}

// transformed evaluates the body for the current element. passes is false if the filter rejects it, or after an error.
func (l *loop) transformed(f *frame) (v Value, passes bool, err error) {
	if l.filter != nil {
		passes, err = l.holds(f, l.filter)
		if err != nil || !passes {
			return Value{}, false, err
		}
	}
	v, err = l.body.run(f)
	return v, err == nil, err
}

func (l *loop) transformMap(f *frame) (Value, error) {
	out := &node{}
	err := l.each(f, func(i int, n *node) (bool, error) {
		if n.names == nil {
			return false, l.at.fail("transformMap() goes over a map, not a list")
		}
		v, passes, err := l.transformed(f)
		if passes {
			out.add(n.names[i], v)
		}
		return false, err
	})
	return Value{head: head{kind: Map}, node: out}, err
}
