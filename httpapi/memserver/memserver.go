// Package memserver serves an in-memory node through the real HTTP API, for tests of clients and commands. A test can
// replace individual routes to simulate failures or an older release.
package memserver

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/feature/process/waker"
	"cairn/feature/task"
	"cairn/httpapi"
	"cairn/httpapi/memnode"
)

// LogID is the id of the log of each server.
const LogID = "0192f0c1-0000-7000-8000-000000000001"

// Server is a cluster of one node. Its log begins with log-created, and the event at position n has the
// time 2026-01-02T03:04:00Z plus n seconds.
type Server struct {
	*memnode.Node
	URL string       // empty if the server is not listening
	API http.Handler // the real API, bypassing handlers installed with Replace

	t        testing.TB
	change   func(*httpapi.Options)
	replaced *http.ServeMux

	mu       sync.Mutex
	requests []string
}

// New starts a server that is closed when the test ends. If change is not nil, it may adjust the options.
func New(t testing.TB, change func(*httpapi.Options)) *Server {
	t.Helper()
	s := Open(t, change)
	server := httptest.NewUnstartedServer(s)
	server.Config.Protocols = new(http.Protocols)
	server.Config.Protocols.SetHTTP1(true)
	server.Config.Protocols.SetUnencryptedHTTP2(true)
	server.Start()
	s.URL = server.URL
	t.Cleanup(func() {
		server.CloseClientConnections()
		server.Close()
	})
	return s
}

// Open is like New but does not listen, for tests that serve the handler themselves.
func Open(t testing.TB, change func(*httpapi.Options)) *Server {
	t.Helper()
	s := &Server{t: t, change: change, replaced: http.NewServeMux()}
	node, err := memnode.Open(vfs.NewMem())
	if err == nil {
		err = node.GiveBirth(LogID)
	}
	if err != nil {
		t.Fatal(err)
	}
	s.use(node)
	return s
}

// use switches the server to node, which is closed when the test ends.
func (s *Server) use(node *memnode.Node) {
	s.t.Helper()
	start := time.Date(2026, 1, 2, 3, 4, 0, 0, time.UTC)
	node.Now = func() int64 {
		_, position := node.Machine.Applied()
		return start.Add(time.Duration(position+1) * time.Second).UnixNano()
	}
	o := httpapi.Options{
		RequestOptions: httpapi.RequestOptions{
			NodeID: memnode.ID, Cluster: node, Operator: node.Operator, Logger: slog.New(slog.DiscardHandler),
			Now: func() int64 { return node.Now() }, // indirect, because a test may replace node.Now
		},
		Machine: node.Machine, Snapshots: node.Snapshots, Signer: node, Eraser: node, LeaseQueue: node,
	}
	if s.change != nil {
		s.change(&o)
	}
	api, err := httpapi.New(o)
	if err != nil {
		s.t.Fatal(err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.Node, s.API = node, api
	waking := waker.Start(task.NewRunner(o.Logger), api.Workflows, o.Cluster, o.Auth)
	s.t.Cleanup(func() {
		waking.Close()
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		if err := api.Shutdown(ctx); err != nil {
			s.t.Errorf("shutdown: %v", err)
		}
		if err := node.Close(); err != nil {
			s.t.Error(err)
		}
	})
}

// Restore simulates restoring a backup: it switches to a new log that continues the current one after position.
// Subscriptions to the old log are closed.
func (s *Server) Restore(logID string, position uint64) {
	old := s.API.(*httpapi.Server)
	node, err := s.Node.Restored(logID, position)
	if err != nil {
		panic(err)
	}
	s.use(node)
	if err := old.Shutdown(context.Background()); err != nil {
		panic(err)
	}
}

// Replace routes requests that match an http.ServeMux pattern to handler instead of the real API.
func (s *Server) Replace(pattern string, handler http.HandlerFunc) {
	s.replaced.HandleFunc(pattern, handler)
}

func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	s.requests = append(s.requests, r.Method+" "+r.URL.RequestURI())
	api := s.API
	s.mu.Unlock()
	if _, pattern := s.replaced.Handler(r); pattern != "" {
		// Taking the lock makes this handler's writes visible to the next request's handler, even after a broken
		// connection.
		defer func() {
			s.mu.Lock()
			defer s.mu.Unlock()
		}()
		s.replaced.ServeHTTP(w, r)
		return
	}
	api.ServeHTTP(w, r)
}

// Requests returns the requests so far that contain text, as "GET /v1/events?limit=10".
func (s *Server) Requests(text string) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(s.requests), func(r string) bool { return !strings.Contains(r, text) })
}
