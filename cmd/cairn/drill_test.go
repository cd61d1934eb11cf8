package main

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/cluster"
	"cairn/httpapi/memserver"
	"cairn/jepsen-lite/drill"
)

// drillThrough runs the fault-injection test 'cairn cluster drill' through a proxy. After enough appends, it interrupts the
// command as Ctrl-C does.
func drillThrough(t *testing.T, proxy http.HandlerFunc) (code int, r drill.Result) {
	t.Helper()
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	var appends, reads atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost && r.URL.Path != "/v1/reads" {
			appends.Add(1)
		} else if strings.HasPrefix(r.URL.Path, "/v1/streams/") {
			reads.Add(1)
		}
		if appends.Load() > 200 && reads.Load() > 100 {
			interrupt()
		}
		proxy(w, r)
	}))
	defer server.Close()
	var out, errs lockedText
	page := filepath.Join(t.TempDir(), "report.html")
	args := []string{"cluster", "drill", "--node", server.URL, "--pin", "--rate", "400", "--time", "3m", "--report", page}
	code = cli.Report(run(ctx, args, strings.NewReader(""), &out, &errs), &errs)
	if err := json.Unmarshal([]byte(out.text.String()), &r); err != nil {
		t.Fatalf("exit %d, %v: %s", code, err, errs.text.String())
	}
	if written, err := os.ReadFile(page); err != nil || !strings.Contains(string(written), `<h1 class="`+string(r.Verdict)) {
		t.Errorf("the report lacks the verdict: %v", err)
	}
	return code, r
}

type lockedText struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *lockedText) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func broke(r drill.Result, promise string) bool {
	return slices.ContainsFunc(r.Promises, func(p drill.Promise) bool { return p.Verdict == drill.Broken && strings.Contains(p.Text, promise) })
}

// The fault-injection test (drill) passes twice in a row, alongside another client and behind a proxy that drops responses. Only
// the other client's stream remains.
func TestDrill_Passes(t *testing.T) {
	t.Parallel()
	n := newTestNode(t)
	var requests atomic.Int64
	proxy := func(w http.ResponseWriter, r *http.Request) {
		count := requests.Add(1)
		if count%5 == 0 {
			other := httptest.NewRequest(http.MethodPost, n.url+"/v1/streams/order-1/events", strings.NewReader(`{"type":"Noted","tags":["name:1"]}`))
			other.Header.Set("Content-Type", "application/json")
			n.ServeHTTP(httptest.NewRecorder(), other)
		}
		if count%11 == 0 && r.Method == http.MethodPost {
			n.ServeHTTP(httptest.NewRecorder(), r)
			http.Error(w, "the node has not responded", http.StatusBadGateway)
			return
		}
		n.ServeHTTP(w, r)
	}
	for range 2 {
		if code, r := drillThrough(t, proxy); code != 0 || r.Verdict != drill.Held || r.Failed == 0 || r.Deliveries == 0 {
			t.Fatalf("exit %d: %+v", code, r)
		}
	}
	if streams := n.ok(t, "", "streams"); strings.Contains(streams, drill.Category) || !strings.Contains(streams, "order-1") {
		t.Errorf("the streams are %s", streams)
	}
}

func TestDrill_FindsACache(t *testing.T) {
	t.Parallel()
	n := newTestNode(t)
	var cache sync.Map
	code, r := drillThrough(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet || !strings.HasPrefix(r.URL.Path, "/v1/streams/") {
			n.ServeHTTP(w, r)
			return
		}
		fresh := httptest.NewRecorder()
		n.ServeHTTP(fresh, r)
		kept, _ := cache.LoadOrStore(r.URL.String(), fresh)
		old := kept.(*httptest.ResponseRecorder)
		for name, values := range old.Header() {
			w.Header()[name] = values
		}
		w.WriteHeader(old.Code)
		_, _ = io.WriteString(w, old.Body.String())
	})
	if code != cluster.ExitDrillBroken || !broke(r, "stale") || broke(r, "lost") {
		t.Errorf("exit %d: %+v", code, r)
	}
	if streams := n.ok(t, "", "streams"); !strings.Contains(streams, drill.Category) {
		t.Error("the streams that show it are deleted")
	}
}

func TestDrill_FindsTwoClusters(t *testing.T) {
	t.Parallel()
	both := []*memserver.Server{memserver.New(t, nil), memserver.New(t, nil)}
	both[1].Restore("0190a5b6-7c00-7000-8000-0000000000b2", 1)
	var requests atomic.Int64
	code, r := drillThrough(t, func(w http.ResponseWriter, r *http.Request) { both[requests.Add(1)/3%2].ServeHTTP(w, r) })
	if code != cluster.ExitDrillBroken || !broke(r, "one log") {
		t.Errorf("exit %d: %+v", code, r)
	}
}

func TestDrill_TooFewOperations(t *testing.T) {
	t.Parallel()
	n := newTestNode(t)
	code, out, errs := n.run(t, "", "cluster", "drill", "--time", "1s", "--rate", "1", "-o", "text", "--report", filepath.Join(t.TempDir(), "report.html"))
	if code != cluster.ExitDrillUnclear || !strings.Contains(out, "\nNo verdict. Only ") {
		t.Errorf("exit %d: %s%s", code, out, errs)
	}
}
