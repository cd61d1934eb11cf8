package trial

import (
	"math"
	"time"

	"cairn/fsm"
)

const (
	unlimited time.Duration = math.MaxInt64

	// restEvery is the time for which a dry run works between two rests. Shorter sleeps would be imprecise.
	restEvery = 500 * time.Microsecond
	// By default, clients wait three seconds for a definition and a minute for a release. Dry runs therefore rest only during these
	// periods at the start of the request.
	definitionRestPeriod = 3 * trialTime
	releaseRestPeriod    = 10 * time.Second
)

// budget is the working time of consecutive dry runs. Rests for appends do not count, so they do not reduce the tested events.
type budget struct {
	left       time.Duration
	forDeleted time.Duration // additional time for the samples that include deleted events

	rest      func(worked time.Duration)
	restEvery time.Duration
	restUntil time.Time // zero if the runs never rest
	rested    time.Duration
	resumed   time.Time // start of the work since the last rest
}

// definitionBudget returns the budget for a definition, each of whose samples is limited only by trialTime.
func definitionBudget(m fsm.Reader) *budget {
	if sandbox, ok := m.(interface{ age() time.Duration }); ok && sandbox.age() > releaseRestPeriod {
		return &budget{left: unlimited}
	}
	return &budget{left: unlimited, rest: m.Folds().NewRest(), restEvery: restEvery, restUntil: time.Now().Add(definitionRestPeriod)}
}

// schemaBudget returns the budget for all projections that new schemas affect. It allows no rests, because findHazards needs the
// remaining time of the request.
func schemaBudget() *budget { return &budget{left: 2 * trialTime, forDeleted: trialTime} }

// now returns the time on a clock that stops during rests.
func (b *budget) now() time.Time { return time.Now().Add(-b.rested) }

// spendSince deducts the work since an earlier result of now.
func (b *budget) spendSince(begun time.Time) { b.left -= b.now().Sub(begun) }

// refund charges time that is already deducted to forDeleted instead, as far as that lasts.
func (b *budget) refund(spent time.Duration) {
	spent = min(spent, b.forDeleted)
	b.forDeleted -= spent
	b.left += spent
}

// resume must be called before a sequence of events, and pace after each of them.
func (b *budget) resume() { b.resumed = time.Now() }

func (b *budget) pace() {
	if !b.resumed.Before(b.restUntil) {
		return
	}
	if worked := time.Since(b.resumed); worked >= b.restEvery {
		begun := time.Now()
		b.rest(worked)
		b.rested += time.Since(begun)
		b.resume()
	}
}
