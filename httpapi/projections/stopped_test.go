package projections_test

import (
	"fmt"
	"strings"
	"testing"

	"cairn/event"
	"cairn/httpapi/apitest"
)

func TestRows_HasStoppedRows(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	add := func(stream, data string) {
		ts.Store.AddEvents(event.Event{Stream: stream, Type: "Sent", Data: []byte(data)})
	}
	expect := func(name, query string, want bool) {
		t.Helper()
		for range 2 { // the second read uses what the first has remembered
			a := ts.Get("/v1/projections/" + name + "/rows?count=true&where=false&" + query)
			a.Check(t, 200, `"count":0`)
			if strings.Contains(a.Body, `"has_stopped_rows":true`) != want {
				t.Fatalf("%s?%s returns %s, want has_stopped_rows = %t", name, query, a.Body, want)
			}
		}
	}
	const parcels = `{"when":{"*":"{'carrier': event.data.carrier}"},"indexes":{"carrier":["carrier"]}}`
	ts.Do("PUT", "/v1/projections/parcels", parcels, apitest.IsJSON).Check(t, 202, `"live"`)
	ts.Do("PUT", "/v1/projections/carriers", `{"key":"event.data.carrier"}`, apitest.IsJSON).Check(t, 202, `"live"`)
	add("acme.parcel-1", `{"carrier":"post"}`)
	expect("parcels", "", false)

	before := ts.Store.Last()
	for i := range 12 {
		add(fmt.Sprint("globex.parcel-", i), `{}`)
	}
	expect("parcels", "", true)
	expect("parcels", "index=carrier", true)
	expect("parcels", "prefix=globex.", true)
	expect("parcels", "prefix=acme.", false)
	expect("parcels", "prefix=acme.&index=carrier", false)
	expect("parcels", fmt.Sprint("at_position=", before), false)
	expect("carriers", "", true)
	expect("carriers", "prefix=p", false)

	add("acme.parcel-2", `{}`)
	expect("parcels", "prefix=acme.", true)
	ts.Do("DELETE", "/v1/streams/acme.parcel-2", "").Check(t, 200)
	expect("parcels", "prefix=acme.", false)

	add("acme.parcel-3", `{}`)
	expect("parcels", "prefix=acme.", true)
	ts.Post("/v1/erasures", `{"stream":"acme.parcel-3","reason":"test"}`).Check(t, 202)
	expect("parcels", "prefix=acme.", false)

	ts.Do("PUT", "/v1/projections/parcels", `{}`, apitest.IsJSON).Check(t, 202, `"live"`)
	expect("parcels", "", false)
}
