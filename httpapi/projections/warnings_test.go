package projections_test

import (
	"strings"
	"testing"

	"cairn/event"
	"cairn/httpapi/apitest"
)

// putWarns checks that a definition succeeds with a warning that contains want, or without one if want is empty.
func putWarns(t *testing.T, ts *apitest.Server, want, path, body string, headers ...string) {
	t.Helper()
	a := ts.Do("PUT", path, body, append(headers, apitest.IsJSON)...)
	got := a.Header.Get("Cairn-Warning")
	if a.Status >= 300 || !strings.Contains(got, want) || want == "" && got != "" {
		t.Errorf("%s: got %d %s with the warning %q, want success with %q", path, a.Status, a.Body, got, want)
	}
	ts.Store.Enforce()
}

func TestWarnings_EarlierValues(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	const inEuros = "Cairn-Schemas: Paid:1"
	const rules = `"when":{"Paid":"{'last': event.data.amount}"}`
	const cents = `{"schema":{},"upcast":"{'amount': data.amount * 100}","downcast":"{'amount': data.amount / 100}","examples":[{"old":{"amount":1},"new":{"amount":100}}]}`
	putWarns(t, ts, "", "/v1/types/Paid/schemas/1", `{"schema":{}}`)
	putWarns(t, ts, "", "/v1/projections/early", "{"+rules+"}", inEuros)
	putWarns(t, ts, "projection early keeps the values of schema {Paid: 1}", "/v1/types/Paid/schemas/2", cents)
	putWarns(t, ts, "", "/v1/types/Paid/schemas/2", cents)
	putWarns(t, ts, "", "/v1/types/Other/schemas/1", `{"schema":{}}`)

	putWarns(t, ts, "projection late receives schema {Paid: 1}", "/v1/projections/late", "{"+rules+"}", inEuros)
	putWarns(t, ts, "", "/v1/projections/late", `{"schemas":{"Paid":1},`+rules+"}", inEuros)
	putWarns(t, ts, "", "/v1/projections/latest", "{"+rules+"}", "Cairn-Schemas: Paid:2")
	putWarns(t, ts, "", "/v1/projections/unaffected", `{"when":{"Paid":"{'paid': true}"}}`, inEuros)
}

func TestWarnings_DeletedEventsStillCount(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	const path = "/v1/projections/sales"
	sum := func(term string) string {
		return `{"key":"'all'","init":{"total":0},"when":{"Sold":"{'total': state.total + ` + term + `}"}}`
	}
	for _, stream := range []string{"order-1", "order-2"} {
		ts.Store.AddEvents(event.Event{Stream: stream, Type: "Sold", Data: []byte(`{"net":1,"gross":7}`)})
	}
	putWarns(t, ts, "", path+"?drop_deleted=true", sum("event.data.net"))
	ts.Do("DELETE", "/v1/streams/order-1", "").Check(t, 200)
	putWarns(t, ts, "", path, sum("2 * event.data.net"))

	tripled := sum("3 * event.data.net")
	release := `{"atomic":true,"drop_deleted":["sales"],"steps":[{"kind":"projection","name":"sales","definition":` + tripled + `}]}`
	ts.Post("/v1/releases/try", release).Check(t, 200, "deleted events still count")
	putWarns(t, ts, "deleted events still count", path+"?drop_deleted=true", tripled)
	ts.Get(path+"/rows/all").Check(t, 200, `"total":6`)
	putWarns(t, ts, "", path+"?drop_deleted=true", sum("event.data.gross"))
	ts.Get(path+"/rows/all").Check(t, 200, `"total":7`)
}
