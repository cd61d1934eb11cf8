package projections_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"cairn/event"
	"cairn/httpapi/apitest"
)

// The response lists how an event changed each row, in the projections that the caller may read.
func TestEffects(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	pay := func(stream, data string) string {
		return fmt.Sprintf("/v1/events/%d/changes", ts.Store.AddEvents(event.Event{Stream: stream, Type: "Paid", Data: []byte(data)}))
	}
	first, second := pay("account-1", `{"amount":5,"by":"ann"}`), pay("account-1", `{"amount":7,"by":"ben"}`)
	broken := pay("account-1", `{"by":"ann"}`)
	for name, definition := range map[string]string{
		"balance": `{"match":{"category":"account"},"init":{"left":0},"when":{"Paid":"{'left': state.left + event.data.amount}"}}`,
		"payers":  `{"key":"event.data.by","when":{"Paid":"{'last': event.position}"}}`,
		"orders":  `{"match":{"category":"order"}}`,
		"silent":  `{"when":{"Other":"{}"}}`,
		"keyless": `{"key":"event.data.amount > 5 ? string(event.data.amount) : null","when":{"Paid":"{}"}}`,
	} {
		ts.Do("PUT", "/v1/projections/"+name, definition, apitest.IsJSON).Check(t, 202, `"live"`)
	}
	ts.Get(first).Check(t, 200, `{"changes":[{"projection":"balance","key":"account-1","after":{"left":5}},{"projection":"payers","key":"ann","after":{"last":2}}]}`)
	ts.Get(second).Check(t, 200, `{"changes":[{"projection":"balance","key":"account-1","before":{"left":5},"after":{"left":12}},`+
		`{"projection":"keyless","key":"7","after":{}},{"projection":"payers","key":"ben","after":{"last":3}}]}`)
	ts.Get(broken).Check(t, 200, `{"projection":"balance","key":"account-1","before":{"left":12},"after":{"left":12},"failed":"`,
		`{"projection":"keyless","failed":"`, `{"projection":"payers","key":"ann","before":{"last":2},"after":{"last":4}}`)
	// An event has failed for this row, so later events no longer change it.
	ts.Get(pay("account-1", `{"amount":5,"by":"cy"}`)).Check(t, 200, `{"changes":[{"projection":"payers","key":"cy",`)
	ts.Get(second+"?projection=balance").Check(t, 200, `{"changes":[{"projection":"balance","key":"account-1","before":{"left":5},"after":{"left":12}}]}`)
	ts.Get("/v1/events/1/changes").Check(t, 200, `{"changes":[]}`)
	ts.Get("/v1/events/999/changes").Check(t, 404, "not-found")

	reader := ts.Token(t, "reader", event.Rights{Read: []string{"account-*"}, Projections: []string{"balance"}})
	other := ts.Token(t, "other", event.Rights{Read: []string{"order-*"}, Projections: []string{"balance"}})
	ts.Require()
	ts.Get(second, reader).Check(t, 200, `{"changes":[{"projection":"balance","key":"account-1","before":{"left":5},"after":{"left":12}}]}`)
	ts.Get(second+"?projection=payers", reader).Check(t, 200, `{"changes":[]}`)
	ts.Get(second, other).Check(t, 403, "forbidden")
}

// An event can remove a projection row, and the next event recreates it without any earlier values.
func TestEffects_EndedRow(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	for _, typ := range []string{"Placed", "Shipped", "Placed"} {
		ts.Store.AddEvents(event.Event{Stream: "order-1", Type: typ, Data: []byte(`{"by":"ann"}`)})
	}
	ts.Do("PUT", "/v1/projections/open", `{"when":{"Placed":"event.data"},"ends":{"Shipped":"true"}}`, apitest.IsJSON).Check(t, 202, `"live"`)
	ts.Get("/v1/events/3/changes").Check(t, 200, `{"changes":[{"projection":"open","key":"order-1","before":{"by":"ann"}}]}`)
	ts.Get("/v1/events/4/changes").Check(t, 200, `{"changes":[{"projection":"open","key":"order-1","after":{"by":"ann"}}]}`)
	ts.Get("/v1/projections/open/rows/order-1?origins=true").Check(t, 200, `"origins":{"events":[{"position":4,`, `"set":["/by"]}],"looked_at":1,"complete":true}}`)
}

// If one event changes several rows of a projection, each change is listed.
func TestEffects_Parts(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	ts.Store.AddEvents(event.Event{Stream: "order-1", Type: "Placed", Data: []byte(`{"lines":[{"sku":"mug","n":1},{"sku":"tea","n":2},{"sku":"mug","n":3}]}`)})
	at := ts.Store.AddEvents(event.Event{Stream: "order-2", Type: "Placed", Data: []byte(`{"lines":[{"sku":"tea","n":5},{"sku":"cup","n":1},{"sku":"tea","n":1}]}`)})
	ts.Do("PUT", "/v1/projections/sold", `{"parts":{"Placed":"event.data.lines"},"key":"part.sku","init":{"n":0},"when":{"Placed":"{'n': state.n + part.n}"}}`, apitest.IsJSON).Check(t, 202, `"live"`)
	ts.Get(fmt.Sprintf("/v1/events/%d/changes", at)).Check(t, 200,
		`{"changes":[{"projection":"sold","key":"tea","before":{"n":2},"after":{"n":8}},{"projection":"sold","key":"cup","after":{"n":1}}]}`)
	ts.Get("/v1/projections/sold/rows/tea?origins=true").Check(t, 200, `"state":{"n":8}`, `"origins":{"events":[{"position":3,`, `"set":["/n"]}],"looked_at":2,"complete":true}}`)
}

// The changes to many large rows are paginated.
func TestEffects_Pages(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	ts.Store.AddEvents(event.Event{Stream: "a", Type: "Noted", Data: []byte(`{"text":"` + strings.Repeat("x", 60_000) + `"}`)})
	at := ts.Store.AddEvents(event.Event{Stream: "a", Type: "Noted", Data: []byte(`{"n":1}`)})
	for i := range 40 { // 120 KB each
		ts.Do("PUT", fmt.Sprintf("/v1/projections/p%02d", i), `{}`, apitest.IsJSON).Check(t, 202, `"live"`)
	}
	var names []string
	next := ""
	for range 9 {
		a := ts.Get(fmt.Sprintf("/v1/events/%d/changes%s", at, next))
		a.Check(t, 200)
		for _, part := range strings.Split(a.Body, `{"projection":"`)[1:] {
			names = append(names, part[:3])
		}
		_, number, more := strings.Cut(a.Body, `,"next":`)
		if !more {
			break
		}
		next = "?after=" + strings.TrimSpace(strings.TrimSuffix(strings.TrimSpace(number), "}"))
	}
	if len(names) != 40 || !slices.IsSorted(names) || !strings.HasPrefix(next, "?after=3") {
		t.Errorf("the pages have %v, the last begins at %q", names, next)
	}
}
