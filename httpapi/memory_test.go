package httpapi_test

import (
	"encoding/json/v2"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/promhttp"

	"cairn/event"
	"cairn/httpapi"
	"cairn/httpapi/apitest"
	"cairn/internal/testutil/sample"
)

const (
	// requestMemory is how much one request may add to the live heap. A request that loads a whole collection of the
	// large store needs at least 40 MiB.
	requestMemory = 32 << 20
	largeItem     = 60 << 10
	largeEvents   = 700 // also the number of rows and of parked events
	largeRecords  = 350 // number of timers, of erasures and of groups with large definitions
)

// largeStore is a server whose collections are each too large for requestMemory.
type largeStore struct {
	*apitest.Server
	admin   string              // Authorization header
	targets map[string][]string // URLs by route, for the routes that need a variable or have expensive options
	report  string              // common JSON fields of a worker's report, for a workflow with all large events pending
}

func serveLargeStore(t *testing.T) *largeStore {
	s := &largeStore{Server: apitest.Serve(t, apitest.NewNode(), func(o *httpapi.Options) { o.Metrics = promhttp.Handler() })}
	s.admin = s.Token(t, "admin", event.Rights{Admin: true})
	put := func(path, body string, status int) { s.Do("PUT", path, body, apitest.IsJSON).Check(t, status) }
	lease := func(group string) []apitest.Delivered {
		var leased struct{ Deliveries []apitest.Delivered }
		a := s.Post("/v1/groups/"+group+"/lease", `{"max":1000}`)
		if err := json.Unmarshal([]byte(a.Body), &leased, json.MatchCaseInsensitiveNames(true)); err != nil || len(leased.Deliveries) == 0 {
			t.Fatalf("no delivery: %d %s", a.Status, a.Body)
		}
		return leased.Deliveries
	}
	data := fmt.Appendf(nil, `{"text":%q}`, strings.Repeat("x", largeItem))
	erasure := s.addRecords(t, data)

	var release struct {
		ID uint64 `json:"id"`
	}
	staged := s.Post("/v1/releases", `{"steps":[{"kind":"schema","name":"Noted","number":1,"definition":{"schema":{"type":"object"}}}]}`)
	if err := json.Unmarshal([]byte(staged.Body), &release); err != nil {
		t.Fatal(err)
	}
	put("/v1/expiry/item", `{"after":"720h"}`, 200)
	put("/v1/expiry/order", `{"after":"720h"}`, 200)
	put("/v1/projections/items", `{"match":{"category":"item"},"init":{},"when":{"Paid":"{'text': event.data.text}"}}`, 202)
	put("/v1/projections/total", `{"match":{"category":"item"},"key":"'all'","init":{},"when":{"Paid":"{'text': event.data.text}"}}`, 202)
	put("/v1/groups/mailer", `{"match":{"category":"item"}}`, 201)
	put("/v1/processes/fulfil", `{"key":"order","begins":"Placed","hears":["Paid"]}`, 204)
	placed := s.Store.Add(event.Event{Stream: "order-1", Type: "Placed", ID: "placed", IDChosen: true, Tags: []string{"order:1"}})
	s.report = fmt.Sprintf(`"begins":"Placed","hears":["Paid"],"worker":"w","position":%d,"fence":%d,"attempt":1`, placed, lease("fulfil")[0].Fence)
	var last uint64
	for i := range largeEvents {
		last = s.Store.Add(event.Event{Stream: fmt.Sprint("item-", i), Type: "Paid", Tags: []string{"order:1"}, Data: data})
	}
	for parked := 0; parked < largeEvents; {
		var results []string
		for _, d := range lease("mailer") {
			results = append(results, fmt.Sprintf(`{"position":%d,"fence":%d,"result":"park","reason":"no address"}`, d.Event.Position, d.Fence))
		}
		s.Post("/v1/groups/mailer/settle", `{"results":[`+strings.Join(results, ",")+`]}`).Check(t, 200)
		parked += len(results)
	}
	s.Post("/v1/processes/fulfil/cancel", `{"process":"order:1","reason":"too slow"}`).Check(t, 200)
	s.Get("/v1/projections/items/rows/item-0?timeout=60s").Check(t, 200)
	s.Get("/v1/projections/total/rows/all?timeout=60s").Check(t, 200)
	s.addGroups(t)
	stateFile, _ := s.StateFile(t)
	s.targets = largeTargets(placed, last, erasure, stateFile)
	s.targets["/v1/releases/{release}"] = []string{fmt.Sprint("/v1/releases/", release.ID)}
	return s
}

// addRecords adds large timers and erasures, and returns the ID of an erasure.
func (s *largeStore) addRecords(t *testing.T, data []byte) (erasure string) {
	names := make([]string, 100)
	for i := range names {
		names[i] = fmt.Sprintf("%0*d", event.MaxStream, i)
	}
	for i := range largeRecords {
		position := s.Store.Add(event.Event{Stream: "person", Type: "Joined"})
		erasure = event.NewID()
		erased := event.PayloadsErased{Erasure: erasure, Reason: "requested", Streams: names, Positions: []uint64{position}, Through: position}
		if o, err := s.Store.ProposeSystem(t.Context(), apitest.Command(t, event.StreamErasures, event.TypePayloadsErased, erased)); err != nil || !o.OK() {
			t.Fatalf("erase: %+v, %v", o, err)
		}
		timer := fmt.Sprintf(`{"in":"1h","events":[{"stream":"later","type":"Due","data":%s}]}`, data)
		s.Post("/v1/append", timer, fmt.Sprint("Idempotency-Key: timer-", i)).Check(t, 202)
	}
	return erasure
}

// addGroups adds consumer groups with large definitions. Half of them match no event, and half match all large events.
func (s *largeStore) addGroups(t *testing.T) {
	var names strings.Builder
	for i := range 240 {
		fmt.Fprintf(&names, `"%0250d",`, i)
	}
	for i := range largeRecords {
		definition := fmt.Sprintf(`{"start":"beginning","match":{%q:[%s"Paid"]}}`, []string{"streams", "types"}[i%2], &names)
		s.Do("PUT", fmt.Sprint("/v1/groups/g", i), definition, apitest.IsJSON).Check(t, 201)
	}
}

// largeTargets returns the most expensive URLs of each route. The large events follow position placed and end at last.
func largeTargets(placed, last uint64, erasure, stateFile string) map[string][]string {
	at := fmt.Sprint(last)
	return map[string][]string{
		"/v1/streams/{stream}/events":               {"/v1/streams/$timers/events", "/v1/streams/$timers/events?order=desc"},
		"/v1/streams/{stream}/events/{version}":     {"/v1/streams/$timers/events/2"},
		"/v1/streams/{stream}/ids/{id}":             {"/v1/streams/order-1/ids/placed"},
		"/v1/streams/{stream}/state":                {"/v1/streams/item-1/state?origins=true"},
		"/v1/events":                                {"/v1/events", "/v1/events?type=Paid&accept=application/x-ndjson", "/v1/events?type=Paid&text=absent", "/v1/events?projection=total&row=all"},
		"/v1/events/{position}":                     {"/v1/events/" + at},
		"/v1/events/{position}/changes":             {"/v1/events/" + at + "/changes"},
		"/v1/events/{position}/decision":            {"/v1/events/" + at + "/decision"},
		"/v1/events/{position}/groups":              {"/v1/events/" + at + "/groups"},
		"/v1/events/{position}/record":              {"/v1/events/" + at + "/record"},
		"/v1/names":                                 {"/v1/names?kind=tag", "/v1/names?kind=category&order=events"},
		"/v1/projections/{name}":                    {"/v1/projections/items"},
		"/v1/projections/{name}/rows":               {"/v1/projections/items/rows", "/v1/projections/items/rows?at_position=" + at},
		"/v1/projections/{name}/rows/{key}":         {"/v1/projections/total/rows/all?origins=true"},
		"/v1/projections/{name}/rows/{key}/history": {"/v1/projections/total/rows/all/history"},
		"/v1/projections/{name}/changes":            {fmt.Sprint("/v1/projections/items/changes?after=", placed)},
		"/v1/groups/{name}":                         {"/v1/groups/mailer", "/v1/groups/fulfil"},
		"/v1/groups/{name}/delayed":                 {"/v1/groups/mailer/delayed"},
		"/v1/groups/{name}/parked":                  {"/v1/groups/mailer/parked"},
		"/v1/processes/{name}/cancellations":        {"/v1/processes/fulfil/cancellations"},
		"/v1/processes/{name}/finished":             {"/v1/processes/fulfil/finished"},
		"/v1/types/{type}/schemas/{number}":         {"/v1/types/Noted/schemas/1"},
		"/v1/erasures/{id}":                         {"/v1/erasures/" + erasure},
		"/v1/timers/{id}":                           {"/v1/timers/timer-0%2F0"},
		"/v1/tree/inclusion":                        {"/v1/tree/inclusion?position=" + at},
		"/v1/tree/consistency":                      {"/v1/tree/consistency?from=1&to=" + at},
		"/v1/tree/tile/{level}/{tile}":              {"/v1/tree/tile/0/001", "/v1/tree/tile/entries/001"},
		"/v1/receipts/{position}":                   {"/v1/receipts/" + at},
		"/v1/segments/{name}":                       {"/v1/segments/" + apitest.FirstSegment},
		"/v1/snapshots/{id}/state/{name}":           {stateFile},
		"/clients/{file}":                           {"/clients/cairn-events.tgz"},
		"/debug/pprof/{profile}":                    {"/debug/pprof/goroutine"},
	}
}

// liveHeap returns the bytes that the last garbage collection found in use.
func liveHeap() int64 {
	sample := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(sample)
	return int64(sample[0].Value.Uint64())
}

// peakHeap returns the largest live heap while f runs.
func peakHeap(f func()) (peak int64) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		f()
	}()
	for tick := time.Tick(time.Millisecond); ; {
		select {
		case <-tick:
			peak = max(peak, liveHeap())
		case <-done:
			return max(peak, liveHeap())
		}
	}
}

func (s *largeStore) send(t *testing.T, method, target, body string, read func(io.Reader) error) {
	req, err := http.NewRequest(method, s.URL+target, strings.NewReader(body))
	if err != nil {
		t.Error(err)
		return
	}
	req.Header.Set("Authorization", strings.TrimPrefix(s.admin, "Authorization: "))
	req.Header.Set("Content-Type", "application/json")
	resp, err := s.HTTP1.Do(req)
	if err != nil {
		t.Error(err)
		return
	}
	defer resp.Body.Close()
	if err := read(resp.Body); err != nil || resp.StatusCode != http.StatusOK {
		t.Errorf("%s %s: status %d, %v; a route that needs parameters must be in largeTargets", method, target, resp.StatusCode, err)
	}
}

// check fails the test unless a request succeeds within requestMemory.
func (s *largeStore) check(t *testing.T, method, target, body string) {
	send := func() {
		s.send(t, method, target, body, func(body io.Reader) error {
			_, err := io.Copy(io.Discard, body)
			return err
		})
	}
	runtime.GC()
	before, begun := liveHeap(), time.Now()
	used := peakHeap(send) - before
	// Background work, such as a savepoint, also uses memory, so only a repeated excess is a failure.
	for again := 0; again < 2 && used > requestMemory; again++ {
		runtime.GC()
		used = peakHeap(send) - before
	}
	t.Logf("%3d MiB, %4d ms: %s %s", max(used, 0)>>20, time.Since(begun).Milliseconds(), method, target)
	if used > requestMemory {
		t.Errorf("%s %s holds %d MiB, more than %d", method, target, used>>20, requestMemory>>20)
	}
}

// checkPages checks that the pages of a list contain each of its items once.
func (s *largeStore) checkPages(t *testing.T, first, member string, want int, wantPages bool) {
	seen, total, pages := map[string]bool{}, 0, 0
	for target := first; target != ""; pages++ {
		var page struct {
			Erasures, Timers, Tokens, Groups, Rules []struct{ ID, Name, Category string }
			Next                                    string
		}
		s.send(t, "GET", target, "", func(body io.Reader) error {
			return json.UnmarshalRead(body, &page, json.MatchCaseInsensitiveNames(true))
		})
		for _, item := range slices.Concat(page.Erasures, page.Timers, page.Tokens, page.Groups, page.Rules) {
			seen[item.ID+item.Name+item.Category], total = true, total+1
		}
		target = page.Next
	}
	if len(seen) != want || total != want || pages > 1 != wantPages {
		t.Errorf("%s: %d pages with %d %s, %d distinct; want %d", first, pages, total, member, len(seen), want)
	}
}

// The memory of a reading request must not grow with the store.
func TestMemory_EveryRead(t *testing.T) {
	if raceEnabled {
		t.Skip("the race detector changes memory use")
	}
	sample.Long(t)
	// A concurrent garbage collection counts objects allocated meanwhile as live. Stop-the-world collection avoids that, but can
	// be enabled only at process start.
	const exact = "gcstoptheworld=1"
	if os.Getenv("GODEBUG") != exact {
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.v", "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), "GODEBUG="+exact)
		output, err := child.CombinedOutput()
		if t.Logf("%s", output); err != nil {
			t.Error(err)
		}
		return
	}
	s := serveLargeStore(t)
	s.Token(t, "second", event.Rights{Admin: true})
	s.checkPages(t, "/v1/erasures", "erasures", largeRecords, false)
	s.checkPages(t, "/v1/erasures?limit=100", "erasures", largeRecords, true)
	s.checkPages(t, "/v1/timers?limit=1000", "timers", largeRecords, true)
	s.checkPages(t, "/v1/tokens?limit=1", "tokens", 2, true)
	s.checkPages(t, "/v1/groups?limit=1000", "groups", largeRecords+2, true)
	s.checkPages(t, "/v1/expiry?limit=1", "rules", 2, true)
	runtime.GC()
	const resolution = 8 << 20 // bytes allocated between two collections
	defer debug.SetGCPercent(debug.SetGCPercent(int(max(1, 100*resolution/liveHeap()))))

	for _, route := range s.AllRoutes() {
		if route.Method != http.MethodGet {
			continue
		}
		targets := s.targets[route.Path]
		if targets == nil {
			targets = []string{route.Path}
		}
		most := ""
		for _, p := range route.Params {
			if _, rest, ok := strings.Cut(p.Form, "max="); ok && p.Name == "limit" {
				most += "&limit=" + strings.Fields(rest)[0]
			} else if p.Name == "limit" {
				most += "&limit=10000"
			} else if p.Name == "timeout" {
				most += "&timeout=60s"
			}
		}
		for _, target := range targets {
			if !strings.Contains(target, "?") {
				target += "?"
			}
			s.check(t, route.Method, target+most, "")
		}
	}
	s.check(t, "GET", "/v1/erasures", "")
	s.check(t, "POST", "/v1/query?limit=10000", `{"query":{"items":[{"types":["Paid"]}]}}`)
	s.check(t, "POST", "/v1/processes/fulfil/cancel", `{"process":"order:1","reason":"too slow"}`)
	s.check(t, "POST", "/v1/processes/fulfil/report", `{`+s.report+`,"opens":true}`)
}
