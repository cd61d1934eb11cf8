package reads_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cairn/cluster"
	"cairn/event"
	"cairn/httpapi"
	"cairn/httpapi/apitest"
	"cairn/internal/testutil/eventually"
)

func upTo(from, to uint64) []uint64 {
	var list []uint64
	for p := from; p <= to; p++ {
		list = append(list, p)
	}
	return list
}

func TestFollow_HistoryThenLive(t *testing.T) {
	store := apitest.Filled(20)
	ts := apitest.Serve(t, store)
	for name, client := range map[string]*http.Client{"h1": ts.HTTP1, "h2c": ts.HTTP2} {
		f := ts.Follow(client, "/v1/events?after=3", apitest.AsEventStream)
		if got := f.Header.Get("Content-Type"); got != "text/event-stream" {
			t.Errorf("%s: Content-Type is %q", name, got)
		}
		last := store.Last()
		if got, at := f.History(); !slices.Equal(got, upTo(4, last)) || at != last {
			t.Errorf("%s: history is %v, then caught up at %d", name, got, at)
		}
		for range 3 {
			at := store.AddEvents(event.Event{Stream: "live", Type: "T", Data: []byte(`{"n":1}`)})
			m := f.Message()
			if !strings.HasPrefix(m, fmt.Sprintf(`|%d@%s|{"position":%d,"stream":"live"`, at, apitest.LogID, at)) || !strings.HasSuffix(m, `"data":{"n":1}}`) {
				t.Errorf("%s: %s", name, m)
			}
		}
		f.Close()
	}
}

func TestFollow_Resume(t *testing.T) {
	store := apitest.Filled(20)
	ts := apitest.Serve(t, store)
	for _, id := range []string{"Last-Event-ID: 15", "Last-Event-ID: 15@" + apitest.LogID} {
		if got, _ := ts.Follow(ts.HTTP1, "/v1/events?after=3", apitest.AsEventStream, id).History(); !slices.Equal(got, upTo(16, 21)) {
			t.Errorf("%s: got %v", id, got)
		}
		// The SSE ID is a position, even in a subscription to one stream.
		if got, _ := ts.Follow(ts.HTTP1, "/v1/streams/a-2/events?from=2", apitest.AsEventStream, id).History(); !slices.Equal(got, []uint64{19}) {
			t.Errorf("%s: got %v", id, got)
		}
	}
	// A subscription that starts at a stream version that does not exist yet still skips earlier versions after it reconnects.
	f := ts.Follow(ts.HTTP1, "/v1/streams/a-2/events?from=6", apitest.AsEventStream, "Last-Event-ID: 15")
	if got, _ := f.History(); len(got) != 0 {
		t.Errorf("got %v", got)
	}
	store.AddEvents(event.Event{Stream: "a-2", Type: "T"}) // version 5
	at := store.AddEvents(event.Event{Stream: "a-2", Type: "T"})
	if m := f.Message(); !strings.Contains(m, fmt.Sprintf(`"position":%d,`, at)) {
		t.Errorf("got %s", m)
	}
}

func TestFollow_Stream(t *testing.T) {
	store := apitest.Filled(20)
	ts := apitest.Serve(t, store)
	f := ts.Follow(ts.HTTP1, "/v1/streams/a-2/events?from=3", apitest.AsEventStream)
	if got, at := f.History(); !slices.Equal(got, []uint64{14, 19}) || at != 21 {
		t.Errorf("got %v up to %d", got, at)
	}
	// A subscription to a missing stream starts at its first event.
	f = ts.Follow(ts.HTTP1, "/v1/streams/new/events", apitest.AsEventStream)
	if got, _ := f.History(); len(got) != 0 {
		t.Errorf("got %v", got)
	}
	store.AddEvents(event.Event{Stream: "other", Type: "T"})
	ts.Post("/v1/streams/new/events", `{"type":"Born"}`).Check(t, 201)
	if m := f.Message(); !strings.Contains(m, `"stream":"new","version":1`) {
		t.Errorf("got %s", m)
	}
}

func TestFollow_Lines(t *testing.T) { synctest.Test(t, testFollowLines) }

func testFollowLines(t *testing.T) {
	store := apitest.Filled(3)
	ts := apitest.ServeInBubble(t, store, func(o *httpapi.Options) { o.Heartbeat = 20 * time.Millisecond })
	f := ts.Follow(ts.HTTP1, "/v1/events?follow=true&after=2&type=T2&type=Live")
	if got := f.Header.Get("Content-Type"); got != "application/x-ndjson" {
		t.Errorf("Content-Type is %q", got)
	}
	next := func() string {
		t.Helper()
		if !f.Lines.Scan() {
			t.Fatal(f.Lines.Err())
		}
		return f.Lines.Text()
	}
	if got := next(); !strings.HasPrefix(got, `{"position":4,`) {
		t.Errorf("got %s", got)
	}
	if got := next(); got != `{"caught_up":{"position":4}}` {
		t.Errorf("got %s", got)
	}
	if got := next(); got != `{"heartbeat":{"position":4}}` {
		t.Errorf("got %s", got)
	}
	store.AddEvents(event.Event{Stream: "a", Type: "Live"})
	for {
		if got := next(); strings.Contains(got, `"type":"Live"`) {
			break
		} else if got != `{"heartbeat":{"position":4}}` {
			t.Errorf("got %s", got)
		}
	}
}

// Heartbeats advance the position of a subscription that matches few events, so that it does not rescan after reconnecting.
func TestFollow_HeartbeatsAdvancePosition(t *testing.T) {
	store := apitest.Filled(3)
	ts := apitest.Serve(t, store, func(o *httpapi.Options) { o.Heartbeat = 10 * time.Millisecond })
	f := ts.Follow(ts.HTTP1, "/v1/events?type=Rare", apitest.AsEventStream)
	f.History()
	last := store.AddEvents(event.Event{Stream: "a", Type: "Often"}, event.Event{Stream: "a", Type: "Often"})
	want := fmt.Sprintf("heartbeat|%d@%s|", last, apitest.LogID)
	for range 100 {
		if f.Message() == want {
			return
		}
	}
	t.Errorf("no sign of life at %s", want)
}

// The caught_up message is sent only when the subscriber has reached the cluster's commit position, even if this node lags.
func TestFollow_CaughtUpWaitsForTheCluster(t *testing.T) {
	synctest.Test(t, testFollowCaughtUpWaitsForTheCluster)
}

func testFollowCaughtUpWaitsForTheCluster(t *testing.T) {
	store := apitest.Filled(9)
	store.Set(func() { store.Indexed = cluster.ErrNoLeader })
	store.SetLimit(5)
	ts := apitest.ServeInBubble(t, store, func(o *httpapi.Options) { o.Heartbeat = 10 * time.Millisecond })
	f := ts.Follow(ts.HTTP1, "/v1/events", apitest.AsEventStream)
	for _, want := range upTo(1, 5) {
		if m := f.Message(); !strings.Contains(m, fmt.Sprintf(`"position":%d,`, want)) {
			t.Fatalf("got %s, want %d", m, want)
		}
	}
	for range 3 {
		if m := f.Message(); m != "heartbeat|5@"+apitest.LogID+"|" {
			t.Fatalf("got %s", m)
		}
	}
	store.SetLimit(0)
	store.Set(func() { store.Indexed = nil })
	if got, at := f.History(); !slices.Equal(got, upTo(6, 10)) || at != 10 {
		t.Errorf("got %v up to %d", got, at)
	}
	// With consistency=local, the node's own position is enough.
	store.Set(func() { store.Indexed = cluster.ErrNoLeader })
	if _, at := ts.Follow(ts.HTTP1, "/v1/events?consistency=local", apitest.AsEventStream).History(); at != 10 {
		t.Errorf("caught up at %d", at)
	}
}

// A node without a leader may miss acknowledged events, so it closes existing subscriptions and rejects new ones with an
// error. Local subscriptions stay open.
func TestFollow_Leaderless(t *testing.T) {
	store := apitest.Filled(9)
	ts := apitest.Serve(t, store, func(o *httpapi.Options) { o.LeaderlessAfter = 10 * time.Millisecond })
	follow := func() *apitest.Tail {
		f := ts.Follow(ts.HTTP1, "/v1/events", apitest.AsEventStream)
		f.History()
		return f
	}
	events, lines, local := follow(), ts.Follow(ts.HTTP1, "/v1/events?follow=true&after=10"), ts.Follow(ts.HTTP1, "/v1/events?consistency=local", apitest.AsEventStream)
	local.History()
	store.Set(func() { store.LeaderlessFor = time.Minute })
	for _, name := range []string{"who was there", "who comes"} {
		f := events
		if name == "who comes" {
			f = ts.Follow(ts.HTTP1, "/v1/events", apitest.AsEventStream, apitest.AsBrowser)
		}
		if m := f.Message(); !strings.HasPrefix(m, "problem||") || !strings.Contains(m, "urn:cairn:error:no-leader") || f.Lines.Scan() || f.Lines.Err() != nil {
			t.Errorf("%s: got %s, and then %q, %v", name, m, f.Lines.Text(), f.Lines.Err())
		}
	}
	text := ""
	for lines.Lines.Scan() {
		text = lines.Lines.Text()
	}
	if !strings.HasPrefix(text, `{"heartbeat":{"position":10},"problem":{"type":"urn:cairn:error:no-leader"`) || lines.Lines.Err() != nil {
		t.Errorf("the last line is %s, %v", text, lines.Lines.Err())
	}
	ts.Get("/v1/events?follow=true").Check(t, 503, "urn:cairn:error:no-leader")
	store.AddEvents(event.Event{Stream: "a", Type: "New"})
	if m := local.Message(); !strings.Contains(m, `"position":11,`) {
		t.Errorf("got %s", m)
	}
	store.Set(func() { store.LeaderlessFor = 0 })
	eventually.True(t, "it is followed again", func() bool {
		return ts.Get("/v1/events?follow=true&after=99@"+apitest.LogID+"&timeout=1ms").Status == 409
	})
	follow()
}

// A subscriber that is ahead of this node waits for it to catch up.
func TestFollow_PositionNotHereYet(t *testing.T) {
	store := apitest.Filled(9)
	store.SetLimit(5)
	ts := apitest.Serve(t, store, func(o *httpapi.Options) { o.Heartbeat = 10 * time.Millisecond })
	f := ts.Follow(ts.HTTP1, "/v1/events", apitest.AsEventStream, "Last-Event-ID: 8@"+apitest.LogID)
	for range 2 {
		if m := f.Message(); m != "heartbeat|8@"+apitest.LogID+"|" {
			t.Fatalf("got %s", m)
		}
	}
	store.SetLimit(0)
	if got, at := f.History(); !slices.Equal(got, upTo(9, 10)) || at != 10 {
		t.Errorf("got %v up to %d", got, at)
	}
}

func TestFollow_LogNotCreatedYet(t *testing.T) {
	store := apitest.NewNode()
	store.Set(func() { store.Unborn = true })
	ts := apitest.Serve(t, store)
	ts.Get("/v1/events?follow=true&timeout=20ms").Check(t, 503, "urn:cairn:error:timeout")
	time.AfterFunc(20*time.Millisecond, func() { store.Set(func() { store.Unborn = false }) })
	f := ts.Follow(ts.HTTP1, "/v1/events?follow=true")
	if got := f.Header.Get("Cairn-Log"); got != apitest.LogID {
		t.Errorf("Cairn-Log is %q", got)
	}
}

// Subscribers with various filters receive each matching event once and in order, even if bursts exceed the ring buffer.
func TestFollow_EachEventOnce(t *testing.T) {
	store := apitest.Filled(30)
	ts := apitest.Serve(t, store)
	filters := map[string]func(e *event.Event) bool{
		"/v1/events":                   func(*event.Event) bool { return true },
		"/v1/events?type=T1":           func(e *event.Event) bool { return e.Type == "T1" },
		"/v1/events?tag=mod:3&type=T2": func(e *event.Event) bool { return e.Type == "T2" && slices.Contains(e.Tags, "mod:3") },
		"/v1/events?category=b":        func(e *event.Event) bool { return e.Stream == "b" },
		"/v1/events?correlation_id=c1": func(e *event.Event) bool { return e.CorrelationID == "c1" },
		"/v1/events?causation_id=c2":   func(e *event.Event) bool { return e.CausationID == "c2" },
		"/v1/events?compensates=c3":    func(e *event.Event) bool { return e.Compensates == "c3" },
		"/v1/events?stream_prefix=a-3": func(e *event.Event) bool { return strings.HasPrefix(e.Stream, "a-3") },
		"/v1/streams/a-4/events":       func(e *event.Event) bool { return e.Stream == "a-4" },
	}
	var wg sync.WaitGroup
	var mu sync.Mutex
	got := map[string][][]uint64{} // by path
	for path := range filters {
		for _, client := range []*http.Client{ts.HTTP1, ts.HTTP2} {
			f := ts.Follow(client, path, apitest.AsEventStream)
			wg.Go(func() {
				positions := f.Until(`"id":"end"`)
				mu.Lock()
				got[path] = append(got[path], positions)
				mu.Unlock()
			})
		}
	}
	for i, burst := 0, 1; i < 4000; burst = burst*2%2047 + 1 {
		var events []event.Event
		for range burst {
			e := event.Event{Stream: fmt.Sprintf("a-%d", i%5), Type: fmt.Sprintf("T%d", i%3), Tags: []string{fmt.Sprintf("mod:%d", i%7)}}
			if i%10 == 9 {
				e.Stream, e.CorrelationID, e.CausationID, e.Compensates = "b", "c1", "c2", "c3"
			}
			events = append(events, e)
			i++
		}
		store.AddEvents(events...)
		if i > 2000 {
			time.Sleep(time.Millisecond) // lets the hub deliver some events individually
		}
	}
	// These end markers stop the subscribers. Each filter matches one of them.
	store.AddEvents(event.Event{ID: "end", Stream: "a-3", Type: "T1"},
		event.Event{ID: "end", Stream: "b", Type: "T2", Tags: []string{"mod:3"}, CorrelationID: "c1", CausationID: "c2", Compensates: "c3"},
		event.Event{ID: "end", Stream: "a-4", Type: "T0"})
	wg.Wait()
	all := store.All()
	for path, matches := range filters {
		var want []uint64
		for i := range all {
			if e := &all[i]; matches(e) {
				want = append(want, e.Position)
				if e.ID == "end" {
					break
				}
			}
		}
		for _, positions := range got[path] {
			if !slices.Equal(positions, want) {
				t.Errorf("%s: got %d events, not the %d that match", path, len(positions), len(want))
			}
		}
	}
}

// A burst that exceeds the ring buffer is delivered completely.
func TestFollow_LargeBurst(t *testing.T) {
	store := apitest.Filled(3)
	ts := apitest.Serve(t, store)
	f := ts.Follow(ts.HTTP1, "/v1/events", apitest.AsEventStream)
	f.History()
	for burst := range 3 {
		var events []event.Event
		for i := range 9 {
			events = append(events, event.Event{Stream: "big", Type: "T", Data: []byte(`"` + strings.Repeat(string(rune('a'+i)), 700_000) + `"`)})
		}
		store.AddEvents(events...)
		for i := range events {
			if m := f.Message(); !strings.HasSuffix(m, string(events[i].Data)+"}") {
				t.Fatalf("event %d of burst %d came with %d bytes: %.200s", i, burst, len(m), m)
			}
		}
	}
}

func TestFollow_EndsAtShutdown(t *testing.T) {
	store := apitest.Filled(3)
	ts := apitest.Serve(t, store)
	f := ts.Follow(ts.HTTP1, "/v1/events", apitest.AsEventStream)
	g := ts.Follow(ts.HTTP2, "/v1/events", apitest.AsEventStream)
	f.History()
	g.History()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := ts.Shutdown(ctx); err != nil {
		t.Fatal(err)
	}
	for _, f := range []*apitest.Tail{f, g} {
		if f.Lines.Scan() || f.Lines.Err() != nil {
			t.Errorf("the follower did not end cleanly: %q %v", f.Lines.Text(), f.Lines.Err())
		}
	}
}

func TestFollow_CorruptionAborts(t *testing.T) {
	store := apitest.Filled(3)
	ts := apitest.Serve(t, store)
	f := ts.Follow(ts.HTTP1, "/v1/events", apitest.AsEventStream)
	f.History()
	store.Fail(apitest.Damaged)
	store.AddEvents(event.Event{Stream: "a", Type: "T"})
	if m := f.Message(); !strings.HasPrefix(m, "problem||") || !strings.Contains(m, "urn:cairn:error:corrupt") || f.Lines.Scan() {
		t.Errorf("got %s", m)
	}
	if err := f.Lines.Err(); err == nil || errors.Is(err, context.Canceled) {
		t.Errorf("the follower ended with %v", err)
	}
}

// A subscription may have the largest filter that a query may have.
func TestFollow_LargestFilter(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	q := url.Values{}
	for i := range event.MaxQueryTerms - 1 {
		q.Add("type", fmt.Sprintf("%03d", i)+strings.Repeat("ö", (event.MaxType-3)/2))
	}
	for _, client := range []*http.Client{ts.HTTP1, ts.HTTP2} {
		if _, at := ts.Follow(client, "/v1/events?"+q.Encode(), apitest.AsEventStream).History(); at != 1 {
			t.Errorf("caught up at %d", at)
		}
	}
}

// Heartbeats contain JSON, for clients that parse every SSE message. Released Go clients recognize heartbeats by their missing data.
func TestFollow_HeartbeatData(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode(), func(o *httpapi.Options) { o.Heartbeat = 10 * time.Millisecond })
	for agent, want := range map[string]string{"node": `{"position":1}`, "Go-http-client/1.1": ""} {
		f := ts.Follow(ts.HTTP1, "/v1/events", apitest.AsEventStream, "User-Agent: "+agent)
		f.History()
		if m := f.Message(); m != "heartbeat|1@"+apitest.LogID+"|"+want {
			t.Errorf("%s: got %s", agent, m)
		}
	}
}
