package expr

import (
	"fmt"
	"strings"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
)

// Each operator compiles to a closure that runs the closures of its operands. Types are checked twice. The compiler knows
// only the set of kinds that an operand may have, and rejects an expression that can never work, such as 1 + 'a'. The
// closure then checks the actual values, because a field of an event may have any kind.

// operator compiles a call that is written as an operator. ok is false if the call is not one.
func (c *compiler) operator(call ast.CallExpr, at sourcePos) (out compiled, ok bool, err error) {
	args := call.Args()
	switch name := call.FunctionName(); name {
	case operators.Conditional:
		out, err = c.conditional(args, at)
	case operators.LogicalAnd:
		out, err = c.logical(args, at, false /* decisive */)
	case operators.LogicalOr:
		out, err = c.logical(args, at, true /* decisive */)
	case operators.LogicalNot, operators.Negate:
		out, err = c.unary(args[0], name == operators.Negate, at)
	case operators.Equals, operators.NotEquals:
		out, err = c.equality(args, name == operators.Equals, at)
	case operators.In:
		out, err = c.membership(args, at)
	case operators.Index, operators.OptIndex:
		out, err = c.index(args[0], args[1], at, name == operators.OptIndex)
	case operators.OptSelect:
		name, literalErr := c.literal(args[1])
		if literalErr != nil || name.kind != String {
			return compiled{}, true, at.fail("this syntax is not supported")
		}
		out, err = c.member(args[0], name.text(), at, true /* optional */)
	default:
		op, known := binaries[name]
		if !known {
			return compiled{}, false, nil
		}
		out, err = c.binary(args, op, at)
	}
	return out, true, err
}

func (c *compiler) conditional(args []ast.Expr, at sourcePos) (compiled, error) {
	parts, err := c.exprs(args)
	if err != nil {
		return compiled{}, err
	}

	cond := parts[0]
	ifTrue := parts[1]
	ifFalse := parts[2]
	if !cond.kinds.has(Bool) {
		return compiled{}, at.fail("what stands before '?' must be a bool, not a %s", cond.kinds)
	}
	return compiled{kinds: ifTrue.kinds | ifFalse.kinds, run: func(f *frame) (Value, error) {
		v, err := cond.run(f)
		switch {
		case err != nil:
			return Value{}, err
		case v.kind != Bool:
			return Value{}, at.fail("what stands before '?' must be a bool, not a %s", v.kind)
		case v.bits == 1:
			return ifTrue.run(f)
		}
		return ifFalse.run(f)
	}}, nil
}

// logical compiles && and ||. A value that decides the result does so on either side: false && x
// and x && false are both false, even if x fails. If both sides fail, the result is the error of
// the left one.
func (c *compiler) logical(args []ast.Expr, at sourcePos, decisive bool) (compiled, error) {
	parts, err := c.exprs(args)
	if err != nil {
		return compiled{}, err
	}

	sign := "&&"
	if decisive {
		sign = "||"
	}
	for _, part := range parts {
		if !part.kinds.has(Bool) {
			return compiled{}, at.fail("'%s' takes bools, not a %s", sign, part.kinds)
		}
	}
	return compiled{kinds: setOf(Bool), run: func(f *frame) (Value, error) {
		var firstErr error
		for _, part := range parts {
			v, err := part.run(f)
			if err == nil && v.kind != Bool {
				err = at.fail("'%s' takes bools, not a %s", sign, v.kind)
			}
			if err == nil && (v.bits == 1) == decisive {
				return v, nil
			}
			if err != nil {
				if err := f.outlive(err); err != nil {
					return Value{}, err
				}
				if firstErr == nil {
					firstErr = err
				}
			}
		}
		return BoolOf(!decisive), firstErr
	}}, nil
}

func (c *compiler) unary(arg ast.Expr, negate bool, at sourcePos) (compiled, error) {
	part, err := c.expr(arg)
	if err != nil {
		return compiled{}, err
	}

	sign, want := "!", Bool
	if negate {
		sign, want = "-", Number
	}
	if !part.kinds.has(want) && !(negate && part.kinds.has(Duration)) {
		return compiled{}, at.fail("'%s' takes a %s, not a %s", sign, want, part.kinds)
	}
	return compiled{kinds: part.kinds & setOf(Bool, Number, Duration), run: func(f *frame) (Value, error) {
		v, err := part.run(f)
		switch {
		case err != nil:
			return Value{}, err
		case v.kind == Bool && !negate:
			return BoolOf(v.bits == 0), nil
		case v.kind == Number && negate:
			n, err := f.program.change(f, negated, v)
			return n, at.wrap(err)
		case v.kind == Duration && negate:
			if d, err := f.inRange(shifted(Duration, Value{}, v, -1)); err == nil {
				return d, nil
			}
		}
		return Value{}, at.fail("'%s' takes a %s, not a %s", sign, want, v.kind)
	}}, nil
}

func (c *compiler) equality(args []ast.Expr, equal bool, at sourcePos) (compiled, error) {
	parts, err := c.exprs(args)
	if err != nil {
		return compiled{}, err
	}

	left, right := parts[0], parts[1]
	if c.engine >= Decimals {
		for _, k := range []Kind{Timestamp, Duration} {
			both := setOf(k, String)
			// One operand is certainly a string, and the other certainly has kind k.
			if left.kinds|right.kinds == both && left.kinds != both && right.kinds != both {
				return compiled{}, at.fail("a %s never equals a string: convert the string with %s('…')", k, k)
			}
		}
	}
	return compiled{kinds: setOf(Bool), run: func(f *frame) (Value, error) {
		a, err := left.run(f)
		if err != nil {
			return Value{}, err
		}
		b, err := right.run(f)
		if err != nil {
			return Value{}, err
		}
		same, err := f.equal(a, b)
		return BoolOf(same == equal), at.wrap(err)
	}}, nil
}

// membership compiles the "in" operator, for list elements and map keys.
func (c *compiler) membership(args []ast.Expr, at sourcePos) (compiled, error) {
	parts, err := c.exprs(args)
	if err != nil {
		return compiled{}, err
	}

	needle, container := parts[0], parts[1]
	if container.kinds&setOf(List, Map) == nothing {
		return compiled{}, at.fail("'in' looks into a list or map, not a %s", container.kinds)
	}
	return compiled{kinds: setOf(Bool), run: func(f *frame) (Value, error) {
		a, err := needle.run(f)
		if err != nil {
			return Value{}, err
		}
		b, err := container.run(f)
		if err != nil {
			return Value{}, err
		}
		switch b.kind {
		case Map:
			if err := f.spend(textSteps(len(a.text()))); err != nil {
				return Value{}, at.wrap(err)
			}
			return BoolOf(a.kind == String && b.node.find(a.text()) >= 0), nil
		case List:
			for _, element := range b.node.values {
				same, err := f.equal(a, element)
				if err != nil || same {
					return BoolOf(same), at.wrap(err)
				}
			}
			return BoolOf(false), at.wrap(f.spend(1))
		}
		return Value{}, at.fail("'in' looks into a list or map, not a %s", b.kind)
	}}, nil
}

// binaryOp is an operator with two operands.
type binaryOp struct {
	sign   string
	result func(a, b Kind) (Kind, bool) // the kind of the result; false if the operator does not take these kinds
	run    func(f *frame, a, b Value) (Value, error)
}

var binaries = map[string]*binaryOp{
	operators.Add:           {"+", addKinds, (*frame).add},
	operators.Subtract:      {"-", subtractKinds, (*frame).subtract},
	operators.Multiply:      {"*", numberKinds, calculating('*')},
	operators.Divide:        {"/", numberKinds, calculating('/')},
	operators.Modulo:        {"%", numberKinds, calculating('%')},
	operators.Less:          {"<", orderedKinds, ordering(func(n int) bool { return n < 0 })},
	operators.LessEquals:    {"<=", orderedKinds, ordering(func(n int) bool { return n <= 0 })},
	operators.Greater:       {">", orderedKinds, ordering(func(n int) bool { return n > 0 })},
	operators.GreaterEquals: {">=", orderedKinds, ordering(func(n int) bool { return n >= 0 })},
}

func (c *compiler) binary(args []ast.Expr, op *binaryOp, at sourcePos) (compiled, error) {
	parts, err := c.exprs(args)
	if err != nil {
		return compiled{}, err
	}

	left, right := parts[0], parts[1]
	result := nothing
	for a := Null; a <= Optional; a++ {
		for b := Null; b <= Optional; b++ {
			k, ok := op.result(a, b)
			if ok && left.kinds.has(a) && right.kinds.has(b) {
				result |= setOf(k)
			}
		}
	}
	if result == nothing {
		return compiled{}, at.fail("'%s' does not take a %s and a %s%s", op.sign, left.kinds, right.kinds, suggestForOperator(op.sign, left, right))
	}
	return compiled{kinds: result, run: func(f *frame) (Value, error) {
		a, err := left.run(f)
		if err != nil {
			return Value{}, err
		}
		b, err := right.run(f)
		if err != nil {
			return Value{}, err
		}
		if _, ok := op.result(a.kind, b.kind); !ok {
			return Value{}, at.fail("'%s' does not take a %s and a %s%s", op.sign, a.kind, b.kind, blame(left, a, right, b))
		}
		if err := f.spend(1); err != nil {
			return Value{}, at.wrap(err)
		}
		v, err := op.run(f, a, b)
		return v, at.wrap(err)
	}}, nil
}

// blame returns an error message suffix with the runtime types of the operands that are variables or fields.
func blame(left compiled, a Value, right compiled, b Value) string {
	var named []string
	if left.path != "" {
		named = append(named, left.path+" is a "+a.kind.String())
	}
	if right.path != "" {
		named = append(named, right.path+" is a "+b.kind.String())
	}
	if len(named) == 0 {
		return ""
	}
	return ": " + strings.Join(named, ", ")
}

func numberKinds(a, b Kind) (Kind, bool) { return Number, a == Number && b == Number }

func orderedKinds(a, b Kind) (Kind, bool) {
	return Bool, a == b && setOf(Number, String, Bool, Timestamp, Duration).has(a)
}

func addKinds(a, b Kind) (Kind, bool) {
	switch {
	case a == b && setOf(Number, String, List, Duration).has(a):
		return a, true
	case a == Timestamp && b == Duration, a == Duration && b == Timestamp:
		return Timestamp, true
	}
	return Null, false
}

func subtractKinds(a, b Kind) (Kind, bool) {
	switch {
	case a == b && setOf(Number, Duration).has(a):
		return a, true
	case a == Timestamp && b == Timestamp:
		return Duration, true
	case a == Timestamp && b == Duration:
		return Timestamp, true
	}
	return Null, false
}

func calculating(sign byte) func(*frame, Value, Value) (Value, error) {
	return func(f *frame, a, b Value) (Value, error) { return f.program.calculate(f, sign, a, b) }
}

func (f *frame) add(a, b Value) (Value, error) {
	switch a.kind {
	case Number:
		return f.program.calculate(f, '+', a, b)
	case String:
		return f.madeText(len(a.text())+len(b.text()), func() string { return a.text() + b.text() })
	case List:
		if err := f.spend(len(a.node.values) + len(b.node.values)); err != nil {
			return Value{}, err
		}
		both := make([]Value, 0, len(a.node.values)+len(b.node.values))
		both = append(both, a.node.values...)
		both = append(both, b.node.values...)
		return ListOf(both...), nil
	}
	kind, _ := addKinds(a.kind, b.kind)
	return f.inRange(shifted(kind, a, b, 1))
}

func (f *frame) subtract(a, b Value) (Value, error) {
	if a.kind == Number {
		return f.program.calculate(f, '-', a, b)
	}
	kind, _ := subtractKinds(a.kind, b.kind)
	return f.inRange(shifted(kind, a, b, -1))
}

// madeText checks the size of a new string and charges the step budget for it, and only then builds it with make.
func (f *frame) madeText(size int, make func() string) (Value, error) {
	if size > maxText {
		return Value{}, fmt.Errorf("a string of %d bytes would be made, the most is %d", size, maxText)
	}
	if err := f.spend(textSteps(size)); err != nil {
		return Value{}, err
	}
	return TextOf(make()), nil
}

func ordering(holds func(int) bool) func(*frame, Value, Value) (Value, error) {
	return func(f *frame, a, b Value) (Value, error) {
		order, err := f.compare(a, b)
		return BoolOf(holds(order)), err
	}
}

func kindError(what string, all ...Value) error {
	names := make([]string, len(all))
	for i, v := range all {
		names[i] = "a " + v.kind.String()
	}
	return fmt.Errorf("%s does not take %s", what, strings.Join(names, " and "))
}
