package e2e

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"cairn/client"
	"cairn/client/internal/clienttest"
	"cairn/client/internal/testhook"
	"cairn/event"
	"cairn/httpapi/memserver"
)

// fill returns a node with n events after the log's creation event, each in its own stream.
func fill(t testing.TB, n int) *memserver.Server {
	f := newNode(t)
	for i := range n {
		f.Add(event.Event{Stream: fmt.Sprintf("s-%05d", i+1), Type: "T", Data: fmt.Appendf(nil, `{"n":%d}`, i+1)})
	}
	return f
}

func TestRead_Pages(t *testing.T) {
	f := newNode(t)
	for n := range 5 {
		f.Add(event.Event{Stream: "a/b", Type: "T", Data: fmt.Appendf(nil, `{"n":%d}`, n+1)})
	}
	c := newClient(t, nil, f.URL)
	p, err := c.ReadStream(clienttest.Context(t), "a/b", client.ReadOptions{From: 5, Limit: 3, Descending: true, Local: true, MinPosition: 4})
	if err != nil || len(p.Events) != 3 || p.Version != 5 || p.Position != 6 || p.Log != memserver.LogID || string(p.Events[2].Data) != `{"n":3}` {
		t.Fatalf("got %+v, %v", p, err)
	}
	p, err = c.NextPage(clienttest.Context(t), p)
	if err != nil || len(p.Events) != 2 || p.Next != "" || p.Events[1].Position != 2 {
		t.Fatalf("got %+v, %v", p, err)
	}
	_, err = c.Events(clienttest.Context(t), event.Filter{Category: "c", StreamPrefix: "c-p", CorrelationID: "x", CausationID: "y", Compensates: "z", FromTime: 1e9, ToTime: 2e9,
		Query: event.Query{Items: []event.QueryItem{{Types: []string{"A", "B"}, Tags: []string{"t:1", "u&v"}}}}}, client.ReadOptions{After: 3})
	if err != nil {
		t.Fatal(err)
	}
	p, err = c.Query(clienttest.Context(t), event.Query{Items: []event.QueryItem{{Types: []string{"T"}}, {}}}, client.ReadOptions{After: 2, Limit: 3, Local: true})
	if err != nil || len(p.Events) != 3 || p.Events[0].Position != 3 {
		t.Fatalf("got %+v, %v", p, err)
	}
	if p, err = c.NextPage(clienttest.Context(t), p); err != nil || len(p.Events) != 1 || p.Next != "" || p.Head != 6 {
		t.Fatalf("got %+v, %v", p, err)
	}
	if _, err = c.NextPage(clienttest.Context(t), p); err == nil {
		t.Error("NextPage returned a page after the last one")
	}
	const asOf = "at_position=6%40" + memserver.LogID
	want := []string{
		"GET /v1/streams/a%2Fb/events?consistency=local&from=5&limit=3&min_position=4&order=desc&timeout=48s",
		"GET /v1/streams/a%2Fb/events?" + asOf + "&from=2&limit=3&min_position=6&order=desc&timeout=48s",
		"GET /v1/events?after=3&category=c&causation_id=y&compensates=z&correlation_id=x&from_time=1970-01-01T00%3A00%3A01.000000000Z&stream_prefix=c-p" +
			"&tag=t%3A1&tag=u%26v&timeout=48s&to_time=1970-01-01T00%3A00%3A02.000000000Z&type=A&type=B",
		"POST /v1/query?consistency=local&timeout=48s",
		"POST /v1/query?after=5&" + asOf + "&min_position=6&timeout=48s",
	}
	if got := f.Requests(""); !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}

func TestRead_Iterate(t *testing.T) {
	c := newClient(t, nil, fill(t, 2500).URL)
	for _, limit := range []int{0, 1, 1500, 9999} {
		n := 0
		for e, err := range c.AllEvents(clienttest.Context(t), event.Filter{Category: "s"}, client.ReadOptions{Limit: limit}) {
			if n++; err != nil || e.Position != uint64(n+1) {
				t.Fatalf("got event %d, %v; want %d", e.Position, err, n+1)
			}
		}
		if want := min(uint64(limit-1), 2499) + 1; uint64(n) != want {
			t.Errorf("limit %d: got %d events, want %d", limit, n, want)
		}
		streams := 0
		for s, err := range c.Streams(clienttest.Context(t), "s-", "", client.ReadOptions{Limit: limit}) {
			if streams++; err != nil || s.Stream != fmt.Sprintf("s-%05d", streams) || s.Version != 1 {
				t.Fatalf("got %+v, %v", s, err)
			}
		}
		if streams != n {
			t.Errorf("limit %d: got %d streams", limit, streams)
		}
	}
	for range c.AllOfStream(clienttest.Context(t), "s-00001", client.ReadOptions{}) {
		break // leaving the iterator early must not panic
	}
}

// An iteration asks for no more events than the caller wants, and for large pages after the first one.
// Events that it has yielded don't change later.
func TestRead_IterateManyPages(t *testing.T) {
	f := fill(t, 12_000)
	var kept []event.Event
	for e, err := range newClient(t, nil, f.URL).AllEvents(clienttest.Context(t), event.Filter{}, client.ReadOptions{After: 1, Limit: 9500}) {
		if err != nil {
			t.Fatal(err)
		}
		kept = append(kept, e)
	}
	if len(kept) != 9500 {
		t.Errorf("got %d events", len(kept))
	}
	for i, e := range kept {
		if want := fmt.Sprintf(`{"n":%d}`, i+1); e.Position != uint64(i+2) || string(e.Data) != want {
			t.Fatalf("event %d is %+v", i+1, e)
		}
	}
	var pages []string
	for _, r := range f.Requests("") {
		target, _ := url.Parse(strings.TrimPrefix(r, "GET "))
		pages = append(pages, target.Path+" "+target.Query().Get("after")+" "+target.Query().Get("limit"))
	}
	if want := []string{"/v1/events 1 1000", "/v1/events 1001 4000", "/v1/events 5001 4000", "/v1/events 9001 500"}; !slices.Equal(pages, want) {
		t.Errorf("got  %q\nwant %q", pages, want)
	}
}

// A page with large events has fewer than were asked for. The next page arrives while one is decoded,
// and must not overwrite it.
func TestRead_IterateLargeEvents(t *testing.T) {
	const events, size = 1000, 20_000
	f := newNode(t)
	for i := range events {
		f.Add(event.Event{Stream: "a", Type: "T", Data: fmt.Appendf(nil, `"%d %s %d"`, i+1, strings.Repeat("x", size), i+1)})
	}
	n := 0
	for e, err := range newClient(t, nil, f.URL).AllOfStream(clienttest.Context(t), "a", client.ReadOptions{}) {
		n++
		begin, end := fmt.Sprintf(`"%d x`, n), fmt.Sprintf(`x %d"`, n)
		if err != nil || e.Version != uint64(n) || !strings.HasPrefix(string(e.Data), begin) || !strings.HasSuffix(string(e.Data), end) {
			t.Fatalf("got event %d, %v; want %d", e.Version, err, n)
		}
	}
	if pages := len(f.Requests("")); n != events || pages < 5 {
		t.Errorf("got %d events on %d pages", n, pages)
	}
}

// A proxy may serve a node under a path that looks like one of the node's own paths.
func TestRead_IterateBehindProxy(t *testing.T) {
	f := fill(t, 6000)
	proxy := clienttest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		r.Header.Set("X-Forwarded-Prefix", "/v1")
		http.StripPrefix("/v1", f).ServeHTTP(w, r)
	})
	n := 0
	for _, err := range newClient(t, nil, proxy+"/v1").AllEvents(clienttest.Context(t), event.Filter{}, client.ReadOptions{}) {
		if n++; err != nil {
			t.Fatal(err)
		}
	}
	if got := f.Requests("GET /v1/events?"); n != 6001 || len(got) != 3 || len(f.Requests("")) != 3 {
		t.Errorf("got %d events, with the requests %q", n, f.Requests(""))
	}
}

func TestTimers_BehindProxy(t *testing.T) {
	s := newNode(t)
	c := newClient(t, nil, clienttest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		r.Header.Set("X-Forwarded-Prefix", "/v1")
		http.StripPrefix("/v1", s).ServeHTTP(w, r)
	})+"/v1")
	const more = 101 // more than one page
	for range more {
		if _, err := c.AppendAt(clienttest.Context(t), time.Now().Add(time.Hour), event.Append{Events: []event.Event{{Stream: "a", Type: "T"}}}); err != nil {
			t.Fatal(err)
		}
	}
	n := 0
	for _, err := range c.Timers(clienttest.Context(t)) {
		if n++; err != nil {
			t.Fatal(err)
		}
	}
	if n != more {
		t.Errorf("got %d timers, want %d", n, more)
	}
}

func TestRead_Errors(t *testing.T) {
	c := newClient(t, nil, newNode(t).URL)
	for e, err := range c.AllOfStream(clienttest.Context(t), "a", client.ReadOptions{}) {
		if !client.IsNotFound(err) {
			t.Errorf("got %+v, %v", e, err)
		}
	}
	if _, err := c.Event(clienttest.Context(t), 7); !client.IsNotFound(err) {
		t.Errorf("got %v", err)
	}
	two := event.Filter{Query: event.Query{Items: make([]event.QueryItem, 2)}}
	if _, err := c.Events(clienttest.Context(t), two, client.ReadOptions{}); err == nil {
		t.Error("a filter of two items: no error")
	}
}

func TestHead(t *testing.T) {
	f := newNode(t)
	addMany(f, 12)
	c := newClient(t, nil, f.URL)
	for stream, want := range map[string]uint64{"a": 12, "missing": 0} {
		if got, err := c.Head(clienttest.Context(t), stream); err != nil || got != want {
			t.Errorf("%s: got %d, %v; want %d", stream, got, err, want)
		}
	}
}

// A HEAD response has no body, but the error still gives the reason for the rejection.
func TestHead_Rejected(t *testing.T) {
	for code, status := range map[string]int{client.CodeUnauthenticated: 401, client.CodeForbidden: 403, client.CodeLogChanged: 409} {
		f := newNode(t)
		f.Replace("/v1/streams/", func(w http.ResponseWriter, _ *http.Request) { clienttest.Problem(w, status, code, `,"right":"read"`) })
		_, err := newClient(t, nil, f.URL).Head(clienttest.Context(t), "a")
		var p *client.Problem
		if !errors.As(err, &p) || p.Code != code || p.Right != "read" || client.IsUnavailable(err) {
			t.Errorf("got %v, want %s", err, code)
		}
	}
}

// After the second page, the client fetches the next page in advance, but not beyond the limit.
func TestAllEvents_FetchesAhead(t *testing.T) {
	ctx := clienttest.Context(t)
	f := fill(t, 6000)
	asked := make(chan string, 100)
	f.Replace("GET /v1/events", func(w http.ResponseWriter, r *http.Request) {
		asked <- r.FormValue("after")
		f.API.ServeHTTP(w, r)
	})
	c := newClient(t, nil, f.URL)
	seen := 0
	for e, err := range c.AllEvents(ctx, event.Filter{}, client.ReadOptions{Limit: 2 * testhook.PageSize}) {
		if seen++; err != nil || e.Position != uint64(seen) {
			t.Fatalf("event %d is %+v, %v", seen, e, err)
		}
	}
	if seen != 2*testhook.PageSize || len(asked) != 2 {
		t.Errorf("%d events and %d pages", seen, len(asked))
	}
	for len(asked) > 0 {
		<-asked
	}
	seen = 0
	for _, err := range c.AllEvents(ctx, event.Filter{}, client.ReadOptions{}) {
		if seen++; err != nil {
			t.Fatal(err)
		}
		if seen == testhook.PageSize && len(asked) != 1 {
			t.Errorf("%d pages were requested while the first one was read", len(asked))
		}
		if seen <= testhook.PageSize {
			continue
		}
		for _, want := range []string{"", "1000", "5000"} {
			select {
			case page := <-asked:
				if page != want {
					t.Errorf("requested the page after %q, not %q", page, want)
				}
			case <-ctx.Done():
				t.Fatalf("the page after %q was not requested", want)
			}
		}
		break
	}
}

// A query never matches system events, even if its item is empty.
func TestEvents_WithoutSystem(t *testing.T) {
	n := fill(t, 1)
	c := newClient(t, nil, n.URL)
	p, err := c.Events(clienttest.Context(t), event.Filter{Query: event.Query{Items: []event.QueryItem{{}}}}, client.ReadOptions{})
	if err != nil || len(p.Events) != 1 || p.Events[0].Type != "T" {
		t.Errorf("%+v, %v", p.Events, err)
	}
}
