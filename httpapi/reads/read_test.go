package reads_test

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"cairn/cluster"
	"cairn/event"
	"cairn/fsm/index"
	"cairn/httpapi/apitest"
	"cairn/httpapi/request"
)

// Despite concurrent appends, every kind of paging returns the events as of the first page. Only the last page has the field
// "head", the position up to which the read is complete.
func TestPages_AreStable(t *testing.T) {
	for _, c := range []struct {
		path, body string
		matches    func(e *event.Event) bool
		desc       bool
		stream     bool
	}{
		{path: "/v1/events?limit=7", matches: func(*event.Event) bool { return true }},
		{path: "/v1/events?limit=7&order=desc", matches: func(*event.Event) bool { return true }, desc: true},
		{path: "/v1/events?limit=3&type=T1&type=T2&tag=mod:3", matches: func(e *event.Event) bool {
			return e.Type != "T0" && slices.Contains(e.Tags, "mod:3") && e.Stream != "$log"
		}},
		{path: "/v1/events?limit=1&category=b&order=desc&after=20", matches: func(e *event.Event) bool { return e.Stream == "b" && e.Position > 20 }, desc: true},
		{path: "/v1/events?limit=4&after=11", matches: func(e *event.Event) bool { return e.Position > 11 }},
		{path: "/v1/streams/a-1/events?limit=3", matches: func(e *event.Event) bool { return e.Stream == "a-1" }, stream: true},
		{path: "/v1/streams/a-1/events?limit=3&order=desc", matches: func(e *event.Event) bool { return e.Stream == "a-1" }, desc: true, stream: true},
		{path: "/v1/streams/a-1/events?limit=3&from=4", matches: func(e *event.Event) bool { return e.Stream == "a-1" && e.Version >= 4 }, stream: true},
		{path: "/v1/streams/a-1/events?limit=3&from=4&order=desc", matches: func(e *event.Event) bool { return e.Stream == "a-1" && e.Version <= 4 }, desc: true, stream: true},
		{path: "/v1/query", body: `{"query":{"items":[{"types":["T0"]},{"tags":["mod:1"]}]},"after":5,"limit":6}`,
			matches: func(e *event.Event) bool {
				return e.Position > 5 && (e.Type == "T0" || slices.Contains(e.Tags, "mod:1"))
			}},
		{path: "/v1/query", body: `{"query":{"items":[]},"limit":30}`, matches: func(e *event.Event) bool { return e.Stream != "$log" }},
	} {
		t.Run(c.path, func(t *testing.T) {
			store := apitest.Filled(60)
			ts := apitest.Serve(t, store)
			want := []uint64{}
			for _, e := range store.All() {
				if c.matches(&e) {
					want = append(want, e.Position)
				}
			}
			if c.desc {
				slices.Reverse(want)
			}
			asOf := uint64(len(store.All()))
			var got []uint64
			for url := c.path; url != ""; {
				a := ts.Get(url)
				if c.body != "" {
					a = ts.Post(url, c.body)
				}
				p := pageOf(t, a)
				a.CheckHeader(t, "Cairn-Position", strconv.FormatUint(asOf, 10), "Cairn-Log", apitest.LogID)
				got = append(got, p.positions()...)
				if hasHead := p.Head != nil; hasHead != (p.Next == "" && !c.stream) || hasHead && *p.Head != asOf {
					t.Errorf("head is %v with next %q: %s", p.Head, p.Next, a.Body)
				}
				if hasVersion := p.Version != nil; hasVersion != c.stream {
					t.Errorf("version is %v: %s", p.Version, a.Body)
				}
				if p.Next != "" && !strings.Contains(p.Next, "min_position="+strconv.FormatUint(asOf, 10)) {
					t.Errorf("next carries no min_position: %s", p.Next)
				}
				url = p.Next
				store.AddEvents(event.Event{Stream: "a-1", Type: "T0", Tags: []string{"mod:1", "mod:3"}}, event.Event{Stream: "b", Type: "T1"})
			}
			if !slices.Equal(got, want) {
				t.Errorf("got  %v\nwant %v", got, want)
			}
		})
	}
}

func TestPages_NextIncludesLogID(t *testing.T) {
	store := apitest.Filled(20)
	ts := apitest.Serve(t, store)
	next := pageOf(t, ts.Get("/v1/events?limit=5")).Next
	ts.Get(next).Check(t, 200)
	store.Set(func() { store.OtherLogID = "another" })
	ts.Get(next).Check(t, 409, "urn:cairn:error:log-changed", `"log":"another"`)
}

// A node that is asked for the next page waits until it has reached the position of the previous page.
func TestPages_NextWaitsForItsPosition(t *testing.T) {
	store := apitest.Filled(20)
	ts := apitest.Serve(t, store)
	next := pageOf(t, ts.Get("/v1/events?limit=5")).Next
	store.SetLimit(10)
	ts.Get(next+"&timeout=20ms").Check(t, 503, "urn:cairn:error:timeout")
	time.AfterFunc(20*time.Millisecond, func() { store.SetLimit(0) })
	ts.Get(next).Check(t, 200, `"position":6`)
}

func TestPages_EndBySize(t *testing.T) {
	store := apitest.NewNode()
	for range 6 {
		store.AddEvents(event.Event{Stream: "a", Type: "T", Data: []byte(`"` + strings.Repeat("x", 1<<20-2) + `"`)})
	}
	ts := apitest.Serve(t, store)
	seen := 0
	for url := "/v1/events?limit=100"; url != ""; {
		a := ts.Get(url)
		p := pageOf(t, a)
		if len(a.Body) > request.PageBytes+1<<20 || len(p.Events) == 0 {
			t.Fatalf("a page has %d events and %d bytes", len(p.Events), len(a.Body))
		}
		seen += len(p.Events)
		url = p.Next
	}
	if seen != 7 {
		t.Errorf("saw %d events", seen)
	}
	lines := ts.Get("/v1/events", "Accept: application/x-ndjson")
	if n := strings.Count(lines.Body, "\n"); n != 7 {
		t.Errorf("%d lines", n)
	}
}

func TestRead_Filters(t *testing.T) {
	store := apitest.Filled(60)
	ts := apitest.Serve(t, store)
	for query, matches := range map[string]func(e *event.Event) bool{
		"correlation_id=c1": func(e *event.Event) bool { return e.CorrelationID == "c1" },
		"causation_id=c2":   func(e *event.Event) bool { return e.CausationID == "c2" },
		"compensates=c3":    func(e *event.Event) bool { return e.Compensates == "c3" },
		"stream_prefix=a-1": func(e *event.Event) bool { return strings.HasPrefix(e.Stream, "a-1") },
		"category=a":        func(e *event.Event) bool { return strings.HasPrefix(e.Stream, "a-") },
		"category=$log":     func(e *event.Event) bool { return e.Stream == "$log" },
		"from_time=2023-11-14T22:13:30Z&to_time=2023-11-14T23:13:40%2B01:00": func(e *event.Event) bool { return e.Position >= 10 && e.Position < 20 },
		"from_time=2023-11-14T23:13:30+01:00&to_time=9999-12-31T23:59:59Z":   func(e *event.Event) bool { return e.Position >= 10 },
		"tag=mod:1&type=T0&category=a": func(e *event.Event) bool {
			return slices.Contains(e.Tags, "mod:1") && e.Type == "T0" && strings.HasPrefix(e.Stream, "a-")
		},
	} {
		want := []uint64{}
		for _, e := range store.All() {
			if matches(&e) {
				want = append(want, e.Position)
			}
		}
		if got := pageOf(t, ts.Get("/v1/events?"+query)).positions(); !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", query, got, want)
		}
	}
}

// The field "head" promises that a read has seen every matching event up to that position, so a read that skips events omits it.
func TestPages_NoHeadBehindAGap(t *testing.T) {
	ts := apitest.Serve(t, apitest.Filled(10))
	if p := pageOf(t, ts.Get("/v1/events?order=desc&before=5")); p.Head != nil || len(p.Events) != 4 || p.Next != "" {
		t.Errorf("got %+v", p)
	}
	for _, path := range []string{"order=desc&before=5&at_position=9", "order=desc&before=5&limit=2", "order=desc&before=5&at_position=9&limit=2", "to_time=2020-01-01T00:00:00Z"} {
		for next := "/v1/events?" + path; next != ""; {
			p := pageOf(t, ts.Get(next))
			if p.Head != nil {
				t.Errorf("%s: head is %d", path, *p.Head)
			}
			next = p.Next
		}
	}
	if p := pageOf(t, ts.Get("/v1/events?order=desc")); p.Head == nil || *p.Head != 11 {
		t.Errorf("got %+v", p)
	}
}

func TestRead_Lines(t *testing.T) {
	ts := apitest.Serve(t, apitest.Filled(60))
	for path, want := range map[string]int{"/v1/events": 61, "/v1/events?limit=20": 20, "/v1/events?limit=20000": 61, "/v1/streams/b/events": 6, "/v1/streams/b/events?limit=2&order=desc": 2} {
		a := ts.Get(path, "Accept: application/x-ndjson")
		a.Check(t, 200)
		a.CheckHeader(t, "Content-Type", "application/x-ndjson", "Cairn-Position", "61")
		lines := strings.Split(strings.TrimSuffix(a.Body, "\n"), "\n")
		if len(lines) != want {
			t.Errorf("%s: %d lines, want %d", path, len(lines), want)
		}
		for _, line := range lines {
			if _, err := event.DecodeEvent([]byte(line)); err != nil {
				t.Fatalf("%s: %v", path, err)
			}
		}
	}
	a := ts.Post("/v1/query", `{"query":{"items":[{"types":["T1"]}]}}`, "Accept: application/x-ndjson")
	if n := strings.Count(a.Body, "\n"); a.Status != 200 || n != 20 {
		t.Errorf("status %d, %d lines", a.Status, n)
	}
	ts.Get("/v1/streams/none/events", "Accept: application/x-ndjson").Check(t, 404)
}

func TestRead_One(t *testing.T) {
	ts := apitest.Serve(t, apitest.Filled(60))
	ts.Get("/v1/events/11").Check(t, 200, `{"position":11,"stream":"b","version":1`)
	ts.Get("/v1/streams/b/events/2").Check(t, 200, `{"position":21,"stream":"b","version":2`)
	ts.Get("/v1/streams/$log/events/1").Check(t, 200, `{"position":1,"stream":"$log"`)
	a := ts.Do("HEAD", "/v1/streams/b", "")
	a.Check(t, 200)
	a.CheckHeader(t, "ETag", `"6"`, "Cairn-Position", "61", "Cairn-Log", apitest.LogID, "Cairn-Node", "node-1", "Cairn-Leader", "")
}

func TestRead_Streams(t *testing.T) {
	store := apitest.Filled(60)
	store.AddEvents(event.Event{Stream: "a-1/x \"é\"", Type: "T"})
	ts := apitest.Serve(t, store)
	var got []string
	for url := "/v1/streams?prefix=a&limit=2"; url != ""; {
		p := pageOf(t, ts.Get(url))
		for _, s := range p.Streams {
			got = append(got, s.Stream)
		}
		url = p.Next
		store.AddEvents(event.Event{Stream: "a-00", Type: "T"})
	}
	if want := []string{"a-0", "a-1", "a-1/x \"é\"", "a-2", "a-3", "a-4"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	ts.Get("/v1/streams?limit=1").Check(t, 200, `{"streams":[{"stream":"$log","version":1}],"next":"/v1/streams?`)
	ts.Get("/v1/streams?prefix=none").Check(t, 200, `{"streams":[]}`)
}

// On request, a page does not step over all deleted streams, but the pages together list every remaining stream once.
func TestRead_StreamsBehindDeletedOnes(t *testing.T) {
	store := apitest.Filled(0)
	for i := range 11_000 {
		store.AddEvents(event.Event{Stream: fmt.Sprintf("s-old-%05d", i), Type: "T"})
	}
	ts := apitest.Serve(t, store)
	ts.Do("DELETE", "/v1/streams?prefix=s-old-", "").Check(t, 200, `"streams":11000`)
	want := []string{"s-first", "s-old-10999", "s-recent-1", "s-recent-2"}
	for _, stream := range want {
		store.AddEvents(event.Event{Stream: stream, Type: "T"})
	}

	ts.Get("/v1/streams?prefix=s-old-&limit=1").Check(t, 200, `"stream":"s-old-10999"`)

	var got []string
	var sizes []int
	for url := "/v1/streams?prefix=s-&limit=2"; url != ""; {
		answer := ts.Get(url, "Cairn-Short-Pages: true")
		answer.Check(t, 200, `"streams":[`) // clients iterate over the member of an empty page too
		p := pageOf(t, answer)
		for _, s := range p.Streams {
			got = append(got, s.Stream)
		}
		sizes = append(sizes, len(p.Streams))
		url = p.Next
	}
	if wantSizes := []int{1, 0, 2, 1}; !slices.Equal(got, want) || !slices.Equal(sizes, wantSizes) {
		t.Errorf("got %q in pages of %v, want %q in pages of %v", got, sizes, want, wantSizes)
	}
}

func TestRead_Consistency(t *testing.T) {
	store := apitest.Filled(10)
	ts := apitest.Serve(t, store)
	store.Set(func() { store.Indexed, store.NotYet = cluster.ErrNoLeader, errors.New("starting") })
	ts.Get("/v1/events").Check(t, 503, "urn:cairn:error:no-leader")
	// Even a local read waits until the node has caught up after startup.
	ts.Get("/v1/events?consistency=local&timeout=20ms").Check(t, 503, "urn:cairn:error:timeout")
	ts.Get("/readyz").Check(t, 503, "starting")
	store.Set(func() { store.IsAlone = true }) // no peer can report further commits
	ts.Get("/v1/events?consistency=local").Check(t, 200)
	ts.Get("/readyz").Check(t, 503, "starting")
	store.Set(func() { store.IsAlone = false })
	ts.Get("/v1/events?consistency=local&timeout=20ms").Check(t, 503, "urn:cairn:error:timeout")
	store.Set(func() { store.NotYet = nil })
	ts.Get("/v1/events?consistency=local").Check(t, 200)
	store.Set(func() { store.NotYet = errors.New("no leader any more") })
	ts.Get("/v1/events?consistency=local").Check(t, 200)
	// A read at a past position needs no leader.
	ts.Get("/v1/events?at_position=3").Check(t, 200, `"head":3`)
	ts.Get("/v1/events?at_position=3@"+apitest.LogID).Check(t, 200, `"head":3`)

	store.Set(func() { store.Indexed = nil })
	store.SetLimit(5)
	time.AfterFunc(20*time.Millisecond, func() { store.SetLimit(0) })
	ts.Get("/v1/events/8?min_position=8").Check(t, 200)
	a := ts.Get("/v1/events?min_position=999&timeout=10ms")
	a.Check(t, 503, "urn:cairn:error:timeout")
	a.CheckHeader(t, "Retry-After", "1")
}

func TestRead_CorruptionIsNotServed(t *testing.T) {
	store := apitest.Filled(10)
	ts := apitest.Serve(t, store)
	store.Fail(apitest.Damaged)
	for _, path := range []string{"/v1/events", "/v1/events/2", "/v1/streams/b/events", "/v1/streams/b/events/1"} {
		ts.Get(path).Check(t, 500, "urn:cairn:error:corrupt", `"offset":4711`)
	}
	store.Fail(&index.CorruptError{Key: []byte("k"), Reason: "it is short"})
	if a := ts.Get("/v1/events"); a.Status != 500 || !strings.Contains(a.Body, `record \"k\" is corrupt`) || strings.Contains(a.Body, `"file"`) {
		t.Errorf("%d %s", a.Status, a.Body)
	}
	store.Fail(errors.New("secret path"))
	if a := ts.Get("/v1/events"); a.Status != 500 || strings.Contains(a.Body, "secret") {
		t.Errorf("%d %s", a.Status, a.Body)
	}
}

func TestRead_NotFoundDescribesWhatExists(t *testing.T) {
	store := apitest.Filled(20)
	ts := apitest.Serve(t, store)
	if e := ts.Get("/v1/streams/a-1/ids/6"); e.Status != 200 || !strings.Contains(e.Body, `"position":8,"stream":"a-1","version":2`) {
		t.Errorf("got %d %s", e.Status, e.Body)
	}
	for path, want := range map[string]string{
		"/v1/streams/a-1/ids/7":                              `stream "a-1" has no event with the id "7"`,
		"/v1/streams/a-1/events/9":                           `stream "a-1" has no version 9: it is at version 4`,
		"/v1/streams/none/events/9":                          `stream "none" does not exist`,
		"/v1/streams/a-1/state?at_version=9":                 `stream "a-1" has no version 9: it is at version 4`,
		"/v1/streams/none/state":                             `stream "none" does not exist`,
		"/v1/streams/a-1/state?at_time=1970-01-01T00:00:00Z": `stream "a-1" did not exist yet: its first event is at position 3, of `,
	} {
		a := ts.Get(path)
		var p struct{ Detail string }
		if err := json.Unmarshal([]byte(a.Body), &p); err != nil || a.Status != 404 || !strings.HasPrefix(p.Detail, want) {
			t.Errorf("%s: %d %s", path, a.Status, a.Body)
		}
	}
}

// Type and tag filters never match system events, so a request that combines them is rejected.
func TestRead_TypeOfSystemStreams(t *testing.T) {
	ts := apitest.Serve(t, apitest.Filled(3))
	for _, query := range []string{"category=$log&type=log-created", "stream_prefix=$&tag=x"} {
		ts.Get("/v1/events?"+query).Check(t, 400, "events of system streams")
	}
	ts.Get("/v1/events?category=$log").Check(t, 200, "log-created")
}

// A read of the whole log can exclude system events.
func TestRead_WithoutSystem(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	ts.Store.AddEvents(event.Event{Stream: "a", Type: "T"})
	ts.Do("PUT", "/v1/groups/g", `{}`, apitest.IsJSON).Check(t, 201)
	last := ts.Store.AddEvents(event.Event{Stream: "b", Type: "T"})
	for query, want := range map[string]int{"": 4, "?system=true": 4, "?system=false": 2, "?system=false&order=desc": 2, "?system=false&limit=1": 1, "?system=false&stream_prefix=$": 2} {
		a := ts.Get("/v1/events" + query)
		if got := strings.Count(a.Body, `"position"`); a.Status != 200 || got != want {
			t.Errorf("%q: %d events, want %d: %s", query, got, want, a.Body)
		}
	}
	ts.Get("/v1/events?system=no").Check(t, 400, "system")
	req, err := http.NewRequestWithContext(t.Context(), "GET", ts.URL+"/v1/events?system=false&follow=true", nil)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := ts.HTTP1.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	lines := bufio.NewScanner(resp.Body)
	for lines.Scan() && !strings.Contains(lines.Text(), fmt.Sprintf(`"position":%d`, last)) {
		if strings.Contains(lines.Text(), `"stream":"$`) {
			t.Errorf("a follower got %s", lines.Text())
		}
	}
}
