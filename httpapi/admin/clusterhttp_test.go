package admin_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"cairn/event"
	"cairn/httpapi"
	"cairn/httpapi/apitest"
)

// Polling clients can accept a cached status, which queries no members. The response reports the position at which it was computed.
func TestClusterStatus_MaxAge(t *testing.T) {
	ts := apitest.Serve(t, apitest.Filled(9))
	ask := func(position uint64, headers ...string) {
		t.Helper()
		a := ts.Get("/v1/cluster", headers...)
		a.Check(t, 200, fmt.Sprintf(`"applied":%d,`, position))
		a.CheckHeader(t, "Cairn-Position", fmt.Sprint(position))
	}
	const old = "Cache-Control: no-transform, max-age=3600"
	told := ts.Store.Last()
	ask(told, old) // the cache is empty
	for _, now := range []string{"Accept: */*", "Cache-Control: max-age=0", "Cache-Control: no-cache", "Cache-Control: max-age=x", "Cache-Control: max-age=-1"} {
		last := ts.Store.AddEvents(event.Event{Stream: "a", Type: "T"})
		ask(told, old)
		ask(last, now)
		ask(last, old)
		told = last
	}
}

// A restore changes the log ID, which invalidates the cached status.
func TestClusterStatus_MaxAgeOfAnotherLog(t *testing.T) {
	ts := apitest.Serve(t, apitest.Filled(9))
	const old = "Cache-Control: max-age=3600"
	told := ts.Get("/v1/cluster", old)
	ts.Store.Set(func() { ts.Store.OtherLogID = "another" })
	ts.Store.AddEvents(event.Event{Stream: "a", Type: "T"})
	if a := ts.Get("/v1/cluster", old); a.Body == told.Body {
		t.Error(a.Body)
	}
}

// A client that disconnects cancels the queries to the members. The partial result must not be served to other clients.
func TestClusterStatus_CancelledRequestIsNotCached(t *testing.T) {
	store := apitest.Filled(9)
	s := apitest.Serve(t, store).Server
	ask := func(ctx context.Context) string {
		r := httptest.NewRequestWithContext(ctx, "GET", "http://localhost/v1/cluster", nil)
		r.Header.Set("Cache-Control", "max-age=3600")
		w := httptest.NewRecorder()
		s.ServeHTTP(w, r)
		return w.Header().Get("Cairn-Position")
	}
	gone, leave := context.WithCancel(t.Context())
	leave()
	ask(gone)
	last := store.AddEvents(event.Event{Stream: "a", Type: "T"})
	if got := ask(t.Context()); got != fmt.Sprint(last) {
		t.Errorf("the status is as of position %s, want %d", got, last)
	}
}

// Every node reports the latest backup and removals.
func TestClusterStatus_BackupsAndErasures(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	if a := ts.Get("/v1/cluster"); strings.Contains(a.Body, "backup") || strings.Contains(a.Body, "removed") {
		t.Error(a.Body)
	}
	ts.Post("/v1/backups", "{}").Check(t, 204)
	ts.Get("/v1/streams/$log/events?order=desc&limit=1").Check(t, 200, `"type":"backup-made"`)
	position := ts.Store.AddEvents(event.Event{Stream: "a", Type: "T", Data: []byte(`{"a":1}`)})
	ts.Post("/v1/erasures", fmt.Sprintf(`{"positions":[%d],"reason":"asked"}`, position)).Check(t, 202)
	ts.Get("/v1/cluster").Check(t, 200, `"backup":"`, fmt.Sprintf(`"removed":%d`, position+1))
	ts.Get(fmt.Sprintf("/v1/erasures?position=%d", position)).Check(t, 200, `"reason":"asked"`)
	ts.Get("/v1/erasures?position=1").Check(t, 200, `{"erasures":[]}`)
}

func TestCluster_Routes(t *testing.T) {
	store := apitest.NewNode()
	store.Loading = true
	ts := apitest.Serve(t, store, func(o *httpapi.Options) {
		o.Metrics = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte("measured 1\n")) })
	})
	ts.Get("/v1/cluster").Check(t, 200, `"leader":"node-9"`, `"members":[{"id":"node-9","server":"node-9~5f3a01bc","http":"http://leader:7070","role":"leader","alive":true,"applied":1,"lag":0,"version":"test"}]`)
	ts.Post("/v1/cluster/transfer", ``).Check(t, 204)
	ts.Post("/v1/cluster/transfer", `{"to":"node-2"}`).Check(t, 204)
	ts.Post("/v1/cluster/upgrade", `{"hold":true}`).Check(t, 204)
	ts.Post("/v1/cluster/upgrade", ``).Check(t, 204)
	ts.Do("PUT", "/v1/cluster/size", `{"size":5}`, apitest.IsJSON).Check(t, 204)
	ts.Do("PUT", "/v1/cluster/size", `{"size":0}`, apitest.IsJSON).Check(t, 409, "cluster-conflict")
	a := ts.Do("DELETE", "/v1/cluster/members/node-2", "")
	a.Check(t, 204)
	a.CheckHeader(t, "Cairn-Leader", "http://leader:7070", "Cairn-Server", "node-2~5f3a01bc")
	if !slices.Equal(store.Moved, []string{"", "node-2"}) || !slices.Equal(store.Removed, []string{"node-2"}) || store.Size != 5 || !slices.Equal(store.Held, []bool{true, false}) {
		t.Errorf("moved %q, removed %q, size %d, held %v", store.Moved, store.Removed, store.Size, store.Held)
	}
	ts.Get("/healthz").Check(t, 200, `"ok"`)
	ts.Get("/readyz").Check(t, 503, "loading its stream versions")
	ts.Get("/v1/events?consistency=local").Check(t, 200) // reads work while stream versions are loading
	store.Set(func() { store.Loading = false })
	ts.Get("/readyz").Check(t, 200, `"ready"`)
	ts.Do("HEAD", "/readyz", "").Check(t, 200)
	ts.Get("/metrics").Check(t, 200, "measured 1")
	ts.RequestNode().End()
	ts.Get("/readyz").Check(t, 503)
}
