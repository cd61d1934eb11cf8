package expr

import (
	"fmt"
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

// outline returns the syntax tree of an expression in prefix notation, or "" if the expression is invalid.
func outline(source string) string {
	tree, err := parse(source)
	if err != nil {
		return ""
	}
	return outlinePart(source, tree.SourceInfo(), tree.Expr())
}

// outlinePart is like outline for one subexpression of source.
func outlinePart(source string, info *ast.SourceInfo, part ast.Expr) string {
	var b strings.Builder
	ast.PreOrderVisit(part, ast.NewExprVisitor(func(e ast.Expr) {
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
				// Decimal arithmetic uses the digits as written, which the parser has rounded to a float64.
				from, _ := info.GetOffsetRange(e.ID())
				fmt.Fprintln(&b, doubleText.FindStringSubmatch(string([]rune(source)[from.Start:]))[1])
			}
		default: // unsupported syntax is equivalent only to the same text
			fmt.Fprintf(&b, "%q\n", source)
		}
	}))
	return b.String()
}
