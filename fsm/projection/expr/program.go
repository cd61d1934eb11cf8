package expr

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"

	"cel.dev/cel-go/common"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/parser"
)

// The limits of an expression and of one evaluation. None of them depends on time, so all nodes
// decide in the same way whether a limit is exceeded.
const (
	MaxSource  = 4 << 10   // bytes of an expression
	MaxNesting = 2         // nesting depth of comprehensions
	maxText    = 256 << 10 // bytes of a computed string
	// maxWork is the step budget of one evaluation. A step takes at most 0.1 µs. Steps are charged for each syntax node
	// per loop iteration, each call, each element compared or copied, each 16 bytes of text read or written, and each
	// suppressed error.
	maxWork = 1 << 19
)

// Error is an error of compiling or evaluating an expression.
type Error struct {
	Line, Column int // 1-based; columns count code points
	Message      string
}

func (e *Error) Error() string {
	if e.Line <= 1 {
		return fmt.Sprintf("column %d: %s", e.Column, e.Message)
	}
	return fmt.Sprintf("line %d, column %d: %s", e.Line, e.Column, e.Message)
}

// Program is a compiled expression.
type Program struct {
	engine int
	arithmetic
	source    string
	variables int
	slots     int
	root      compiled
	reads     map[string]*reads
	nodes     int
	patterns  int
	edited    []string       // see Edited
	fields    func() []Field // computed on first use, like constants
	constants func() []any
}

// reads records which fields of a variable an expression reads.
type reads struct {
	members map[string]sourcePos       // source position of the first reference to each field
	inner   map[string]map[string]bool // subfields read of each field; "" means any subfield
	history bool                       // event.history is read
	whole   bool                       // the variable is used as a whole, so any field may be read
}

func (r *reads) add(name string, at sourcePos) {
	if first, ok := r.members[name]; !ok || at.before(first) {
		r.members[name] = at
	}
}

func (r *reads) addInner(name, inner string) {
	if r.inner == nil {
		r.inner = make(map[string]map[string]bool)
	}
	if r.inner[name] == nil {
		r.inner[name] = make(map[string]bool)
	}
	r.inner[name][inner] = true
}

// eval evaluates one subexpression.
type eval func(f *frame) (Value, error)

// frame is the state of one evaluation.
type frame struct {
	program *Program
	slots   []Value // the program's variables, then those that macros declare
	args    []Value // argument stack of the calls in progress
	work    int     // remaining step budget
}

// Compile compiles an expression for an engine. It may use the given variables. The error is an *Error.
func Compile(engine int, source string, variables ...string) (*Program, error) {
	if engine < Doubles || engine > Newest {
		return nil, &Error{1, 1, fmt.Sprintf("it is for expression engine %d, this program has those up to %d", engine, Newest)}
	}
	return compileWith(engine, functionsOf(engine), source, variables)
}

func compileWith(engine int, fs *functions, source string, variables []string) (*Program, error) {
	if len(source) > MaxSource {
		return nil, &Error{1, 1, fmt.Sprintf("the expression has %d bytes, the most is %d", len(source), MaxSource)}
	}
	if !utf8.ValidString(source) {
		return nil, &Error{1, 1, "the expression is not UTF-8"}
	}
	tree, err := parse(source)
	if err != nil {
		return nil, err
	}
	return compileTree(engine, fs, source, tree, variables)
}

func compileTree(engine int, fs *functions, source string, tree *ast.AST, variables []string) (*Program, error) {
	c := &compiler{
		engine: engine, arithmetic: arithmeticOf(engine), functions: fs,
		source: []rune(source), info: tree.SourceInfo(), reads: map[string]*reads{}, slots: len(variables),
	}
	for i, name := range variables {
		c.scope = append(c.scope, variable{name, i})
		c.reads[name] = &reads{members: map[string]sourcePos{}}
	}
	root, err := c.expr(tree.Expr())
	if err != nil {
		return nil, err
	}
	p := &Program{
		engine: engine, arithmetic: c.arithmetic, source: source, variables: len(variables), slots: c.slots, root: root,
		reads: c.reads, nodes: c.nodes, patterns: c.patterns,
	}
	p.edited, _ = splitEdits(tree.Expr(), variables)
	p.fields = sync.OnceValue(func() []Field { return p.splitFields(fs, variables) })
	p.constants = sync.OnceValue(p.findConstants)
	return p, nil
}

// parse returns the syntax tree of an expression. The tree is shared, so the caller must not modify it. Macros stay calls
// in it, because this package evaluates them by its own rules.
func parse(source string) (*ast.AST, error) {
	if tree := parsed.get(source); tree != nil {
		return tree, nil
	}
	tree, err := parseUncached(source)
	if err != nil {
		return nil, err
	}
	parsed.put(source, tree)
	return tree, nil
}

func parseUncached(source string) (*ast.AST, error) {
	p, err := parser.NewParser(
		parser.EnableOptionalSyntax(true),
		parser.EnableIdentEscapeSyntax(true),
		parser.ExpressionSizeCodePointLimit(MaxSource),
		parser.MaxRecursionDepth(250),
		parser.ErrorReportingLimit(1),
	)
	if err != nil {
		return nil, &Error{1, 1, err.Error()}
	}
	tree, errs := p.Parse(common.NewTextSource(source))
	if found := errs.GetErrors(); len(found) > 0 {
		first := found[0]
		return nil, &Error{max(first.Location.Line(), 1), max(first.Location.Column()+1, 1), syntaxMessage(first.Message) + suggestSpelling(first.Message)}
	}
	return tree, nil
}

// Reads reports whether the expression may read a member of a variable.
func (p *Program) Reads(variable, member string) bool {
	r := p.reads[variable]
	if r == nil {
		return false
	}
	_, named := r.members[member]
	return r.whole || named
}

// AddReads adds to names the subfields of variable.member that the expression may read. It returns true if the
// expression may read any subfield.
func (p *Program) AddReads(names map[string]bool, variable, member string) (any bool) {
	r := p.reads[variable]
	if r == nil {
		return false
	}
	maps.Copy(names, r.inner[member])
	return r.whole || r.inner[member][""]
}

// CheckMembers returns an *Error if the expression names a member of a variable that is not among
// known. It is for variables that always have the same members.
func (p *Program) CheckMembers(variable string, known []string) error {
	r := p.reads[variable]
	if r == nil {
		return nil
	}
	var first *sourcePos
	var message string
	for name, at := range r.members {
		if !slices.Contains(known, name) && (first == nil || at.before(*first)) {
			first = &at
			message = fmt.Sprintf("%s has no member %s; it has %s", variable, quote(name), strings.Join(known, ", "))
		}
	}
	if first == nil {
		return nil
	}
	return first.fail("%s", message)
}

// Yields reports whether the result may be of one of these kinds. It is false only if that is
// certain without an evaluation.
func (p *Program) Yields(kinds ...Kind) bool {
	return slices.ContainsFunc(kinds, p.root.kinds.has)
}

// Patterns returns the total weight of the patterns of all matches().
func (p *Program) Patterns() int { return p.patterns }

// Source returns the text of the expression.
func (p *Program) Source() string { return p.source }

// spend subtracts steps from the remaining ones. It returns an error if there are not enough.
func (f *frame) spend(steps int) error {
	f.work -= steps
	if f.work < 0 {
		return errSteps
	}
	return nil
}

// outlive charges the step budget for an error that the evaluation suppresses, as in x || true. It returns an error if
// the evaluation must stop.
func (f *frame) outlive(failure error) error {
	e, ok := failure.(*Error)
	if f.work < 0 || !ok {
		return failure
	}
	if err := f.spend(8 + len(e.Message)>>3); err != nil {
		return sourcePos{e.Line, e.Column}.wrap(err)
	}
	return nil
}

var errSteps = fmt.Errorf("the evaluation takes more than %d steps", maxWork)

// textSteps returns how many steps it takes to read or write that many bytes of text.
func textSteps(bytes int) int { return 1 + bytes>>4 }
