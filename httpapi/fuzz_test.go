package httpapi_test

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"

	"cairn/event"
	"cairn/httpapi"
	"cairn/httpapi/apitest"
	"cairn/httpapi/request"
)

// No query string or header causes a 500 on any route, and a GET writes nothing. A rejected request writes at most the record
// of its idempotency key.
func FuzzRequest(f *testing.F) {
	store := apitest.Filled(20)
	s, err := httpapi.New(store.Options())
	if err != nil {
		f.Fatal(err)
	}
	f.Cleanup(func() { _ = s.Shutdown(context.Background()) })
	on := func(path string) uint8 {
		return uint8(slices.IndexFunc(apitest.Routes, func(r request.Route) bool { return r.Path == path }))
	}
	for _, seed := range []string{"limit=1", "after=1@x&order=desc&before=9", "type=a&type=b&tag=c", "from_time=2024-01-01T00:00:00Z", "%", "at_position=3", "consistency=local&timeout=1ms&min_position=99", "from=3&order=desc"} {
		f.Add(on(request.PathStreamEvents), "a-1", seed, "application/x-ndjson", `"7"`, "k")
		f.Add(on("/v1/events"), "a%2F1", seed, "text/event-stream;q=0", "*", "")
		f.Add(on("/v1/streams/{stream}/state"), "a-1", seed+"&at_version=1", "", "", "")
		f.Add(on("/v1/streams"), "a", seed+"&prefix=%ff", "", "", "")
	}
	f.Add(on("/v1/types/{type}/schemas/{number}"), "a-1", "limit=1", "", "", "k")
	f.Fuzz(func(t *testing.T, which uint8, name, query, accept, match, key string) {
		template := apitest.Routes[int(which)%len(apitest.Routes)].Path
		path := strings.NewReplacer("{stream}", url.PathEscape(name), "{position}", url.PathEscape(name), "{version}", "1", "{id}", url.PathEscape(name), "{name}", url.PathEscape(name),
			"{key}", url.PathEscape(name), "{type}", url.PathEscape(name), "{number}", "1").Replace(template)
		if strings.Contains(query, "timeout") && !strings.Contains(query, "timeout=1ms") || strings.Contains(query, "position") && !strings.Contains(query, "timeout=") {
			query += "&timeout=1ms" // a duplicate parameter is rejected, which is also fine
		}
		for _, m := range apitest.Routes {
			if m.Path != template {
				continue
			}
			r := httptest.NewRequest(m.Method, "http://localhost/", strings.NewReader(`{"type":"T"}`))
			r.URL = &url.URL{Path: path, RawPath: path, RawQuery: query}
			if decoded, err := url.PathUnescape(path); err == nil {
				r.URL.Path = decoded
			}
			r.Header = http.Header{"Accept": {accept}, "If-Match": {match}, "Idempotency-Key": {key}, "Last-Event-Id": {query}, "Content-Type": {"application/json"}}
			if x := (&request.Exchange{Node: s.RequestNode(), Request: r}); x.Accepted(x.Request.URL.Query(), request.AsPage, request.AsLines, request.AsSSE, request.AsBatch) == request.AsSSE || strings.Contains(query, "follow") {
				return // a subscription would never return
			}
			before := store.Last()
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
			isRead := m.Method == http.MethodGet || m.Method == http.MethodHead
			if store.Last() == before || !isRead && w.Code < 400 {
				continue
			}
			for _, e := range store.All() {
				recordsRejection := !isRead && key != "" && e.Type == event.TypeCallConcluded
				if e.Position > before && !recordsRejection {
					t.Fatalf("%s %s got status %d and appended %s, want no event", m.Method, path, w.Code, e.Type)
				}
			}
		}
	})
}
