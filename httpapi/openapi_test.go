package httpapi_test

import (
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"cairn/cluster"
	"cairn/event"
	"cairn/feature/agents"
	"cairn/httpapi"
	"cairn/httpapi/apitest"
	"cairn/httpapi/request"
	"cairn/internal/idempotency"
)

func TestOpenAPI_RoutesAgree(t *testing.T) {
	d := apitest.OpenDocument(t)
	paths := d["paths"].(map[string]any)
	for _, r := range apitest.Routes {
		if d.At(paths, r.Path, strings.ToLower(r.Method), "operationId") == nil {
			t.Errorf("%s %s is not described", r.Method, r.Path)
		}
	}
	seen := map[string]bool{}
	for path, item := range paths {
		for verb, op := range item.(map[string]any) {
			if verb == "parameters" {
				continue
			}
			id := op.(map[string]any)["operationId"].(string)
			if seen[id] {
				t.Errorf("%s is there twice", id)
			}
			seen[id] = true
			if !slices.ContainsFunc(apitest.Routes, func(r request.Route) bool { return r.Path == path && strings.EqualFold(r.Method, verb) }) {
				t.Errorf("%s %s is described, but there is no such route", verb, path)
			}
		}
	}
	codes := d.At(map[string]any(d), "components", "schemas", "Problem", "properties", "type", "enum").([]any)
	for code := range request.Problems {
		if !slices.Contains(codes, any("urn:cairn:error:"+string(code))) {
			t.Errorf("the code %s is not described", code)
		}
	}
	if len(codes) != len(request.Problems) {
		t.Errorf("%d codes are described, there are %d", len(codes), len(request.Problems))
	}
}

// Each route accepts exactly the documented query parameters.
func TestOpenAPI_ParametersAgree(t *testing.T) {
	d := apitest.OpenDocument(t)
	ts := apitest.Serve(t, apitest.Filled(20))
	all := map[string]bool{}
	documented := map[string][]string{}
	for path, item := range d["paths"].(map[string]any) {
		for method := range item.(map[string]any) {
			list, _ := d.At(item, method, "parameters").([]any)
			key := strings.ToUpper(method) + " " + path
			documented[key] = []string{}
			for _, p := range list {
				if d.At(p, "in") == "query" {
					documented[key] = append(documented[key], d.At(p, "name").(string))
					all[d.At(p, "name").(string)] = true
				}
			}
		}
	}
	free := []string{"GET /healthz", "HEAD /healthz", "GET /readyz", "HEAD /readyz", "GET /metrics"} // probes ignore their parameters
	for _, r := range apitest.Routes {
		key := r.Method + " " + r.Path
		if slices.Contains(free, key) || r.Method == "HEAD" {
			continue
		}
		for name := range all {
			headers := []string{apitest.IsJSON, ts.Operator()}
			if key == "POST /v1/append" {
				headers[0] = apitest.IsLines
			}
			a := ts.Do(r.Method, apitest.Concrete(r.Path)+"?"+name+"=%00", "", headers...)
			refused := strings.Contains(a.Body, "is not a parameter of this route")
			if known := slices.Contains(documented[key], name); known == refused {
				t.Errorf("%s: %s is described: %v, refused: %v (%s)", key, name, known, refused, a.Body)
			}
		}
	}
}

func TestOpenAPI_ResponsesMatchSchemas(t *testing.T) {
	d := apitest.OpenDocument(t)
	ts := apitest.Serve(t, apitest.Filled(60), func(o *httpapi.Options) {
		o.Metrics = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Content-Type", "text/plain; version=1") })
		o.Agents = func(api http.Handler) http.Handler { return agents.Handler(api, "test") }
	})
	seen := map[string]bool{}
	check := func(method, path, target, body string, headers ...string) {
		t.Helper()
		seen[method+" "+path] = true
		if err := d.HasHeaders(method, path, ts.Do(method, target, body, headers...)); err != nil { // Do validates the rest of the response
			t.Errorf("%s %s: %v", method, target, err)
		}
	}
	stream, many := "/v1/streams/{stream}/events", "/v1/append"
	ts.Store.AddEvents(event.Event{Stream: "new", Type: "T", ID: "e", IDChosen: true})
	ts.Do("PUT", "/v1/types/Full/schemas/1", apitest.Registration, apitest.IsJSON).Check(t, 201)
	full := `{"type":"Full","data":{"a":1},"id":"x","tags":["t"],"correlation_id":"c","causation_id":"d","compensates":"e","meta":{"m":1},"schema":1}`
	check("POST", stream, "/v1/streams/new/events", full, apitest.IsJSON)
	check("POST", stream, "/v1/streams/new/events", full, apitest.IsJSON)
	check("POST", stream, "/v1/streams/new/events", `{"type":"U","id":"x"}`, apitest.IsJSON)
	check("POST", stream, "/v1/streams/new/events", `{"type":"T","content_type":"image/png","data_base64":"AAEC"}`, apitest.IsJSON)
	check("POST", stream, "/v1/streams/new/events", `{"type":"T"}`, apitest.IsJSON, `If-Match: "9"`)
	check("POST", stream, "/v1/streams/new/events", `{`, apitest.IsJSON)
	check("POST", many, "/v1/append", apitest.One("a"), apitest.IsJSON)
	check("POST", many, "/v1/append", `{"events":[{"stream":"y","type":"T"},{"stream":"z","type":"T"}]}`, apitest.IsJSON)
	check("POST", many, "/v1/append", `{"events":[{"stream":"y","type":"T"}],"conditions":[{"query":{}}]}`, apitest.IsJSON)
	check("POST", many, "/v1/append?on_error=continue", apitest.One("a")+"\n"+"x\n"+`{"events":[{"stream":"y","type":"T","id":"k"}]}`+"\n"+`{"events":[{"stream":"y","type":"T","id":"k"}]}`, apitest.IsLines)
	check("GET", "/v1/limits", "/v1/limits", "")
	check("GET", stream, "/v1/streams/new/events", "")
	check("GET", stream, "/v1/streams/new/events?limit=1", "")
	check("GET", stream, "/v1/streams/new/events", "", "Accept: application/x-ndjson")
	check("POST", stream, "/v1/streams/ce/events", apitest.CloudEvent("1", `,"ext":5,"data":{"a":1}`), apitest.IsCloudEvent)
	check("POST", stream, "/v1/streams/ce/events", `[`+apitest.CloudEvent("2", ``)+`]`, apitest.IsBatch)
	check("POST", stream, "/v1/streams/ce/events", `[]`, apitest.IsBatch)
	check("POST", stream, "/v1/streams/ce/events", "x", "ce-specversion: 1.0", "ce-id: 3", "ce-source: /s", "ce-type: T", "Content-Type: text/plain")
	check("GET", stream, "/v1/streams/ce/events?limit=2", "", apitest.AsksBatch)
	check("GET", "/v1/events", "/v1/events", "", apitest.AsksBatch)
	check("POST", "/v1/query", "/v1/query", `{"query":{"items":[{"types":["OrderPlaced"]}]}}`, apitest.IsJSON, apitest.AsksBatch)
	check("GET", "/v1/events/{position}", "/v1/events/2", "", apitest.AsksOne)
	check("GET", "/v1/streams/{stream}/events/{version}", "/v1/streams/ce/events/1", "", apitest.AsksOne)
	check("GET", stream, "/v1/streams/none/events", "")
	check("GET", "/v1/events", "/v1/events", "")
	check("GET", "/v1/events", "/v1/events?limit=3", "")
	check("GET", "/v1/events", "/v1/events?limit=3&order=desc", "")
	check("GET", "/v1/events", "/v1/events?after=1@other", "")
	check("GET", "/v1/events/{position}", "/v1/events/2", "")
	check("GET", "/v1/events/{position}/decision", "/v1/events/3/decision", "")
	check("GET", "/v1/events/{position}/changes", "/v1/events/2/changes", "")
	check("GET", "/v1/events/{position}/groups", "/v1/events/2/groups", "")
	check("GET", "/v1/attention", "/v1/attention", "")
	check("GET", "/v1/streams/{stream}/events/{version}", "/v1/streams/b/events/1", "")
	check("GET", "/v1/streams/{stream}/ids/{id}", "/v1/streams/b/ids/9", "")
	check("HEAD", "/v1/streams/{stream}", "/v1/streams/b", "")
	check("POST", "/v1/query", "/v1/query", `{"query":{"items":[{"types":["T1"]}]},"limit":2}`, apitest.IsJSON)
	check("GET", "/v1/streams", "/v1/streams?limit=2", "")
	check("GET", "/v1/names", "/v1/names?kind=tag&limit=2", "")
	check("GET", "/v1/names", "/v1/names", "")
	check("GET", "/v1/refusals", "/v1/refusals", "")
	check("GET", "/v1/usage", "/v1/usage?during=0s", "")
	check("GET", "/v1/counts", "/v1/counts?parts=3&type=T1", "")
	checkProjections(check)
	check("POST", "/v1/projections/try", "/v1/projections/try", `{"when":{"*":"{'n': 1 / (event.position % 2)}"}}`, apitest.IsJSON)
	checkTypes(check)
	check("GET", "/v1/cluster", "/v1/cluster", "")
	check("POST", "/v1/cluster/transfer", "/v1/cluster/transfer", "", apitest.IsJSON)
	check("POST", "/v1/cluster/upgrade", "/v1/cluster/upgrade", `{"hold":true}`, apitest.IsJSON)
	check("PUT", "/v1/cluster/size", "/v1/cluster/size", `{"size":5}`, apitest.IsJSON)
	check("DELETE", "/v1/cluster/members/{id}", "/v1/cluster/members/node-2", "")
	checkTree(check)
	files, state := "/v1/segments/{name}", "/v1/snapshots/{id}/state/{name}"
	inState, _ := ts.StateFile(t)
	check("GET", "/v1/segments", "/v1/segments", "")
	for path, target := range map[string]string{files: "/v1/segments/" + apitest.FirstSegment, state: inState} {
		check("HEAD", path, target, "")
		check("HEAD", path, target+"x", "")
		check("GET", path, target, "")
		check("GET", path, target+"x", "")
		check("GET", path, target, "", "Range: bytes=2-3")
		check("GET", path, target, "", "Range: bytes=9999999-")
	}
	check("POST", "/v1/snapshots", "/v1/snapshots", "", apitest.IsJSON)
	check("GET", "/debug/pprof/{profile}", "/debug/pprof/goroutine", "")
	check("GET", "/debug/settings", "/debug/settings", "")
	check("POST", "/v1/backups", "/v1/backups", "{}", apitest.IsJSON)
	checkErasures(ts, check)
	checkDeletions(check)
	checkExpiry(check)
	checkGroups(check)
	checkProcesses(t, ts, check)
	check("POST", many, "/v1/append", `{"in":"1h","events":[{"stream":"y","type":"T","tags":["t"]}]}`, apitest.IsJSON, "Idempotency-Key: later")
	waits := "/v1/timers/" + url.PathEscape(idempotency.ID("later", 0))
	check("GET", "/v1/timers", "/v1/timers", "")
	check("GET", "/v1/timers/{id}", waits, "")
	check("DELETE", "/v1/timers/{id}", waits, "")
	check("GET", "/v1/timers/{id}", waits, "")
	check("GET", "/v1/timers/{id}", "/v1/timers/none", "")
	check("GET", "/v1/whoami", "/v1/whoami", "")
	check("GET", "/v1/whoami", "/v1/whoami", "", ts.Operator())
	check("POST", "/v1/tokens", "/v1/tokens", `{"name":"t","append":["a-*"],"condition":true,"expires":"2999-01-01T00:00:00Z"}`, apitest.IsJSON, ts.Operator())
	check("POST", "/v1/tokens", "/v1/tokens", `{"name":"t"}`, apitest.IsJSON)
	check("GET", "/v1/tokens", "/v1/tokens", "", ts.Operator())
	check("POST", "/v1/tokens/{name}/limit", "/v1/tokens/t/limit", `{"rate":5,"paused":true}`, apitest.IsJSON, ts.Operator())
	check("POST", "/v1/tokens/{name}/admit", "/v1/tokens/t/admit", "", ts.Operator())
	check("POST", "/v1/providers", "/v1/providers", `{"name":"p"}`, apitest.IsJSON, ts.Operator())
	check("GET", "/v1/providers", "/v1/providers", "", ts.Operator())
	check("DELETE", "/v1/providers/{name}", "/v1/providers/p", "", ts.Operator())
	check("GET", "/v1/sign-in", "/v1/sign-in", "")
	check("POST", "/v1/sign-in", "/v1/sign-in", `{"provider":"p","code":"c"}`, apitest.IsJSON)
	check("DELETE", "/v1/tokens/{name}", "/v1/tokens/t", "", ts.Operator())
	for _, path := range []string{"/healthz", "/readyz", "/metrics", "/v1/openapi.json"} {
		check("GET", path, path, "")
	}
	check("POST", "/mcp", "/mcp?append=a-*", `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"find_events","arguments":{}}}`, apitest.IsJSON)
	check("POST", "/mcp", "/mcp", `{"jsonrpc":"2.0","method":"notifications/initialized"}`, apitest.IsJSON)
	check("POST", "/mcp", "/mcp?append=a*b", `{}`, apitest.IsJSON)
	check("GET", "/clients/{file}", "/clients/cairn-events.tgz", "")
	check("POST", "/v1/reads", "/v1/reads", `{"request":1,"target":"/v1/streams/new/events"}`+"\n"+`{"request":2,"target":"/v1/streams/none/events"}`+"\n{", apitest.IsLines)
	check("HEAD", "/healthz", "/healthz", "")
	check("HEAD", "/readyz", "/readyz", "")
	for _, r := range apitest.Routes {
		if !seen[r.Method+" "+r.Path] {
			t.Errorf("%s %s was not tried", r.Method, r.Path)
		}
	}
	ts.Store.Fail(apitest.Damaged)
	check("GET", "/v1/events/{position}", "/v1/events/2", "")
	ts.Store.Set(func() { ts.Store.Indexed = cluster.ErrNoLeader })
	check("GET", "/v1/events", "/v1/events", "")
}
