package main

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"cairn/event"
)

// The requested version is appended just after the node reported it as missing. diff must not conclude that it was erased.
func TestDiff_VersionComesMeanwhile(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	f.append(event.Event{Stream: "a", Type: "T", Data: []byte(`{"color":"red"}`)})
	asked := 0
	f.Replace("GET /v1/streams/a/state", func(w http.ResponseWriter, r *http.Request) {
		if asked++; asked > 1 {
			f.API.ServeHTTP(w, r)
			return
		}
		before := httptest.NewRecorder()
		f.API.ServeHTTP(before, r)
		f.append(event.Event{Stream: "a", Type: "T", Data: []byte(`{"color":"blue"}`)})
		for name, values := range before.Header() {
			w.Header()[name] = values
		}
		w.WriteHeader(before.Code)
		_, _ = w.Write(before.Body.Bytes())
	})
	if out := f.ok(t, "", "diff", "a", "--to", "v2"); !strings.Contains(out, "blue") {
		t.Errorf("got %s", out)
	}
}
