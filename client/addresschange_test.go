package client

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cairn/client/internal/clienttest"
)

// All nodes change their addresses one at a time, faster than the client refreshes its member list. The client still finds the
// last node by asking the others.
func TestClient_MovedNodes(t *testing.T) {
	var mu sync.Mutex
	var members []string // running nodes; under mu
	node := func() string {
		return clienttest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
			mu.Lock()
			defer mu.Unlock()
			if !slices.Contains(members, "http://"+r.Host) {
				clienttest.Abort()
			}
			if r.URL.Path != "/v1/cluster" {
				_, _ = io.WriteString(w, clienttest.Accepted)
				return
			}
			var list []string
			for i, m := range members {
				list = append(list, fmt.Sprintf(`{"id":"n%d","http":%q}`, i, m))
			}
			fmt.Fprintf(w, `{"log":"l","members":[%s]}`, strings.Join(list, ","))
		})
	}
	move := func(from int, to string) {
		mu.Lock()
		defer mu.Unlock()
		members[from] = to
	}
	members = []string{node(), node()}
	former := slices.Clone(members)
	c := newClient(t, func(c *Config) { c.Fixed = false }, members[0])
	appendOne := func() {
		t.Helper()
		if _, err := c.Append(clienttest.Context(t), "a", clienttest.OneEvent()); err != nil {
			t.Fatal(err)
		}
		c.nodes.mu.Lock()
		c.nodes.learned = c.nodes.learned.Add(-learnAgain) // simulates that time passes
		c.nodes.mu.Unlock()
	}
	appendOne()
	for i := range 4 {
		move(i%2, node())
		appendOne() // fails at the node that has moved
		appendOne() // that failure makes the client refresh its member list
	}
	// Both nodes move back to their first addresses, and no reachable node can report that.
	move(0, former[0])
	move(1, former[1])
	c.nodes.seeds = nil
	appendOne()
}

func TestNodes_AskAgainAfterAFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := nodes{}
		for i, want := range []bool{true, false} {
			if got := n.due(); got != want {
				t.Errorf("%d: due is %v", i, got)
			}
		}
		n.failed("a")
		if n.due() {
			t.Error("due at once after a failure")
		}
		time.Sleep(learnAgain)
		if !n.due() || n.due() {
			t.Error("a failure does not make the members due")
		}
	})
}

// The client looks up a host name again after its address has changed, although connections to the old
// address are still open and no error says that they are dead.
func TestClient_LooksUpNamesAgain(t *testing.T) {
	t.Parallel() // waits for a timeout on real sockets
	var silent atomic.Bool
	var asked atomic.Int32 // requests to the old address while it is silent
	const callers = 50
	var arrived atomic.Int32
	all := make(chan struct{}) // closed when that many calls have arrived
	old := clienttest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body) // the server detects a disconnect only after it has read the body
		if silent.Load() {
			asked.Add(1)
			<-r.Context().Done()
			return
		}
		if r.Method == http.MethodPost { // the first calls wait for each other, so that each needs its own connection
			if arrived.Add(1) == callers {
				close(all)
			}
			select {
			case <-all:
			case <-r.Context().Done():
			}
		}
		_, _ = io.WriteString(w, clienttest.Accepted)
	})
	now := clienttest.Serve(t, func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, clienttest.Accepted) })
	transport := newTransport(false, nil)
	transport.DialContext = func(ctx context.Context, network, _ string) (net.Conn, error) {
		at := old
		if silent.Load() {
			at = now
		}
		return new(net.Dialer).DialContext(ctx, network, strings.TrimPrefix(at, "http://"))
	}
	c := newClient(t, func(c *Config) { c.Transport, c.AttemptTimeout = transport, time.Second }, "http://name.test:1")
	var calls sync.WaitGroup
	for range callers {
		calls.Go(func() {
			if _, err := c.Append(t.Context(), "a", clienttest.OneEvent()); err != nil {
				t.Error(err)
			}
		})
	}
	calls.Wait()
	silent.Store(true)
	if _, err := c.Append(clienttest.Context(t), "a", clienttest.OneEvent()); err != nil || asked.Load() > 3 {
		t.Errorf("%v after %d tries at the old address", err, asked.Load())
	}
}
