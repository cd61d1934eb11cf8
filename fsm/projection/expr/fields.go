package expr

import (
	"maps"
	"slices"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
)

// This file lets callers reason about an expression without evaluating all of it.

// Field is one entry of a map literal. Its program yields a map with only that entry, or an empty map if the entry is
// optional and has no value.
type Field struct {
	Name       string
	IsOptional bool
	*Program
	value ast.Expr
	info  *ast.SourceInfo
}

// Equivalent reports whether the values of two entries have the same syntax tree, whatever their names.
func (f Field) Equivalent(other Field) bool {
	return outlinePart(f.source, f.info, f.value) == outlinePart(other.source, other.info, other.value)
}

// CopyOf returns the member of a variable that the entry copies unchanged, as in data.a or data.?a, or "".
func (f Field) CopyOf(variable string) string { return memberOf(f.value, variable) }

func memberOf(e ast.Expr, variable string) string {
	operand, member, ok := selection(e)
	if !ok || operand.Kind() != ast.IdentKind || operand.AsIdent() != variable {
		return ""
	}
	return member
}

// FailsOnlyWith reports whether other fails whenever f does, if both get the same variable. It recognizes equivalent entries, and
// another unit for the same member. It disregards an overflow in the latter case.
func (f Field) FailsOnlyWith(other Field, variable string) bool {
	scaled := other.scaledMember(variable)
	return f.Equivalent(other) || scaled != "" && (scaled == f.scaledMember(variable) || scaled == f.CopyOf(variable))
}

// scaledMember returns the member of a variable that the entry multiplies or divides by a positive constant, or "".
func (f Field) scaledMember(variable string) string {
	if f.value.Kind() != ast.CallKind {
		return ""
	}
	operator, args := f.value.AsCall().FunctionName(), f.value.AsCall().Args()
	switch {
	case (operator == operators.Multiply || operator == operators.Divide) && isPositiveConstant(args[1]):
		return memberOf(args[0], variable)
	case operator == operators.Multiply && isPositiveConstant(args[0]):
		return memberOf(args[1], variable)
	}
	return ""
}

func isPositiveConstant(e ast.Expr) bool {
	switch literal := e.AsLiteral().(type) {
	case types.Int:
		return literal > 0
	case types.Double:
		return literal > 0
	}
	return false
}

// Computes reports whether the entry does more than select values, supply defaults, and arrange them in maps and lists.
func (f Field) Computes() bool { return computes(f.value) }

func computes(e ast.Expr) bool {
	if operand, _, ok := selection(e); ok {
		return computes(operand)
	}
	switch e.Kind() {
	case ast.IdentKind, ast.LiteralKind:
		return false
	case ast.ListKind:
		return slices.ContainsFunc(e.AsList().Elements(), computes)
	case ast.MapKind:
		return slices.ContainsFunc(e.AsMap().Entries(), func(entry ast.EntryExpr) bool { return computes(entry.AsMapEntry().Value()) })
	case ast.CallKind:
		call := e.AsCall()
		isDefault := call.FunctionName() == "orValue" && call.IsMemberFunction()
		arranges := isDefault || isEdit(e)
		return !arranges || computes(call.Target()) || slices.ContainsFunc(call.Args(), computes)
	}
	return true
}

// selection splits a.b, a.?b, a['b'] or a[?'b'] into a and b.
func selection(e ast.Expr) (operand ast.Expr, member string, ok bool) {
	if e.Kind() == ast.SelectKind {
		return e.AsSelect().Operand(), e.AsSelect().FieldName(), !e.AsSelect().IsTestOnly()
	}
	selects := []string{operators.OptSelect, operators.Index, operators.OptIndex}
	if e.Kind() != ast.CallKind || !slices.Contains(selects, e.AsCall().FunctionName()) {
		return nil, "", false
	}
	args := e.AsCall().Args()
	name, ok := args[1].AsLiteral().(types.String)
	return args[0], string(name), ok
}

// Tree returns the syntax tree of the expression, in which macros are calls. The caller must not modify it.
func (p *Program) Tree() ast.Expr {
	tree, _ := parse(p.source) // it has been parsed before
	return tree.Expr()
}

// Fields splits an expression that is a map literal with constant keys, or an edit of the first variable, into its entries. The
// result of an edit also has the members that it Passes. Fields returns nil for any other expression, and for an empty map.
func (p *Program) Fields() []Field { return p.fields() }

func (p *Program) splitFields(fs *functions, variables []string) []Field {
	tree, err := parse(p.source)
	if err != nil {
		return nil
	}
	var fields []Field
	edited, entries := splitEdits(tree.Expr(), variables)
	if edited != nil {
		fields = []Field{} // an edit may have no entries
	} else if tree.Expr().Kind() == ast.MapKind {
		entries = tree.Expr().AsMap().Entries()
	}
	for _, entry := range entries {
		name, isConstant := entry.AsMapEntry().Key().AsLiteral().(types.String)
		if !isConstant {
			return nil
		}
		alone := ast.NewExprFactory().NewMap(tree.Expr().ID(), []ast.EntryExpr{entry})
		program, err := compileTree(p.engine, fs, p.source, ast.NewAST(alone, tree.SourceInfo()), variables)
		if err != nil {
			return nil
		}
		fields = append(fields, Field{string(name), entry.AsMapEntry().IsOptional(), program, entry.AsMapEntry().Value(), tree.SourceInfo()})
	}
	return fields
}

// MembersRead returns the members of a variable that the expression names. whole is true if it may also read any other.
func (p *Program) MembersRead(variable string) (names []string, whole bool) {
	r := p.reads[variable]
	if r == nil {
		return nil, false
	}
	return slices.Collect(maps.Keys(r.members)), r.whole
}

// Constants returns the string and number literals with which the expression may compare a value, as Go values. It omits
// literals that are only the value of a map entry. The caller must not modify the result.
func (p *Program) Constants() []any { return p.constants() }

func (p *Program) findConstants() (constants []any) {
	tree, err := parse(p.source)
	if err != nil {
		return nil
	}
	isEntryValue := map[int64]bool{}
	ast.PreOrderVisit(tree.Expr(), ast.NewExprVisitor(func(e ast.Expr) {
		if e.Kind() == ast.MapKind {
			for _, entry := range e.AsMap().Entries() {
				isEntryValue[entry.AsMapEntry().Value().ID()] = true
			}
		}
		if e.Kind() != ast.LiteralKind || isEntryValue[e.ID()] {
			return
		}
		switch literal := e.AsLiteral().(type) {
		case types.String:
			constants = append(constants, string(literal))
		case types.Int:
			constants = append(constants, float64(literal))
		case types.Double:
			constants = append(constants, float64(literal))
		}
	}))
	return constants
}
