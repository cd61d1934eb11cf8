package request

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"cairn/client/api"
	"cairn/internal/sleep"
)

// Budget bounds the memory for all requests and responses together.
type Budget struct{ Sem *semaphore.Weighted }

func newBudget(bytes int64) *Budget { return &Budget{semaphore.NewWeighted(bytes)} }

func errNoMemory() error {
	return Problemf(api.CodeOverloaded, "the node has reached its memory limit for requests and responses")
}

// Hold counts memory other than a Buffer against the budget until the request ends. It reserves whole pieces, and the
// first is free. It returns an overloaded problem if the budget is exhausted.
func (x *Exchange) Hold(bytes int) error {
	const piece = 64 << 10
	toReserve := (x.held%piece + int64(bytes)) / piece * piece
	if toReserve > 0 {
		if !x.Node.Budget.Sem.TryAcquire(toReserve) {
			return errNoMemory()
		}
		x.cancels = append(x.cancels, func() { x.Node.Budget.Sem.Release(toReserve) })
	}
	x.held += int64(bytes)
	return nil
}

// Buffer is a pooled byte buffer. Its capacity above FreeBytes counts against the memory budget until it is released.
type Buffer struct {
	B        []byte
	budget   *Budget
	reserved int64
	small    []byte // the initial backing array of B, kept for reuse; nil until B grows
}

var bufferPool = sync.Pool{New: func() any { return &Buffer{B: make([]byte, 0, FreeBytes)} }}

// NewBuffer returns an empty buffer. It does not count against the budget until it grows, so idle requests use none of
// the budget.
func (b *Budget) NewBuffer() *Buffer {
	h := bufferPool.Get().(*Buffer)
	h.budget = b
	return h
}

// Grow makes room for n more bytes. It returns an overloaded problem if the memory budget is exhausted.
func (h *Buffer) Grow(n int) error {
	if cap(h.B)-len(h.B) >= n {
		return nil
	}
	return h.enlarge(n, h.budget.Sem.TryAcquire)
}

// budgetPause is the interval at which GrowWithin polls the memory budget. Blocking on the FIFO semaphore instead would
// keep smaller requests from acquiring free memory.
const budgetPause = 20 * time.Millisecond

// GrowWithin is like Grow, but waits for memory to become available until ctx is done.
func (h *Buffer) GrowWithin(ctx context.Context, n int) error {
	if cap(h.B)-len(h.B) >= n {
		return nil
	}
	return h.enlarge(n, func(more int64) bool {
		for !h.budget.Sem.TryAcquire(more) {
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
		h.budget.Sem.Release(h.reserved)
	}
	h.reserved, h.budget = 0, nil
	if pool := poolOf(cap(h.B)); pool != nil && h.small != nil {
		pool.Put(new(h.B))
		h.B, h.small = h.small, nil
	}
	if cap(h.B) == FreeBytes {
		h.B = h.B[:0]
		bufferPool.Put(h)
	}
}
