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

// The rate limiter is a leaky bucket measured in time. An access token is charged 1/rate seconds for each request, each
// additional event in an append, each BytesPerRequest, and each thousand guard evaluation steps. Charged time that has
// not elapsed yet is the token's debt. A request is admitted if the existing debt is small, regardless of its own cost.
// An append with more events than the rate therefore succeeds, and later requests wait.

// BytesPerRequest is the number of request or response bytes charged as one request. Transferring that much costs a
// node about as much as a small request.
const BytesPerRequest = 16 << 10

// Terms is an admission policy for rate-limited work.
type Terms struct {
	Debt     time.Duration // admit immediately while the token's rate-limit debt is below this
	Patience time.Duration // maximum wait for the debt to fall; reject if it would take this long
}

// patience is the maximum rate-limit delay. It is well below the 3 s after which clients give up on a silent node.
const patience = 1500 * time.Millisecond

var (
	// AtOnce is the policy for ordinary requests, which never wait. An idle token can burst one second's worth of its
	// rate.
	AtOnce = Terms{Debt: time.Second}
	// Rest is the policy for the additional events of an append, whose number is known only after the request is
	// admitted. It waits, because smaller requests that arrive while the body is read could otherwise starve a large
	// append.
	Rest = Terms{Debt: time.Second, Patience: patience}
	// Flowing is the policy for ordered streaming connections, which wait rather than being rejected. It allows less
	// debt than AtOnce, so that the token's ordinary requests are still admitted.
	Flowing = Terms{Debt: 100 * time.Millisecond, Patience: patience}
)

// Account tracks one token's usage and rate-limit state on this node.
type Account struct {
	number uint64
	tokens func() *access.Registry
	counts *counts

	*debt        // shared by all of a user's accounts, of which there is one per set of roles
	rate  uint32 // rate limit at which the debt was incurred; guarded by mu

	quick *rate.Limiter // budget for rejections sent without delay
	held  atomic.Int32  // number of requests whose rejection is being delayed
}

// debt is the rate-limit state of a token or user: the charged time that has not elapsed yet.
type debt struct {
	mu   sync.Mutex
	paid time.Time // when the debt reaches zero; guarded by mu
}

func newAccount(number uint64, tokens func() *access.Registry, c *counts) *Account {
	return &Account{number: number, tokens: tokens, counts: c, debt: &debt{}, quick: rate.NewLimiter(quickRefusals, quickRefusals)}
}

// Limit returns the token's current rate limit.
func (a *Account) Limit() event.Limit {
	if a.number == 0 {
		return event.Limit{}
	}
	return a.tokens().Limit(a.number)
}

// Verdict is the rate limiter's admission decision.
type Verdict struct {
	Limit   event.Limit   // the token's current limit
	Refused bool          // the request is rejected, and nothing was charged
	Wait    time.Duration // delay before serving or, if Refused, before retrying; 0 if the token is paused
}

// Take decides whether to admit work that counts as cost requests, and charges the token if so.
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

// debtLocked returns the current debt. It resets the debt if the rate has changed, so that a new limit takes effect
// immediately.
func (a *Account) debtLocked(rate uint32, now time.Time) time.Duration {
	rateChanged := a.rate != 0 && rate != a.rate
	if rateChanged || a.paid.Before(now) {
		a.paid = now
	}
	a.rate = rate
	return a.paid.Sub(now)
}

func (a *Account) chargeLocked(cost int) {
	a.paid = a.paid.Add(time.Duration(cost) * time.Second / time.Duration(a.rate))
}

// Bill records when a throttled streaming response may continue. Later charges do not extend it, because they could
// starve the response.
type Bill struct {
	rate uint32
	due  time.Time
}

// Charge charges the token for work that cannot be rejected. It returns nil if the token has no rate limit.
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

// lookAgain is the interval at which a throttled response rechecks the token's limit.
const lookAgain = 500 * time.Millisecond

// Delay returns how long a streaming response must wait before calling Delay again, or 0 if it may continue. b is its
// latest Bill, or nil.
func (a *Account) Delay(b *Bill) time.Duration {
	limit := a.Limit()
	switch {
	case limit.Paused, a.number != 0 && !a.tokens().IsValid(a.number): // a revoked token's response is about to be closed
		return lookAgain
	case b == nil || b.rate != limit.Rate:
		return 0
	}
	return min(max(time.Until(b.due), 0), lookAgain)
}

const (
	// quickRefusals is the number of immediate rejections per token per second. Further rejections are delayed by
	// shortestHold to longestHold, which is the only way to slow a client that ignores Retry-After. The delay is
	// jittered so that retries do not synchronize.
	quickRefusals = 10
	shortestHold  = 250 * time.Millisecond
	longestHold   = time.Second
	// maxHeld limits a token's concurrently delayed rejections, because they count toward the node's concurrency limit.
	maxHeld = 1024
)

// Hold returns how long to delay a rate-limit rejection.
func (a *Account) Hold() time.Duration {
	if a.quick.Allow() {
		return 0
	}
	return shortestHold + rand.N(longestHold-shortestHold)
}

// HoldRequest returns how long to delay the rejection of a rate-limited HTTP request, which slows a client that retries at once. Only
// maxHeld requests are delayed at a time, because each occupies the node. The caller must call done after the delay.
func (a *Account) HoldRequest() (hold time.Duration, done func()) {
	if a.held.Add(1) <= maxHeld {
		hold = a.Hold()
	}
	return hold, func() { a.held.Add(-1) }
}
