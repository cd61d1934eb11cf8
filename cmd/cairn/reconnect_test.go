package main

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"cairn/event"
)

// Each command retries an interrupted request until --timeout expires.
func TestCommands_RetryBrokenConnections(t *testing.T) {
	t.Parallel()
	_, segment := nodeData(t)
	for _, args := range [][]string{
		{"append", "a", "--type", "T", "--id", "1"}, {"append", "a", "--type", "T", "--idempotency-key", "k"},
		{"backup", filepath.Join(t.TempDir(), "backup"), "--pin"}, {"read", "there"}, {"streams"}, {"export"}, {"cluster", "status"},
	} {
		f := serveFiles(t, filepath.Dir(segment))
		f.Add(event.Event{Stream: "there", Type: "T", ID: "0"})
		node, err := url.Parse(f.url)
		if err != nil {
			t.Fatal(err)
		}
		var mu sync.Mutex
		seen := map[string]bool{}
		proxy := httputil.NewSingleHostReverseProxy(node)
		cutting := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			mu.Lock()
			again := seen[r.Method+r.URL.Path]
			seen[r.Method+r.URL.Path] = true
			mu.Unlock()
			if !again {
				panic(http.ErrAbortHandler)
			}
			proxy.ServeHTTP(w, r)
		}))
		f.url = cutting.URL
		if code, _, errs := f.run(t, "", args...); code != 0 {
			t.Errorf("%q: exit %d, %s", args, code, errs)
		}
		cutting.Close()
		if len(seen) == 0 {
			t.Errorf("%q asked nobody", args)
		}
	}
}

// A command that cannot connect prints the reason once, long before --timeout expires.
func TestConnect_ReportsWhyItWaits(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	node, err := url.Parse(f.url)
	if err != nil {
		t.Fatal(err)
	}
	var asked atomic.Int32
	proxy := httputil.NewSingleHostReverseProxy(node)
	starting := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if asked.Add(1) <= 4 {
			http.Error(w, "no backend", http.StatusBadGateway)
			return
		}
		proxy.ServeHTTP(w, r)
	}))
	defer starting.Close()
	f.url = starting.URL
	code, _, errs := f.run(t, "", "streams", "--pin")
	if code != 0 || !strings.HasPrefix(errs, "cairn: no response yet from NODE (") || !strings.HasSuffix(errs, "no backend); trying for up to 10s\n") || strings.Count(errs, "\n") != 1 {
		t.Errorf("exit %d, %s", code, errs)
	}
}
