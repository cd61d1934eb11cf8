package expr

import (
	"fmt"
	"regexp"
	"strings"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/types"
)

// Equivalent reports whether two expressions parse to the same syntax tree, and so differ only in whitespace, comments,
// quoting and redundant parentheses. It is for tools: Apply compares definitions byte by byte.
func Equivalent(a, b string) bool {
	x := outline(a)
	return x != "" && x == outline(b)
}

// fraction captures the digits of a number, after its sign and any comments.
var fraction = regexp.MustCompile(`^(?:[-\s]|//.*)*([0-9.]+(?:[eE][-+]?[0-9]+)?)`)

// outline returns the syntax tree of an expression in prefix notation, or "" if the expression is invalid.
func outline(source string) string {
	tree, err := parse(source)
	if err != nil {
		return ""
	}
	var b strings.Builder
	ast.PreOrderVisit(tree.Expr(), ast.NewExprVisitor(func(e ast.Expr) {
		fmt.Fprint(&b, e.Kind(), " ")
		switch e.Kind() {
		case ast.IdentKind:
			fmt.Fprintln(&b, e.AsIdent())
		case ast.SelectKind:
			fmt.Fprintln(&b, e.AsSelect().FieldName())
		case ast.CallKind:
			fmt.Fprintln(&b, e.AsCall().FunctionName(), e.AsCall().IsMemberFunction(), len(e.AsCall().Args()))
		case ast.ListKind:
			fmt.Fprintln(&b, e.AsList().Size(), e.AsList().OptionalIndices())
		case ast.MapKind:
			for _, entry := range e.AsMap().Entries() {
				fmt.Fprint(&b, entry.AsMapEntry().IsOptional(), " ")
			}
			fmt.Fprintln(&b)
		case ast.LiteralKind:
			fmt.Fprintf(&b, "%T %#[1]v\n", e.AsLiteral().Value())
			if _, rounded := e.AsLiteral().(types.Double); rounded {
				fmt.Fprintf(&b, "%q\n", writtenDigits(source, tree, e))
			}
		default: // unsupported syntax is equivalent only to the same text
			fmt.Fprintf(&b, "%q\n", source)
		}
	}))
	return b.String()
}

// writtenDigits returns a number as written, because the parser rounds it to a float64 but decimal arithmetic does not.
// If it cannot locate the number, it returns the whole source.
func writtenDigits(source string, tree *ast.AST, e ast.Expr) string {
	runes := []rune(source)
	if at, ok := tree.SourceInfo().GetOffsetRange(e.ID()); ok && 0 <= at.Start && int(at.Start) < len(runes) {
		if found := fraction.FindStringSubmatch(string(runes[at.Start:])); found != nil {
			return found[1]
		}
	}
	return source
}
