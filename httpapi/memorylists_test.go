package httpapi_test

import (
	"fmt"
	"maps"
	"net/http/httptest"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"cairn/event"
	"cairn/fsm/access"
	"cairn/httpapi/apitest"
	"cairn/httpapi/request"
)

func listOf(element string, count int) string {
	return "[" + strings.Repeat(element+",", count-1) + element + "]"
}

// A request whose lists would not fit into the rest of the memory budget is rejected before they are decoded.
func TestMemory_NestedLists(t *testing.T) {
	const (
		free      = 2 << 20  // what remains of the budget, which is enough for each body
		allocated = 16 << 20 // includes garbage, and the client's and the server's buffers
		many      = 150_000
	)
	w := apitest.ServeWork(t, `{"match":{"category":"k"}}`)
	w.Do("PUT", "/v1/processes/fulfil", `{"key":"order","begins":"Placed"}`, apitest.IsJSON).Check(t, 204)
	events := listOf("{}", event.MaxAppendEvents)
	conditions := listOf(`{"query":{"items":`+listOf("{}", event.MaxQueryTerms)+`}}`, event.MaxConditions)
	timers := func(member, list string) string {
		return `{"timers":` + listOf(fmt.Sprintf(`{"in":"1h",%q:%s}`, member, list), event.MaxAppendTimers) + `}`
	}
	w.Post("/v1/append", timers("events", events)).Check(t, 413, "events of a timer")

	admin := w.Token(t, "admin", event.Rights{Admin: true})
	token, _, _ := access.Split(strings.TrimPrefix(admin, "Authorization: Bearer "))
	w.Require()
	names := listOf(`""`, request.MaxDefinition/3-10)
	definition := `{"init":` + names + `}`
	blockList := "init:\n" + strings.Repeat("-\n", request.MaxDefinition/2-10)
	aliases := "init: {a: &a " + listOf("1", 250) + ", b: " + listOf("*a", 80) + "}"
	nested := listOf(strings.Repeat("[", 30)+strings.Repeat("]", 30), 1000)
	untested := routesWithLists(t)
	for _, c := range []struct{ route, media, body string }{
		{"POST /v1/append", "json", timers("events", listOf("{}", 4000))}, // each timer is within its own limit
		{"POST /v1/append", "json", timers("conditions", conditions)},
		{"POST /v1/append", "json", `{"events":` + listOf(`{"tags":`+listOf(`""`, event.MaxTags)+`}`, 3000) + `}`},
		{"POST /v1/append", "x-ndjson", `{"events":` + events + "}\n"},
		{"POST /v1/streams/a/events", "json", events},
		{"POST /v1/streams/a/events", "x-ndjson", strings.Repeat("{}\n", event.MaxAppendEvents)},
		{"POST /v1/streams/a/events", "cloudevents-batch+json", listOf(`{"specversion":"1.0","id":"1","source":"s","type":"T"}`, event.MaxAppendEvents)},
		{"POST /v1/query", "json", `{"query":{"items":` + listOf("{}", many) + `}}`},
		{"POST /v1/groups/mailer/settle", "json", `{"results":` + listOf("{}", many) + `}`},
		{"POST /v1/groups/mailer/parked/retry", "json", `{"positions":` + listOf("1", many) + `}`},
		{"PUT /v1/groups/other", "json", `{"match":{"types":` + names + `}}`},
		{"POST /v1/groups/mailer/parked/drop", "json", `{"positions":` + listOf("1", many) + `}`},
		{"PUT /v1/projections/p", "json", definition},
		{"PUT /v1/projections/p", "json", `{"init":` + nested + `}`},
		{"PUT /v1/projections/p", "yaml", definition},
		{"PUT /v1/projections/p", "yaml", blockList},
		{"PUT /v1/projections/p", "yaml", aliases},
		{"POST /v1/projections/try", "json", definition},
		{"POST /v1/tokens", "json", `{"read":` + names + `}`},
		{"POST /v1/providers", "json", `{"audiences":` + names + `}`},
		{"PUT /v1/processes/fulfil", "json", `{"hears":` + names + `}`},
		{"POST /v1/processes/fulfil/retry", "json", `{"result":` + listOf("{}", many) + `}`},
		{"POST /v1/processes/fulfil/cancel", "json", `{"removed":` + listOf(`""`, many) + `}`},
		{"POST /v1/processes/fulfil/end", "json", `{"removed":` + listOf(`""`, many) + `}`},
		{"POST /v1/processes/fulfil/wake", "json", `{"removed":` + listOf(`""`, many) + `}`},
		{"POST /v1/processes/fulfil/start", "json", `{"removed":` + listOf(`""`, many) + `}`},
		{"POST /v1/processes/fulfil/rerun", "json", `{"undoes":{"Released":` + listOf(`""`, many) + `}}`},
		{"POST /v1/releases", "json", `{"steps":[{"definition":{"init":` + listOf("{}", many) + `}}]}`},
		{"POST /v1/processes/fulfil/report", "json", `{"did":{"also":` + listOf("{}", many) + `}}`},
		{"POST /v1/releases/compare", "json", `{"steps":` + listOf("{}", many) + `}`},
		{"POST /v1/releases/try", "json", `{"steps":` + listOf("{}", many) + `}`},
		{"PUT /v1/types/T/schemas/1", "json", `{"schema":{"allOf":` + listOf("{}", many) + `}}`},
		{"POST /v1/erasures", "json", `{"positions":` + listOf("1", many) + `}`},
		{"POST /mcp", "json", `{"params":{"arguments":{"events":` + listOf("{}", many) + `}}}`},
	} {
		release := w.TakeMemory(token, w.RequestNode().MaxHeldBytes-free)
		method, path, _ := strings.Cut(c.route, " ")
		untested = slices.DeleteFunc(untested, func(route *regexp.Regexp) bool { return route.MatchString(c.route) })
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		got := w.Do(method, path, c.body, "Content-Type: application/"+c.media, admin)
		runtime.ReadMemStats(&after)
		release()
		if !strings.Contains(got.Body, "overloaded") {
			t.Errorf("%s %.40s: got %d %.200s, want overloaded", c.route, c.body, got.Status, got.Body)
		}
		if used := after.TotalAlloc - before.TotalAlloc; used > allocated && !raceEnabled {
			t.Errorf("%s %.40s: allocated %d MiB, want at most %d", c.route, c.body, used>>20, allocated>>20)
		}
	}
	if len(untested) > 0 {
		t.Errorf("got no case for %v, want one for every route whose body has a list", untested)
	}
}

// routesWithLists returns a pattern for the method and path of each route whose body can contain a list.
func routesWithLists(t *testing.T) (routes []*regexp.Regexp) {
	d := apitest.OpenDocument(t)
	variable := regexp.MustCompile(`\{\w+\}`)
	for _, r := range apitest.Routes {
		if hasList(d, d.At(map[string]any(d), "paths", r.Path, strings.ToLower(r.Method), "requestBody")) {
			routes = append(routes, regexp.MustCompile("^"+r.Method+" "+variable.ReplaceAllString(r.Path, "[^/]+")+"$"))
		}
	}
	return routes
}

// hasList reports whether a part of the OpenAPI document describes an array.
func hasList(d apitest.Document, part any) bool {
	inside := func(v any) bool { return hasList(d, v) }
	switch v := d.At(part).(type) {
	case map[string]any:
		return v["type"] == "array" || slices.ContainsFunc(slices.Collect(maps.Values(v)), inside)
	case []any:
		return slices.ContainsFunc(v, inside)
	}
	return false
}

// POST /v1/reads decodes one short line at a time, so it needs no budget to reject a list of any size.
func TestMemory_ReadLines(t *testing.T) {
	const allocated = 4 << 20
	ts := apitest.Serve(t, apitest.Filled(1))
	defer ts.TakeMemory(0, ts.RequestNode().MaxHeldBytes)()
	for elements, want := range map[int]string{1_000: "invalid-request", 3_000_000: "too-large"} {
		line := `{"request":1,"target":` + listOf("{}", elements) + "}\n"
		r := httptest.NewRequest("POST", ts.URL+"/v1/reads", strings.NewReader(line))
		r.Header.Set("Content-Type", "application/x-ndjson")
		got := httptest.NewRecorder()
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		ts.ServeHTTP(got, r)
		runtime.ReadMemStats(&after)
		if !strings.Contains(got.Body.String(), want) {
			t.Errorf("%d elements: got %d %s, want %s", elements, got.Code, got.Body, want)
		}
		if used := after.TotalAlloc - before.TotalAlloc; used > allocated && !raceEnabled {
			t.Errorf("%d elements: allocated %d MiB, want at most %d", elements, used>>20, allocated>>20)
		}
	}
}
