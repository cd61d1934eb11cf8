package projection

import (
	"errors"
	"math"

	"cairn/fsm/projection/expr"
)

// Condition is a compiled predicate that filters projection rows. It is safe for concurrent use.
type Condition struct {
	holds  *program
	params []expr.Value // the value of the variable params, if there is one
}

// CompileCondition compiles a condition over key and state. The error is an *Error.
func CompileCondition(source string) (*Condition, error) {
	c := compiler{engine: Engine}
	p, err := c.one("where", source, "true or false", []expr.Kind{expr.Bool}, "key", "state")
	return &Condition{holds: p}, err
}

// CompileFilter is like CompileCondition, but the condition can also read the map params and call nocase().
func CompileFilter(source string, params expr.Value) (*Condition, error) {
	p, err := expr.CompileFilter(source, "key", "state", "params")
	if at, ok := errors.AsType[*expr.Error](err); ok {
		err = &Error{Path: "where", Line: at.Line, Column: at.Column, Message: at.Message}
	}
	if err != nil {
		return nil, err
	}
	if !p.Yields(expr.Bool) {
		return nil, &Error{Path: "where", Line: 1, Column: 1, Message: "must yield true or false"}
	}
	return &Condition{&program{Program: p, path: "where"}, []expr.Value{params}}, nil
}

// StateFields returns the top-level fields of a row that the condition reads. all is true if it may read any.
func (c *Condition) StateFields() (names []string, all bool) { return c.holds.MembersRead("state") }

// Holds reports whether the condition is true for a row.
func (c *Condition) Holds(key string, state []byte) (bool, error) {
	row, err := expr.Parse(state)
	if err != nil {
		return false, err
	}
	v, _, err := c.holds.EvalWithin(math.MaxInt, append([]expr.Value{expr.TextOf(key), row}, c.params...)...)
	if err == nil && v.Kind() != expr.Bool {
		err = errors.New("it is a " + v.Kind().String() + ", not true or false")
	}
	return err == nil && v.Truth(), err
}
