package main

import (
	"encoding/json/v2"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/cluster"
)

// bench runs a short benchmark, and retries with a longer one if a busy machine completes no append.
func (f *testNode) bench(t *testing.T, args ...string) (out, seconds string) {
	t.Helper()
	for _, seconds = range []string{"0.3", "3", "30"} {
		code, stdout, errs := f.run(t, "", append([]string{"bench", "--seconds", seconds}, args...)...)
		if code == 0 && errs == "" && !strings.Contains(stdout, `"requests":0,`) {
			return stdout, seconds
		}
		t.Logf("%s seconds: exit %d, %s", seconds, code, errs)
	}
	t.Fatal("nothing was measured")
	return "", ""
}

func TestBench(t *testing.T) {
	f := newTestNode(t)
	out, _ := f.bench(t, "--clients", "1,4", "--batch", "1,3", "--warmup", "1ms", "--streams", "5", "--ids")
	type load struct{ clients, batch int }
	var loads []load
	for line := range strings.Lines(out) {
		var r cluster.BenchRow
		if err := json.Unmarshal([]byte(line), &r); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		loads = append(loads, load{r.Clients, r.Batch})
		if r.Requests == 0 || (r.EventsPerSecond+1)*r.Seconds < float64(r.Requests) || r.P50 <= 0 || r.P99 < r.P50 || r.Max < r.P99 || r.Errors != 0 {
			t.Errorf("got %s", line)
		}
	}
	if want := []load{{1, 1}, {4, 1}, {1, 3}, {4, 3}}; !slices.Equal(loads, want) {
		t.Errorf("got %v, want %v", loads, want)
	}
	ids := make(map[string]bool)
	for _, e := range f.events() {
		ids[e.Stream+e.ID] = true
		if len(e.Data) != 256 || len(e.ID) != len("bench-0000000000000009") || e.Stream < "bench-000000" || e.Stream > "bench-000004" {
			t.Fatalf("got %+v", e)
		}
	}
	if len(ids) != len(f.events()) {
		t.Errorf("%d events with %d ids", len(f.events()), len(ids))
	}
	text, seconds := f.bench(t, "--clients", "2", "--batch", "1", "--warmup", "0s", "-o", "text")
	lines := strings.Split(text, "\n")
	if len(lines) != 5 || lines[0] != "leader node-1 of 2 members; 256-byte data, 1000 streams, "+seconds+" s each" ||
		len([]rune(lines[2])) != len([]rune(lines[3])) || !strings.HasPrefix(lines[3], "      2      1 ") {
		t.Errorf("got\n%s", text)
	}
}

// The benchmark sends the same load through the Go client.
func TestBench_GoClient(t *testing.T) {
	f := newTestNode(t)
	f.bench(t, "--clients", "4", "--batch", "2", "--warmup", "1ms", "--streams", "5", "--go-client")
	for _, e := range f.events() {
		if len(e.Data) != 256 || e.ID == "" || e.Stream < "bench-000000" || e.Stream > "bench-000004" {
			t.Fatalf("got %+v", e)
		}
	}
	if code, _, errs := f.run(t, "", "bench", "--go-client", "--spread"); code != cli.ExitUsage {
		t.Errorf("exit %d, %s", code, errs)
	}
}

func TestBench_NothingSucceeds(t *testing.T) {
	t.Parallel()
	var url string
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			fmt.Fprintf(w, `{"log":"l","leader":"n","members":[{"id":"n","http":%q}]}`, url)
			return
		}
		fail(w, http.StatusServiceUnavailable, "overloaded", "too much to do", "")
	}))
	defer s.Close()
	url = s.URL
	for _, seconds := range []string{"0.05", "0.5", "5", "50"} { // until a response arrives
		code, _, errs := runAt(t, url, "", "bench", "--clients", "2", "--seconds", seconds, "--warmup", "0s")
		if code == 1 && errs == "cairn: no append succeeded: status 503 too much to do\n" {
			return
		}
		t.Logf("%s seconds: exit %d, %s", seconds, code, errs)
	}
	t.Error("it does not say why")
}
