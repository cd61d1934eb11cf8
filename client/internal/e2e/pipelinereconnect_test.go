package e2e

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"cairn/client"
	"cairn/client/internal/clienttest"
	"cairn/client/internal/testhook"
	"cairn/event"
	"cairn/httpapi/memserver"
)

// The connection breaks after three appends (NDJSON lines) are sent. Their outcomes vary, but none was rejected, so AppendStream
// must not report a rejection.
func TestAppendStream_NotRejected(t *testing.T) {
	line := func(stream string, id int) event.Event {
		return event.Event{Stream: stream, Type: "T", ID: fmt.Sprint(id), IDChosen: true}
	}
	for _, test := range []struct {
		name    string
		streams [3]string
		prepare func(f *memserver.Server) (broken func())
	}{
		// The client looks up line 0 before the node applies the lines, and the others afterwards.
		{"the node is slow", [3]string{"a", "a", "a"}, func(f *memserver.Server) func() {
			decided := make(chan struct{})
			f.Replace("GET /v1/streams/a/ids/{id}", func(w http.ResponseWriter, r *http.Request) {
				select {
				case <-decided:
				default:
					if r.PathValue("id") == "0" {
						answer := ask(f, r)
						f.Add(line("a", 0), line("a", 1), line("a", 2))
						close(decided)
						send(w, answer)
						return
					}
				}
				<-decided
				f.API.ServeHTTP(w, r)
			})
			return func() {}
		}},
		// An earlier run appended line 1, and the node has applied nothing since.
		{"a later line was there before", [3]string{"a", "a", "a"}, func(f *memserver.Server) func() {
			f.Add(line("a", 1))
			return func() {}
		}},
		// The lines are in the log, but the token may read only that of line 1.
		{"the token may not read all streams", [3]string{"a", "b", "a"}, func(f *memserver.Server) func() {
			f.Replace("GET /v1/streams/a/", func(w http.ResponseWriter, _ *http.Request) { clienttest.Problem(w, 403, client.CodeForbidden, "") })
			return func() { f.Add(line("a", 0), line("b", 1), line("a", 2)) }
		}},
	} {
		t.Run(test.name, func(t *testing.T) {
			f := newNode(t)
			broken, received := test.prepare(f), 0
			meddle(f, func(_ string, decide func() string) string {
				switch received++; {
				case received < 3:
					return silent
				case received == 3:
					broken()
					return breaks
				}
				return decide()
			})
			var lines []event.Append
			for i, stream := range test.streams {
				lines = append(lines, event.Append{Events: []event.Event{line(stream, i)}})
			}
			n := 0
			for out, err := range newClient(t, nil, f.URL).AppendStream(clienttest.Context(t), slices.Values(lines), client.PipelineOptions{InOrder: true}) {
				if n++; err != nil || out.Err != nil {
					t.Errorf("line %d: %v, %v", out.Line, out.Err, err)
				}
			}
			if events := len(f.All()) - 1; n != 3 || events != 3 {
				t.Errorf("%d outcomes, %d events", n, events)
			}
		})
	}
}

// An earlier run appended line 1. The connection now breaks before any line gets a response. Line 0 was never applied, so
// AppendStream must resend it, even if a lagging node reports a position before line 1.
func TestAppendStream_NotRejectedWithoutResponse(t *testing.T) {
	for i := range 4 {
		knowsPosition, responds := i%2 == 0, i/2 == 0
		f := newNode(t)
		f.Add(event.Event{Stream: "a", Type: "T", ID: "1", IDChosen: true})
		if !knowsPosition {
			f.Replace("GET /v1/types", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) })
		}
		c := newClient(t, nil, f.URL)
		streaming := *testhook.Of(c).Streaming
		*testhook.Of(c).Streaming = clienttest.RoundTripper(func(r *http.Request) (*http.Response, error) {
			*testhook.Of(c).Streaming = streaming
			testhook.ReleaseLines(r.Body) // send the appends without waiting for the response headers
			defer r.Body.Close()
			for sent := bufio.NewReader(r.Body); ; {
				if line, err := sent.ReadString('\n'); err == nil && !strings.Contains(line, `"id":"1"`) {
					continue
				}
				if !responds {
					return nil, errors.New("the connection broke")
				}
				return &http.Response{StatusCode: http.StatusOK, ProtoMajor: 2, Body: io.NopCloser(strings.NewReader("")), Header: http.Header{
					headerLog: {memserver.LogID}, headerPosition: {"1"}, headerRequest: {r.Header.Get(headerRequest)}, "Content-Type": {typeLines},
				}}, nil
			}
		})
		var lines []event.Append
		for _, id := range []string{"0", "1"} {
			lines = append(lines, event.Append{Events: []event.Event{{Stream: "a", Type: "T", ID: id}}})
		}
		n := 0
		for out, err := range c.AppendStream(clienttest.Context(t), slices.Values(lines), client.PipelineOptions{}) {
			if n++; err != nil || out.Err != nil {
				t.Errorf("the position is known: %t, the node responds: %t, line %d: %v, %v", knowsPosition, responds, out.Line, out.Err, err)
			}
		}
		if ids := idsOf(f, "a"); n != 2 || !slices.Equal(ids, []string{"1", "0"}) {
			t.Errorf("the position is known: %t, the node responds: %t, %d outcomes, events %q", knowsPosition, responds, n, ids)
		}
	}
}
