package projections_test

import (
	"strings"
	"testing"

	"cairn/event"
	"cairn/httpapi/apitest"
)

const paidToReceived = `{"schema":{"required":["sum"]},"renamed":"Received","upcast":"{'sum': data.amount}","downcast":"{'amount': data.sum}",
	"examples":[{"old":{"amount":5},"new":{"sum":5}}]}`

// A client that pins the renaming version keeps its format when the new name gets versions of its own.
func TestRename_PinnedClient(t *testing.T) {
	const events = "/v1/streams/order-1/events"
	ts := apitest.Serve(t, apitest.NewNode())
	ts.Registers(t, "Paid", euros, paidToReceived)
	ts.Post(events+"?schema=Paid:1", `{"type":"Paid","data":{"amount":5}}`).Check(t, 201)
	for _, pin := range []string{"", "?schema=Paid:2"} {
		ts.Post(events+pin, `{"type":"Received","data":{"amount":6}}`).Check(t, 422, "schema-violation")
	}
	if got := ts.Get(events + "?schema=Received:1").Body; !strings.Contains(got, "request Paid:2") {
		t.Errorf("got %s, want the version to request", got)
	}
	ts.Registers(t, "Received", `{"schema":{},"upcast":"{'sum': data.sum * 100}","downcast":"{'sum': data.sum / 100}","examples":[{"old":{"sum":1},"new":{"sum":100}}]}`)
	ts.Post(events+"?schema=Paid:2", `{"type":"Received","data":{"sum":6}}`).Check(t, 201)
	ts.Post(events, `{"type":"Received","data":{"sum":700}}`).Check(t, 201)
	ts.Get(events+"?schema=Paid:1").Check(t, 200, `{"amount":5}`, `{"amount":6}`, `{"amount":7}`)
	ts.Get(events+"?schema=Paid:2").Check(t, 200, `{"sum":5}`, `{"sum":6}`, `{"sum":7}`)
	ts.Get(events).Check(t, 200, `{"sum":500}`, `{"sum":600}`, `{"sum":700}`)
}

func TestRename_ErasedEvent(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	ts.Registers(t, "Paid", euros, paidToReceived)
	ts.Post("/v1/streams/order-1/events?schema=Paid:1", `{"type":"Paid","data":{"amount":5}}`).Check(t, 201)
	ts.Post("/v1/erasures", `{"stream":"order-1","reason":"test"}`)
	for query, name := range map[string]string{"": "Received", "schema=Paid:2": "Received", "schema=Paid:1": "Paid", "raw=true": "Paid"} {
		ts.Get("/v1/streams/order-1/events?"+query).Check(t, 200, `"erased":true`, `"type":"`+name+`"`)
	}
}

func TestRename_ConvertedDataNeedsNewRules(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	ts.Registers(t, "Paid", euros)
	ts.Do("PUT", "/v1/projections/sum", `{"when":{"Paid":"event.data"}}`, apitest.IsJSON).Check(t, 202)
	ts.Do("PUT", "/v1/types/Paid/schemas/2", paidToReceived, apitest.IsJSON).Check(t, 400, "add rules for Received")
}

func TestRename_GroupsReceiveBothNames(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	ts.Registers(t, "Paid", euros, paidToReceived)
	ts.Post("/v1/streams/order-1/events", `{"type":"Paid","data":{"amount":5}}`).Check(t, 201)
	ts.Post("/v1/streams/order-2/events", `{"type":"Received","data":{"sum":6}}`).Check(t, 201)
	for _, name := range []string{"Paid", "Received"} {
		path := "/v1/groups/" + strings.ToLower(name)
		ts.Do("PUT", path, `{"start":"beginning","match":{"types":["`+name+`"]}}`, apitest.IsJSON).Check(t, 201)
		ts.Post(path+"/lease", `{"max":10,"wait":"30s"}`).Check(t, 200, `{"sum":5}`, `{"sum":6}`)
	}
}

// An event that predates the first schema and violates it has no upcast, so its sum is not the sum of the new type.
func TestRename_UnconvertedEventStopsRow(t *testing.T) {
	const path, received = "/v1/projections/sum", `"Received":"{'sum': event.data.sum}"}}`
	ts := apitest.Serve(t, apitest.NewNode())
	ts.Post("/v1/streams/order-1/events", `{"type":"Paid","data":{"amount":"none","sum":900}}`).Check(t, 201)
	ts.Post("/v1/streams/order-2/events", `{"type":"Paid","data":{"amount":5}}`).Check(t, 201)
	ts.Registers(t, "Paid", euros)
	ts.Do("PUT", "/v1/types/Paid/schemas/2", paidToReceived, apitest.IsJSON).Check(t, 422, "cannot be converted")
	ts.Do("PUT", "/v1/types/Paid/schemas/2?stop_rows=true", paidToReceived, apitest.IsJSON).Check(t, 201)
	ts.Do("PUT", path, `{"when":{`+received, apitest.IsJSON).Check(t, 202, "add rules for Paid")
	ts.Get(path+"/rows/order-1").Check(t, 200, `"state":{}`, "no upcast converts")
	ts.Get(path+"/rows/order-2").Check(t, 200, `{"sum":5}`)
	ts.Do("PUT", path, `{"when":{"Paid":"{'sum': event.data.sum / 100}",`+received, apitest.IsJSON).Check(t, 202)
	ts.Get(path+"/rows").Check(t, 200, `{"sum":9}`, `{"sum":5}`)
}

func TestRename_EarlierVersionWarns(t *testing.T) {
	const definition = `{"match":{"types":["Received"]}}`
	ts := apitest.Serve(t, apitest.NewNodeAt(event.ClusterVersionAliases-1))
	ts.Registers(t, "Paid", euros, paidToReceived)
	ts.Post("/v1/projections/try", definition).Check(t, 200, "other name Paid")
	ts.Do("PUT", "/v1/projections/sum", definition, apitest.IsJSON).Check(t, 202, "other name Paid")
	ts.Get("/v1/projections/sum").Check(t, 200, "other name Paid")
}
