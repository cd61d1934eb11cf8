package reads

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"cairn/httpapi/request"
)

// brokenWriter fails every write after the first.
type brokenWriter struct {
	http.ResponseWriter
	pieces int
}

func (w *brokenWriter) Write(b []byte) (int, error) {
	if w.pieces++; w.pieces > 1 {
		return 0, io.ErrClosedPipe
	}
	return len(b), nil
}

// exchange begins a request that writes to w.
func (ts *testServer) exchange(w http.ResponseWriter) *request.Exchange {
	x, _ := ts.Begin(w, httptest.NewRequest(http.MethodGet, "/v1/events", nil), false)
	return x
}

// A write error is returned by a later push, and by close.
func TestPump_SendFails(t *testing.T) {
	ts := serve(t, newNode(t))
	w := &brokenWriter{ResponseWriter: httptest.NewRecorder()}
	p := startPump(ts.exchange(w))
	var err error
	pushed := 0
	for part := ts.BudgetOf(0).NewBuffer(); err == nil && pushed < 10; pushed++ {
		part.B = append(part.B, "line\n"...)
		part, err = p.push(part)
	}
	if !errors.Is(err, io.ErrClosedPipe) || pushed > 1+pumpParts {
		t.Errorf("push %d returned %v", pushed, err)
	}
	if err := p.close(); err != nil && !errors.Is(err, io.ErrClosedPipe) || w.pieces != 2 {
		t.Errorf("close returned %v, after %d pieces", err, w.pieces)
	}
	p = startPump(ts.exchange(w))
	part := ts.BudgetOf(0).NewBuffer()
	part.B = append(part.B, "line\n"...)
	if part, err = p.push(part); err != nil {
		t.Error(err)
	}
	part.Release()
	if err := p.close(); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("close returned %v", err)
	}
}

// Two chunks can be in flight while a third is filled. An oversized chunk is flushed before the next is filled, and its buffer is released.
func TestPump_Memory(t *testing.T) {
	ts := serve(t, newNode(t))
	w := httptest.NewRecorder()
	p := startPump(ts.exchange(w))
	part := ts.BudgetOf(0).NewBuffer()
	for i, size := range []int{100, partBytes, 3 << 20, 100, pumpBytes + 1} {
		if err := part.Grow(size); err != nil {
			t.Fatal(err)
		}
		part.B = append(part.B, make([]byte, size)...)
		var err error
		if part, err = p.push(part); err != nil {
			t.Fatal(err)
		}
		if p.count >= pumpParts || p.bytes > pumpBytes || len(part.B) > 0 || cap(part.B) > pumpBytes {
			t.Errorf("after part %d: %d of %d bytes are on their way, and %d are ready", i, p.count, p.bytes, cap(part.B))
		}
	}
	part.Release()
	if err := p.close(); err != nil || w.Body.Len() != 200+partBytes+3<<20+pumpBytes+1 {
		t.Errorf("%d bytes went out, %v", w.Body.Len(), err)
	}
	if !ts.BudgetOf(0).Take(ts.MaxHeldBytes) {
		t.Error("memory was not given back")
	}
}
