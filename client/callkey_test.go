package client

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"
)

// net/http resends a request with a key by itself if a reused connection breaks. That copy still claims to be the first attempt, so
// the node would not record the call if it changes nothing.
func TestCallKey_ResentRequestIsRetried(t *testing.T) {
	var mu sync.Mutex
	var keys, marks []string
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		keys = append(keys, r.Header.Get(headerIdempotencyKey))
		marks = append(marks, r.Header.Get(headerFirstAttempt))
		if len(keys) == 2 {
			panic(http.ErrAbortHandler)
		}
		w.WriteHeader(http.StatusNoContent)
	}))
	defer node.Close()
	c, err := New(Config{Nodes: []string{node.URL}, Fixed: true})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for range 2 { // the first call opens the connection
		if err := c.DeleteGroup(t.Context(), "mailer"); err != nil {
			t.Fatal(err)
		}
	}

	mu.Lock()
	defer mu.Unlock()
	if marks[1] != "true" || marks[len(marks)-1] != "" {
		t.Errorf("the requests' first-attempt headers are %q, want the second call to begin with one and to end without", marks)
	}
	if distinct := slices.Compact(slices.Clone(keys)); len(distinct) != 2 || slices.Contains(keys, "") {
		t.Errorf("the requests' keys are %q, want one for each of the two calls", keys)
	}
}
