package projection

import (
	"errors"
	"math"
)

// ErrBudget says that the guards and rules for one append take too much work. It depends only on
// the events, the rows and the definitions.
var ErrBudget = errors.New("the guards and rules for this append take too much work: append its events in several requests")

// maxBudget is how many steps one append may take. These are the steps of evaluations, including
// upcasts, and one step for each 16 bytes of events and rows that are read or written.
const maxBudget = 1 << 22

// Budget counts the remaining steps for one append. The zero Budget has none. One goroutine may use it.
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
	if b.left -= steps; b.left < 0 {
		b.left = 0
		return ErrBudget
	}
	return nil
}
