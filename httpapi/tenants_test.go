package httpapi_test

import (
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"cairn/client"
	"cairn/event"
	"cairn/feature/rows"
	"cairn/httpapi/apitest"
)

// A pattern in place of a name gets a warning or is rejected, until an event literally has that name.
func TestNames_Patterns(t *testing.T) {
	ts := apitest.ServeProjections(t)
	conditional := func(condition string) string {
		return `{"events":[{"stream":"a.b-1","type":"T"}],"conditions":[` + condition + `]}`
	}
	requests := [][3]string{
		{"GET", "/v1/events?stream_prefix=a.*"},
		{"GET", "/v1/events?category=a.*"},
		{"GET", "/v1/events?type=T*"},
		{"GET", "/v1/events?tag=t:*"},
		{"GET", "/v1/counts?stream_prefix=a.*"},
		{"GET", "/v1/streams?prefix=a.*"},
		{"GET", "/v1/names?kind=category&prefix=a.*"},
		{"GET", "/v1/projections/counts/rows?prefix=a.*"},
		{"GET", "/v1/projections/counts/changes?prefix=a.*"},
		{"POST", "/v1/projections/try?timeout=10s&prefix=a.*", `{}`},
		{"POST", "/v1/query", `{"query":{"streams":["a.b-1","a.*"]}}`},
		{"POST", "/v1/query", `{"query":{"stream_prefix":"a.*"}}`},
		{"POST", "/v1/append", conditional(`{"query":{"streams":["a.*"],"items":[{"types":["U"]}]}}`)},
		{"POST", "/v1/append", conditional(`{"query":{"items":[{"types":["U"],"tags":["t:*"]}]}}`)},
		{"POST", "/v1/erasures?dry_run=true", `{"stream":"a.*"}`},
		{"PUT", "/v1/expiry/a.*?dry_run=true", `{"after":"1d"}`},
	}
	more := [][3]string{
		{"GET", "/v1/events?category=*.b"},
		{"GET", "/v1/refusals?stream=b.*"},
		{"GET", "/v1/projections/counts/rows?prefix=acme*"},
		{"GET", "/v1/events?tag=user:ann*"},
		{"POST", "/v1/query", `{"query":{"streams":["acme*"]}}`},
		{"POST", "/v1/append", conditional(`{"stream":"acme*","version":0}`)},
	}
	for _, r := range slices.Concat(requests, more) {
		a := ts.Do(r[0], r[1], r[2], apitest.IsJSON)
		if warning := a.Header.Get("Cairn-Warning"); a.Status >= 300 || !strings.Contains(warning, "is not a pattern") {
			t.Errorf("%v: got %d %s and the warning %q, want a success with a warning", r, a.Status, a.Body, warning)
		}
	}
	rejected := [][3]string{
		{"POST", "/v1/append", conditional(`{"query":{"stream_prefix":"a.*","items":[{"types":["U"]}]}}`)},
		{"POST", "/v1/erasures?dry_run=true", `{"stream_prefix":"a.*"}`},
		{"DELETE", "/v1/streams?dry_run=true&prefix=a.*"},
	}
	for _, r := range rejected {
		ts.Do(r[0], r[1], r[2], apitest.IsJSON).CheckProblem(t, 400, "invalid-request", "is not a pattern")
	}
	if a := ts.Get("/v1/streams/a.*/events"); a.Status != 404 || a.Header.Get("Cairn-Warning") == "" {
		t.Errorf("got %d and the headers %v, want 404 with a warning", a.Status, a.Header)
	}
	ts.Do("POST", "/v1/streams/a.*/events", `{"type":"T*","tags":["t:*"]}`, apitest.IsJSON, "If-None-Match: *").Check(t, 201)
	for _, r := range slices.Concat(requests, rejected) {
		if a := ts.Do(r[0], r[1], r[2], apitest.IsJSON); a.Status >= 300 || a.Header.Get("Cairn-Warning") != "" {
			t.Errorf("%v: got %d %s, want the literal name to be accepted without a warning", r, a.Status, a.Body)
		}
	}
}

func TestNames_PatternsInLines(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	for _, c := range []struct {
		members string
		status  int
		warns   bool
	}{
		{`"conditions":[{"stream":"acme*","version":0}]`, 201, true},
		{`"conditions":[{"stream":"acme*","version":1}]`, 409, true},
		{`"request":7,"conditions":[{"query":{"items":[{"tags":["t:*"]}]}}]`, 201, true},
		{`"conditions":[{"stream":"acme","version":0}]`, 201, false},
	} {
		line := `{"events":[{"stream":"a-1","type":"T"}],` + c.members + "}\n"
		body := ts.Do("POST", "/v1/append?on_error=continue", line, apitest.IsLines).Body
		var got struct {
			Status  int    `json:"status"`
			Warning string `json:"warning"`
		}
		err := json.Unmarshal([]byte(body), &got)
		if err != nil || got.Status != c.status || strings.Contains(got.Warning, "is not a pattern") != c.warns {
			t.Errorf("%s: got %s, %v; want status %d, with a warning = %t", c.members, body, err, c.status, c.warns)
		}
	}
}

// Nothing that release 0.7 cannot read is stored before the cluster version rises.
func TestTenants_NeedClusterVersion(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNodeAt(event.ClusterVersionTenants-1))
	const conditional = `"events":[{"stream":"a.b","type":"T"}],"conditions":[{"query":{"stream_prefix":"a."}}]`
	for _, r := range [][2]string{
		{"/v1/append", `{` + conditional + `}`},
		{"/v1/append", `{"in":"1h",` + conditional + `}`},
		{"/v1/append", `{"events":[{"stream":"c","type":"T"}],"timers":[{"in":"1h",` + conditional + `}]}`},
		{"/v1/erasures", `{"stream_prefix":"a.","reason":"test"}`},
		{"/v1/tokens", `{"name":"a","projections":["p:a.*"]}`},
	} {
		a := ts.Do("POST", r[0], r[1], apitest.IsJSON, ts.Operator())
		if a.Status/100 != 4 || !strings.Contains(a.Body, "cluster version 10") {
			t.Errorf("%v: got %d %s, want a rejection that names the version", r, a.Status, a.Body)
		}
	}
}

func TestTenants_RowPermissions(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	for _, right := range []string{"p:", "p:*", "p:a.", "p:a*b*", ":a*", "p*:a*"} {
		ts.Do("POST", "/v1/tokens", `{"name":"t","projections":["`+right+`"]}`, apitest.IsJSON, ts.Operator()).Check(t, 400, "projections[0]")
	}
	ts.Require()
	token := ts.Token(t, "a", event.Rights{Projections: []string{"p:a.*"}, Delete: []string{"a.*"}})
	for _, path := range []string{"p/rows", "p/rows?prefix=a", "p/rows/b.1", "p/rows/b.1/history", "p/changes", "q", "q/rows?prefix=a."} {
		ts.Get("/v1/projections/"+path, token).Check(t, 403)
	}
	ts.Get("/v1/projections/p/rows?prefix=a.&prefix=b.", token).Check(t, 400)
	ts.Do("DELETE", "/v1/streams?prefix=a", "", token).Check(t, 403)
	for _, query := range []string{"", "?prefix=", "?prefix=$"} {
		ts.Do("DELETE", "/v1/streams"+query, "", ts.Operator()).Check(t, 400)
	}
}

// Counts and deletions cover more rows and streams than they handle at a time.
func TestTenants_Large(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	ts.Do("PUT", "/v1/projections/p", `{"indexes":{"title":["title"]},"guards":{"*":[{"rule":"true"}]}}`, apitest.IsJSON).Check(t, 202)
	ts.Store.Enforce()
	add := func(format string, n int, title string) (last uint64) {
		var events []event.Event
		for i := range n {
			events = append(events, event.Event{Stream: fmt.Sprintf(format, i), Type: "T", Data: []byte(`{"title":"` + title + `"}`)})
		}
		for some := range slices.Chunk(events, 500) {
			last = ts.Store.AddEvents(some...)
		}
		return last
	}
	add("b.t-%d", rows.MaxCount-1000, "Uber")
	last := add("a.t-%d", 1100, "Übersetze die Straße")
	search := "&where=nocase(state.title).contains(nocase(params.q))&params=" + url.QueryEscape(`{"q":"üBERSETZE DIE STRASSE"}`)
	for query, want := range map[string]string{
		"":                         `"count":10000,"count_capped":true}`,
		"&index=title":             `"count":10000,"count_capped":true}`,
		"&index=title&prefix=a.":   `"count":1100}`,
		"&prefix=a.&after=a.t-998": `"count":1100}`,
		"&prefix=a.t-99" + search:  `"count":11}`,
		"&prefix=b.t-99" + search:  `"count":0}`,
		fmt.Sprint("&prefix=a.&at_position=", last-100): `"count":1000}`,
	} {
		begun := time.Now()
		a := ts.Get("/v1/projections/p/rows?count=true&limit=2" + query)
		timedOut := time.Since(begun) >= time.Second && strings.Contains(a.Body, "count_capped")
		if !strings.Contains(a.Body, want) && !timedOut {
			t.Errorf("%s: got %s, want %s", query, a.Body, want)
		}
	}
	ts.Do("POST", "/v1/erasures?dry_run=true", `{"stream_prefix":"a.t-1"}`, apitest.IsJSON).Check(t, 200, `"events":211`, `"more_removed":true`)

	remove := func(query string) apitest.Answer {
		return ts.Do("DELETE", "/v1/streams?prefix=a."+query, "", "Idempotency-Key: k")
	}
	remove("&dry_run=true").Check(t, 200, `"streams":1100,"events":1100`, `"ending":["p"]`)
	remove("").Check(t, 200, `"streams":1100,"events":1100`)
	add("a.t-%d", 1, "again")
	remove("").Check(t, 200, `"streams":0`)
	ts.Get("/v1/counts?stream_prefix=a.").Check(t, 200, `Z","events":1}`)
	ts.Get("/v1/counts?stream_prefix=b.").Check(t, 200, `Z","events":9000}`)
}

// The Go client decides, counts and subscribes with a tenant's token.
func TestTenants_GoClient(t *testing.T) {
	w := newTenantWorld(t, "other")
	c, err := client.New(client.Config{Nodes: []string{w.URL}, Token: strings.TrimPrefix(w.tokens["acme"], "Authorization: Bearer ")})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	const data = `{"title":"a","n":1}`
	add := func(tenant string) {
		w.send(tenant, tenantRequest{"POST", "/v1/streams/~.task-0/events", `{"type":"Added","data":` + data + `}`}).Check(t, 201)
	}
	var seen []int
	_, err = client.Decide(t.Context(), c, client.Decider[int]{
		Query: event.Query{StreamPrefix: "acme."},
		Fold: func(n *int, _ *event.Event) error {
			*n++
			return nil
		},
		Decide: func(n *int) ([]event.Event, error) {
			seen = append(seen, *n)
			add([]string{"acme", "other"}[min(*n, 1)])
			return []event.Event{{Stream: "acme.task-1", Type: "Added", Data: []byte(data)}}, nil
		},
	})
	if err != nil || !slices.Equal(seen, []int{0, 1}) {
		t.Fatalf("decided on %v events, %v, want a conflict only with the tenant's own event", seen, err)
	}
	if page, err := c.RowsPage(t.Context(), "tasks", client.RowsOptions{Prefix: "acme.", Limit: 1, Count: true}); page.Count != 2 || err != nil {
		t.Errorf("count = %d, %v, want 2", page.Count, err)
	}
	_, err = client.Decide(t.Context(), c, client.Decider[struct{}]{
		Row:    client.RowKey{Projection: "tasks", Key: "acme.task-0"},
		Decide: func(*struct{}) ([]event.Event, error) { return []event.Event{{Type: "Done"}}, nil },
	})
	if err != nil {
		t.Fatal(err)
	}
	for batch, err := range c.FollowRows(t.Context(), "tasks", client.FollowRowsOptions{Prefix: "acme."}) {
		if err != nil || len(batch.Rows) != 1 {
			t.Fatalf("batch = %+v, %v, want only acme.task-1", batch, err)
		}
		if batch.Checkpoint.Position > 0 {
			break
		}
	}
}

func TestTenants_LiveSubscription(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	tail := ts.Follow(ts.HTTP1, "/v1/events?stream_prefix=a.task-", apitest.AsEventStream)
	tail.History()
	for _, stream := range []string{"b.task-1", "a.note-1", "a.task-1.x"} {
		ts.Do("POST", "/v1/append", apitest.One(stream), apitest.IsJSON).Check(t, 201)
	}
	got := ""
	for i := 0; i < 3 && !strings.Contains(got, `"stream"`); i++ { // heartbeats may come first
		got = tail.Message()
	}
	if !strings.Contains(got, `"a.task-1.x"`) {
		t.Errorf("got %s, want the event of a.task-1.x", got)
	}
}
