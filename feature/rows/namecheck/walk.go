package namecheck

import (
	"maps"
	"slices"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"

	"cairn/fsm/projection/expr"
)

// maxSteps limits the work for one definition. The rest of its expressions then have unknown results and no findings.
const maxSteps = 1 << 20

// value is what the checker knows about the result of a subexpression.
type value struct {
	shape
	path string // such as event.data.lines[].sku; "" unless the value is part of a variable
}

var anyValue = value{shape: unknown}

// scope holds the variables of an expression.
type scope map[string]value

func (s scope) with(variable ast.Expr, v value) scope {
	inner := maps.Clone(s)
	inner[variable.AsIdent()] = v
	return inner
}

// miss is a reference to a member that its parent lacks.
type miss struct {
	parent value
	name   string
}

func (m miss) path() string { return m.parent.path + "." + m.name }

// walker evaluates one expression on shapes instead of data.
type walker struct {
	stepsLeft *int // shared by the expressions of a definition
	misses    []miss
	typeNames []string // the constants with which event.type is compared
	branches  bool     // the expression may succeed although a member is missing
}

// parse returns the syntax tree of an expression, or nil if it is invalid. The walker relies on the compiler's checks of arguments.
func parse(source string, variables ...string) ast.Expr {
	program, err := expr.CompileWithEdits(expr.Newest, source, variables...)
	if err != nil {
		return nil
	}
	return program.Tree()
}

func constantText(e ast.Expr) (string, bool) {
	text, ok := e.AsLiteral().(types.String)
	return string(text), ok
}

func (w *walker) eval(e ast.Expr, variables scope) value {
	if e == nil || *w.stepsLeft <= 0 {
		return anyValue
	}
	result := anyValue
	switch e.Kind() {
	case ast.LiteralKind:
		if e.AsLiteral() == types.NullValue {
			result = value{}
		}
	case ast.IdentKind:
		if v, ok := variables[e.AsIdent()]; ok {
			result = v
		}
	case ast.SelectKind:
		result = w.member(w.eval(e.AsSelect().Operand(), variables), e.AsSelect().FieldName())
	case ast.ListKind:
		w.evalAll(e.AsList().Elements(), variables)
	case ast.MapKind:
		result = w.mapLiteral(e.AsMap(), variables)
	case ast.CallKind:
		if e.AsCall().IsMemberFunction() {
			result = w.method(e.AsCall(), variables)
		} else {
			result = w.operator(e.AsCall(), variables)
		}
	}
	*w.stepsLeft -= 1 + len(result.shape)
	return result
}

func (w *walker) evalAll(list []ast.Expr, variables scope) (values []value) {
	for _, e := range list {
		values = append(values, w.eval(e, variables))
	}
	return values
}

func (w *walker) member(parent value, name string) value {
	result := value{shape: parent.member(name)}
	if parent.path == "" {
		return result
	}
	if name != elements && parent.lacks(name) {
		w.misses = append(w.misses, miss{parent, name})
	}
	result.path = joinPath(parent.path, name)
	return result
}

func joinPath(parent, name string) string {
	if name == elements {
		return parent + name
	}
	return parent + "." + name
}

func (w *walker) mapLiteral(m ast.MapExpr, variables scope) value {
	members := map[string]shape{}
	hasComputedKey := false
	for _, entry := range m.Entries() {
		key := entry.AsMapEntry().Key()
		w.eval(key, variables)
		name, isConstant := constantText(key)
		hasComputedKey = hasComputedKey || !isConstant
		members[name] = union(members[name], w.eval(entry.AsMapEntry().Value(), variables).shape)
	}
	if hasComputedKey {
		return anyValue
	}
	return value{shape: closedShape(members)}
}

var branchingOperators = []string{
	"has", operators.In, operators.OptSelect, operators.OptIndex, operators.Conditional, operators.LogicalAnd, operators.LogicalOr,
}

// operator evaluates an operator or a function without a receiver.
func (w *walker) operator(call ast.CallExpr, variables scope) value {
	args := call.Args()
	values := w.evalAll(args, variables)
	w.branches = w.branches || slices.Contains(branchingOperators, call.FunctionName())
	switch call.FunctionName() {
	case operators.OptSelect, operators.Index, operators.OptIndex:
		if name, ok := constantText(args[1]); ok {
			return w.member(values[0], name)
		}
		return w.member(values[0], elements)
	case operators.Conditional:
		return value{shape: union(values[1].shape, values[2].shape)}
	case operators.Equals, operators.NotEquals:
		w.compare(values[0], args[1])
		w.compare(values[1], args[0])
	case operators.In:
		if name, ok := constantText(args[0]); ok {
			w.member(values[1], name)
		}
		w.compare(values[0], args[1].AsList().Elements()...)
	}
	return anyValue
}

func (w *walker) compare(v value, others ...ast.Expr) {
	for _, other := range others {
		if name, ok := constantText(other); ok && v.path == "event.type" {
			w.typeNames = append(w.typeNames, name)
		}
	}
}

// method evaluates a call with a receiver. An optional has the shape of its value.
func (w *walker) method(call ast.CallExpr, variables scope) value {
	receiver := w.eval(call.Target(), variables)
	args := call.Args()
	switch call.FunctionName() {
	case "bind":
		return w.eval(args[2], variables.with(args[0], w.eval(args[1], variables)))
	case "optMap", "optFlatMap":
		return w.eval(args[1], variables.with(args[0], receiver))
	case "all", "exists", "exists_one", "existsOne":
		w.loop(receiver, args, len(args)-1, variables)
	case "transformList", "transformMap":
		w.loop(receiver, args, 2, variables)
	case "map":
		return value{shape: listOf(w.loop(receiver, args, 1, variables).shape)}
	case "filter", "sortBy":
		w.loop(receiver, args, 1, variables)
		return value{listOf(receiver.member(elements)), receiver.path}
	case "first", "last":
		return w.member(receiver, elements)
	case "value":
		return receiver
	case "or", "orValue":
		fallback := w.eval(args[0], variables)
		if isEmptyList := args[0].Kind() == ast.ListKind && args[0].AsList().Size() == 0; isEmptyList {
			return receiver
		}
		return value{union(receiver.shape, fallback.shape), receiver.path}
	case "with", "without":
		return w.edit(receiver, args, variables)
	default:
		w.evalAll(args, variables)
	}
	return anyValue
}

// loop returns the value of a comprehension's body. The first declared arguments are its variables, of which the last is the element.
func (w *walker) loop(over value, args []ast.Expr, declared int, variables scope) value {
	inner := variables.with(args[0], anyValue).with(args[declared-1], w.member(over, elements))
	values := w.evalAll(args[declared:], inner)
	return values[len(values)-1]
}

// edit evaluates receiver.with({…}) or receiver.without('…').
func (w *walker) edit(receiver value, args []ast.Expr, variables scope) value {
	var removed []string
	var added shape
	for _, arg := range args {
		if name, ok := constantText(arg); ok {
			w.member(receiver, name)
			removed = append(removed, name)
		} else {
			added = w.eval(arg, variables).shape
		}
	}
	receiver.shape = receiver.edited(func(members map[string]shape) {
		for _, name := range removed {
			delete(members, name)
		}
		for _, o := range added {
			maps.Copy(members, o.members)
		}
		*w.stepsLeft -= len(members)
	})
	return receiver
}
