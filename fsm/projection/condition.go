package projection

import (
	"errors"
	"math"

	"cairn/fsm/projection/expr"
)

// Condition is a compiled predicate that filters projection rows. It is safe for concurrent use.
type Condition struct{ holds *program }

// CompileCondition compiles a condition over key and state. The error is an *Error.
func CompileCondition(source string) (*Condition, error) {
	c := compiler{engine: Engine}
	p, err := c.one("where", source, "true or false", []expr.Kind{expr.Bool}, "key", "state")
	return &Condition{p}, err
}

// Holds reports whether the condition is true for a row, and how many steps that took. A step takes at most
// 0.1 µs.
func (c *Condition) Holds(key string, state []byte) (holds bool, steps int, err error) {
	row, err := expr.Parse(state)
	if err != nil {
		return false, 0, err
	}
	v, steps, err := c.holds.EvalWithin(math.MaxInt, expr.TextOf(key), row)
	if err == nil && v.Kind() != expr.Bool {
		err = errors.New("it is a " + v.Kind().String() + ", not true or false")
	}
	return err == nil && v.Truth(), steps + len(state)/16, err
}
