package projections_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"cairn/event"
	"cairn/httpapi/apitest"
)

// A dry run returns a definition's rows and failures without storing it.
func TestTryProjection(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	for i, amount := range []string{"5", "7", `"x"`, "1"} {
		ts.Store.AddEvents(event.Event{Stream: fmt.Sprintf("account-%d", i%2), Type: "Paid", Data: []byte(`{"amount":` + amount + `}`)})
	}
	const path = "/v1/projections/try"
	const definition = `{"name":"balance","match":{"category":"account"},"init":{"left":0},"when":{"Paid":"{'left': state.left + event.data.amount}"},` +
		`"guards":{"Paid":[{"rule":"event.data.amount != 7","message":"no sevens"}]}}`
	last := ts.Store.Last()
	ts.Post(path, definition).Check(t, 200,
		`{"rows":[{"key":"account-0","state":{"left":5},"events":1,"position":2,"failed":{"position":4,"reason":"`,
		`{"key":"account-1","state":{"left":8},"events":2,"position":5}],"more":false,"tried":4,"failed":1,"failures":[{"key":"account-0","position":4,"reason":"`,
		`"refusals":[{"stream":"account-1","position":3,"reason":"no sevens"}],"through":5,"complete":true}`)
	if ts.Store.Last() != last {
		t.Error("trying a definition appended something")
	}
	ts.Get("/v1/projections").Check(t, 200, `"projections":[]`)
	ts.Post(path+"?events=2", definition).Check(t, 200, `"tried":2,"failed":0`, `"through":3,"complete":false`)
	ts.Post(path+"?limit=1&prefix=account-", definition).Check(t, 200, `"key":"account-0"`, `"more":true`)
	ts.Post(path+"?prefix=account-1", definition).Check(t, 200, `{"rows":[{"key":"account-1"`, `"more":false`)
	ts.Post(path+"?after=4", definition).Check(t, 200, `{"rows":[{"key":"account-1","state":{"left":1},"events":1,"position":5}]`)
	// A guard that reads the row cannot be evaluated without the row's earlier events.
	reads := strings.Replace(definition, "event.data.amount != 7", "state.left > 0", 1)
	ts.Post(path, reads).Check(t, 200, `"refusals":[{"stream":"account-0","position":2,`)
	if a := ts.Post(path+"?after=3", reads); a.Status != 200 || strings.Contains(a.Body, "refusals") {
		t.Errorf("%d %s", a.Status, a.Body)
	}
	ts.Post(path, `{"when":{"Paid":"event.data +"}}`).Check(t, 422, "bad-definition", `"path":"when.Paid"`)
	ts.Post(path, `{"name":"No Name"}`).Check(t, 422, "bad-definition", "name")
	ts.Post(path+"?timeout=1h", `{}`).Check(t, 400, "timeout")
	ts.Post(path+"?after=99", `{}`).Check(t, 409, "beyond-end")
	ts.Do("PUT", path, `{}`, apitest.IsJSON).Check(t, 202, `"live"`) // "try" is also a valid projection name
	ts.Get(path).Check(t, 200, `{"name":"try"`)
	ts.Do("PATCH", path, `{}`, apitest.IsJSON).Check(t, 405)
	ts.Do("DELETE", path, "").Check(t, 204)

	some := ts.Token(t, "some", event.Rights{Read: []string{"account-*"}, Projections: []string{"*"}})
	ts.Require()
	ts.Post(path, definition, some).Check(t, 403, "read *")
}

// A dry run reports the same rejection as a real request, and none if the definition is already active.
func TestTryProjection_Refusal(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	ts.Store.AddEvents(event.Event{Stream: "order-1", Type: "Paid", Data: []byte(`{"amount":5}`)}, event.Event{Stream: "order-1", Type: "Noted", Data: []byte(`{}`)})
	for _, definition := range []string{
		`{"when":{"*":"{'n': event.data.no}"}}`,
		`{"key":"event.data.amount == 5 ? 'a' : 'b'","when":{"*":"{}"},"guards":{"Noted":[{"rule":"true"}]}}`,
		`{"when":{"Paid":"event.data"}}`,
	} {
		var refused struct{ Detail string }
		var tried struct{ Refusal string }
		a := ts.Post("/v1/projections/try?after=2", definition)
		a.Check(t, 200)
		d := ts.Do("PUT", "/v1/projections/p", definition, apitest.IsJSON)
		if err := errors.Join(json.Unmarshal([]byte(a.Body), &tried), json.Unmarshal([]byte(d.Body), &refused)); err != nil {
			t.Fatal(err)
		}
		if !strings.HasSuffix(refused.Detail, tried.Refusal) || (d.Status == 422) != (tried.Refusal != "") {
			t.Errorf("%s: %q, but it is told %q", definition, tried.Refusal, refused.Detail)
		}
	}
	const failing = `{"name":"p","when":{"*":"{'n': event.data.no}"}}`
	ts.Do("PUT", "/v1/projections/p?force=true", failing, apitest.IsJSON).Check(t, 202)
	if a := ts.Post("/v1/projections/try", failing); a.Status != 200 || strings.Contains(a.Body, `"refusal":`) {
		t.Errorf("it is defined already: %s", a.Body)
	}
}

func TestTryProjection_MatchesRealBuild(t *testing.T) {
	ts := apitest.Serve(t, apitest.Filled(60))
	for name, definition := range map[string]string{
		"counts": apitest.Counting,
		"types":  `{"key":"event.type","when":{"*":"{'last': event.position}"}}`,
		"merged": `{"match":{"category":"a"}}`,
		"stops":  `{"when":{"T1":"{'n': 1 / (event.position % 7)}"}}`,
		"parts":  `{"parts":{"*":"[1, event.position % 7]"},"when":{"*":"{'at': event.position, 'n': 1 / part}"}}`,
		"guards": `{"when":{"*":"{'at': event.position}"},"guards":{"*":[{"rule":"1 / (event.position % 7) > 0"}]}}`,
	} {
		tried := ts.Post("/v1/projections/try?timeout=10s", definition) // a busy machine takes longer than usual
		ts.Do("PUT", "/v1/projections/"+name, definition, apitest.IsJSON).Check(t, 202, `"live"`)
		rows := ts.Get("/v1/projections/" + name + "/rows")
		list, _, _ := strings.Cut(rows.Body, `],"`)
		if !strings.HasPrefix(tried.Body, list) || len(list) < 20 {
			t.Errorf("%s: the trial has %s, the rows are %s", name, tried.Body, rows.Body)
		}
	}
}
