package projection

import (
	"errors"
	"math"
)

// ErrBudget is returned when evaluating the guards and rules for one append exceeds the step budget. It is
// deterministic: it depends only on the events, the rows and the definitions.
var ErrBudget = errors.New("the guards and rules for this append take too much work: append its events in several requests")

// maxBudget is the step budget of one append. It covers expression evaluation, including upcasts, plus one step per 16
// bytes of events and rows read or written.
const maxBudget = 1 << 22

// Budget tracks the evaluation steps that remain for one append. The zero value is exhausted. It is not safe for
// concurrent use.
type Budget struct{ left int }

// NewBudget returns the budget for one append.
func NewBudget() *Budget { return &Budget{maxBudget} }

// Spent returns how many steps were taken.
func (b *Budget) Spent() int { return maxBudget - b.left }

// most returns how many steps an evaluation may take.
func (b *Budget) most() int {
	if b == nil {
		return math.MaxInt
	}
	return b.left
}

// textSteps returns how many steps it takes to read or write b.
func textSteps(b []byte) int { return 1 + len(b)>>4 }

// spend subtracts steps from the remaining ones. A nil Budget has no limit.
func (b *Budget) spend(steps int) error {
	if b == nil {
		return nil
	}
	b.left -= steps
	if b.left < 0 {
		b.left = 0
		return ErrBudget
	}
	return nil
}
