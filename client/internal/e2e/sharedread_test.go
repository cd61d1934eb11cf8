package e2e

import (
	"fmt"
	"io"
	"net/http"
	"reflect"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cairn/client"
	"cairn/client/internal/clienttest"
	"cairn/client/internal/testhook"
	"cairn/event"
	"cairn/httpapi/memserver"
)

// readsAlone returns the number of reads that were sent as separate requests.
func readsAlone(f *memserver.Server) int { return len(f.Requests("GET /v1/streams/")) }

// Each caller gets its own page, which includes all earlier appends and is not modified by later reads.
func TestSharedReads_ManyCallers(t *testing.T) {
	f := newNode(t)
	c := newClient(t, nil, f.URL)
	clienttest.ShareReads(t, c)
	var wg sync.WaitGroup
	for caller := range 16 {
		wg.Go(func() {
			stream := fmt.Sprint("s-", caller)
			var pages []client.Page
			for n := range 10 {
				f.Add(moved(stream, "T", 100*caller+n))
				p, err := c.ReadStream(clienttest.Context(t), stream, client.ReadOptions{})
				if err != nil {
					t.Error(err)
					return
				}
				pages = append(pages, p)
			}
			for n, p := range pages {
				if e := p.Events[len(p.Events)-1]; p.Version != uint64(n+1) || e.Stream != stream || string(e.Data) != fmt.Sprint(100*caller+n) {
					t.Errorf("%s, read %d: %+v", stream, n, p)
				}
			}
		})
	}
	wg.Wait()
	if c.Close(); readsAlone(f) != 0 || !testhook.Of(c).ReadConn().Closed() {
		t.Errorf("%d reads were alone; the connection is closed: %t", readsAlone(f), testhook.Of(c).ReadConn().Closed())
	}
}

func TestSharedReads_MatchSeparateRequests(t *testing.T) {
	f := newNode(t)
	f.Add(moved("a", "T", 1), moved("a", "T", 2), moved(`größe/"`, "T", 3), event.Event{Stream: "large", Type: "T", Data: []byte(`"` + strings.Repeat("x", 70<<10) + `"`)})
	shared, alone := newClient(t, nil, f.URL), newClient(t, nil, f.URL)
	clienttest.ShareReads(t, shared)
	for _, test := range []struct {
		stream   string
		o        client.ReadOptions
		requests int
	}{
		{stream: "a"}, {stream: `größe/"`}, {stream: "missing"}, {"a", client.ReadOptions{Limit: 1, Descending: true}, 0}, {"a", client.ReadOptions{AtPosition: 99}, 0},
		{"a", client.ReadOptions{Limit: 1 << 20}, 0}, {"a", client.ReadOptions{Log: otherLog}, 0}, {"a", client.ReadOptions{Text: strings.Repeat("x", 5000)}, 1}, {stream: "large", requests: 1},
	} {
		before := readsAlone(f)
		got, gotErr := shared.ReadStream(clienttest.Context(t), test.stream, test.o)
		requests := readsAlone(f) - before
		want, wantErr := alone.ReadStream(clienttest.Context(t), test.stream, test.o)
		if !reflect.DeepEqual(got, want) || !reflect.DeepEqual(gotErr, wantErr) || requests != test.requests {
			t.Errorf("%s %.100v, in %d requests:\n got %.300v, %#v\nwant %.300v, %#v", test.stream, fmt.Sprint(test.o), requests, fmt.Sprint(got), gotErr, fmt.Sprint(want), wantErr)
		}
	}
	before := readsAlone(f)
	if _, err := shared.ReadStream(clienttest.Context(t), "a", client.ReadOptions{MinPosition: 2}); err != nil || readsAlone(f) != before {
		t.Errorf("a read that goes on from a position did not share: %v", err)
	}
	for range 2 * testhook.AloneAfterRedirect {
		if _, err := shared.ReadStream(clienttest.Context(t), "a", client.ReadOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	if n := readsAlone(f) - before; n != testhook.AloneAfterRedirect {
		t.Errorf("%d reads were alone after a long page", n)
	}
}

// A client that reads frequently opens a shared connection. Reads also work if that is unsupported.
func TestSharedReads_Opens(t *testing.T) {
	for name, route := range map[string]string{"new node": "", "old node": "GET /v1/limits", "proxy without the route": "POST /v1/reads"} {
		t.Run(name, func(t *testing.T) {
			f := newNode(t)
			f.Add(moved("a", "T", 1))
			if route != "" {
				f.Replace(route, func(w http.ResponseWriter, r *http.Request) {
					if r.Method == http.MethodPost {
						w.WriteHeader(http.StatusNotFound)
					}
					fmt.Fprint(w, `{"request":64}`)
				})
			}
			c := newClient(t, func(c *client.Config) { c.RetryFor = -1 }, f.URL)
			read := func() {
				for range testhook.SharedAfter + 1 {
					if _, err := c.ReadStream(clienttest.Context(t), "a", client.ReadOptions{}); err != nil {
						t.Fatal(err)
					}
				}
			}
			read()
			s := testhook.Of(c).ReadConn()
			for ctx := clienttest.Context(t); !s.Usable() && !s.Closed() && ctx.Err() == nil; {
				time.Sleep(time.Millisecond)
			}
			before := readsAlone(f)
			read()
			if shares := readsAlone(f) == before; shares != (route == "") || testhook.Of(c).ReadConn() != s {
				t.Errorf("reads share: %t, in %q", shares, f.Requests("/v1/reads"))
			}
			if name == "old node" && len(f.Requests("/v1/reads")) > 0 {
				t.Error("the node was asked for a route that it lacks")
			}
		})
	}
}

func TestSharedReads_FallBackToHTTP2(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := memserver.Open(t, nil)
		f.Replace("POST /v1/reads", func(w http.ResponseWriter, r *http.Request) {
			if r.ProtoMajor == 1 { // a proxy that buffers the request
				_, _ = io.Copy(io.Discard, r.Body)
				return
			}
			f.API.ServeHTTP(w, r)
		})
		c, _ := bubble(t, f.ServeHTTP)
		testhook.Of(c).ShareReads()
		time.Sleep(time.Minute)
		if clienttest.ShareReads(t, c); len(f.Requests("/v1/reads")) != 2 {
			t.Errorf("requests: %q", f.Requests("/v1/reads"))
		}
	})
}

func TestSharedReads_RowsMatchSeparateRequests(t *testing.T) {
	f := newNode(t)
	for stream, data := range map[string]string{
		"a": `{"n":1,"text":"two\nlines <&> \u2028"}`, `größe/"`: `{"n":2}`, "stopped": `{}`, "large": `{"n":3,"text":"` + strings.Repeat("x", 40<<10) + `"}`,
		"larger": `{"n":4,"text":"` + strings.Repeat("x", 40<<10) + `"}`,
	} {
		f.Add(event.Event{Stream: stream, Type: "T", Data: []byte(data)})
	}
	shared, alone := newClient(t, nil, f.URL), newClient(t, nil, f.URL)
	define(t, alone, `{"when":{"T":"event.data.n > 0 ? event.data : null"},"indexes":{"by_n":["n"]}}`)
	clienttest.ShareReads(t, shared)
	ctx := clienttest.Context(t)
	compare := func(name string, wantRequests int, read func(c *client.Client) (any, error)) {
		before := len(f.Requests("GET /v1/projections/p/rows"))
		got, gotErr := read(shared)
		requests := len(f.Requests("GET /v1/projections/p/rows")) - before
		want, wantErr := read(alone)
		if !reflect.DeepEqual(got, want) || !reflect.DeepEqual(gotErr, wantErr) || requests != wantRequests {
			t.Errorf("%s, in %d requests:\n got %.300v, %#v\nwant %.300v, %#v", name, requests, fmt.Sprint(got), gotErr, fmt.Sprint(want), wantErr)
		}
	}
	for _, key := range []string{"a", `größe/"`, "stopped", "missing"} {
		compare("row "+key, 0, func(c *client.Client) (any, error) { return c.Row(ctx, "p", key, client.StateOptions{}) })
	}
	for _, test := range []struct {
		o        client.RowsOptions
		requests int
	}{
		{o: client.RowsOptions{Limit: 2, Count: true}},
		{o: client.RowsOptions{Prefix: "stop"}},
		{o: client.RowsOptions{Index: "by_n", Match: map[string]int{"n": 1}}},
		{o: client.RowsOptions{Index: "unknown"}},
		{client.RowsOptions{Prefix: "a", Limit: 1000}, 1},
		{client.RowsOptions{Prefix: "large"}, 1},
	} {
		compare(fmt.Sprintf("page %+v", test.o), test.requests, func(c *client.Client) (any, error) { return c.RowsPage(ctx, "p", test.o) })
	}
}
