package reads_test

import (
	"bufio"
	"fmt"
	"io"
	"strings"
	"testing"

	"cairn/event"
	"cairn/httpapi/apitest"
)

// With previews, the page size limit counts the truncated payloads, so more large events fit.
func TestPreview(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	large := `{"text":"` + strings.Repeat("é", 500_000) + `"}`
	for range 20 {
		ts.Store.AddEvents(event.Event{Stream: "doc-1", Type: "Saved", Data: []byte(large), Meta: []byte(`{"m":"` + strings.Repeat("x", 100) + `"}`)})
	}
	ts.Store.AddEvents(event.Event{Stream: "doc-1", Type: "Image", ContentType: "image/png", Data: make([]byte, 1000)})
	last := ts.Store.AddEvents(event.Event{Stream: "doc-1", Type: "Small", Data: []byte(`{"n":1}`)})
	short := fmt.Sprintf(`"data_preview":"{\"text\":\"é","data_size":%d,"meta_size":108`, len(large))
	for _, read := range []struct{ path, body string }{
		{"/v1/events?after=1&preview=12", ""},
		{"/v1/streams/doc-1/events?preview=12", ""},
		{"/v1/query?preview=12", `{"query":{"items":[]}}`},
	} {
		a := ts.Get(read.path)
		if read.body != "" {
			a = ts.Post(read.path, read.body)
		}
		a.Check(t, 200, `"type":"Image","content_type":"image/png","data_size":1000}`, `"data":{"n":1}`)
		if got := strings.Count(a.Body, short); got != 20 || strings.Contains(a.Body, `"next"`) {
			t.Errorf("%s: %d shortened events of 20: %.500s", read.path, got, a.Body)
		}
	}
	ts.Get("/v1/events/2?preview=12").Check(t, 200, short)
	ts.Get("/v1/streams/doc-1/events/1?preview=12").Check(t, 200, short)
	ts.Get("/v1/events?preview=0").Check(t, 400, "preview")
	ts.Get("/v1/events?preview=10", "Accept: application/cloudevents-batch+json").Check(t, 400, "preview: has no meaning for CloudEvents")
	ts.Get("/v1/events/2?preview=10", "Accept: application/cloudevents+json").Check(t, 400, "preview: has no meaning for CloudEvents")

	// A subscriber with previews gets truncated events, both historical and live. A concurrent subscriber without previews
	// gets full events.
	whole, brief := followLines(t, ts, "after=1"), followLines(t, ts, "after=1&preview=12")
	for range 20 {
		if line := <-brief; !strings.Contains(line, short) {
			t.Fatalf("a follower got %.300s", line)
		}
		if line := <-whole; !strings.Contains(line, `"data":`+large) {
			t.Fatalf("a follower got %.300s", line)
		}
	}
	ts.Store.AddEvents(event.Event{Stream: "doc-1", Type: "Saved", Data: []byte(large)})
	for line := range brief {
		if strings.Contains(line, fmt.Sprintf(`"position":%d,"stream"`, last+1)) {
			if !strings.Contains(line, `"data_preview":"{\"text\":\"é"`) {
				t.Errorf("a follower got %.300s", line)
			}
			break
		}
	}
}

// followLines subscribes to the log and returns its lines.
func followLines(t *testing.T, ts *apitest.Server, query string) <-chan string {
	t.Helper()
	return followed(t, ts, "GET", "/v1/events?follow=true&"+query, "").lines
}

// linesOf returns the lines of a body while they arrive.
func linesOf(t *testing.T, body io.ReadCloser) <-chan string {
	lines := make(chan string)
	go func() {
		defer body.Close()
		defer close(lines)
		for s := bufio.NewReaderSize(body, 1<<20); ; {
			line, err := s.ReadString('\n')
			if err != nil {
				return
			}
			select {
			case lines <- line:
			case <-t.Context().Done():
				return
			}
		}
	}()
	return lines
}
