package tokens_test

import (
	"strings"
	"testing"

	"cairn/event"
	"cairn/httpapi/apitest"
)

// A token that is limited to one event type cannot append other types through any route.
func TestAccess_Types(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	shop := ts.Token(t, "shop", event.Rights{Append: []string{"order-*:OrderPlaced", "order-*:OrderChanged"}})
	ts.Require()
	const stream, streams, lines = "/v1/streams/order-1/events", "/v1/append", "/v1/append?on_error=continue"
	of := func(typ string) string { return `{"stream":"order-1","type":"` + typ + `"}` }
	for _, test := range []struct{ name, path, body, header string }{
		{"one event", stream, `{"type":"TYPE"}`, apitest.IsJSON},
		{"an array", stream, `[{"type":"OrderPlaced"},{"type":"TYPE"}]`, apitest.IsJSON},
		{"events as lines", stream, `{"type":"OrderPlaced"}` + "\n" + `{"type":"TYPE"}`, apitest.IsLines},
		{"several streams", streams, `{"events":[` + of("OrderPlaced") + `,` + of("TYPE") + `]}`, apitest.IsJSON},
		{"appends as lines", lines, `{"events":[` + of("TYPE") + `]}`, apitest.IsLines},
		{"a named line", lines, `{"request":1,"events":[` + of("TYPE") + `]}`, apitest.IsLines},
		{"a timer", streams, `{"in":"1h","events":[` + of("TYPE") + `]}`, apitest.IsJSON},
		{"a CloudEvent", stream, `{"specversion":"1.0","id":"TYPE","source":"/a","type":"TYPE"}`, apitest.IsCloudEvent},
		{"CloudEvents", stream, `[{"specversion":"1.0","id":"TYPE-2","source":"/a","type":"TYPE"}]`, apitest.IsBatch},
	} {
		send := func(typ string) apitest.Answer {
			return ts.Do("POST", test.path, strings.ReplaceAll(test.body, "TYPE", typ), shop, test.header)
		}
		if a := send("PaymentReceived"); !strings.Contains(a.Body, `"status":403`) || !strings.Contains(a.Body, `"right":"append order-*:PaymentReceived"`) {
			t.Errorf("%s of another type: %d %s", test.name, a.Status, a.Body)
		}
		if a := send("OrderChanged"); a.Status > 202 || strings.Contains(a.Body, "urn:") {
			t.Errorf("%s of its type: %d %s", test.name, a.Status, a.Body)
		}
	}
	for _, e := range ts.Store.All() {
		if e.Type == "PaymentReceived" {
			t.Errorf("there is %+v", e)
		}
	}
	ts.Get("/v1/whoami", shop).Check(t, 200, `"append":["order-*:OrderPlaced","order-*:OrderChanged"]`)
	ts.Do("HEAD", "/v1/streams/order-1", "", shop).Check(t, 200) // allowed, because version conditions need it
}

// A permission for a type still applies after the type is renamed.
func TestAccess_TypeRenamed(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	shop := ts.Token(t, "shop", event.Rights{Append: []string{"order-*:Placed"}})
	ts.Do("PUT", "/v1/types/Placed/schemas/1", `{"schema":{},"upcast":"data","renamed":"Ordered","examples":[{"old":1,"new":1}]}`, apitest.IsJSON).Check(t, 201)
	ts.Require()
	for typ, want := range map[string]int{"Placed": 201, "Ordered": 201, "Paid": 403} {
		ts.Post("/v1/streams/order-1/events", `{"type":"`+typ+`"}`, shop).Check(t, want)
	}
}

// Type permissions cannot be granted while the cluster may contain older nodes, which would treat the type as part of the stream name.
func TestToken_TypesNeedVersion(t *testing.T) {
	for version, want := range map[uint32]int{event.ClusterVersionTypeRights - 1: 400, event.ClusterVersionTypeRights: 201} {
		ts := apitest.Serve(t, apitest.NewNodeAt(version))
		a := ts.Post("/v1/tokens", `{"name":"shop","append":["order-*:OrderPlaced"]}`, ts.Operator())
		if a.Status != want || want == 400 && !strings.Contains(a.Body, "need cluster version 5, and this cluster has version 4") {
			t.Errorf("cluster version %d: %d %s", version, a.Status, a.Body)
		}
		ts.Post("/v1/tokens", `{"name":"old","append":["order-1:x"]}`, ts.Operator()).Check(t, 201)
	}
}
