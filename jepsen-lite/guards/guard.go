package main

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"slices"
	"strings"
)

// A guard is the condition of an if statement, or of a case in a switch without a tag, whose block ends with a return.
type guard struct {
	number    int // unique in its package
	file      string
	line      int
	function  string
	condition string // on one line

	start, end int // the condition's offsets in the file
}

// name identifies the guard without its line, so that a report stays usable after the file has been edited.
// Equal conditions in one function share a name.
func (g guard) name() string {
	return g.function + "\t" + g.condition
}

// findGuards returns the guards of one source file in the order of their offsets, numbered from first.
func findGuards(file string, source []byte, first int) ([]guard, error) {
	positions := token.NewFileSet()
	parsed, err := parser.ParseFile(positions, file, source, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	var guards []guard
	for _, declaration := range parsed.Decls {
		for node := range ast.Preorder(declaration) {
			for _, condition := range returningConditions(node) {
				if isErrorCheck(condition) {
					continue
				}
				start := positions.Position(condition.Pos())
				end := positions.Position(condition.End())
				guards = append(guards, guard{
					file:      file,
					line:      start.Line,
					function:  functionName(declaration),
					condition: strings.Join(strings.Fields(string(source[start.Offset:end.Offset])), " "),
					start:     start.Offset,
					end:       end.Offset,
				})
			}
		}
	}
	slices.SortFunc(guards, func(a, b guard) int { return cmp.Compare(a.start, b.start) })
	for i := range guards {
		guards[i].number = first + i
	}
	return guards, nil
}

// returningConditions returns the conditions of the statement that lead to a return.
func returningConditions(node ast.Node) []ast.Expr {
	var conditions []ast.Expr
	switch statement := node.(type) {
	case *ast.IfStmt:
		if endsWithReturn(statement.Body.List) {
			conditions = append(conditions, statement.Cond)
		}
	case *ast.SwitchStmt:
		if statement.Tag != nil {
			return nil
		}
		for _, clause := range statement.Body.List {
			if clause := clause.(*ast.CaseClause); endsWithReturn(clause.Body) {
				conditions = append(conditions, clause.List...)
			}
		}
	}
	return conditions
}

func endsWithReturn(block []ast.Stmt) bool {
	if len(block) == 0 {
		return false
	}
	_, isReturn := block[len(block)-1].(*ast.ReturnStmt)
	return isReturn
}

// isErrorCheck reports whether the condition is `err != nil`, for a variable such as err or closeErr. A field such as
// w.err remembers an earlier failure, so its check is a guard.
func isErrorCheck(condition ast.Expr) bool {
	comparison, ok := condition.(*ast.BinaryExpr)
	if !ok || comparison.Op != token.NEQ {
		return false
	}
	left, _ := comparison.X.(*ast.Ident)
	right, _ := comparison.Y.(*ast.Ident)
	if left == nil || right == nil {
		return false
	}
	return strings.HasSuffix(strings.ToLower(left.Name), "err") && right.Name == "nil"
}

// functionName returns a name such as Open or Log.GetLog, or "var" for a function literal in a package variable.
func functionName(declaration ast.Decl) string {
	function, ok := declaration.(*ast.FuncDecl)
	if !ok {
		return "var"
	}
	if function.Recv != nil {
		for node := range ast.Preorder(function.Recv.List[0].Type) {
			if receiver, ok := node.(*ast.Ident); ok {
				return receiver.Name + "." + function.Name.Name
			}
		}
	}
	return function.Name.Name
}

// instrument rewrites each guard of the source to `(condition) && guardIsEnabled(number)`. It adds no line, so the
// line numbers in test failures stay correct.
func instrument(source []byte, guards []guard) []byte {
	type insertion struct {
		offset int
		text   string
	}
	var insertions []insertion
	for _, g := range guards {
		insertions = append(insertions,
			insertion{g.start, "("},
			insertion{g.end, fmt.Sprintf(") && guardIsEnabled(%d)", g.number)})
	}
	// A condition can contain a function literal with guards of its own.
	slices.SortFunc(insertions, func(a, b insertion) int { return cmp.Compare(a.offset, b.offset) })

	var out []byte
	copied := 0
	for _, next := range insertions {
		out = append(out, source[copied:next.offset]...)
		out = append(out, next.text...)
		copied = next.offset
	}
	return append(out, source[copied:]...)
}

// The environment variables that control an instrumented test binary.
const (
	disableVariable = "GUARDS_DISABLE" // the number of the guard to disable
	recordVariable  = "GUARDS_RECORD"  // an existing file, to which each guard appends its number when it is first taken
)

// switchSource returns the file that defines guardIsEnabled for a package with that many guards.
func switchSource(packageName string, guards int) []byte {
	return fmt.Appendf(nil, `package %s

import (
	guardOS "os"
	guardStrconv "strconv"
	guardAtomic "sync/atomic"
)

var (
	guardDisabled, guardNotDisabled = guardStrconv.Atoi(guardOS.Getenv(%q))
	guardRecord                     = guardOS.Getenv(%q)
	guardTaken                      [%d]guardAtomic.Bool
)

func guardIsEnabled(number int) bool {
	if guardRecord != "" && guardTaken[number].CompareAndSwap(false, true) {
		file, err := guardOS.OpenFile(guardRecord, guardOS.O_WRONLY|guardOS.O_APPEND, 0)
		if err != nil {
			panic(err)
		}
		defer file.Close()
		if _, err := file.WriteString(guardStrconv.Itoa(number) + "\n"); err != nil {
			panic(err)
		}
	}
	return guardNotDisabled != nil || number != guardDisabled
}
`, packageName, disableVariable, recordVariable, guards)
}
