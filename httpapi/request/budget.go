package request

import (
	"context"
	"sync"
	"time"

	"cairn/client/api"
	"cairn/feature/usage"
	"cairn/internal/sleep"
)

// Budget is one caller's share of the memory for requests and responses.
type Budget struct {
	pool   *usage.Pool
	holder *usage.Holder
}

// Budget returns the memory budget of the request's caller.
func (x *Exchange) Budget() Budget { return Budget{x.Node.memory, x.holder} }

// BudgetOf returns the memory budget of the token with the given number, or of requests without a token if that is 0. It is
// meant for tests, because handlers have Exchange.Budget.
func (n *Node) BudgetOf(token uint64) Budget {
	if token == 0 {
		return Budget{n.memory, &n.anonymous}
	}
	return Budget{n.memory, n.Usage.Account(token).Holder()}
}

// Take reserves bytes, and reports whether the budget had room for them.
func (b Budget) Take(bytes int64) bool { return b.pool.Take(b.holder, bytes) }

// Release returns bytes that Take has reserved.
func (b Budget) Release(bytes int64) { b.pool.Release(b.holder, bytes) }

func errNoMemory() error {
	return Problemf(api.CodeOverloaded, "the node has reached its memory limit for requests and responses")
}

// Hold counts memory other than a Buffer against the budget until the request ends. It reserves whole pieces, and the
// first is free. It returns an overloaded problem if the budget is exhausted.
func (x *Exchange) Hold(bytes int) error {
	const piece = 64 << 10
	toReserve := (x.held%piece + int64(bytes)) / piece * piece
	if toReserve > 0 {
		budget := x.Budget()
		if !budget.Take(toReserve) {
			return errNoMemory()
		}
		x.cancels = append(x.cancels, func() { budget.Release(toReserve) })
	}
	x.held += int64(bytes)
	return nil
}

// Buffer is a pooled byte buffer. Its capacity above FreeBytes counts against the memory budget until it is released.
type Buffer struct {
	B        []byte
	budget   Budget
	reserved int64
	small    []byte // the initial backing array of B, kept for reuse; nil until B grows
}

var bufferPool = sync.Pool{New: func() any { return &Buffer{B: make([]byte, 0, FreeBytes)} }}

// NewBuffer returns an empty buffer. It does not count against the budget until it grows, so idle requests use none of
// the budget.
func (b Budget) NewBuffer() *Buffer {
	h := bufferPool.Get().(*Buffer)
	h.budget = b
	return h
}

// Grow makes room for n more bytes. It returns an overloaded problem if the memory budget is exhausted.
func (h *Buffer) Grow(n int) error {
	if cap(h.B)-len(h.B) >= n {
		return nil
	}
	return h.enlarge(n, h.budget.Take)
}

// budgetPause is the interval at which GrowWithin polls the memory budget. Waiting in a queue instead would
// keep smaller requests from acquiring free memory.
const budgetPause = 20 * time.Millisecond

// GrowWithin is like Grow, but waits for memory to become available until ctx is done.
func (h *Buffer) GrowWithin(ctx context.Context, n int) error {
	if cap(h.B)-len(h.B) >= n {
		return nil
	}
	return h.enlarge(n, func(more int64) bool {
		for !h.budget.Take(more) {
			if sleep.For(ctx, budgetPause) != nil {
				return false
			}
		}
		return true
	})
}

// Add appends b. It fails if the memory budget is exhausted.
func (h *Buffer) Add(b []byte) error {
	if err := h.Grow(len(b)); err != nil {
		return err
	}
	h.B = append(h.B, b...)
	return nil
}

// enlarge at least doubles the capacity, so that n more bytes fit. acquire reserves the added bytes in the budget.
func (h *Buffer) enlarge(n int, acquire func(more int64) bool) error {
	size := max(2*cap(h.B), len(h.B)+n)
	more := int64(size-FreeBytes) - h.reserved
	if !acquire(more) {
		return errNoMemory()
	}
	h.reserved += more
	old := h.B
	h.B = append(takeMemory(size), old...)
	if h.small == nil && cap(old) == FreeBytes {
		h.small = old
	}
	return nil
}

// grownPools hold slices of 2 to 32 times FreeBytes. These sizes cover most pages, and the chunks of a scan.
var grownPools [5]sync.Pool

// poolOf returns the pool for slices of exactly the given capacity, or nil if there is none.
func poolOf(size int) *sync.Pool {
	for i := range grownPools {
		if size == FreeBytes<<(i+1) {
			return &grownPools[i]
		}
	}
	return nil
}

// takeMemory returns an empty slice of the given capacity, from a pool if possible.
func takeMemory(size int) []byte {
	if pool := poolOf(size); pool != nil {
		if b, ok := pool.Get().(*[]byte); ok {
			return (*b)[:0]
		}
	}
	return make([]byte, 0, size)
}

// Release returns the memory to the budget and the pools. h must not be used afterwards.
func (h *Buffer) Release() {
	if h.reserved > 0 {
		h.budget.Release(h.reserved)
	}
	h.reserved, h.budget = 0, Budget{}
	if pool := poolOf(cap(h.B)); pool != nil && h.small != nil {
		pool.Put(new(h.B))
		h.B, h.small = h.small, nil
	}
	if cap(h.B) == FreeBytes {
		h.B = h.B[:0]
		bufferPool.Put(h)
	}
}
