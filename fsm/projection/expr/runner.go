package expr

import (
	"errors"
	"fmt"
	"slices"
	"sync"
)

// Runner evaluates programs one after another, and reuses its memory. It keeps the values of the last evaluation. The zero value
// is ready to use, and is not safe for concurrent use.
type Runner struct {
	frame  frame
	result node // of a program that is a map literal
}

// EvalWithin is like Program.EvalWithin. If the result is a map, it is valid only until the next call, but its members stay valid.
func (r *Runner) EvalWithin(p *Program, steps int, values ...Value) (v Value, took int, err error) {
	return r.frame.evaluate(p, steps, values, &r.result)
}

var frames = sync.Pool{New: func() any { return new(frame) }}

// EvalWithin evaluates the expression. values holds the variables in the order given to Compile. The step budget is the
// smaller of steps and maxWork. took is the number of steps used, and exceeds the budget if the evaluation failed for
// that reason. Any error is an *Error.
func (p *Program) EvalWithin(steps int, values ...Value) (v Value, took int, err error) {
	f := frames.Get().(*frame)
	v, took, err = f.evaluate(p, steps, values, nil)
	clear(f.slots) // so that the pool does not keep an event's memory
	frames.Put(f)
	return v, took, err
}

// errPanic replaces any panic during evaluation. Its text becomes part of the replicated state, so it contains nothing
// that could differ between nodes or releases.
var errPanic = errors.New("the expression can't be evaluated, because of a fault in Cairn")

// evaluate runs p. If that is a map literal, and result is not nil, result receives its members.
//
// It converts a panic to errPanic. A bug in this package would otherwise crash every node, and again on each replay. Recovering is
// deterministic, because an evaluation depends only on its input and panics at the same step on every node.
func (f *frame) evaluate(p *Program, steps int, values []Value, result *node) (v Value, took int, err error) {
	if len(values) != p.variables {
		panic(fmt.Sprintf("expr: %d values for %d variables", len(values), p.variables))
	}
	f.program = p
	f.slots = slices.Grow(f.slots[:0], p.slots)[:p.slots]
	copy(f.slots, values)
	f.args = f.args[:0]
	steps = min(steps, maxWork)
	f.work = steps
	defer func() {
		if recover() != nil {
			v, err = Value{}, sourcePos{1, 1}.wrap(errPanic)
		}
		took = steps - f.work
	}()

	if err := f.spend(p.nodes); err != nil {
		return Value{}, 0, sourcePos{1, 1}.wrap(err)
	}
	if literal := p.root.fixedMap; literal != nil && result != nil {
		result.names = literal.names
		result.values = slices.Grow(result.values[:0], len(literal.names))[:len(literal.names)]
		v, err = literal.fill(f, result)
	} else {
		v, err = p.root.run(f)
	}
	return v, 0, err
}
