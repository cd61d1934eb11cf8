package request

import (
	"bytes"
	"context"
	"io"
	"mime"
	"net/http"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"cairn/client/api"
	"cairn/feature/usage"
	"cairn/internal/sleep"
)

const (
	// MaxBody is the maximum body size of an append or query, in bytes. It exceeds event.MaxAppendBytes, which excludes
	// the overhead of base64 and JSON escapes.
	MaxBody = 3 << 20
	// FreeBytes is the size that a buffer may have without counting against the budget. The limits
	// on requests and streams bound how many buffers there are.
	FreeBytes = 8 << 10
)

// Budget bounds the memory for all requests and responses together.
type Budget struct{ Sem *semaphore.Weighted }

func newBudget(bytes int64) *Budget { return &Budget{semaphore.NewWeighted(bytes)} }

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

// Element reserves n bytes for the next element of a JSON array and appends a comma unless it is the first element.
func (h *Buffer) Element(n int) error {
	if err := h.Grow(n + 1); err != nil {
		return err
	}
	if h.B[len(h.B)-1] != '[' {
		h.B = append(h.B, ',')
	}
	return nil
}

func (h *Buffer) enlarge(n int, acquire func(more int64) bool) error {
	size := max(2*cap(h.B), len(h.B)+n)
	more := int64(size-FreeBytes) - h.reserved
	if !acquire(more) {
		return Problemf(api.CodeOverloaded, "the node has reached its memory limit for requests and responses")
	}
	h.reserved += more
	old := h.B
	h.B = append(takeMemory(size), old...)
	if h.small == nil && cap(old) == FreeBytes {
		h.small = old
	}
	return nil
}

// grownPools hold slices of 2, 4, 8 and 16 times FreeBytes. These sizes cover most response pages.
var grownPools [4]sync.Pool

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

// ReadBody reads the whole body within Options.BodyTimeout. A body of more than limit bytes is an
// error. The caller releases the buffer.
func (x *Exchange) ReadBody(limit int) (*Buffer, error) {
	if x.Request.ContentLength > int64(limit) {
		x.discardBody()
		return nil, OverLimit("body", int(x.Request.ContentLength), limit, "bytes")
	}
	buf := x.Node.Budget.NewBuffer()
	if x.Request.Body == nil || x.Request.Body == http.NoBody {
		return buf, nil
	}
	begun := time.Now()
	_ = x.Controller.SetReadDeadline(begun.Add(x.Node.BodyTimeout)) // unsupported only by test response writers
	err := x.fill(buf, limit)
	x.times.note(receiving, begun)
	x.CountReceived(len(buf.B))
	if err != nil {
		n := len(buf.B)
		buf.Release()
		if n > limit {
			return nil, OverLimit("body", n+x.discardBody(), limit, "bytes")
		}
		return nil, err
	}
	_ = x.Controller.SetReadDeadline(time.Time{})
	if strings.Contains(x.Request.Header.Get("Content-Type"), "json") {
		if err := checkEncoding(buf.B); err != nil {
			buf.Release()
			return nil, err
		}
	}
	return buf, nil
}

// checkEncoding returns an error for a body in an encoding other than UTF-8, or with a byte order mark.
// Files that Windows programs save often have one, and editors don't show it.
func checkEncoding(body []byte) error {
	switch {
	case bytes.HasPrefix(body, []byte("\ufeff")):
		return Problemf(api.CodeInvalidRequest, "body: begins with a byte order mark, which JSON does not allow (RFC 8259): save the file without it")
	case bytes.HasPrefix(body, []byte{0xff, 0xfe}), bytes.HasPrefix(body, []byte{0xfe, 0xff}):
		return Problemf(api.CodeInvalidRequest, "body: is UTF-16, but JSON must be UTF-8 (RFC 8259): save the file as UTF-8")
	}
	return nil
}

// fill reads the body into buf. The buffer grows as bytes arrive, so that a client can't make the
// server reserve memory for bytes that it does not send.
func (x *Exchange) fill(buf *Buffer, limit int) error {
	for {
		if len(buf.B) > limit {
			return tooLong(limit)
		}
		if err := buf.Grow(1); err != nil {
			return err
		}
		n, err := x.Request.Body.Read(buf.B[len(buf.B):cap(buf.B)])
		buf.B = buf.B[:len(buf.B)+n]
		switch {
		case err == io.EOF:
			if len(buf.B) > limit {
				return tooLong(limit)
			}
			return nil
		case err != nil:
			return x.brokenBody(err)
		}
	}
}

// discardBody drains the rest of a rejected body, for at most BodyTimeout, and returns the number of bytes read. Many
// clients read the response only after sending the whole body, and would miss it if the connection closed earlier.
// Nothing is read from a client that sent Expect, because it waits before sending the body.
func (x *Exchange) discardBody() int {
	if x.Request.Header.Get("Expect") != "" {
		return 0
	}
	defer x.times.note(receiving, time.Now())
	_ = x.Controller.SetReadDeadline(time.Now().Add(x.Node.BodyTimeout))
	n, _ := io.Copy(io.Discard, x.Request.Body)
	x.count(usage.Received, int(n))
	return int(n)
}

// brokenBody converts an error from reading the body to a problem and marks the connection for closing.
func (x *Exchange) brokenBody(err error) error {
	x.Header()["Connection"] = []string{"close"}
	if IsTimeout(err) {
		return Problemf(api.CodeTimeout, "the body did not arrive within %s", x.Node.BodyTimeout)
	}
	return Problemf(api.CodeInvalidRequest, "body: is truncated: %v", err)
}

func tooLong(limit int) error {
	return Problemf(api.CodeTooLarge, "body: is over the limit of %d bytes", limit)
}

// PlainEncoding returns an error if the body is compressed.
func (x *Exchange) PlainEncoding() error {
	if e := x.Request.Header.Get("Content-Encoding"); e != "" && e != "identity" {
		return Problemf(api.CodeMediaType, "Content-Encoding: %q is not supported", e)
	}
	return nil
}

// MediaType returns which of the allowed media types the body has.
func (x *Exchange) MediaType(allowed ...string) (string, error) {
	if err := x.PlainEncoding(); err != nil {
		return "", err
	}
	values := x.Request.Header["Content-Type"]
	if len(values) != 1 {
		return "", Problemf(api.CodeMediaType, "Content-Type: must be %s", strings.Join(allowed, " or "))
	}
	for _, a := range allowed {
		if values[0] == a {
			return a, nil
		}
	}
	media, params, err := mime.ParseMediaType(values[0])
	for _, a := range allowed {
		charset, given := params["charset"]
		if err == nil && media == a && (!given || strings.EqualFold(charset, "utf-8")) {
			return a, nil
		}
	}
	return "", Problemf(api.CodeMediaType, "Content-Type: must be %s, not %q", strings.Join(allowed, " or "), values[0])
}
