package client

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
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

// A proxy may copy a write that the client never retries, so it needs a key too. net/http must not resend it because of that key,
// which nodes up to release 0.10 ignore.
func TestCallKey_UnretriedWrites(t *testing.T) {
	var mu sync.Mutex
	var keys []string
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasSuffix(r.URL.Path, "/seek") && r.URL.Path != "/v1/tokens" {
			w.WriteHeader(http.StatusNoContent)
			return
		}
		mu.Lock()
		defer mu.Unlock()
		keys = append(keys, r.Header.Get(headerIdempotencyKey))
		panic(http.ErrAbortHandler)
	}))
	defer node.Close()
	c, err := New(Config{Nodes: []string{node.URL}, Fixed: true})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for _, write := range []func() error{
		func() error { return c.SeekGroupTime(t.Context(), "mailer", time.Unix(1, 0)) },
		func() error { _, err := c.CreateToken(t.Context(), Token{Name: "shop"}); return err },
	} {
		if err := c.DeleteGroup(t.Context(), "other"); err != nil { // opens the connection
			t.Fatal(err)
		}
		if err := write(); err == nil {
			t.Error("a write whose connection broke has succeeded, want an unknown outcome")
		}
	}

	mu.Lock()
	defer mu.Unlock()
	if len(keys) != 2 || slices.Contains(keys, "") {
		t.Errorf("the requests' keys are %q, want one request with a key for each of the two calls", keys)
	}
}
