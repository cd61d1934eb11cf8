package reads_test

import (
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"

	"cairn/event"
	"cairn/httpapi/apitest"
)

// Like the log, a stream can be filtered by type and tag, in both page orders and in subscriptions.
func TestReadStream_ByTypeAndTag(t *testing.T) {
	ts := apitest.Serve(t, apitest.Filled(60))
	for query, matches := range map[string]func(e *event.Event) bool{
		"type=T1":                   func(e *event.Event) bool { return e.Type == "T1" },
		"type=T1&type=T2&from=5":    func(e *event.Event) bool { return e.Type != "T0" && e.Version >= 5 },
		"type=T1&tag=mod:3":         func(e *event.Event) bool { return e.Type == "T1" && slices.Contains(e.Tags, "mod:3") },
		"tag=mod:3&order=desc":      func(e *event.Event) bool { return slices.Contains(e.Tags, "mod:3") },
		"type=T2&order=desc&from=9": func(e *event.Event) bool { return e.Type == "T2" && e.Version <= 9 },
		"type=none":                 func(*event.Event) bool { return false },
		"type=T1&from=99":           func(*event.Event) bool { return false },
	} {
		want := []uint64{}
		for _, e := range ts.Store.All() {
			if e.Stream == "a-1" && matches(&e) {
				want = append(want, e.Position)
			}
		}
		if strings.Contains(query, "desc") {
			slices.Reverse(want)
		}
		got := []uint64{}
		for path := "/v1/streams/a-1/events?limit=2&" + query; path != ""; {
			p := pageOf(t, ts.Get(path))
			if p.Version == nil || *p.Version != 12 {
				t.Errorf("%s: version %v", path, p.Version)
			}
			got, path = append(got, p.positions()...), p.Next
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: got %d, want %d", query, got, want)
		}
	}
	ts.Get("/v1/streams/none/events?type=T1").Check(t, 404)
	ts.Get("/v1/streams/$log/events?type=log-created").Check(t, 400, "events of system streams")

	lines := followed(t, ts, "GET", "/v1/streams/a-1/events?follow=true&type=T1&from=3", "")
	for _, e := range ts.Store.All() {
		if e.Stream == "a-1" && e.Type == "T1" && e.Version >= 3 {
			lines.expect(e.Position)
		}
	}
	ts.Store.AddEvents(event.Event{Stream: "a-1", Type: "T2"}, event.Event{Stream: "a-2", Type: "T1"})
	lines.expect(ts.Store.AddEvents(event.Event{Stream: "a-1", Type: "T1"}))
}

// A query accepts its order in the body, and supports subscriptions with several items.
func TestQuery_OrderAndFollow(t *testing.T) {
	ts := apitest.Serve(t, apitest.Filled(30))
	const items = `{"query":{"items":[{"types":["T0"],"tags":["mod:3"]},{"tags":["mod:1"]}]}`
	matches := func(e *event.Event) bool {
		return slices.Contains(e.Tags, "mod:1") || e.Type == "T0" && slices.Contains(e.Tags, "mod:3")
	}
	var want []uint64
	for _, e := range ts.Store.All() {
		if matches(&e) {
			want = append(want, e.Position)
		}
	}
	lines := followed(t, ts, "POST", "/v1/query?follow=true", items+`}`)
	for _, position := range want {
		lines.expect(position)
	}
	ts.Store.AddEvents(event.Event{Stream: "x", Type: "T0"})
	lines.expect(ts.Store.AddEvents(event.Event{Stream: "x", Type: "X", Tags: []string{"mod:1"}}))
	later := followed(t, ts, "POST", "/v1/query?follow=true", items+`,"after":20}`)
	later.expect(want[slices.IndexFunc(want, func(p uint64) bool { return p > 20 })])

	slices.Reverse(want)
	var got []uint64
	body := items + `,"order":"desc","limit":2}`
	for path := "/v1/query?at_position=31"; path != ""; {
		p := pageOf(t, ts.Post(path, body))
		got, path = append(got, p.positions()...), p.Next
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %d, want %d", got, want)
	}
	ts.Post("/v1/query", items+`,"order":"up"}`).Check(t, 400, "order: must be asc or desc")
	ts.Post("/v1/query?follow=true", body).Check(t, 400, "has no meaning for a subscription")
	ts.Post("/v1/query?follow=true", items+`,"limit":2}`).Check(t, 400, "limit: has no meaning for a subscription")
}

// followedLines holds the lines of a subscription.
type followedLines struct {
	t     *testing.T
	lines <-chan string
}

func followed(t *testing.T, ts *apitest.Server, method, path, body string) followedLines {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, ts.URL+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := ts.HTTP1.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	if resp.StatusCode != 200 || resp.Header.Get("Content-Type") != "application/x-ndjson" {
		b, _ := io.ReadAll(resp.Body)
		t.Fatalf("%s %s: %d %s", method, path, resp.StatusCode, b)
	}
	return followedLines{t, linesOf(t, resp.Body)}
}

// expect waits for the next event, which must have this position.
func (f followedLines) expect(position uint64) {
	f.t.Helper()
	for line := range f.lines {
		if strings.HasPrefix(line, `{"position":`) {
			if want := `{"position":` + strconv.FormatUint(position, 10) + `,`; !strings.HasPrefix(line, want) {
				f.t.Errorf("got %.200s, want position %d", line, position)
			}
			return
		}
	}
	f.t.Errorf("the lines ended before position %d", position)
}
