package projections_test

import (
	"fmt"
	"strings"
	"testing"

	"cairn/event"
	"cairn/httpapi/apitest"
)

// A read of a stream's merged state can report which event set each value.
func TestOrigins(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	add := func(stream, typ, data string) uint64 {
		return ts.Store.AddEvents(event.Event{Stream: stream, Type: typ, Data: []byte(data)})
	}
	add("order-1", "Placed", `{"total":5,"to":{"city":"Oslo","street":"A"},"lines":[1],"note":{"a":1},"gone":1}`) // position 2
	add("order-1", "Moved", `{"to":{"street":"B"}}`)                                                              // position 3
	add("order-1", "Changed", `{"lines":[1,2],"note":{"a":null},"gone":null}`)                                    // position 4
	add("order-1", "Paid", `{"paid":true,"total":5}`)                                                             // position 5
	const path = "/v1/streams/order-1/state?origins=true"
	ts.Get(path).Check(t, 200, `"as_of":5,"origins":{"events":[`+
		`{"position":5,"version":4,"type":"Paid","stream":"order-1","time":"2023-11-14T22:13:25.000000000Z","set":["/paid","/total"]},`+
		`{"position":4,"version":3,"type":"Changed","stream":"order-1","time":"2023-11-14T22:13:24.000000000Z","set":["/lines","/note"]},`+
		`{"position":3,"version":2,"type":"Moved",`, `"set":["/to/street"]},{"position":2,`, `"set":["/to/city"]}],"looked_at":4,"complete":true}}`)
	ts.Get(path+"&at_version=2").Check(t, 200, `{"events":[{"position":3,`, `"set":["/gone","/lines","/note/a","/to/city","/total"]}],"looked_at":2,"complete":true}}`)

	// In a projection row, each value is attributed to the event that changed it, or else to the definition's initial state.
	definition := `{"match":{"category":"order"},"init":{"currency":"EUR","n":0},"when":{"*":"{'n': state.n + 1, 'type': event.type, 'total': has(event.data.total) ? event.data.total : null}"}}`
	ts.Do("PUT", "/v1/projections/orders", definition, apitest.IsJSON).Check(t, 202, `"live"`)
	ts.Get("/v1/projections/orders/rows/order-1?origins=true").Check(t, 200, `"state":{"currency":"EUR","n":4,"total":5,"type":"Paid"}`,
		`"origins":{"events":[{"position":5,"version":4,"type":"Paid",`, `"set":["/n","/total","/type"]}],"looked_at":4,"complete":true}}`)
	ts.Get("/v1/projections/orders/rows/order-1?origins=true&at_position=3").Check(t, 200, `"origins":{"events":[{"position":3,`, `"set":["/n","/type"]}],"looked_at":2,"complete":true}}`)
	ts.Get("/v1/projections/orders/rows/none?origins=true").Check(t, 404)
	ts.Get("/v1/projections/orders/rows?origins=true").Check(t, 400, "origins")
}

// A row keeps the values from deleted events, but does not reveal those events.
func TestOrigins_OfDeletedEvents(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	ts.Do("PUT", "/v1/projections/all", `{"key":"'all'","match":{"category":"s"}}`, apitest.IsJSON).Check(t, 202, `"live"`)
	for i, data := range []string{`{"a":1}`, `{"b":1,"c":1}`, `{"c":2}`} {
		ts.Store.AddEvents(event.Event{Stream: fmt.Sprint("s-", i), Type: "Set", Data: []byte(data)})
	}
	const path = "/v1/projections/all/rows/all?origins=true"
	ts.Get(path).Check(t, 200, `"set":["/c"]},`, `"set":["/b"]},`, `"set":["/a"]}],"looked_at":3,"complete":true}}`)
	ts.Do("DELETE", "/v1/streams/s-1", "").Check(t, 200)
	ts.Get(path).Check(t, 200, `"set":["/c"]},`, `"stream":"s-0"`, `"set":["/a"]}],"looked_at":2,"complete":false}}`)
	if a := ts.Get(path); strings.Contains(a.Body, "s-1") {
		t.Errorf("it names a deleted event: %s", a.Body)
	}
}

// In a long history, values are attributed only to the latest events, and the response reports that.
func TestOrigins_OfManyEvents(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	ts.Store.AddEvents(event.Event{Stream: "a-1", Type: "First", Data: []byte(`{"first":1,"n":0}`)})
	for i := range 2500 {
		ts.Store.AddEvents(event.Event{Stream: "a-1", Type: "Next", Data: []byte(fmt.Sprintf(`{"n":%d}`, i))})
	}
	ts.Do("PUT", "/v1/projections/a", `{"match":{"category":"a"}}`, apitest.IsJSON).Check(t, 202)
	ts.Get("/v1/streams/a-1/state?origins=true").Check(t, 200, `{"events":[{"position":2502,`, `"set":["/n"]}],"looked_at":1000,"complete":false}}`)
	ts.Get("/v1/projections/a/rows/a-1?origins=true&timeout=30s").Check(t, 200, `{"events":[{"position":2502,`, `"set":["/n"]}],"looked_at":1`, `"complete":false}}`)
}
