package usage

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"cairn/event"
	"cairn/fsm/access"
)

// A token with a rate pays for everything with time: 1/rate seconds for a request, for each further event of an append, for each
// BytesPerRequest, and for each thousand steps of guards. What it has not paid yet is its debt. It is served as long as the debt from
// before is small, whatever the new cost is. So an append with more events than the rate gets through, and the token waits afterwards.

// BytesPerRequest is how many bytes of a request or its response count as much as a request. So much takes a node about as
// long to read and send as a small request does.
const BytesPerRequest = 16 << 10

// Terms say when a token is served.
type Terms struct {
	Debt     time.Duration // while its debt is less than this
	Patience time.Duration // it may wait less than this for that, and is refused otherwise
}

// patience is well below the 3 s after which clients give a silent node up.
const patience = 1500 * time.Millisecond

var (
	// AtOnce are the terms of a request. A token that has rested can use the rate of a whole second at once.
	AtOnce = Terms{Debt: time.Second}
	// Rest are the terms for the further events of an append, whose number is known only after its request was taken. It would
	// never get through if it were refused because smaller ones came while its body arrived.
	Rest = Terms{Debt: time.Second, Patience: patience}
	// Flowing are the terms of a connection whose parts have an order. It waits rather than being refused. It makes less debt than
	// requests may, so that those of the same token get through beside it.
	Flowing = Terms{Debt: 100 * time.Millisecond, Patience: patience}
)

// Account is what one token has used of this node, and what it owes.
type Account struct {
	number uint64
	tokens func() *access.Registry
	counts *counts

	*debt        // a user has an account for each set of its roles, and one debt for them all
	rate  uint32 // under mu; at which this account has made debt

	quick *rate.Limiter // refusals that are sent at once
	held  atomic.Int32  // requests whose refusal waits
}

// debt is what a token or a user has not paid yet.
type debt struct {
	mu   sync.Mutex
	paid time.Time // under mu; when it will be paid
}

func newAccount(number uint64, tokens func() *access.Registry, c *counts) *Account {
	return &Account{number: number, tokens: tokens, counts: c, debt: &debt{}, quick: rate.NewLimiter(quickRefusals, quickRefusals)}
}

// Limit returns the limit that the token has now.
func (a *Account) Limit() event.Limit {
	if a.number == 0 {
		return event.Limit{}
	}
	return a.tokens().Limit(a.number)
}

// Verdict says whether a token is served.
type Verdict struct {
	Limit   event.Limit   // that it has
	Refused bool          // then nothing was charged
	Wait    time.Duration // before it is served. If it is refused: before it would be served at once, 0 if it is paused
}

// Take charges the token for a number of requests, unless it is refused.
func (a *Account) Take(cost int, t Terms) Verdict {
	limit := a.Limit()
	if limit.Paused || limit.Rate == 0 {
		return Verdict{Limit: limit, Refused: limit.Paused}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	wait := a.debtLocked(limit.Rate, time.Now()) - t.Debt
	if wait >= t.Patience {
		return Verdict{Limit: limit, Refused: true, Wait: wait}
	}
	a.chargeLocked(cost)
	return Verdict{Limit: limit, Wait: max(wait, 0)}
}

// debtLocked returns the debt. One that was made at another rate is forgotten, so that a new rate holds at once.
func (a *Account) debtLocked(rate uint32, now time.Time) time.Duration {
	if a.rate != 0 && rate != a.rate || a.paid.Before(now) {
		a.paid = now
	}
	a.rate = rate
	return a.paid.Sub(now)
}

func (a *Account) chargeLocked(cost int) {
	a.paid = a.paid.Add(time.Duration(cost) * time.Second / time.Duration(a.rate))
}

// Bill is a debt that a long response waits for before it goes on. It doesn't wait for later ones, or it might never go on.
type Bill struct {
	rate uint32
	due  time.Time
}

// Charge charges the token for what can't be refused. It returns nil if the token has no rate.
func (a *Account) Charge(cost int) *Bill {
	rate := a.Limit().Rate
	if rate == 0 {
		return nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.debtLocked(rate, time.Now())
	a.chargeLocked(cost)
	return &Bill{rate: rate, due: a.paid.Add(-Flowing.Debt)}
}

// lookAgain is how soon a response that waits learns that the limit has changed.
const lookAgain = 500 * time.Millisecond

// Delay returns how long a long response has to wait before it asks again; 0 = it may go on. b is its last bill, or nil.
func (a *Account) Delay(b *Bill) time.Duration {
	limit := a.Limit()
	switch {
	case limit.Paused, a.number != 0 && !a.tokens().IsValid(a.number): // the response of a revoked token is about to be ended
		return lookAgain
	case b == nil || b.rate != limit.Rate:
		return 0
	}
	return min(max(time.Until(b.due), 0), lookAgain)
}

const (
	// quickRefusals is how many refusals a token gets at once in a second. The others are held back for between shortestHold and
	// longestHold, which is all that slows a client that ignores Retry-After. The time is random, so that they don't come back together.
	quickRefusals = 10
	shortestHold  = 250 * time.Millisecond
	longestHold   = time.Second
	// maxHeld is how many requests of a token may be held back together. They count among those that the node serves at once.
	maxHeld = 1024
)

// Hold returns how long a refusal is to be held back.
func (a *Account) Hold() time.Duration {
	if a.quick.Allow() {
		return 0
	}
	return shortestHold + rand.N(longestHold-shortestHold)
}

// HoldRequest is Hold for a request of its own. The caller calls done when the time is over.
func (a *Account) HoldRequest() (hold time.Duration, done func()) {
	if a.held.Add(1) <= maxHeld {
		hold = a.Hold()
	}
	return hold, func() { a.held.Add(-1) }
}
