package groups_test

import (
	"testing"

	"cairn/event"
	"cairn/httpapi/apitest"
)

const pastEvents = `"events":[{"stream":"a","type":"T","id":"1","history":true}]`

func TestHistory_OlderCluster(t *testing.T) {
	n := apitest.NewNodeAt(event.ClusterVersionHistory - 1)
	ts := apitest.Serve(t, n)
	const reason = "cluster version 12"
	ts.Post("/v1/append", "{"+pastEvents+"}").Check(t, 400, reason)
	ts.Do("PUT", "/v1/groups/g", `{"history":true}`, apitest.IsJSON).Check(t, 400, reason)
	for _, definition := range []string{`{"when":{"*":"{'past': event.history}"}}`, `{"when":{"T":"{}"},"guards":{"U":[{"rule":"event.history"}]}}`} {
		ts.Do("PUT", "/v1/projections/p", definition, apitest.IsJSON).Check(t, 422, reason)
	}
	if got := n.Count(); got != 1 {
		t.Errorf("the log has %d events, want only its first", got)
	}
}

func TestHistory_Mark(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNodeAt(event.ClusterVersionHistory))
	ts.Post("/v1/append", `{"in":"1h",`+pastEvents+"}").Check(t, 400, "cannot be history")
	ts.Post("/v1/append", "{"+pastEvents+"}").Check(t, 201, "")
	ts.Post("/v1/streams/a/events", `{"type":"T","id":"1"}`).Check(t, 200, `"duplicate":true`)
	ts.Get("/v1/streams/a/events/1").Check(t, 200, `"history":true`)
	ts.Do("GET", "/v1/streams/a/events/1", "", "Accept: application/cloudevents+json").Check(t, 200, `"cairnhistory":true`)
	const upcast = `{"schema":{},"upcast":"{'past': event.history}","examples":[{"old":{},"new":{"past":false}}]}`
	ts.Do("PUT", "/v1/types/T/schemas/1", upcast, apitest.IsJSON).Check(t, 422, "only projections")

	ts.Do("PUT", "/v1/groups/g", `{"history":true,"start":"beginning"}`, apitest.IsJSON).Check(t, 201, `"waiting":1`)
	ts.Do("PUT", "/v1/groups/g", `{"attempts":3}`, apitest.IsJSON).Check(t, 200, `"history":true`)
}
