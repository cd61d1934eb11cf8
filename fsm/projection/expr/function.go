package expr

import (
	"fmt"
	"maps"
	"time"

	"cel.dev/cel-go/common/ast"

	"cairn/event"
)

// function is a function that expressions can call.
type function struct {
	in       []kinds // accepted types of each argument; a method's receiver comes first
	optional int     // how many arguments at the end may be left out
	more     bool    // the last argument may be repeated
	out      kinds
	run      func(f *frame, args []Value) (Value, error)
	literal  func(arg Value) error // checks the last argument when it is a literal; may be nil
}

// functions are the functions of an engine, by name.
type functions struct {
	free    map[string]*function // called as name(…)
	methods map[string]*function // called as x.name(…)
	over    map[string]loopForm  // comprehensions, called as x.name(variable, …)
	edits   bool                 // with() and without() exist
}

var byEngine = [...]*functions{Doubles: newFunctions(Doubles), Decimals: newFunctions(Decimals), Nulls: newFunctions(Nulls)}

func functionsOf(engine int) *functions { return byEngine[engine] }

func newFunctions(engine int) *functions {
	free, methods := map[string]*function{}, map[string]*function{}
	number := setOf(Number)
	text := setOf(String)
	list := setOf(List)
	size := &function{in: []kinds{setOf(String, List, Map)}, out: number, run: sizeOf}
	free["size"], methods["size"] = size, size
	free["type"] = &function{in: []kinds{anything}, out: setOf(Type), run: func(_ *frame, a []Value) (Value, error) { return typeOf(a[0].kind), nil }}
	free["dyn"] = &function{in: []kinds{anything}, out: anything, run: func(_ *frame, a []Value) (Value, error) { return a[0], nil }}
	free["bool"] = &function{in: []kinds{setOf(Bool, String)}, out: setOf(Bool), run: reading(toBool)}
	free["double"] = &function{in: []kinds{setOf(Number, String)}, out: number, run: reading(toDouble)}
	free["int"] = &function{in: []kinds{setOf(Number, String, Timestamp)}, out: number, run: reading(toInt)}
	free["string"] = &function{in: []kinds{setOf(Bool, Number, String, Timestamp, Duration)}, out: text, run: reading(toText)}
	free["timestamp"] = &function{in: []kinds{setOf(String, Number, Timestamp)}, out: setOf(Timestamp), run: reading(toTimestamp)}
	free["duration"] = &function{in: []kinds{setOf(String, Duration)}, out: setOf(Duration), run: reading(toDuration)}
	for name, how := range map[string]change{
		"abs": absolute, "round": rounded, "floor": floored, "ceil": ceiled, "trunc": truncated, "sign": signOf,
	} {
		free["math."+name] = &function{in: []kinds{number}, out: number, run: func(f *frame, a []Value) (Value, error) { return f.program.change(f, how, a[0]) }}
	}
	free["math.greatest"] = &function{in: []kinds{number | list}, more: true, out: number, run: extreme(1)}
	free["math.least"] = &function{in: []kinds{number | list}, more: true, out: number, run: extreme(-1)}
	free["optional.of"] = &function{in: []kinds{anything}, out: setOf(Optional), run: func(_ *frame, a []Value) (Value, error) { return someOf(a[0]), nil }}
	free["optional.none"] = &function{out: setOf(Optional), run: func(*frame, []Value) (Value, error) { return none, nil }}
	methods["hasValue"] = &function{in: []kinds{setOf(Optional)}, out: setOf(Bool), run: func(_ *frame, a []Value) (Value, error) { return BoolOf(a[0].Len() == 1), nil }}
	methods["value"] = &function{in: []kinds{setOf(Optional)}, out: anything, run: unwrap}
	addTextFunctions(methods, text, number, list)
	addTimeFunctions(methods, text, number)
	addListFunctions(methods, list, number)
	fs := &functions{free: free, methods: methods, over: maps.Clone(loops)}
	if engine >= Decimals {
		fs.addSecond()
	}
	return fs
}

// addSecond adds the functions that exist from engine 2 on.
func (fs *functions) addSecond() {
	text := setOf(String)
	list := setOf(List)
	optional := setOf(Optional)
	fs.methods["format"] = &function{in: []kinds{text, list}, out: text, run: format}
	fs.methods["first"] = &function{in: []kinds{list}, out: optional, run: func(_ *frame, a []Value) (Value, error) { return elementAt(a[0], 0), nil }}
	fs.methods["last"] = &function{in: []kinds{list}, out: optional, run: func(_ *frame, a []Value) (Value, error) { return elementAt(a[0], a[0].Len()-1), nil }}
	ofText := fs.methods["reverse"].run
	fs.methods["reverse"] = &function{in: []kinds{text | list}, out: text | list, run: func(f *frame, a []Value) (Value, error) {
		if a[0].kind == String {
			return ofText(f, a)
		}
		return reversed(f, a[0])
	}}
	fs.over["sortBy"] = loopForm{[]int{1}, 1, 1}
}

// call compiles a call: an operator, a macro or a function.
func (c *compiler) call(e ast.Expr, at sourcePos) (compiled, error) {
	call := e.AsCall()
	name, args := call.FunctionName(), call.Args()
	if !call.IsMemberFunction() {
		if out, ok, err := c.operator(call, at); ok {
			return out, err
		}
		if name == "has" {
			return c.has(args, at)
		}
		return c.function(name, c.free[name], args, at)
	}

	target := call.Target()
	if space, ok := c.namespace(target); ok {
		name = space + "." + name
		if name == "cel.bind" {
			return c.bind(args, at)
		}
		return c.function(name, c.free[name], args, at)
	}
	if _, ok := c.over[name]; ok {
		return c.comprehension(name, target, args, at)
	}
	if c.edits && isEdit(e) {
		return c.edit(call, at)
	}
	if name == "orValue" || name == "or" {
		return c.orValue(name, target, args, at)
	}
	if name == "matches" {
		return c.matches(target, args, at)
	}
	if c.engine >= Decimals && (name == "optMap" || name == "optFlatMap") {
		return c.optMap(name, target, args, at)
	}
	if c.engine >= Decimals && name == "format" {
		if err := c.checkFormat(target, args); err != nil {
			return compiled{}, at.fail("format(): %v", err)
		}
	}
	return c.function(name, c.methods[name], append([]ast.Expr{target}, args...), at)
}

// namespace reports whether the name before the dot only groups functions, such as math.
func (c *compiler) namespace(target ast.Expr) (string, bool) {
	if target.Kind() != ast.IdentKind {
		return "", false
	}
	name := target.AsIdent()
	_, isVariable := c.lookup(name)
	return name, !isVariable && (name == "math" || name == "optional" || name == "cel")
}

func (c *compiler) function(name string, fn *function, args []ast.Expr, at sourcePos) (compiled, error) {
	if fn == nil {
		return compiled{}, at.fail("there is no function %s()%s", name, c.hint(name))
	}
	tooFew := len(args) < len(fn.in)-fn.optional
	tooMany := len(args) > len(fn.in) && !fn.more
	if tooFew || tooMany {
		return compiled{}, at.fail("%s() does not take %d arguments", name, len(args))
	}

	parts, err := c.exprs(args)
	if err != nil {
		return compiled{}, err
	}
	want := make([]kinds, len(parts))
	for i, part := range parts {
		want[i] = fn.in[min(i, len(fn.in)-1)]
		if part.kinds&want[i] == nothing {
			return compiled{}, at.fail("%s() does not take a %s, but %s%s", name, part.kinds, want[i], suggestForCall(name, part, want[i]))
		}
	}
	call := &calling{name: name, fn: fn, at: at, parts: parts, want: want}
	if c.engine >= Decimals {
		return c.constantCall(call)
	}
	return compiled{kinds: fn.out, run: call.run}, nil
}

// calling is a compiled call of a function.
type calling struct {
	name  string
	fn    *function
	at    sourcePos
	parts []compiled
	want  []kinds
}

// run evaluates the arguments onto the frame's stack. It always removes them again, because && and
// || continue after an error.
func (c *calling) run(f *frame) (Value, error) {
	base := len(f.args)
	v, err := c.apply(f, base)
	clear(f.args[base:])
	f.args = f.args[:base]
	return v, err
}

func (c *calling) apply(f *frame, base int) (Value, error) {
	for i, part := range c.parts {
		v, err := part.run(f)
		if err != nil {
			return Value{}, err
		}
		if !c.want[i].has(v.kind) {
			return Value{}, c.at.fail("%s() does not take a %s, but %s%s", c.name, v.kind, c.want[i], blame(part, v, compiled{}, v))
		}
		f.args = append(f.args, v)
	}
	if err := f.spend(1); err != nil {
		return Value{}, c.at.wrap(err)
	}
	v, err := c.fn.run(f, f.args[base:])
	if err != nil {
		return Value{}, c.at.fail("%s(): %v", c.name, err)
	}
	return v, nil
}

// hint returns an error message suffix that suggests a replacement for an unknown function.
func (c *compiler) hint(name string) string {
	switch {
	case c.methods[name] != nil:
		return fmt.Sprintf("; write x.%s(…)", name)
	case c.free[name] != nil:
		return fmt.Sprintf("; write %s(x)", name)
	case name == "matches":
		return "; write x.matches('pattern')"
	case name == "nocase":
		return " here: use it in an index, or in the where of a row listing"
	case name == "with" || name == "without":
		return fmt.Sprintf(" here: upcasts and downcasts have data.%s(…) from cluster version %d on", name, event.ClusterVersionUpcastChanges)
	case name == "now":
		return ": there is no clock; event.time is when the event was accepted"
	case name == "uint":
		if c.engine >= Decimals {
			return "; all numbers are decimals, int(…) truncates"
		}
		return "; all numbers are doubles, int(…) truncates"
	case name == "bytes":
		return "; there are no bytes, only strings"
	case c.free["math."+name] != nil:
		return fmt.Sprintf("; write math.%s(…)", name)
	}
	return suggestForName(name)
}

// maxPattern is the longest regular expression, in bytes.
const maxPattern = 256

// matches compiles text.matches('pattern') (RE2). The pattern must be a literal, so that it is
// checked and compiled only once.
func (c *compiler) matches(target ast.Expr, args []ast.Expr, at sourcePos) (compiled, error) {
	if len(args) != 1 || args[0].Kind() != ast.LiteralKind {
		return compiled{}, at.fail("matches() takes one pattern, which must be a literal string")
	}
	pattern, err := c.literal(args[0])
	if err != nil || pattern.kind != String {
		return compiled{}, at.fail("matches() takes one pattern, which must be a literal string")
	}
	re, err := CompilePattern(pattern.text(), maxPattern)
	if err != nil {
		return compiled{}, at.fail("matches(): %v", err)
	}
	c.patterns += re.Weight()
	if c.patterns > MaxPatterns {
		return compiled{}, at.fail("matches(): the patterns of the expression are too complex together: their bytes times the copies that their repeats make are over %d", MaxPatterns)
	}

	receiver, err := c.expr(target)
	if err != nil {
		return compiled{}, err
	}
	if !receiver.kinds.has(String) {
		return compiled{}, at.fail("matches() does not take a %s, but string", receiver.kinds)
	}
	return compiled{kinds: setOf(Bool), run: func(f *frame) (Value, error) {
		v, err := receiver.run(f)
		if err != nil {
			return Value{}, err
		}
		if v.kind != String {
			return Value{}, at.fail("matches() does not take a %s, but string%s", v.kind, blame(receiver, v, compiled{}, v))
		}
		if err := f.spend(re.Steps(len(v.text()))); err != nil {
			return Value{}, at.wrap(err)
		}
		return BoolOf(re.MatchString(v.text())), nil
	}}, nil
}

// reading wraps run so that it first charges the step budget for parsing and converting its arguments.
func reading(run func(*frame, []Value) (Value, error)) func(*frame, []Value) (Value, error) {
	return func(f *frame, a []Value) (Value, error) {
		steps := 4
		for _, v := range a {
			steps += textSteps(len(v.text()))
		}
		if err := f.spend(steps); err != nil {
			return Value{}, err
		}
		return run(f, a)
	}
}

func sizeOf(f *frame, a []Value) (Value, error) {
	if a[0].kind == String {
		return NumberOf(int64(stringSize(a[0].text()))), f.spend(textSteps(len(a[0].text())))
	}
	return NumberOf(int64(a[0].Len())), nil
}

func toBool(_ *frame, a []Value) (Value, error) {
	switch {
	case a[0].kind == Bool:
		return a[0], nil
	case a[0].text() == "true":
		return BoolOf(true), nil
	case a[0].text() == "false":
		return BoolOf(false), nil
	}
	return Value{}, fmt.Errorf("%s is neither true nor false", quoted(a[0].text()))
}

func toDouble(f *frame, a []Value) (Value, error) {
	return toNumber(f, same, a[0])
}

// toNumber applies a function to a number, or to a string with a number in the syntax of JSON.
func toNumber(f *frame, how change, v Value) (Value, error) {
	if v.kind == String {
		r := reader{text: v.text()}
		var err error
		if v.text() == "" || v.text()[0] != '-' && ('0' > v.text()[0] || v.text()[0] > '9') {
			err = errEnd
		} else {
			v, err = r.number()
		}
		if err != nil || r.at < len(r.text) {
			return Value{}, fmt.Errorf("%s is not a number", quote(r.text))
		}
	}
	return f.program.change(f, how, v)
}

func toInt(f *frame, a []Value) (Value, error) {
	if a[0].kind == Timestamp {
		return NumberOf(int64(a[0].bits)), nil
	}
	return toNumber(f, toInteger, a[0])
}

func toText(f *frame, a []Value) (Value, error) {
	switch v := a[0]; v.kind {
	case String:
		return v, nil
	case Bool:
		return TextOf(fmt.Sprint(v.Truth())), nil
	case Number:
		s, err := f.program.text(f, v)
		return TextOf(s), err
	}
	form := time.RFC3339Nano
	if f.program.engine == Doubles {
		form = timeForm
	}
	return TextOf(a[0].timeText(form)), nil
}

func unwrap(_ *frame, a []Value) (Value, error) {
	if a[0].Len() == 0 {
		return Value{}, fmt.Errorf("the optional is empty")
	}
	return a[0].node.values[0], nil
}
