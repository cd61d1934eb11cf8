package archive

import (
	"bytes"
	"net/http"
	"sync/atomic"
	"testing"
	"time"
)

// The kernel buffers few unsent bytes, so the client sees steady progress and does not mistake a slow link for a stalled one.
func TestBucket_LimitsUnsentBytes(t *testing.T) {
	data := make([]byte, 16<<20)
	var read, handed, lead atomic.Int64
	b := serveBucket(t, func(w http.ResponseWriter, r *http.Request) {
		b := make([]byte, 64<<10)
		for {
			n, err := r.Body.Read(b)
			read.Add(int64(n))
			if err != nil {
				return
			}
			time.Sleep(time.Millisecond) // simulates a slow link
		}
	})
	counted := &counting{Reader: bytes.NewReader(data), after: func(n int) { lead.Store(max(lead.Load(), handed.Add(int64(n))-read.Load())) }}
	if err := b.Put(t.Context(), "a", counted, false); err != nil {
		t.Fatal(err)
	}
	if lead := lead.Load(); lead > 1<<20 {
		t.Errorf("the client was up to %d bytes ahead", lead)
	}
}

type counting struct {
	*bytes.Reader
	after func(n int)
}

func (c *counting) ReadAt(p []byte, off int64) (int, error) {
	n, err := c.Reader.ReadAt(p, off)
	c.after(n)
	return n, err
}
