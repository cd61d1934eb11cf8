package reads

import (
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/feature/rows"
	"cairn/fsm"
	"cairn/httpapi/memnode"
	"cairn/httpapi/projections"
	"cairn/httpapi/removals"
	"cairn/httpapi/request"
)

const testLog = "0192f0c1-0000-7000-8000-000000000001"

var discard = slog.New(slog.DiscardHandler)

// testNode is an in-memory node that counts its reads. It supports the unit tests of this package, which do not use a whole server.
type testNode struct {
	*memnode.Node
	readings atomic.Int64 // views that were opened for reads
}

// newNode returns a node with a newly created log. The test fails if it leaks a view.
func newNode(t *testing.T) *testNode {
	n, err := memnode.Open(vfs.NewMem())
	if err == nil {
		err = n.GiveBirth(testLog)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		closed := make(chan error, 1)
		go func() { closed <- n.Close() }()
		select {
		case err := <-closed:
			if err != nil {
				t.Error(err)
			}
		case <-time.After(time.Minute):
			t.Error("a view was left open")
		}
	})
	return &testNode{Node: n}
}

// filled returns a node with n events of several streams and types.
func filled(t *testing.T, n int) *testNode {
	store := newNode(t)
	for i := range n {
		e := event.Event{Stream: fmt.Sprint("a-", i%5), Type: fmt.Sprint("T", i%3)}
		if i%10 == 9 {
			e.Stream = "b"
		}
		store.add(e)
	}
	return store
}

// add appends each event in an entry of its own, and returns the last position.
func (f *testNode) add(events ...event.Event) uint64 {
	for _, e := range events {
		f.Add(e)
	}
	return f.last()
}

func (f *testNode) last() uint64 {
	_, position := f.Machine.Applied()
	return position
}

func (f *testNode) reads() testReads { return testReads{f.Machine, f} }

// testReads is the log of a testNode.
type testReads struct {
	*fsm.Machine
	node *testNode
}

func (r testReads) View(at uint64) *fsm.View {
	r.node.readings.Add(1)
	return r.Machine.View(at)
}

// testServer serves reads, and the deletions and schemas that affect them.
type testServer struct {
	*Service
	t     *testing.T
	store *testNode
	url   string
}

func serve(t *testing.T, store *testNode) *testServer {
	n := request.NewNode(request.Options{
		NodeID: memnode.ID, Rows: rows.NewReader(store.Machine), Cluster: store, Operator: store.Operator, Logger: discard, Reads: store.reads(),
	})
	s := New(n, time.Minute, nil)
	router := request.NewRouter(slices.Concat(s.Routes(), projections.New(n).Routes(), removals.New(n, store, store, nil).Routes()))
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		x, _ := n.Begin(w, r, false)
		defer x.End()
		router.ServeHTTP(x, r)
	}))
	t.Cleanup(func() {
		n.End()
		server.Close()
		s.Close()
		n.Close()
	})
	return &testServer{s, t, store, server.URL}
}

// send sends a request and checks its status. The caller closes the response body.
func (ts *testServer) send(method, path, body string, header http.Header, status int) io.ReadCloser {
	ts.t.Helper()
	r, err := http.NewRequestWithContext(ts.t.Context(), method, ts.url+path, strings.NewReader(body))
	if err != nil {
		ts.t.Fatal(err)
	}
	r.Header = header
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		ts.t.Fatal(err)
	}
	if response.StatusCode != status {
		ts.t.Fatalf("%s %s: status %d, want %d", method, path, response.StatusCode, status)
	}
	return response.Body
}

// do sends a JSON request and discards the response body.
func (ts *testServer) do(method, path, body string, status int) {
	ts.t.Helper()
	ts.send(method, path, body, http.Header{"Content-Type": {"application/json"}}, status).Close()
}

func upTo(from, to uint64) []uint64 {
	var list []uint64
	for p := from; p <= to; p++ {
		list = append(list, p)
	}
	return list
}
