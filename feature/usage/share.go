package usage

import "sync/atomic"

// Resource is something that requests hold for a while, and of which a node has a limited amount.
type Resource int

const (
	Connections Resource = iota // open connections
	Calls                       // requests in flight, except streams
	Streams                     // subscriptions, long polls, multiplexed connections and downloads
	Memory                      // bytes of requests and responses
	resources
)

// Holder counts how much of each resource one caller holds. The zero value holds nothing.
type Holder struct{ held [resources]atomic.Int64 }

// Holder returns what the token holds. Tokens with the same name share it.
func (a *Account) Holder() *Holder { return &a.counts.holder }

// limitPerReserve is the ratio of a pool's limit to its reserve.
const limitPerReserve = 8

// Reserve returns the usual reserve of a pool with the given limit.
func Reserve(limit int) int { return limit / limitPerReserve }

// Pool shares one resource among holders, so that none can exhaust it for the others.
//
// Until the total reaches the limit, any holder gets what it asks for, so a single one can use the whole limit. Beyond the
// limit lies a reserve, usually an eighth, and a holder may have at most eight times what remains of that. If one holder has the
// whole limit, a second can therefore take a ninth of the limit, a third a ninth of that, and so on. Nothing is taken back,
// but a large holder cannot regain what it releases while smaller ones need it, so busy holders tend towards equal shares.
type Pool struct {
	resource Resource
	limit    int64
	reserve  int64
	total    atomic.Int64
}

// NewPool returns a pool from which nothing is taken. A Holder may be used with only one pool for each resource.
func NewPool(r Resource, limit int64) *Pool {
	return NewPoolWithReserve(r, limit, limit/limitPerReserve)
}

// NewPoolWithReserve is like NewPool, for a reserve that may be smaller than usual.
func NewPoolWithReserve(r Resource, limit, reserve int64) *Pool {
	return &Pool{resource: r, limit: limit, reserve: reserve}
}

// Take adds n to what h holds, and reports whether its share allowed that. It never blocks.
func (p *Pool) Take(h *Holder, n int64) bool {
	own := h.held[p.resource].Add(n)
	for { // the total never includes a rejected attempt, because that could cause another holder's rejection
		total := p.total.Load()
		excess := total + n - p.limit
		share := limitPerReserve*(p.reserve-excess) + p.limit%limitPerReserve // the reserve is rounded down, but the share is not
		if excess > 0 && own > share {
			h.held[p.resource].Add(-n)
			return false
		}
		if p.total.CompareAndSwap(total, total+n) {
			return true
		}
	}
}

// Release returns n of what h has taken.
func (p *Pool) Release(h *Holder, n int64) {
	h.held[p.resource].Add(-n)
	p.total.Add(-n)
}

// Load returns how much all holders have taken.
func (p *Pool) Load() int64 { return p.total.Load() }
