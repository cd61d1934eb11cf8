package httpapi

import (
	"bytes"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/go-json-experiment/json/jsontext"

	"cairn/event"
	"cairn/httpapi/request"
)

// strict reports whether b is one JSON value by the rules of the contract:
// the decoder of another author, which is told the same.
func strict(b []byte) bool {
	v := jsontext.Value(bytes.Clone(b))
	return v.IsValid() && event.CheckDepth(b) == nil
}

// ofForm reports whether err is one that a client gets a 4xx for.
func ofForm(err error) bool {
	var invalid *event.InvalidError
	var large *event.TooLargeError
	return errors.As(err, &invalid) || errors.As(err, &large)
}

// What is accepted is strict JSON, though the scanner only looks for ends; and
// nothing panics.
func FuzzDecodeEvents(f *testing.F) {
	for _, seed := range []string{`{"type":"T"}`, `[{"type":"T","data":[1,2,{"a":"]}\"\\"}]},{"type":"U"}]`, "{\"type\":\"T\"}\n{\"type\":\"U\"}", `[]`, `[{},]`, `[1`, `[{"type":"T"}]]`, `["\\"`, `[{"type":"\"}`} {
		f.Add([]byte(seed), false)
		f.Add([]byte(seed), true)
	}
	f.Fuzz(func(t *testing.T, body []byte, lines bool) {
		events, err := decodeEvents(body, lines)
		if err != nil {
			if !ofForm(err) {
				t.Fatalf("%v is not an error of form", err)
			}
			return
		}
		if !lines {
			if !strict(body) {
				t.Fatalf("accepted what is not strict JSON: %q", body)
			}
			return
		}
		n := 0
		for _, line := range bytes.Split(body, []byte("\n")) {
			if line = bytes.Trim(line, request.JSONSpace); len(line) > 0 {
				n++
				if !strict(line) {
					t.Fatalf("accepted a line that is not strict JSON: %q", line)
				}
			}
		}
		if n != len(events) {
			t.Fatalf("%d lines gave %d events", n, len(events))
		}
	})
}

func FuzzDecodeAppend(f *testing.F) {
	for _, seed := range []string{
		one("a"), `{"events":[{"stream":"a","type":"T","data":{"x":1}}],"conditions":[{"stream":"a","version":7},{"stream":"b","exists":false},{"query":{"items":[{"types":["T"],"tags":["x:1"]}]},"after":123}]}`,
		`{}`, `{"events":[]}`, `{"events":[],"events":[]}`, `{"a`, `{"events" : [ ] , "conditions":[]} `, `{"\u0065vents":[]}`, `{"events":{}}`, `{"events":[{"stream":"a","type":"T"}],}`,
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		a, _, err := decodeTimed(body)
		if err != nil {
			if !ofForm(err) {
				t.Fatalf("%v is not an error of form", err)
			}
			return
		}
		if !strict(body) {
			t.Fatalf("accepted what is not strict JSON: %q", body)
		}
		var form struct {
			Events     []json.RawMessage `json:"events"`
			Conditions []json.RawMessage `json:"conditions"`
		}
		if err := json.Unmarshal(body, &form); err != nil || len(form.Events) != len(a.Events) || len(form.Conditions) != len(a.Conditions) {
			t.Fatalf("%d events and %d conditions of %q (%v)", len(a.Events), len(a.Conditions), body, err)
		}
		if err := a.Check(); err != nil && !ofForm(err) {
			t.Fatal(err)
		}
	})
}

// Any query string and headers of any route give an answer that is not 500, and
// a GET writes nothing.
func FuzzRequest(f *testing.F) {
	store := filled(20)
	s, err := New(store.options())
	if err != nil {
		f.Fatal(err)
	}
	f.Cleanup(func() { s.node.End(); s.reads.Close() })
	on := func(path string) uint8 {
		return uint8(slices.IndexFunc(routes, func(r request.Route) bool { return r.Path == path }))
	}
	for _, seed := range []string{"limit=1", "after=1@x&order=desc&before=9", "type=a&type=b&tag=c", "from_time=2024-01-01T00:00:00Z", "%", "at_position=3", "consistency=local&timeout=1ms&min_position=99", "from=3&order=desc"} {
		f.Add(on(request.PathStreamEvents), "a-1", seed, "application/x-ndjson", `"7"`, "k")
		f.Add(on("/v1/events"), "a%2F1", seed, "text/event-stream;q=0", "*", "")
		f.Add(on("/v1/streams/{stream}/state"), "a-1", seed+"&at_version=1", "", "", "")
		f.Add(on("/v1/streams"), "a", seed+"&prefix=%ff", "", "", "")
	}
	f.Fuzz(func(t *testing.T, which uint8, name, query, accept, match, key string) {
		template := routes[int(which)%len(routes)].Path
		path := strings.NewReplacer("{stream}", url.PathEscape(name), "{position}", url.PathEscape(name), "{version}", "1", "{id}", url.PathEscape(name), "{name}", url.PathEscape(name),
			"{key}", url.PathEscape(name), "{type}", url.PathEscape(name), "{number}", "1").Replace(template)
		if strings.Contains(query, "timeout") && !strings.Contains(query, "timeout=1ms") || strings.Contains(query, "position") && !strings.Contains(query, "timeout=") {
			query += "&timeout=1ms" // twice is fine too: it is refused
		}
		for _, m := range routes {
			if m.Path != template {
				continue
			}
			r := httptest.NewRequest(m.Method, "http://localhost/", strings.NewReader(`{"type":"T"}`))
			r.URL = &url.URL{Path: path, RawPath: path, RawQuery: query}
			if decoded, err := url.PathUnescape(path); err == nil {
				r.URL.Path = decoded
			}
			r.Header = http.Header{"Accept": {accept}, "If-Match": {match}, "Idempotency-Key": {key}, "Last-Event-Id": {query}, "Content-Type": {"application/json"}}
			if x := (&request.Exchange{Node: s.node, Request: r}); x.Accepted(x.Request.URL.Query(), request.AsPage, request.AsLines, request.AsSSE, request.AsBatch) == request.AsSSE || strings.Contains(query, "follow") {
				return // would stay
			}
			before := store.count()
			w := httptest.NewRecorder()
			s.ServeHTTP(w, r)
			if w.Code == http.StatusInternalServerError {
				t.Fatalf("%s %s?%s: %s", m.Method, path, query, w.Body)
			}
			if w.Code >= 400 {
				var doc struct{ Type string }
				if err := json.Unmarshal(w.Body.Bytes(), &doc); m.Method != "HEAD" && (err != nil || !strings.HasPrefix(doc.Type, "urn:cairn:error:")) {
					t.Fatalf("%d without a problem: %q (%v)", w.Code, w.Body, err)
				}
			}
			if (m.Method != "POST" && m.Method != "PUT" || w.Code >= 400) && store.count() != before {
				t.Fatalf("%s %s wrote", m.Method, path)
			}
		}
	})
}
