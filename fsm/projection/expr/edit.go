package expr

import (
	"slices"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/types"
)

// An edit changes some members of a map and keeps the others:
//
//	data.with({'grams': data.weight * 1000}).without('weight')
//
// The names must be literals, and an optional entry without a value removes its member. The syntax alone therefore
// determines which members pass through, and an edit equals the map literal that also has ?'name': data.?name for each of them.

// CompileWithEdits is like Compile, but also accepts with() and without(). They belong to no engine, because a new engine
// would rebuild projections, whose merge patches do not need them.
func CompileWithEdits(engine int, source string, variables ...string) (*Program, error) {
	if engine < Doubles || engine > Newest {
		return Compile(engine, source, variables...) // reports the error
	}
	fs := *functionsOf(engine)
	fs.edits = true
	return compileWith(engine, &fs, source, variables)
}

func isEdit(e ast.Expr) bool {
	if e.Kind() != ast.CallKind || !e.AsCall().IsMemberFunction() {
		return false
	}
	name := e.AsCall().FunctionName()
	return name == "with" || name == "without"
}

// editedNames returns the members that a call of with() or without() names, and the entries of the former. names is nil
// if the arguments are invalid.
func editedNames(call ast.CallExpr) (names []string, entries []ast.EntryExpr) {
	keys := call.Args()
	if call.FunctionName() == "with" {
		if len(keys) != 1 || keys[0].Kind() != ast.MapKind {
			return nil, nil
		}
		entries = keys[0].AsMap().Entries()
		keys = nil
		for _, entry := range entries {
			keys = append(keys, entry.AsMapEntry().Key())
		}
	}
	for _, key := range keys {
		name, isConstant := key.AsLiteral().(types.String)
		if !isConstant {
			return nil, nil
		}
		names = append(names, string(name))
	}
	return names, entries
}

// edit compiles target.with({…}) and target.without(…). Null counts as an empty map, because it is the data of an event that has none.
func (c *compiler) edit(call ast.CallExpr, at sourcePos) (compiled, error) {
	function := call.FunctionName()
	names, entries := editedNames(call)
	if names == nil {
		return compiled{}, at.fail("%s() needs literal names, as in data.with({'grams': data.weight * 1000}).without('weight')", function)
	}
	slices.Sort(names)
	receiver, err := c.expr(call.Target())
	if err != nil {
		return compiled{}, err
	}
	changes := constant(MapOf(nil, nil))
	if entries != nil {
		changes, err = c.expr(call.Args()[0])
		if err != nil {
			return compiled{}, err
		}
	}
	return compiled{kinds: setOf(Map), run: func(f *frame) (Value, error) {
		old, err := receiver.run(f)
		if err != nil {
			return Value{}, err
		}
		if old.kind != Map && old.kind != Null {
			return Value{}, at.fail("%s() needs a map, but %s is a %s", function, orPart(receiver.path), old.kind)
		}
		added, err := changes.run(f)
		if err != nil {
			return Value{}, err
		}
		edited, err := f.replaceMembers(old, names, added.node)
		return edited, at.wrap(err)
	}}, nil
}

// replaceMembers returns old without the sorted names, and with the members of added, which must be among those names.
func (f *frame) replaceMembers(old Value, names []string, added *node) (Value, error) {
	out := &node{}
	next := 0
	for name, v := range old.Members() {
		if err := f.spend(1 + textSteps(len(name))); err != nil {
			return Value{}, err
		}
		for ; next < len(added.names) && added.names[next] < name; next++ {
			out.add(added.names[next], added.values[next])
		}
		if _, isEdited := slices.BinarySearch(names, name); !isEdited {
			out.add(name, v)
		}
	}
	out.names = append(out.names, added.names[next:]...)
	out.values = append(out.values, added.values[next:]...)
	return Value{head: head{kind: Map}, node: out}, nil
}

// splitEdits returns the sorted names and the entries of a chain of edits of the first variable. names is nil for any other
// expression, and for a chain that names a member twice.
func splitEdits(e ast.Expr, variables []string) (names []string, entries []ast.EntryExpr) {
	for ; isEdit(e); e = e.AsCall().Target() {
		moreNames, moreEntries := editedNames(e.AsCall())
		names = append(names, moreNames...)
		entries = slices.Concat(moreEntries, entries)
	}
	slices.Sort(names)
	editsVariable := e.Kind() == ast.IdentKind && slices.Index(variables, e.AsIdent()) == 0
	if !editsVariable || len(slices.Compact(names)) < len(names) {
		return nil, nil
	}
	return names, entries
}

// Edited returns the members that the expression sets or removes, or nil unless it is an edit of its first variable. The
// caller must not modify the result.
func (p *Program) Edited() []string { return p.edited }

// Passes reports whether the expression is an edit of its first variable that leaves a member as it is.
func (p *Program) Passes(member string) bool {
	_, isEdited := slices.BinarySearch(p.edited, member)
	return p.edited != nil && !isEdited
}
