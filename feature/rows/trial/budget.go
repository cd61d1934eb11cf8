package trial

import (
	"math"
	"time"
)

const unlimited time.Duration = math.MaxInt64

// budget is the time that consecutive dry runs have left. Their samples are limited by count, so it is only a backstop for
// expensive rules.
type budget struct {
	left       time.Duration
	forDeleted time.Duration // additional time for the samples that include deleted events
}

// schemaBudget returns the budget for all projections that new schemas affect.
func schemaBudget() *budget { return &budget{left: 2 * trialTime, forDeleted: trialTime} }

// spendSince deducts the time that has passed since begun.
func (b *budget) spendSince(begun time.Time) { b.left -= time.Since(begun) }

// refund charges time that is already deducted to forDeleted instead, as far as that lasts.
func (b *budget) refund(spent time.Duration) {
	spent = min(spent, b.forDeleted)
	b.forDeleted -= spent
	b.left += spent
}
