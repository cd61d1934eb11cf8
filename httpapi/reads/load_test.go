package reads_test

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/event/frames"
	"cairn/fsm/fsmtest"
	"cairn/fsm/streamcache"
	"cairn/httpapi"
	"cairn/httpapi/apitest"
	"cairn/httpapi/memnode"
	"cairn/internal/testutil/sample"
)

// withoutCache reads the same state machine, but not its stream cache.
type withoutCache struct{ apitest.Reads }

func (withoutCache) StreamCache() *streamcache.Cache { return streamcache.New(0) }

// twins are two servers for one node, of which only the first uses the stream cache.
type twins struct {
	*apitest.Server
	uncached *httpapi.Server
}

func serveTwins(t testing.TB, store *apitest.Node) twins {
	w := twins{apitest.Serve(t, store), apitest.NewHandler(t, store, func(o *httpapi.Options) { o.Reads = withoutCache{o.Reads.(apitest.Reads)} })}
	t.Cleanup(func() { _ = w.uncached.Shutdown(context.Background()) })
	return w
}

// compare sends a read to both servers in both formats, as a GET or through POST /v1/reads.
func (w twins) compare(target, token string, asLine bool) {
	w.T.Helper()
	ask := func(s *httpapi.Server, accept string) apitest.Answer {
		r := httptest.NewRequest("GET", w.URL+target, nil)
		if asLine {
			r = httptest.NewRequest("POST", w.URL+"/v1/reads", strings.NewReader(fmt.Sprintf(`{"request":1,"target":%q}`, target)))
			r.Header.Set("Content-Type", "application/x-ndjson")
		}
		if name, value, has := strings.Cut(token, ": "); has {
			r.Header.Set(name, value)
		}
		r.Header.Set("Accept", accept)
		response := httptest.NewRecorder()
		s.ServeHTTP(response, r)
		response.Header().Del("Content-Length") // a large page is chunked only if it is read from the log
		return apitest.Answer{Status: response.Code, Header: response.Header(), Body: response.Body.String()}
	}
	want := ask(w.uncached, "*/*")
	for _, s := range []*httpapi.Server{w.Server.Server, w.uncached} {
		got := ask(s, frames.MediaType)
		if isRedirect := strings.Contains(want.Body, `"status":303`); !isRedirect && framesAsJSON(w.T, got.Body) != want.Body {
			w.T.Fatalf("%s\nbinary: %.1500q\nJSON:   %.1500s", target, got.Body, want.Body)
		}
	}
	if got := ask(w.Server.Server, "*/*"); !reflect.DeepEqual(got, want) {
		w.T.Fatalf("%s\ncached:   %d %v %.1500s\nuncached: %d %v %.1500s", target, got.Status, got.Header, got.Body, want.Status, want.Header, want.Body)
	}
}

// cacheHistory makes random changes to a leader's log. A follower receives them in snapshots.
type cacheHistory struct {
	t                *testing.T
	random           *rand.Rand
	leader, follower twins
	tokens           []string
	created          uint64 // position at which the last token was created
	schemas          int
}

func (h *cacheHistory) stream() string { return fmt.Sprint("/v1/streams/s-", h.random.IntN(4)) }

func (h *cacheHistory) erase(position uint64) apitest.Answer {
	return h.leader.Post("/v1/erasures", fmt.Sprintf(`{"positions":[%d],"reason":"test"}`, position), h.leader.Operator())
}

func (h *cacheHistory) newToken() {
	rights := event.Rights{Append: []string{"*"}, Read: []string{"s-0", "s-1", fmt.Sprint("s-", h.random.IntN(4))}}
	h.tokens = append(h.tokens, h.leader.Token(h.t, fmt.Sprint("app", len(h.tokens)), rights))
	h.created = h.leader.Store.Last()
}

func (h *cacheHistory) change() {
	ts, operator := h.leader, h.leader.Operator()
	switch n := h.random.IntN(40); {
	case n < 26:
		size := []int{1, 1, 1, 1, 1, 1, 300, 40_000}[h.random.IntN(8)]
		one := fmt.Sprintf(`{"type":"T%d","data":{"n":%d,"text":%q}}`, n%2, n, strings.Repeat("x", size))
		ts.Post(h.stream()+"/events", "["+strings.Repeat(one+",", n%3)+one+"]", h.tokens[len(h.tokens)-1]).Check(h.t, 201)
	case n < 30:
		h.erase(1 + h.random.Uint64N(ts.Store.Last())) // rejected for most system events
	case n < 33:
		ts.Do("DELETE", fmt.Sprint(h.stream(), "?before=", 2+h.random.IntN(12)), "", operator)
	case n < 34:
		ts.Do("DELETE", h.stream(), "", operator)
	case n < 35:
		h.schemas++
		body := `{"schema":{},"upcast":"{'n': data.n + 1}","examples":[{"old":{"n":1},"new":{"n":2}}]}`
		ts.Do("PUT", fmt.Sprint("/v1/types/T0/schemas/", h.schemas), body, apitest.IsJSON, operator).Check(h.t, 201)
	case n < 37:
		revoke := fsmtest.SystemCommand(h.t, event.StreamAccess, event.TypeTokenRevoked, event.TokenRevoked{Number: h.created})
		revoke.Append.ByNumber = event.ByOperator
		forget := fsmtest.SystemCommand(h.t, event.StreamErasures, event.TypePayloadsErased, event.PayloadsErased{
			Erasure: event.NewID(), Reason: "test", Positions: []uint64{h.created}, Through: h.created,
		})
		if out, err := ts.Store.Apply(ts.Store.Now(), revoke, forget); err != nil || !out[0].OK() || !out[1].OK() {
			h.t.Fatal(out, err)
		}
		h.newToken()
	case h.follower.Store.Last() < ts.Store.Last():
		if err := ts.Store.Snapshot(h.t.Context()); err != nil {
			h.t.Fatal(err)
		}
		if err := h.follower.Store.Machine.Restore(fsmtest.Send(h.t, ts.Store.Snapshots, h.follower.Store.Snapshots)); err != nil {
			h.t.Fatal(err)
		}
		if got, want := h.follower.Store.Machine.SystemVersions(), ts.Store.Machine.SystemVersions(); got != want {
			h.t.Fatalf("system versions after a snapshot: got %v, want %v", got, want)
		}
	}
}

func (h *cacheHistory) read(w twins) {
	target, token := h.stream()+"/events?timeout=1m", w.Operator()
	for _, option := range []string{
		fmt.Sprint("from=", 1+h.random.IntN(20)), fmt.Sprint("limit=", 1+h.random.IntN(8)), fmt.Sprint("at_position=", 1+h.random.Uint64N(w.Store.Last())),
		cmp.Or([]string{"raw=true", "", "", "preview=5", "order=desc", "type=T1"}[h.random.IntN(6)], fmt.Sprint("schema=T0:", 1+h.random.IntN(h.schemas+1))),
		"consistency=local",
	} {
		if h.random.IntN(3) == 0 {
			target += "&" + option
		}
	}
	if w == h.leader && h.random.IntN(4) == 0 {
		token = h.tokens[max(0, len(h.tokens)-1-h.random.IntN(2))]
	}
	w.compare(target, token, h.random.IntN(3) == 0)
}

func TestLoad_CachedEqualsUncached(t *testing.T) {
	sample.Long(t)
	first := sample.Seed(t)
	for n := range sample.Size(3, 30) {
		seed := first + uint64(n)
		t.Run(fmt.Sprint("seed-", seed), func(t *testing.T) {
			h := &cacheHistory{t: t, random: rand.New(rand.NewPCG(seed, 1)), leader: serveTwins(t, apitest.NewNode())}
			empty, err := memnode.Open(vfs.NewMem())
			if err != nil {
				t.Fatal(err)
			}
			h.follower = serveTwins(t, apitest.Wrap(empty))
			h.leader.Require()
			h.newToken()
			for range 100 {
				h.change()
				for range 6 {
					h.read(h.leader)
				}
				if h.follower.Store.Last() > 0 {
					h.read(h.follower)
				}
			}
			if stats := h.leader.Store.Machine.StreamCache().Stats(); stats.Hits < 50 {
				t.Errorf("the history hardly used the cache: %+v", stats)
			}
		})
	}
}

// The stream cache must not serve old events after a restore, which reuses their positions and versions.
func TestLoad_AfterRestore(t *testing.T) {
	const path, otherLog = "/v1/streams/b/events", "0192f0c1-0000-7000-8000-000000000002"
	before := serveTwins(t, apitest.Filled(60))
	before.compare(path, "", false)
	restored, err := before.Store.Restored(otherLog, 30)
	if err != nil {
		t.Fatal(err)
	}
	after := serveTwins(t, apitest.Wrap(restored))
	after.Store.Parents = restored.Machine.Ancestors()
	for from := range 8 {
		after.Store.AddEvents(event.Event{Stream: "b", Type: "U"})
		after.compare(path, "", false)
		after.compare(fmt.Sprint(path, "?from=", from+1), "Cairn-Log: "+apitest.LogID, false)
	}
}

func TestLoad_EvictsOnlyAffectedStreams(t *testing.T) {
	ts := apitest.Serve(t, apitest.Filled(60))
	ts.Registers(t, "T0", `{"schema":{},"upcast":"{'n': 1}","examples":[{"old":1,"new":{"n":1}}]}`)
	cache := ts.Store.Machine.StreamCache()
	want, _, _ := strings.Cut(ts.Get("/v1/streams/b/events").Body, `,"basis":`)
	size := cache.Stats().Bytes
	ts.Get("/v1/streams/a-0/events")
	ts.Get("/v1/streams/a-1/events")

	ts.Post("/v1/erasures", `{"positions":[7],"reason":"test"}`).Check(t, 202)
	ts.Do("DELETE", "/v1/streams/a-1", "").Check(t, 200)
	ts.Token(t, "new", event.Rights{Read: []string{"*"}})
	ts.Store.AddEvents(event.Event{Stream: "write-only", Type: "T"})
	if got := cache.Stats().Bytes; got != size || size == 0 {
		t.Errorf("the cache has %d bytes, want the %d of the unaffected stream", got, size)
	}
	ts.Store.Fail(apitest.Damaged)
	defer ts.Store.Fail(nil)
	a := ts.Get("/v1/streams/b/events?consistency=local")
	a.Check(t, 200, want)
	a.CheckHeader(t, "Cairn-System-Versions", "1,4,1")
}
