package expr

import "cairn/fsm/projection/sortkey"

// filterFunctions are the functions of the newest engine, and nocase(). A filter is never stored or replicated, so it
// can gain functions without a new engine, for which projections would have to be rebuilt.
var filterFunctions = func() *functions {
	fs := newFunctions(Newest)
	fs.free["nocase"] = &function{in: []kinds{setOf(String)}, out: setOf(String), run: reading(noCase)}
	return fs
}()

// CompileFilter is like Compile, for an expression that only filters the result of a read.
func CompileFilter(source string, variables ...string) (*Program, error) {
	return compileWith(Newest, filterFunctions, source, variables)
}

func noCase(f *frame, a []Value) (Value, error) {
	folded := sortkey.FoldCase(a[0].text())
	return f.madeText(len(folded), func() string { return folded })
}
