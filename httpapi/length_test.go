package httpapi_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"

	"cairn/event"
	"cairn/httpapi/apitest"
)

// withLongStream returns a node whose stream a has the given number of 10 kB events. The last event has a tag and the given data.
func withLongStream(events int, last string) *apitest.Node {
	store := apitest.NewNode()
	for range events - 1 {
		store.AddEvents(event.Event{Stream: "a", Type: "T", Data: []byte(`"` + strings.Repeat("x", 10_000) + `"`)})
	}
	store.AddEvents(event.Event{Stream: "a", Type: "T", Tags: []string{"last"}, Data: []byte(last)})
	return store
}

// In HTTP/1.0, only Content-Length reveals a truncated response.
func TestHTTP10_ResponsesHaveLength(t *testing.T) {
	ts := apitest.Serve(t, withLongStream(70, "1"))
	over10 := func(method, target, header, body string) string {
		t.Helper()
		conn, err := net.Dial("tcp", strings.TrimPrefix(ts.URL, "http://"))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		fmt.Fprintf(conn, "%s %s HTTP/1.0\r\n%s\r\nContent-Length: %d\r\n\r\n%s", method, target, header, len(body), body)
		resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
		if err != nil {
			t.Fatal(err)
		}
		got, err := io.ReadAll(resp.Body)
		if err != nil || resp.StatusCode != http.StatusOK || resp.ContentLength != int64(len(got)) {
			t.Errorf("%s, %s: status %d, length %d, %d bytes, %v", target, header, resp.StatusCode, resp.ContentLength, len(got), err)
		}
		return string(got)
	}
	// Seven events fill the first chunk exactly.
	for _, target := range []string{"/v1/streams/a/events", "/v1/events?order=desc", "/v1/events?limit=7", "/v1/events?limit=2", "/v1/events?text=xx"} {
		for _, accept := range []string{"Accept: application/json", "Accept: application/x-ndjson"} {
			if over10("GET", target, accept, "") != ts.Get(target, accept).Body {
				t.Errorf("%s, %s: the response is not that of HTTP/1.1", target, accept)
			}
		}
	}
	over10("POST", "/v1/append", "Content-Type: application/x-ndjson", strings.Repeat(`{"events":[{"stream":"b","type":"T"}]}`+"\n", 100))
}

// interrupted is a response that calls a function before its first bytes.
type interrupted struct {
	*httptest.ResponseRecorder
	first func()
}

func (w interrupted) Write(b []byte) (int, error) {
	w.first()
	return w.ResponseRecorder.Write(b)
}

// If an erasure changes the size of events after Content-Length was computed, the response is aborted.
func TestHTTP10_ErasureMeanwhileCutsResponse(t *testing.T) {
	for _, last := range []string{"1", `"` + strings.Repeat("x", 100) + `"`} {
		ts := apitest.Serve(t, withLongStream(200, last))
		w := interrupted{httptest.NewRecorder(), sync.OnceFunc(func() { ts.Post("/v1/erasures", `{"tag":"last","reason":"asked for"}`) })}
		r := httptest.NewRequest("GET", "http://localhost/v1/streams/a/events", nil)
		r.ProtoMinor = 0
		r.Header.Set("Accept", "application/x-ndjson")
		func() {
			defer func() {
				if fault := recover(); fault != http.ErrAbortHandler {
					t.Errorf("the response has ended with %v", fault)
				}
			}()
			ts.ServeHTTP(w, r)
		}()
		if length, _ := strconv.Atoi(w.Header().Get("Content-Length")); w.Body.Len() >= length {
			t.Errorf("%d of %d bytes were sent", w.Body.Len(), length)
		}
	}
}
