package httpapi_test

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"cairn/event"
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
	w.Post("/v1/append", timers("events", events)).Check(t, 413, "events of the whole request")

	budget, all := w.RequestNode().Budget.Sem, w.RequestNode().MaxHeldBytes
	for _, c := range []struct{ route, media, body string }{
		{"POST /v1/append", "json", timers("events", events)},
		{"POST /v1/append", "json", timers("conditions", conditions)},
		{"POST /v1/append", "json", `{"events":` + listOf(`{"tags":`+listOf(`""`, event.MaxTags)+`}`, 3000) + `}`},
		{"POST /v1/append", "x-ndjson", `{"events":` + events + "}\n"},
		{"POST /v1/streams/a/events", "json", events},
		{"POST /v1/streams/a/events", "x-ndjson", strings.Repeat("{}\n", event.MaxAppendEvents)},
		{"POST /v1/streams/a/events", "cloudevents-batch+json", listOf(`{"specversion":"1.0","id":"1","source":"s","type":"T"}`, event.MaxAppendEvents)},
		{"POST /v1/query", "json", `{"query":{"items":` + listOf("{}", many) + `}}`},
		{"POST /v1/groups/mailer/settle", "json", `{"results":` + listOf("{}", many) + `}`},
		{"POST /v1/groups/mailer/parked/retry", "json", `{"positions":` + listOf("1", many) + `}`},
		{"PUT /v1/groups/other", "json", `{"match":{"types":` + listOf(`""`, request.MaxDefinition/3-10) + `}}`},
		{"POST /v1/processes/fulfil/report", "json", `{"did":{"also":` + listOf("{}", many) + `}}`},
		{"POST /v1/releases/try", "json", `{"steps":` + listOf("{}", many) + `}`},
		{"PUT /v1/types/T/schemas/1", "json", `{"schema":{"allOf":` + listOf("{}", many) + `}}`},
		{"POST /v1/erasures", "json", `{"positions":` + listOf("1", many) + `}`},
		{"POST /mcp", "json", `{"params":{"arguments":{"events":` + listOf("{}", many) + `}}}`},
	} {
		if err := budget.Acquire(t.Context(), all); err != nil { // waits until the previous request has released its memory
			t.Fatal(err)
		}
		budget.Release(free)
		method, path, _ := strings.Cut(c.route, " ")
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		got := w.Do(method, path, c.body, "Content-Type: application/"+c.media)
		runtime.ReadMemStats(&after)
		budget.Release(all - free)
		if !strings.Contains(got.Body, "overloaded") {
			t.Errorf("%s %.40s: got %d %.200s, want overloaded", c.route, c.body, got.Status, got.Body)
		}
		if used := after.TotalAlloc - before.TotalAlloc; used > allocated && !raceEnabled {
			t.Errorf("%s %.40s: allocated %d MiB, want at most %d", c.route, c.body, used>>20, allocated>>20)
		}
	}
}
