package reads_test

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cairn/event"
	"cairn/httpapi"
	"cairn/httpapi/apitest"
)

// longStore returns a node with events of various sizes, enough for many chunks.
func longStore() *apitest.Node {
	store := apitest.NewNode()
	for i := range 300 {
		e := event.Event{
			Stream: fmt.Sprintf("s-%d", i%7), Type: "T", ID: fmt.Sprint(i), Tags: []string{"quote\"d", "plain", fmt.Sprint(i % 3)},
			Data: fmt.Appendf(nil, `{"n":%d,"text":%q}`, i, strings.Repeat("x", i*i*7%20_000)),
		}
		switch {
		case i%100 == 99:
			e.Data = fmt.Appendf(nil, "%q", strings.Repeat("large ", 120_000))
		case i%5 == 0:
			e.ContentType, e.Data = "image/png", bytes.Repeat([]byte{0, 0xff, '\n', '"'}, i)
		case i%5 == 1:
			e.Meta, e.CorrelationID, e.Type = []byte(`{"actor":"me"}`), "c\n1", "Ü"
		}
		store.AddEvents(e)
	}
	return store
}

// wantLines returns the expected NDJSON encoding of the events.
func wantLines(events []event.Event) string {
	var b []byte
	for i := range events {
		b = append(event.AppendJSON(b, &events[i]), '\n')
	}
	return string(b)
}

// Chunking does not change the bytes of a response.
func TestPump_SameBytes(t *testing.T) {
	store := longStore()
	ts := apitest.Serve(t, store)
	all := store.All()
	down := slices.Clone(all)
	slices.Reverse(down)
	var typed, tagged, stream []event.Event
	for _, e := range all {
		if e.Type == "Ü" {
			typed = append(typed, e)
		}
		if slices.Contains(e.Tags, "2") {
			tagged = append(tagged, e)
		}
		if e.Stream == "s-3" {
			stream = append(stream, e)
		}
	}
	for _, test := range []struct {
		path string
		want []event.Event
	}{
		{"/v1/events", all},
		{"/v1/events?order=desc", down},
		{"/v1/events?after=20&limit=200", all[20:220]},
		{"/v1/events?limit=3", all[:3]},
		{"/v1/events?type=%C3%9C", typed},
		{"/v1/events?tag=2&limit=90", tagged[:90]},
		{"/v1/streams/s-3/events", stream},
		{"/v1/streams/s-3/events?from=20", stream[19:]},
	} {
		for name, client := range map[string]*http.Client{"HTTP/1.1": ts.HTTP1, "HTTP/2": ts.HTTP2} {
			req, err := http.NewRequest("GET", ts.URL+test.path, nil)
			if err != nil {
				t.Fatal(err)
			}
			req.Header.Set("Accept", "application/x-ndjson")
			resp, err := client.Do(req)
			if err != nil {
				t.Fatal(err)
			}
			got, err := io.ReadAll(resp.Body)
			resp.Body.Close()
			if want := wantLines(test.want); err != nil || resp.StatusCode != 200 || string(got) != want {
				t.Errorf("%s over %s: status %d, %d bytes, %v; want %d bytes", test.path, name, resp.StatusCode, len(got), err, len(want))
			}
		}
	}
}

// Corruption in the middle of a response aborts the connection, so that the client cannot mistake it for a complete one.
func TestPump_CorruptionAbortsResponse(t *testing.T) { synctest.Test(t, testPumpBrokenOff) }

func testPumpBrokenOff(t *testing.T) {
	store := apitest.NewNode()
	for range 24 {
		store.AddEvents(event.Event{Stream: "a", Type: "T", ID: "x", Data: fmt.Appendf(nil, "%q", strings.Repeat("x", 1_000_000))})
	}
	ts := apitest.ServeInBubble(t, store)
	req, err := http.NewRequest("GET", ts.URL+"/v1/events", nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Accept", "application/x-ndjson")
	resp, err := ts.HTTP1.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body := bufio.NewReader(resp.Body)
	if _, err := body.ReadString('\n'); err != nil {
		t.Fatal(err)
	}
	store.Fail(apitest.Damaged)
	if n, err := io.Copy(io.Discard, body); err != io.ErrUnexpectedEOF {
		t.Errorf("the answer ended after %d more bytes with %v", n, err)
	}
}

// If memory runs out, a response in progress continues with smaller chunks.
func TestPump_NoMemory(t *testing.T) {
	const most, free = 16 << 20, 150 << 10 // enough for the first chunk
	store := apitest.NewNode()
	for range 600 {
		store.AddEvents(event.Event{Stream: "a", Type: "T", ID: "x", Data: fmt.Appendf(nil, "%q", strings.Repeat("x", 1000))})
	}
	ts := apitest.Serve(t, store, func(o *httpapi.Options) { o.MaxHeldBytes = most })
	if !ts.RequestNode().BudgetOf(0).Take(most - free) {
		t.Fatal("something holds memory")
	}
	defer ts.RequestNode().BudgetOf(0).Release(most - free)
	got := ts.Get("/v1/events", "Accept: application/x-ndjson")
	if want := wantLines(store.All()); got.Status != 200 || got.Body != want {
		t.Errorf("status %d, %d bytes; want %d", got.Status, len(got.Body), len(want))
	}
}

// Time spent loading the next chunk does not count against the client's write timeout.
func TestPump_SlowParts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := longStore()
		store.Slow = 2 * time.Minute
		ts := apitest.ServeInBubble(t, store)
		for name, client := range map[string]*http.Client{"HTTP/1.1": ts.HTTP1, "HTTP/2": ts.HTTP2} {
			req, err := http.NewRequest("GET", ts.URL+"/v1/events", nil)
			if err != nil {
				t.Fatal(err)
			}
			req.Header.Set("Accept", "application/x-ndjson")
			resp, err := client.Do(req)
			if err != nil {
				t.Fatal(err)
			}
			got, err := io.ReadAll(resp.Body)
			resp.Body.Close()
			if want := wantLines(store.All()); err != nil || string(got) != want {
				t.Errorf("%s: %d bytes, %v; want %d bytes", name, len(got), err, len(want))
			}
		}
	})
}

func TestPump_DisconnectStopsRead(t *testing.T) {
	store := longStore()
	ts := apitest.Serve(t, store)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, "GET", ts.URL+"/v1/events", nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Accept", "application/x-ndjson")
	resp, err := ts.HTTP1.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadFull(resp.Body, make([]byte, 100)); err != nil {
		t.Fatal(err)
	}
	cancel()
	resp.Body.Close()
	for ts.RequestNode().Requests.Load() > 0 {
		if t.Context().Err() != nil {
			t.Fatal("the server still answers")
		}
	}
}
