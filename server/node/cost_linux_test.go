//go:build !race

package node_test

import (
	"bytes"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"cairn/server/node"
)

// appendCost is the expected cost of appending one 256-byte event on a single node. Unlike timings, these figures hardly depend
// on the machine. Update them after an optimization.
// The watermark and its copy account for 144 of the written bytes.
var appendCost = cost{allocations: 110, allocated: 9750, written: 945}

// cost is the resource usage of one append.
type cost struct {
	allocations float64
	allocated   float64 // bytes
	written     float64 // bytes written to files
}

func (c cost) without(other cost, times float64) cost {
	return cost{c.allocations - times*other.allocations, c.allocated - times*other.allocated, c.written - times*other.written}
}

// connection accepts deadlines as a real one does. A bare recorder would allocate an error for each.
type connection struct{ *httptest.ResponseRecorder }

func (connection) SetReadDeadline(time.Time) error  { return nil }
func (connection) SetWriteDeadline(time.Time) error { return nil }

func TestAppend_Cost(t *testing.T) {
	o := options(t, filepath.Join(t.TempDir(), "data"))
	var err error
	if o.Listener, err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
		t.Fatal(err)
	}
	n, err := node.Start(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	defer n.Stop()
	for n.Cluster().Ready() != nil {
		time.Sleep(time.Millisecond)
	}
	// Measure the idle cost, to subtract it in proportion to each round's duration. Background work varies, so the cheapest round
	// counts.
	const watched = 2 * time.Second
	begin := spent(t)
	time.Sleep(watched) // the node is idle
	idle := spent(t).without(begin, 1)
	const rounds, appends = 15, 200
	var least cost
	for round := range rounds {
		requests, answers := make([]*http.Request, appends), make([]*httptest.ResponseRecorder, appends)
		for i := range requests {
			body := fmt.Sprintf(`{"type":"Moved","data":{"text":%q}}`, strings.Repeat("x", 245))
			requests[i] = httptest.NewRequestWithContext(t.Context(), http.MethodPost, fmt.Sprintf("/v1/streams/account-%d/events", i%50), bytes.NewBufferString(body))
			requests[i].Host = "127.0.0.1:7010"
			requests[i].Header.Set("Content-Type", "application/json")
			answers[i] = httptest.NewRecorder()
		}
		begun, before := time.Now(), spent(t)
		for i, r := range requests {
			n.Parts().Server.ServeHTTP(connection{answers[i]}, r)
		}
		all := spent(t).without(before, 1).without(idle, time.Since(begun).Seconds()/watched.Seconds())
		for _, a := range answers {
			if a.Code != http.StatusCreated {
				t.Fatalf("append: %d %s", a.Code, a.Body)
			}
		}
		c := cost{all.allocations / appends, all.allocated / appends, all.written / appends}
		if round == 0 {
			least = c
		}
		least = cost{min(least.allocations, c.allocations), min(least.allocated, c.allocated), min(least.written, c.written)}
	}
	for _, figure := range []struct {
		name      string
		got, want float64
	}{
		{"allocations", least.allocations, appendCost.allocations},
		{"allocated bytes", least.allocated, appendCost.allocated},
		{"written bytes", least.written, appendCost.written},
	} {
		t.Logf("%s: %.1f an append", figure.name, figure.got)
		if figure.got > 1.1*figure.want {
			t.Errorf("an append costs %.1f %s, and did %.1f", figure.got, figure.name, figure.want)
		}
	}
}

// spent returns this process's cumulative resource usage.
func spent(t *testing.T) (c cost) {
	t.Helper()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	c.allocations, c.allocated = float64(m.Mallocs), float64(m.TotalAlloc)
	b, err := os.ReadFile("/proc/self/io")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := fmt.Sscanf(string(b), "rchar: %f\nwchar: %f", new(float64), &c.written); err != nil {
		t.Fatal(err)
	}
	return c
}
