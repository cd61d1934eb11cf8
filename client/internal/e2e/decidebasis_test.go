package e2e

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"cairn/client"
	"cairn/client/internal/clienttest"
	"cairn/client/internal/testhook"
	"cairn/event"
	"cairn/httpapi/apitest"
)

// rewrites holds operations that change how the events 1 and 2 of stream a are read, keyed by the resulting folded state.
var rewrites = map[string]func(*testing.T, *client.Client){
	"null null": func(t *testing.T, c *client.Client) {
		must(c.Erase(t.Context(), client.ErasureRequest{Stream: "a", Reason: "test"}))
	},
	"2":       func(t *testing.T, c *client.Client) { must(c.Truncate(t.Context(), "a", 2)) },
	"":        func(t *testing.T, c *client.Client) { must(c.Delete(t.Context(), "a", client.DeleteOptions{})) },
	"101 102": func(t *testing.T, c *client.Client) { registerUpcast(t, c, 2) },
}

// basisNode is a node whose requests a test can intercept.
type basisNode struct {
	t     *testing.T
	api   http.Handler
	other *client.Client // is never intercepted
}

// intercepting returns a client whose first request that contains text is passed to handle.
func (n *basisNode) intercepting(text string, handle func(*http.Request)) *client.Client {
	var once sync.Once
	return newClient(n.t, nil, clienttest.Serve(n.t, func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(r.RequestURI, text) {
			once.Do(func() { handle(r) })
		}
		n.api.ServeHTTP(w, r)
	}))
}

// eachBoundary runs a test for a stream and for a query, at the cluster versions before and after reads began to return a
// basis (the token with which an append checks that a read is still current).
func eachBoundary(t *testing.T, name string, test func(*testing.T, *basisNode, client.Decider[[]string])) {
	for _, version := range []uint32{event.ClusterVersionBasis - 1, event.ClusterVersionBasis} {
		for _, query := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/version %d/query %t", name, version, query), func(t *testing.T) {
				n, d := &basisNode{t: t, api: apitest.NewHandler(t, apitest.NewNodeAt(version))}, copying()
				n.other = newClient(t, nil, clienttest.Serve(t, n.api.ServeHTTP))
				if query {
					d.Streams, d.Query.Streams = nil, d.Streams
				}
				test(t, n, d)
			})
		}
	}
}

func TestDecide_RewriteBeforeAppend(t *testing.T) {
	for want, rewrite := range rewrites {
		eachBoundary(t, want, func(t *testing.T, n *basisNode, d client.Decider[[]string]) {
			must(n.other.Append(t.Context(), "a", []event.Event{moved("", "T", 1), moved("", "T", 2)}))
			c := n.intercepting("/v1/append", func(*http.Request) { rewrite(t, n.other) })
			if made := must(client.Decide(t.Context(), c, d)); strings.Join(made.State, " ") != want || made.Result.Version != 1 {
				t.Errorf("committed version %d on %q, want %q", made.Result.Version, made.State, want)
			}
		})
	}
}

func TestLoad_RewriteBetweenPages(t *testing.T) {
	for name, rewrite := range rewrites {
		eachBoundary(t, name, func(t *testing.T, n *basisNode, d client.Decider[[]string]) {
			must(n.other.Append(t.Context(), "a", slices.Repeat([]event.Event{moved("", "T", 1)}, testhook.PageSize+1)))
			c := n.intercepting("at_position", func(*http.Request) { rewrite(t, n.other) })
			if got, want := load(t, c, d), load(t, n.other, d); !slices.Equal(got, want) {
				t.Errorf("got %d events %q, want %d events %q", len(got), slices.Compact(got), len(want), slices.Compact(want))
			}
		})
	}
}

// The first attempt arrives after its retry has conflicted, and after the conflicting event was deleted.
func TestDecide_DelayedAttemptCannotCommit(t *testing.T) {
	eachBoundary(t, "deleted", func(t *testing.T, n *basisNode, d client.Decider[[]string]) {
		delayed := make(chan *http.Request, 1)
		c := n.intercepting("/v1/append", func(r *http.Request) {
			late := r.Clone(context.Background())
			late.Body = io.NopCloser(bytes.NewReader(must(io.ReadAll(r.Body))))
			delayed <- late
			must(n.other.Append(t.Context(), "a", []event.Event{moved("", "T", 1)}))
			clienttest.Abort()
		})
		must(client.Decide(t.Context(), c, d))
		must(n.other.Delete(t.Context(), "a", client.DeleteOptions{}))
		w := httptest.NewRecorder()
		n.api.ServeHTTP(w, <-delayed)
		if commits := must(n.other.Head(t.Context(), "copy")); commits != 1 || w.Code != http.StatusConflict {
			t.Errorf("got %d commits and the response %s", commits, w.Body)
		}
	})
}

func TestDecide_IgnoresUnrelatedRewrites(t *testing.T) {
	for name, rewrite := range rewrites {
		f := newNode(t)
		f.Add(moved("a", "T", 1), moved("b", "U", 7), moved("a", "T", 2))
		c := newClient(t, nil, f.URL)
		aggregate, folded := transcripts(1)
		d := client.Decider[[]string]{Query: event.Query{Streams: []string{"b"}}, Aggregate: aggregate, Tries: 1}
		d.Decide = func(s *[]string) ([]event.Event, error) {
			rewrite(t, c)
			return copying().Decide(s)
		}
		must(client.Decide(t.Context(), c, d))
		if load(t, c, d); *folded != 1 {
			t.Errorf("%q: folded %d events, want 1", name, *folded)
		}
	}
}

// net/http resends a request with an idempotency key when a reused connection breaks.
func TestAppend_RejectedReplayIsUnknown(t *testing.T) {
	f := newNode(t)
	c := newClient(t, nil, f.URL)
	must(c.Head(t.Context(), "a"))
	var first sync.Once
	f.Replace("POST /v1/streams/a/events", func(w http.ResponseWriter, r *http.Request) {
		must(io.ReadAll(r.Body))
		first.Do(clienttest.Abort)
		clienttest.Problem(w, http.StatusConflict, client.CodeGuardFailed, "")
	})
	if _, err := c.Append(t.Context(), "a", clienttest.OneEvent(), client.IdempotencyKey("k")); !client.IsUnknown(err) {
		t.Errorf("got %v, want an unknown outcome", err)
	}
}

func TestAppend_EventOfAnotherStream(t *testing.T) {
	f := newNode(t)
	f.Add(moved("a", "T", 1))
	c := newClient(t, nil, f.URL)
	if _, err := c.Append(t.Context(), "b", []event.Event{moved("b", "T", 1), moved("a", "T", 2)}); err == nil {
		t.Error("a new event of stream a was appended to stream b")
	}
	read := must(c.ReadStream(t.Context(), "a", client.ReadOptions{})).Events
	if r := must(c.Append(t.Context(), "b", read)); r.Versions["b"] != 1 {
		t.Errorf("copied to %v, want version 1 of b", r.Versions)
	}
}

func TestTruncate_RequiresVersion(t *testing.T) {
	f := newNode(t)
	f.Add(moved("a", "T", 1))
	c := newClient(t, nil, f.URL)
	if _, err := c.Truncate(t.Context(), "a", 0); err == nil || must(c.Head(t.Context(), "a")) != 1 {
		t.Errorf("got %v, want an error and no deletion", err)
	}
}

func TestAllOfStream_StaleBasis(t *testing.T) {
	f := newNode(t)
	f.Add(moved("a", "T", 1), moved("a", "T", 2))
	c := newClient(t, nil, f.URL)
	basis := must(c.ReadStream(t.Context(), "a", client.ReadOptions{})).Basis
	must(c.Truncate(t.Context(), "a", 2))
	var last error
	for _, last = range c.AllOfStream(t.Context(), "a", client.ReadOptions{From: 3, Basis: basis}) {
	}
	if !client.IsConflict(last) {
		t.Errorf("got %v, want a conflict", last)
	}
}

func TestAppendStream_ConflictOfResentLine(t *testing.T) {
	for expected, wantUnknown := range map[uint64]bool{0: true, 1: false} {
		f := newNode(t)
		f.Add(moved("a", "T", 1), moved("a", "T", 2))
		var first sync.Once
		f.Replace("POST /v1/append", func(w http.ResponseWriter, r *http.Request) {
			first.Do(func() {
				w.Header().Set(headerLog, f.Machine.LogID())
				clienttest.NoError(t, http.NewResponseController(w).Flush())
				must(io.ReadAll(r.Body))
				clienttest.Abort()
			})
			f.API.ServeHTTP(w, r)
		})
		line := event.Append{Events: []event.Event{moved("a", "T", 3)}, Conditions: []event.Condition{{Kind: event.StreamAtVersion, Stream: "a", Version: expected}}}
		var got error
		for out, err := range newClient(t, nil, f.URL).AppendStream(t.Context(), slices.Values([]event.Append{line}), client.PipelineOptions{}) {
			clienttest.NoError(t, err)
			got = out.Err
		}
		if client.IsUnknown(got) != wantUnknown || client.IsConflict(got) == wantUnknown {
			t.Errorf("expected version %d: got %v", expected, got)
		}
	}
}
