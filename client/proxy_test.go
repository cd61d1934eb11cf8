package client

import (
	"bufio"
	"fmt"
	"net/http"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"cairn/client/internal/clienttest"
)

// A proxy that uses HTTP/2 to the client and HTTP/1.1 to the node withholds the response until the request ends. Appends in a
// streaming request would be stored without a response, and later reported as duplicates.
func TestAppendStream_ResponseHeldBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stored := 0
		holding := clienttest.Direct(func(w http.ResponseWriter, r *http.Request) {
			if r.Body == nil {
				http.NotFound(w, r)
				return
			}
			for lines := bufio.NewScanner(r.Body); lines.Scan(); {
				stored++
				fmt.Fprintf(w, `{"status":201,"first_position":%d,"time":"2026-01-02T03:04:05Z"}`+"\n", stored)
			}
		})
		c := newClient(t, func(c *Config) { c.Transport, c.Streaming = holding, holding }, "proxy:1")
		answered := 0
		o := PipelineOptions{Window: 10, Interrupted: func(err error) { t.Fatal("interrupted:", err) }}
		for out, err := range c.AppendStream(t.Context(), clienttest.Numbered(30), o) {
			if answered++; err != nil || out.Err != nil {
				t.Fatalf("got %+v, %v", out, err)
			}
		}
		if answered != 30 || stored != 30 {
			t.Errorf("of 30 lines, %d were answered, and the node has got %d", answered, stored)
		}
	})
}

// A proxy ends a truncated page normally. The client reads it again, and accepts a page without a final newline, as older nodes send it.
func TestRead_TruncatedPageIsRetried(t *testing.T) {
	page, rest := `{"events":[`+readEvent(1), []string{"", `],"version":1}`}
	c := newClient(t, nil, clienttest.Serve(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", typeJSON)
		w.(http.Flusher).Flush() // prevents a Content-Length header
		fmt.Fprint(w, page, rest[0])
		rest = rest[1:]
	}))
	if p, err := c.ReadStream(clienttest.Context(t), "a", ReadOptions{}); err != nil || p.Version != 1 {
		t.Errorf("got %+v, %v", p, err)
	}
}

// The client multiplexes reads on one streaming request only if a probe shows that no proxy buffers or delays it.
func TestSharedReads_Probe(t *testing.T) {
	for name, test := range map[string]struct {
		delays []time.Duration // delay of each probe's response; further probes get none
		shares bool
	}{
		"no proxy":        {[]time.Duration{time.Millisecond}, true},
		"one late answer": {[]time.Duration{300 * time.Millisecond, time.Millisecond}, true},
		"nginx":           {nil, false},
		"HAProxy":         {slices.Repeat([]time.Duration{200 * time.Millisecond}, 9), false},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, _ := bubble(t, func(w http.ResponseWriter, r *http.Request) {
				if r.Method == http.MethodGet {
					fmt.Fprint(w, `{"request":64,"read_line":4096}`)
					return
				}
				w.(http.Flusher).Flush()
				for n, lines := 0, bufio.NewScanner(r.Body); lines.Scan(); n++ {
					if n < len(test.delays) {
						time.Sleep(test.delays[n])
						fmt.Fprintf(w, `{"request":%d,"status":400}`+"\n", n)
						w.(http.Flusher).Flush()
					}
				}
			})
			c.delay = probeDelay
			c.reading.open(c, c.nodes.seeds[0])
			s := c.reading.conn.Load()
			for !s.usable() && !s.isOver() {
				time.Sleep(10 * time.Millisecond)
			}
			if s.usable() != test.shares {
				t.Errorf("%s: reads share a connection: %t", name, s.usable())
			}
		})
	}
}
