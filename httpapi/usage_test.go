package httpapi_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"cairn/client"
	"cairn/client/api"
	"cairn/event"
	"cairn/httpapi"
	"cairn/httpapi/apitest"
)

var everything = event.Rights{Read: []string{"*"}, Append: []string{"*"}, Work: []string{"*"}}

// testServer is a server with the test that uses it.
type testServer struct {
	*apitest.Server
	t *testing.T
}

// limitedServer returns a server in a synctest bubble that requires tokens, and the Authorization header of the token "wild".
func limitedServer(t *testing.T, store *apitest.Node, rate uint32, change ...func(*httpapi.Options)) (ts *testServer, wild string) {
	ts = &testServer{apitest.ServeInBubble(t, store, change...), t}
	wild = ts.Token(t, "wild", everything)
	ts.Require()
	if rate > 0 {
		ts.limitWild(fmt.Sprintf(`{"rate":%d}`, rate))
	}
	return ts, wild
}

func (ts *testServer) limitWild(change string) {
	ts.Post("/v1/tokens/wild/limit", change, ts.Operator()).Check(ts.t, 200)
}

func (ts *testServer) pauseWild(paused bool) { ts.limitWild(fmt.Sprintf(`{"paused":%t}`, paused)) }

func (ts *testServer) clientOf(token string) *client.Client {
	c, err := client.New(client.Config{
		Nodes: []string{ts.URL}, Fixed: true, Token: strings.TrimPrefix(token, "Authorization: Bearer "), Transport: ts.HTTP1.Transport, Streaming: ts.HTTP2.Transport,
	})
	if err != nil {
		ts.t.Fatal(err)
	}
	ts.t.Cleanup(c.Close)
	return c
}

// totals returns the usage totals that are visible to a token.
func (ts *testServer) totals(token string) map[string]api.TokenUsage {
	ts.t.Helper()
	var u api.Usage
	if a := ts.Get("/v1/usage?during=0s", token); a.Status != 200 || json.Unmarshal([]byte(a.Body), &u) != nil {
		ts.t.Fatalf("usage: %d %s", a.Status, a.Body)
	}
	byName := map[string]api.TokenUsage{}
	for _, t := range u.Tokens {
		byName[t.Name] = t
	}
	return byName
}

func withMetrics(o *httpapi.Options) {
	o.Registerer = prometheus.NewRegistry()
	o.Metrics = promhttp.HandlerFor(o.Registerer, promhttp.HandlerOpts{})
}

func batchOf(n int) string { return "[" + strings.Repeat(`{"type":"T"},`, n-1) + `{"type":"T"}]` }

func TestLimit_Requests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ts, wild := limitedServer(t, apitest.NewNode(), 10)
		other := ts.Token(t, "other", everything)
		ts.Post("/v1/streams/a/events", batchOf(50), wild).Check(t, 201) // one batch may exceed the rate limit
		before := ts.Store.Count()
		a := ts.Post("/v1/streams/a/events", batchOf(1), wild)
		a.Check(t, 429, "urn:cairn:error:rate-limited", `"retry_after":4`)
		a.CheckHeader(t, "Retry-After", "4")
		ts.Get("/v1/streams/a/events", wild).Check(t, 429)
		if ts.Store.Count() != before {
			t.Error("a refused append was written")
		}
		ts.Post("/v1/streams/a/events", batchOf(50), other).Check(t, 201)
		time.Sleep(4*time.Second + time.Millisecond)
		ts.Post("/v1/streams/a/events", batchOf(1), wild).Check(t, 201)

		time.Sleep(time.Minute)
		ts.Post("/v1/streams/large/events", `{"type":"T","data":"`+strings.Repeat("x", 500<<10)+`"}`, other).Check(t, 201)
		ts.Get("/v1/streams/large/events", wild).Check(t, 200)
		ts.Get("/v1/whoami", wild).Check(t, 429)

		time.Sleep(time.Minute)
		ts.pauseWild(true)
		ts.Get("/v1/whoami", wild).Check(t, 429, "is paused")
		ts.pauseWild(false)
		ts.Get("/v1/whoami", wild).Check(t, 200)
	})
}

// Checking invariants (guards) blocks all other appends, so its cost counts against the token's rate limit, even if the append is
// rejected.
func TestLimit_Guards(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ts, wild := limitedServer(t, apitest.NewNode(), 10)
		const pairs = `{"when":{"*":"{}"},"guards":{"*":[{"rule":"event.data.map(a, event.data.map(b, a * b).sum()).sum() > 0"}]}}`
		ts.Do("PUT", "/v1/projections/pairs", pairs, apitest.IsJSON, ts.Operator()).Check(t, 202, `"state":"live"`)
		list := func(number string, n int) string {
			return `{"type":"T","data":[` + strings.Repeat(number+",", n-1) + number + `]}`
		}
		for range 9 {
			ts.Post("/v1/streams/a/events", list("1", 3), wild).Check(t, 201)
		}
		for number, status := range map[string]int{"1": 201, "0": 409} {
			time.Sleep(time.Hour)
			ts.Post("/v1/streams/a/events", list(number, 100), wild).Check(t, status)
			ts.Get("/v1/whoami", wild).Check(t, 429)
		}
	})
}

// Delayed responses slow down a client that ignores Retry-After.
func TestLimit_RejectionsAreDelayed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ts, wild := limitedServer(t, apitest.NewNode(), 0)
		ts.pauseWild(true)
		for begun, n := time.Now(), 0; time.Since(begun) < 5*time.Second; n++ {
			if ts.Get("/v1/whoami", wild).Check(t, 429); n > 100 {
				t.Fatalf("%d refusals in %s", n, time.Since(begun))
			}
		}
	})
}

// Throttled callers on a shared connection keep waiting beyond their normal retry period. Each append is written once.
func TestLimit_SharedConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ts, wild := limitedServer(t, apitest.NewNode(), 0, withMetrics)
		c, before := ts.clientOf(wild), ts.Store.Count()
		appendAll := func() {
			var callers sync.WaitGroup
			for i := range 8 {
				callers.Go(func() {
					for range 10 {
						if _, err := c.Append(t.Context(), fmt.Sprint("s-", i), []event.Event{{Type: "T"}}); err != nil {
							t.Error(err)
						}
					}
				})
			}
			callers.Wait()
		}
		appendAll()
		synctest.Wait()
		ts.Get("/metrics", ts.Operator()).Check(t, 200, "cairn_http_append_streams 1")
		ts.limitWild(`{"rate":2}`)
		begun := time.Now()
		appendAll()
		if took, n := time.Since(begun), ts.Store.Count()-before-1; n != 160 || took < 38*time.Second {
			t.Errorf("%d events, the last 80 in %s", n, took)
		}
		ts.pauseWild(true)
		time.AfterFunc(time.Minute, func() { ts.pauseWild(false) })
		if _, err := c.Append(t.Context(), "s-0", []event.Event{{Type: "T"}}); err != nil {
			t.Errorf("through a pause: %v", err)
		}
	})
}

// NDJSON appends stay in order under a rate limit, even if one exceeds the limit by itself or the token is paused meanwhile.
func TestLimit_LinesInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ts, wild := limitedServer(t, apitest.NewNode(), 5)
		lines := func(yield func(event.Append) bool) {
			for i := range 60 {
				events := []event.Event{{Stream: fmt.Sprint("s-", i%3), Type: "T"}}
				if i == 20 {
					events = slices.Repeat(events, 300)
				}
				if !yield(event.Append{Events: events}) {
					return
				}
			}
		}
		begun, last := time.Now(), uint64(0)
		for out, err := range ts.clientOf(wild).AppendStream(t.Context(), lines, client.PipelineOptions{InOrder: true}) {
			if err != nil || out.Err != nil || out.Result.First <= last || out.Result.Duplicate {
				t.Fatalf("after position %d: %+v, %v", last, out, err)
			}
			if last = out.Result.Last; out.Line == 40 {
				ts.pauseWild(true)
				time.AfterFunc(time.Minute, func() { ts.pauseWild(false) })
			}
		}
		if got, took := ts.totals(ts.Operator())["wild"].Total, time.Since(begun); got.Appended != 359 || got.Limited == 0 || took < 2*time.Minute {
			t.Errorf("%+v in %s", got, took)
		}
	})
}

func TestLimit_Subscription(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ts, wild := limitedServer(t, apitest.NewNode(), 2)
		add := func(n int) {
			for range n {
				ts.Store.AddEvents(event.Event{Stream: "a", Type: "T", Data: []byte(`"` + strings.Repeat("x", 16<<10) + `"`)})
			}
		}
		add(20)
		var got atomic.Uint64
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go func() {
			o := client.FollowOptions{Filter: event.Filter{Stream: "a"}, Interrupted: func(err error) { t.Errorf("interrupted: %v", err) }}
			for e, err := range ts.clientOf(wild).Follow(ctx, o) {
				if err == nil && e.Version != got.Add(1) {
					t.Errorf("got version %d, want %d", e.Version, got.Load())
				}
			}
		}()
		expect := func(after time.Duration, least, most uint64) uint64 {
			t.Helper()
			time.Sleep(after)
			if synctest.Wait(); got.Load() < least || got.Load() > most {
				t.Fatalf("%d events have come, want %d to %d", got.Load(), least, most)
			}
			return got.Load()
		}
		n := expect(3*time.Second, 3, 8)
		ts.pauseWild(true) // pause the token while the subscription catches up
		expect(time.Minute, n, n)
		ts.pauseWild(false)
		expect(time.Minute, 20, 20)
		ts.pauseWild(true) // pause the token after it has caught up
		add(3)
		expect(time.Minute, 20, 20)
		if open := ts.totals(ts.Operator())["wild"]; open.Subscriptions != 1 || !open.Paused || open.Total.Read != 20 {
			t.Errorf("got %+v", open)
		}
		ts.pauseWild(false)
		expect(time.Minute, 23, 23)
	})
}

// The rate limit also throttles a single request that reads the whole log.
func TestLimit_LongRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ts, wild := limitedServer(t, apitest.NewNode(), 10)
		for range 30 {
			ts.Store.AddEvents(event.Event{Stream: "a", Type: "T", Data: []byte(`"` + strings.Repeat("x", 100<<10) + `"`)})
		}
		begun := time.Now()
		a := ts.Get("/v1/streams/a/events", wild, "Accept: application/x-ndjson")
		if n, took := strings.Count(a.Body, `"type":"T"`), time.Since(begun); n != 30 || took < 10*time.Second {
			t.Errorf("%d events in %s", n, took)
		}
	})
}

func TestUsage_Visibility(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ts, wild := limitedServer(t, apitest.NewNode(), 0, withMetrics)
		team, watcher := ts.Token(t, "team", everything), ts.Token(t, "watcher", event.Rights{Metrics: true})
		sent := len(ts.Post("/v1/streams/a/events", batchOf(3), wild).Body) + len(ts.Get("/v1/streams/a/events", wild).Body)
		lines := apitest.One("a") + "\n{}\n"
		sent += len(ts.Do("POST", "/v1/append?on_error=continue", lines, apitest.IsLines, wild).Body) + len(ts.Get("/v1/streams/none/events/1", wild).Body)
		want := api.Used{Requests: 6, Appended: 4, Read: 3, Received: float64(len(batchOf(3) + lines)), Sent: float64(sent), Refused: 2}
		if got := ts.totals(watcher)["wild"].Total; got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
		if got := ts.totals(team); len(got) != 1 || got["team"].Total.Requests != 1 {
			t.Errorf("a team sees %+v", got)
		}
		ts.Get("/metrics", watcher).Check(t, 200, `cairn_token_appended_events_total{token="wild"} 4`, "cairn_http_requests_total")
		if a := ts.Get("/metrics", team); strings.Contains(a.Body, "wild") || !strings.Contains(a.Body, "cairn_http_requests_total") {
			t.Errorf("a team gets these metrics: %s", a.Body)
		}
		time.AfterFunc(time.Second, func() { ts.Post("/v1/streams/a/events", batchOf(100), team) })
		if u, err := ts.clientOf(watcher).Usage(t.Context(), 4*time.Second); err != nil || u.Tokens[0].Name != "team" || u.Tokens[0].PerSecond.Appended != 25 {
			t.Errorf("got %+v, %v", u, err)
		}
	})
}

// loggedLines collects the lines of a log.
type loggedLines struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *loggedLines) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(b)
}

// take returns the lines since the last call.
func (l *loggedLines) take() string {
	synctest.Wait()
	l.mu.Lock()
	defer l.mu.Unlock()
	all, _ := io.ReadAll(&l.b)
	return string(all)
}

// slowCluster takes a second for each append and each read.
type slowCluster struct{ *apitest.Node }

func (c slowCluster) Propose(ctx context.Context, a *event.Append) (event.Outcome, error) {
	time.Sleep(time.Second)
	return c.Node.Propose(ctx, a)
}

func (c slowCluster) ReadIndex(ctx context.Context) error {
	time.Sleep(time.Second)
	return c.Node.ReadIndex(ctx)
}

func TestLog_SlowRequestsAndAudit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		logged, level, store := new(loggedLines), new(slog.LevelVar), apitest.NewNode()
		ts, wild := limitedServer(t, store, 0, func(o *httpapi.Options) {
			o.Logger, o.Cluster = slog.New(slog.NewTextHandler(logged, &slog.HandlerOptions{Level: level})), slowCluster{store}
		})
		expect := func(part string) {
			t.Helper()
			if got := logged.take(); !strings.Contains(got, part) || part == "" && got != "" || strings.Contains(got, "private") {
				t.Errorf("got %q, want %q", got, part)
			}
		}
		ts.Post("/v1/streams/private/events", `{"type":"T","data":"private"}`, wild).Check(t, 201)
		expect(`msg="slow request" token=wild route="POST /v1/streams/{stream}/events" took=1s status=201 receiving=0s confirming=0s deciding=1s working=0s`)
		ts.Get("/v1/streams/private/events", wild).Check(t, 200)
		expect("confirming=1s deciding=0s")
		ts.Do("POST", "/v1/append", apitest.One("private"), apitest.IsLines, wild).Check(t, 200)
		expect(`route="POST /v1/append" took=1s lines=1 deciding=1s`)

		time.AfterFunc(3*time.Second, func() { store.AddEvents(event.Event{Stream: "a", Type: "T"}) })
		ts.Get(fmt.Sprint("/v1/events?consistency=local&min_position=", store.Last()+1), wild).Check(t, 200)
		ts.Get("/v1/usage", wild).Check(t, 200)
		expect("")

		var many sync.WaitGroup
		for range 50 {
			many.Go(func() { ts.Get("/v1/events", wild) })
		}
		many.Wait()
		time.Sleep(time.Minute)
		ts.Get("/v1/events", wild)
		text := logged.take()
		lines, leftOut := strings.Count(text, "\n"), 0
		for _, count := range strings.Split(text, "left_out=")[1:] { // any log line may report a count of suppressed lines
			n, _ := strconv.Atoi(strings.Fields(count)[0])
			leftOut += n
		}
		if lines < 2 || lines > 11 || lines+leftOut != 51 {
			t.Errorf("%d lines for 51 slow requests, and %d left out:\n%s", lines, leftOut, text)
		}

		level.Set(slog.LevelError) // audit records are logged at every level
		ann := ts.Token(t, "ann", event.Rights{Admin: true})
		for _, act := range [][3]string{
			{http.MethodPost, "/v1/cluster/transfer", `{}`}, {http.MethodPost, "/v1/cluster/upgrade", `{"hold":true}`}, {http.MethodPut, "/v1/cluster/size", `{"size":5}`},
			{http.MethodDelete, "/v1/cluster/members/node-2", ""}, {http.MethodPost, "/v1/snapshots", `{}`}, {http.MethodPost, "/v1/backups", `{}`}, {http.MethodGet, "/debug/pprof/goroutine", ""},
			{http.MethodGet, "/debug/settings", ""},
		} {
			ts.Do(act[0], act[1], act[2], apitest.IsJSON, ann)
			expect(`" token=ann client=`)
		}
	})
}
