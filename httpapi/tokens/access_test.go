package tokens_test

import (
	"bufio"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"cairn/event"
	"cairn/httpapi"
	"cairn/httpapi/apitest"
)

// Calls each route without a token, with an insufficient token, and with an administrator's token.
func TestAccess_EveryRoute(t *testing.T) {
	ts := apitest.Serve(t, apitest.Filled(20))
	little := ts.Token(t, "little", event.Rights{Read: []string{"zzz"}})
	keeper := ts.Token(t, "keeper", event.Rights{Backup: true})
	copies := []string{"GET /v1/segments", "GET /v1/segments/{name}", "HEAD /v1/segments/{name}", "POST /v1/backups"}
	ts.Require()
	free := []string{"GET /healthz", "HEAD /healthz", "GET /readyz", "HEAD /readyz", "GET /v1/openapi.json", "GET /clients/{file}", "GET /v1/sign-in", "POST /v1/sign-in"}
	open := append([]string{"GET /metrics", "GET /v1/limits", "GET /v1/cluster", "GET /v1/types", "GET /v1/types/{type}/schemas/{number}", "GET /v1/whoami", "GET /v1/refusals", "GET /v1/usage", "GET /v1/attention",
		"GET /v1/tree/head", "GET /v1/tree/inclusion", "GET /v1/tree/consistency", "GET /v1/tree/checkpoint", "GET /v1/tree/tile/{level}/{tile}", "GET /v1/keys", "POST /mcp", "POST /v1/reads"}, free...)
	for _, r := range apitest.Routes {
		key := r.Method + " " + r.Path
		try := func(token string) int {
			body := ""
			if r.Path == "/v1/query" { // its body determines the required permission
				body = `{"query":{}}`
			}
			req, err := http.NewRequest(r.Method, ts.URL+apitest.Concrete(r.Path), strings.NewReader(body))
			if err != nil {
				t.Fatal(err)
			}
			req.Header.Set("Content-Type", "application/json")
			if token != "" {
				req.Header.Set("Authorization", strings.TrimPrefix(token, "Authorization: "))
			}
			resp, err := ts.HTTP1.Do(req)
			if err != nil {
				t.Fatal(err)
			}
			_ = resp.Body.Close()
			return resp.StatusCode
		}
		if got := try(""); (got == 401) == slices.Contains(free, key) {
			t.Errorf("%s without a token: %d", key, got)
		}
		if got := try(little); (got == 403) == slices.Contains(open, key) || got == 401 {
			t.Errorf("%s with a token for something else: %d", key, got)
		}
		if got := try(keeper); (got == 403) == (slices.Contains(open, key) || slices.Contains(copies, key)) || got == 401 {
			t.Errorf("%s with a token for backups: %d", key, got)
		}
		if got := try(ts.Operator()); got == 401 || got == 403 {
			t.Errorf("%s as the operator: %d", key, got)
		}
	}
}

// The backup permission cannot be granted while the cluster may contain nodes that do not know it.
func TestToken_BackupNeedsVersion(t *testing.T) {
	for version, want := range map[uint32]int{event.ClusterVersionBackup - 1: 400, event.ClusterVersionBackup: 201} {
		ts := apitest.Serve(t, apitest.NewNodeAt(version))
		a := ts.Post("/v1/tokens", `{"name":"keeper","backup":true}`, ts.Operator())
		if a.Status != want {
			t.Errorf("cluster version %d: %d %s", version, a.Status, a.Body)
		}
	}
}

func TestAccess_Streams(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	for _, stream := range []string{"order-1", "invoice-1", "order", "secret-1"} {
		ts.Store.AddEvents(event.Event{Stream: stream, Type: "T", Tags: []string{"x"}}) // positions 2 to 5
	}
	billing := ts.Token(t, "billing", event.Rights{Append: []string{"invoice-*"}, Read: []string{"order-*"}, Projections: []string{"totals"}})
	reader := ts.Token(t, "reader", event.Rights{Read: []string{"*"}})
	robot := ts.Token(t, "robot", event.Rights{Projections: []string{"*"}, Work: []string{"*"}})
	ts.Require()
	both := func(on string) string {
		return `{"events":[{"stream":"invoice-1","type":"T"},{"stream":"` + on + `","type":"T"}]}`
	}
	given := func(condition string) string {
		return `{"events":[{"stream":"invoice-1","type":"T"}],"conditions":[` + condition + `]}`
	}
	for _, test := range []struct {
		who, verb, path, body string
		status                int
		right                 string
	}{
		{billing, "GET", "/v1/streams/order-1/events", "", 200, ""},
		{billing, "GET", "/v1/streams/order/events", "", 200, ""},
		{billing, "GET", "/v1/streams/order-9/events", "", 404, ""},
		{billing, "GET", "/v1/streams/secret-1/events", "", 403, "read secret-1"},
		{billing, "GET", "/v1/streams/secret-9/events", "", 403, "read secret-9"},
		{billing, "GET", "/v1/streams/invoice-1/events", "", 403, "read invoice-1"},
		{billing, "GET", "/v1/streams/invoice-1/events/1", "", 403, "read invoice-1"},
		{billing, "GET", "/v1/streams/invoice-1/state", "", 403, "read invoice-1"},
		{billing, "HEAD", "/v1/streams/invoice-1", "", 200, ""},
		{billing, "HEAD", "/v1/streams/secret-1", "", 403, ""},
		{billing, "GET", "/v1/events/2", "", 200, ""},
		{billing, "GET", "/v1/events/5", "", 403, "read"},
		{billing, "GET", "/v1/events/2/record", "", 200, ""},
		{billing, "GET", "/v1/events/5/record", "", 403, "read"},
		{billing, "GET", "/v1/receipts/5", "", 403, "read"},
		{billing, "GET", "/v1/tree/tile/0/000.p/4", "", 200, ""},
		{billing, "GET", "/v1/tree/tile/entries/000.p/4", "", 403, "admin"},
		{billing, "GET", "/v1/events/1", "", 200, ""},
		{billing, "GET", "/v1/events/6", "", 403, "read"}, // an event in $access
		{billing, "GET", "/v1/events", "", 403, "read *"},
		{billing, "GET", "/v1/events?correlation_id=a", "", 403, "read *"},
		{billing, "GET", "/v1/events?category=order", "", 200, ""},
		{billing, "GET", "/v1/events?category=invoice", "", 403, "read invoice-*"},
		{billing, "GET", "/v1/events?stream_prefix=order-&type=T", "", 200, ""},
		{billing, "GET", "/v1/events?stream_prefix=o", "", 403, "read o*"},
		{billing, "GET", "/v1/events?stream_prefix=%24", "", 403, "read $*"},
		{billing, "GET", "/v1/streams?prefix=order-", "", 200, ""},
		{billing, "GET", "/v1/streams", "", 403, "read *"},
		{billing, "POST", "/v1/query", `{"query":{}}`, 403, "read *"},
		{billing, "GET", "/v1/projections/totals/rows", "", 404, ""},
		{billing, "GET", "/v1/projections/others/rows", "", 403, "projection others"},
		{billing, "POST", "/v1/streams/invoice-1/events", `{"type":"T"}`, 201, ""},
		{billing, "POST", "/v1/streams/order-1/events", `{"type":"T"}`, 403, "append order-1"},
		{billing, "POST", "/v1/append", both("invoice-2"), 201, ""},
		{billing, "POST", "/v1/append", both("order-1"), 403, "append order-1"},
		{billing, "POST", "/v1/append", given(`{"stream":"invoice-9","exists":false}`), 201, ""},
		{billing, "POST", "/v1/append", given(`{"stream":"order-1","version":1}`), 201, ""},
		{billing, "POST", "/v1/append", given(`{"stream":"secret-1","version":7}`), 403, "read secret-1"},
		{billing, "POST", "/v1/append", given(`{"query":{"items":[{"tags":["x"]}]}}`), 403, "condition"},
		{billing, "GET", "/v1/projections", "", 403, "read *"},
		{billing, "GET", "/v1/groups", "", 403, "read *"},
		{robot, "GET", "/v1/projections", "", 200, ""},
		{robot, "GET", "/v1/groups", "", 200, ""},
		{robot, "GET", "/v1/events", "", 403, "read *"},
		{reader, "GET", "/v1/streams/secret-1/events", "", 200, ""},
		{reader, "GET", "/v1/streams/$access/events", "", 403, "read $access"},
		{billing, "GET", "/v1/streams/$log/events?consistency=local&limit=10000", "", 200, ""}, // Go clients of release 0.2 send this after a restore
		{reader, "GET", "/v1/events/6", "", 403, "read"},
		{reader, "GET", "/v1/projections/others/rows", "", 404, ""},
		{reader, "POST", "/v1/streams/a/events", `{"type":"T"}`, 403, "append a"},
		{reader, "POST", "/v1/append", both("a"), 403, "append"},
	} {
		a := ts.Do(test.verb, test.path, test.body, test.who, apitest.IsJSON)
		if a.Status != test.status || test.right != "" && !strings.Contains(a.Body, `"right":"`+test.right+`"`) {
			t.Errorf("%s %s %s: %d %s, want %d, right %q", test.verb, test.path, test.body, a.Status, a.Body, test.status, test.right)
		}
	}
	for _, test := range []struct{ who, path string }{{reader, "/v1/events"}, {reader, "/v1/events?from_time=2000-01-01T00:00:00Z"}} {
		if a := ts.Get(test.path, test.who); a.Status != 200 || strings.Contains(a.Body, `"$`) || !strings.Contains(a.Body, "secret-1") {
			t.Errorf("%s has events of the store's own streams: %d %s", test.path, a.Status, a.Body)
		}
	}
	ts.Get("/v1/events", billing).Check(t, 403, "choose a category")
	ts.Get("/v1/events", ts.Operator()).Check(t, 200, `"$access"`)
	ts.Get("/v1/streams/invoice-1/events", ts.Operator()).Check(t, 200, `"by":"billing"`)
}

// If the caller may not read the matching events, a query condition reveals only whether it failed.
func TestAccess_BlindCondition(t *testing.T) {
	ts := apitest.Serve(t, apitest.Filled(5))
	blind := ts.Token(t, "blind", event.Rights{Append: []string{"a"}, Condition: true})
	seeing := ts.Token(t, "seeing", event.Rights{Append: []string{"a"}, Read: []string{"*"}})
	ts.Require()
	body := `{"events":[{"stream":"a","type":"T"}],"conditions":[{"query":{}}]}`
	a := ts.Post("/v1/append", body, blind)
	a.Check(t, 409, "condition-failed")
	if strings.Contains(a.Body, "conflicting") || strings.Contains(a.Body, "position") {
		t.Errorf("it says more than no: %s", a.Body)
	}
	ts.Post("/v1/append", body, seeing).Check(t, 409, "conflicting_position", "conflicting_type")
	lines := ts.Do("POST", "/v1/append", body+"\n", blind, apitest.IsLines)
	if lines.Check(t, 200, "condition-failed"); strings.Contains(lines.Body, "conflicting") {
		t.Errorf("it says more than no: %s", lines.Body)
	}
}

// Any writer may make an append conditional on no erasure having happened since its read. Failures of this condition are omitted
// from the list of rejections, because clients simply reread and retry.
func TestAccess_ErasuresAsCondition(t *testing.T) {
	ts := apitest.Serve(t, apitest.Filled(5))
	agent := ts.Token(t, "agent", event.Rights{Append: []string{"a"}})
	ts.Require()
	body := func(stream, version string) string {
		return `{"events":[{"stream":"a","type":"T"}],"conditions":[{"stream":"` + stream + `","version":` + version + `}]}`
	}
	for _, stream := range []string{"$erasures", "$types", "$deletions"} {
		ts.Post("/v1/append", body(stream, "1"), agent).Check(t, 409, `"stream":"`+stream+`"`, `"actual":0`)
		ts.Post("/v1/append", body(stream, "0"), agent).Check(t, 201)
	}
	ts.Post("/v1/append", body("$access", "0"), agent).Check(t, 403)
	ts.Get("/v1/refusals", agent).Check(t, 200, `"refusals":[]`)
}

// Each append of an NDJSON request is authorized separately, even if several are proposed together.
func TestAccess_Lines(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	mine := ts.Token(t, "mine", event.Rights{Append: []string{"a"}})
	ts.Require()
	for _, query := range []string{"?on_error=continue", "?on_error=continue&ordered=true"} {
		for _, request := range []string{"", `"request":1,`} {
			body := ""
			for _, stream := range []string{"a", "b", "a", "$access", "a"} {
				body += `{` + request + `"events":[{"stream":"` + stream + `","type":"T"}]}` + "\n"
			}
			req, err := http.NewRequest("POST", ts.URL+"/v1/append"+query, strings.NewReader(body))
			if err != nil {
				t.Fatal(err)
			}
			req.Header.Set("Content-Type", "application/x-ndjson")
			req.Header.Set("Authorization", strings.TrimPrefix(mine, "Authorization: "))
			resp, err := ts.HTTP2.Do(req)
			if err != nil {
				t.Fatal(err)
			}
			answer, err := io.ReadAll(resp.Body)
			_ = resp.Body.Close()
			if text := string(answer); err != nil || strings.Count(text, `"status":201`) != 3 || !strings.Contains(text, `"right":"append b"`) {
				t.Errorf("%s: %v, %s", query, err, answer)
			}
		}
	}
	for _, e := range ts.Store.All() {
		if e.Stream == "b" || e.Stream == "a" && e.By != "mine" {
			t.Errorf("there is %+v", e)
		}
	}
}

// A client cannot set an event's author.
func TestAccess_ServerSetsAuthor(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	mine := ts.Token(t, "mine", event.Rights{Admin: true})
	post := func(body string, headers ...string) apitest.Answer {
		return ts.Post("/v1/streams/a/events", body, headers...)
	}
	post(`{"type":"T","by":"operator"}`).Check(t, 400, "by")
	post(`{"type":"T"}`, mine).Check(t, 201) // authentication is not required yet
	ts.Do("POST", "/v1/streams/a/events", apitest.CloudEvent("1", `,"cairnby":"operator"`), apitest.IsCloudEvent).Check(t, 201)
	if a := ts.Get("/v1/streams/a/events"); strings.Contains(a.Body, `"by"`) {
		t.Errorf("there is somebody who appended: %s", a.Body)
	}
	ts.Require()
	post(`{"type":"T"}`, mine).Check(t, 201)
	ts.Get("/v1/streams/a/events/3", mine, apitest.AsksOne).Check(t, 200, `"cairnby":"mine"`)
}

func TestAccess_Tokens(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	form := `{"name":"b/1","read":["a-*"],"expires":"2199-01-01T00:00:00Z"}`
	ts.Post("/v1/tokens", form).Check(t, 401, "unauthenticated") // even before authentication is required
	made := ts.Post("/v1/tokens", form, ts.Operator())
	made.Check(t, 201, `"token":"cairn_2_`, `"expires":"2199-01-01T00:00:00Z"`)
	_, rest, _ := strings.Cut(made.Body, `"token":"`)
	token, _, _ := strings.Cut(rest, `"`)
	who := "Authorization: Bearer " + token
	ts.Get("/v1/whoami").Check(t, 200, `"required":false`)
	ts.Get("/v1/whoami", who).Check(t, 200, `"required":false`, `"name":"b/1"`, `"read":["a-*"]`)
	ts.Get("/v1/whoami", who+"a").Check(t, 401, "unauthenticated")
	ts.Require()
	ts.Get("/v1/whoami", who).Check(t, 200, `"required":true`, `"name":"b/1"`)
	ts.Post("/v1/tokens", form, who).Check(t, 403, `"right":"admin"`)
	list := ts.Get("/v1/tokens", ts.Operator())
	if list.Check(t, 200, `"name":"b/1"`); strings.Contains(list.Body, "token\"") || strings.Contains(list.Body, "hash") {
		t.Errorf("the list has secrets: %s", list.Body)
	}
	ts.Do("DELETE", "/v1/tokens/b%2F1", "", ts.Operator()).Check(t, 204)
	ts.Do("DELETE", "/v1/tokens/b%2F1", "", ts.Operator()).Check(t, 404)
	if a := ts.Get("/v1/whoami", who); a.Status != 401 || a.Header.Get("WWW-Authenticate") == "" {
		t.Errorf("a revoked token: %d %s", a.Status, a.Body)
	}
	for _, bad := range []string{`{"name":"x"}`, `{"read":["a"]}`, `{"name":"operator","admin":true}`, `{"name":"x","admin":true,"expires":"2001-01-01T00:00:00Z"}`, `{"name":"x","admin":true,"number":1}`} {
		ts.Post("/v1/tokens", bad, ts.Operator()).Check(t, 400)
	}
	for _, header := range []string{"Authorization: Basic YTpi", "Authorization: ", "Authorization: Bearer", "Authorization: Bearer x"} {
		ts.Get("/v1/whoami", header).Check(t, 401)
	}
}

// A token that was just created works on a node that has not yet applied its creation.
func TestAccess_NewToken(t *testing.T) {
	ts := apitest.Serve(t, apitest.Filled(5))
	ts.Require()
	behind := ts.Store.Last()
	ts.Store.SetLimit(behind)
	token := ts.Token(t, "new", event.Rights{Read: []string{"*"}})
	answered := make(chan apitest.Answer)
	go func() { answered <- ts.Get("/v1/events", token) }()
	for ts.RequestNode().Requests.Load() == 0 {
		time.Sleep(time.Millisecond)
	}
	ts.Store.SetLimit(0)
	(<-answered).Check(t, 200)

	ts.Store.SetLimit(behind)
	ts.Get("/v1/events", ts.Token(t, "newer", event.Rights{Read: []string{"*"}})).Check(t, 503) // this time the node does not catch up
}

// Revoking a token ends all of its open requests.
func TestAccess_Revoked(t *testing.T) {
	ts := apitest.Serve(t, apitest.Filled(5))
	token := ts.Token(t, "short", event.Rights{Admin: true})
	ts.Require()
	begin := func(client *http.Client, verb, path string, body io.Reader, headers ...string) *bufio.Reader {
		req, err := http.NewRequest(verb, ts.URL+path, body)
		if err != nil {
			t.Fatal(err)
		}
		for _, h := range append(headers, token) {
			name, value, _ := strings.Cut(h, ": ")
			req.Header.Set(name, value)
		}
		resp, err := client.Do(req)
		if err != nil || resp.StatusCode != 200 {
			t.Fatalf("%s %s: %+v, %v", verb, path, resp, err)
		}
		t.Cleanup(func() { _ = resp.Body.Close() })
		return bufio.NewReader(resp.Body)
	}
	endless, lines := io.Pipe()
	defer lines.Close()
	sse := begin(ts.HTTP1, "GET", "/v1/events", nil, "Accept: text/event-stream")
	follower := begin(ts.HTTP2, "GET", "/v1/streams/x/events?follow=true&consistency=local", nil)
	appender := begin(ts.HTTP2, "POST", "/v1/append?on_error=continue", endless, apitest.IsLines)
	if _, err := io.WriteString(lines, `{"events":[{"stream":"a","type":"T"}]}`+"\n"); err != nil {
		t.Fatal(err)
	}
	if line, err := appender.ReadString('\n'); err != nil || !strings.Contains(line, `"status":201`) {
		t.Fatalf("append: %q, %v", line, err)
	}
	ts.Do("DELETE", "/v1/tokens/short", "", ts.Operator()).Check(t, 204)
	for name, r := range map[string]*bufio.Reader{"server-sent events": sse, "follower": follower} {
		rest, err := io.ReadAll(r)
		if err != nil || !strings.Contains(string(rest), "urn:cairn:error:unauthenticated") {
			t.Errorf("%s ended with %v, %s", name, err, rest)
		}
	}
	if rest, err := io.ReadAll(appender); err != nil || len(rest) > 0 {
		t.Errorf("appends ended with %v, %s", err, rest)
	}
}

// Enabling authentication ends open requests that have no token.
func TestAccess_RequiredLater(t *testing.T) {
	ts := apitest.Serve(t, apitest.Filled(5))
	resp, err := ts.HTTP1.Get(ts.URL + "/v1/events?follow=true")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	ts.Require()
	if rest, err := io.ReadAll(resp.Body); err != nil || !strings.Contains(string(rest), "urn:cairn:error:unauthenticated") {
		t.Errorf("a follower ended with %v, %s", err, rest)
	}
}

// A token sent before authentication was enabled has not been verified, so its long-running request is ended.
func TestAccess_RequiredDuringDownload(t *testing.T) {
	ts := apitest.ServeFiles(t, 8<<20, func(o *httpapi.Options) { o.FileRate = 64 << 10 })
	req, err := http.NewRequest("GET", ts.URL+"/v1/segments/"+apitest.FirstSegment, nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Authorization", "Bearer anything")
	resp, err := ts.HTTP1.Do(req)
	if err != nil || resp.StatusCode != 200 {
		t.Fatalf("%+v, %v", resp, err)
	}
	defer resp.Body.Close()
	ts.Require()
	for range 20 { // recheck the tokens of open requests now
		ts.RequestNode().CheckCallers()
	}
	if b, err := io.ReadAll(resp.Body); err == nil {
		t.Errorf("it got all %d bytes", len(b))
	}
}

// A node that has had no leader for a long time cannot know which tokens were revoked.
func TestAccess_LongWithoutLeader(t *testing.T) {
	ts := apitest.Serve(t, apitest.Filled(5))
	token := ts.Token(t, "a", event.Rights{Admin: true})
	ts.Require()
	ts.Get("/v1/events?consistency=local", token).Check(t, 200)
	ts.Store.Set(func() { ts.Store.LeaderlessFor = time.Minute })
	ts.Get("/v1/events?consistency=local", token).Check(t, 503, "no-leader")
	ts.Get("/v1/cluster", token).Check(t, 200)
	ts.Get("/v1/events?consistency=local", ts.Operator()).Check(t, 200)
}

func TestAccess_LeaderlessTokens(t *testing.T) {
	ts := apitest.Serve(t, apitest.Filled(5), func(o *httpapi.Options) { o.LeaderlessTokens = time.Hour })
	token := ts.Token(t, "a", event.Rights{Admin: true})
	ts.Require()
	ts.Store.Set(func() { ts.Store.LeaderlessFor = 59 * time.Minute })
	ts.Get("/v1/events?consistency=local", token).Check(t, 200)
	ts.Store.Set(func() { ts.Store.LeaderlessFor = time.Hour })
	ts.Get("/v1/events?consistency=local", token).Check(t, 503, "no-leader")
}
