package httpapi_test

import (
	"context"
	"strings"
	"testing"

	"cairn/event"
	"cairn/httpapi"
	"cairn/httpapi/apitest"
	"cairn/httpapi/memnode"
)

// A node lists its recent rejections without event data, limited to the streams that the caller may read.
func TestRefusals(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	ts.Do("PUT", "/v1/projections/balance", `{"match":{"category":"account"},"key":"event.data.owner","guards":{"Paid":[{"rule":"event.data.amount < 10","message":"too much"}]}}`, apitest.IsJSON).Check(t, 202, `"live"`)
	const paid = `{"type":"Paid","data":{"owner":"ann@example.org","amount":50}}`
	ts.Post("/v1/streams/account-1/events", paid).Check(t, 409, "guard-failed", "ann@example.org")
	ts.Post("/v1/streams/order-1/events", `{"type":"Placed"}`, `If-Match: "3"`).Check(t, 412)
	ts.Do("POST", "/v1/append", `{"events":[{"stream":"account-2",`+paid[1:]+"]}\n", apitest.IsLines).Check(t, 200, "guard-failed")
	ts.Post("/v1/streams/order-1/events", `{"type":"Placed"}`).Check(t, 201)
	all := ts.Get("/v1/refusals")
	all.Check(t, 200, `{"node":"`, `"since":"`, `"refusals":[{"time":"`,
		`"code":"guard-failed","status":409,"streams":["account-2"],"types":["Paid"],"events":1,"projection":"balance","message":"too much"},{`,
		`"code":"condition-failed","status":412,"streams":["order-1"],"types":["Placed"],"events":1,"message":"stream \"order-1\" is at version 0, not 3"},{`,
		`"streams":["account-1"]`)
	if strings.Contains(all.Body, "example.org") {
		t.Errorf("it has data: %s", all.Body)
	}
	ts.Get("/v1/refusals?code=condition-failed&limit=1").Check(t, 200, `"refusals":[{"time":"`, `"streams":["order-1"]`)
	ts.Get("/v1/refusals?code=none").Check(t, 400, "code")

	orders := ts.Token(t, "orders", event.Rights{Read: []string{"order-*"}, Append: []string{"order-*"}})
	accounts := ts.Token(t, "accounts", event.Rights{Read: []string{"account-*"}})
	ts.Require()
	if a := ts.Get("/v1/refusals", orders); a.Status != 200 || strings.Count(a.Body, `"code"`) != 1 || !strings.Contains(a.Body, `"order-1"`) {
		t.Errorf("%d %s", a.Status, a.Body)
	}
	if a := ts.Get("/v1/refusals", accounts); strings.Count(a.Body, `"code"`) != 2 || strings.Contains(a.Body, "order") || strings.Contains(a.Body, "balance") {
		t.Errorf("%d %s", a.Status, a.Body)
	}
}

// The list of rejections must not leak event data through a projection's error message, which may quote it.
func TestRefusals_FoldFailed(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	ts.Do("PUT", "/v1/projections/born", `{"match":{"category":"person"},"key":"event.stream","when":{"Born":"{'at': timestamp(event.data.at)}"},"guards":{"Born":[{"rule":"true","message":"no"}]}}`, apitest.IsJSON).Check(t, 202, `"live"`)
	ts.Post("/v1/streams/person-1/events", `{"type":"Born","data":{"at":"ann@example.org"}}`).Check(t, 422, "fold-failed", "ann@example.org")
	a := ts.Get("/v1/refusals")
	a.Check(t, 200, `"code":"fold-failed"`, `"projection":"born"`)
	if strings.Contains(a.Body, "example.org") {
		t.Errorf("it has data: %s", a.Body)
	}
}

// otherNodes fakes the responses of peer nodes.
type otherNodes map[string][]byte

func (o otherNodes) Ask(context.Context, string) map[string][]byte { return o }

// The list combines the rejections of all nodes, and distinguishes an unreachable node from one without rejections.
func TestRefusals_OfAllNodes(t *testing.T) {
	const theirs = `{"node":"n2","since":"2999-01-01T00:00:00Z","refusals":[
		{"time":"2999-01-01T00:00:02Z","code":"guard-failed","status":409,"streams":["account-9"],"types":["Paid"],"events":1,"projection":"balance","message":"no"},
		{"time":"2999-01-01T00:00:01Z","code":"condition-failed","status":412,"streams":["order-9"],"types":["Placed"],"events":1}]}`
	ts := apitest.Serve(t, apitest.NewNode(), func(o *httpapi.Options) { o.Peers = otherNodes{"n2": []byte(theirs), "n3": nil} })
	ts.Post("/v1/streams/order-1/events", `{"type":"Placed"}`, `If-Match: "3"`).Check(t, 412)
	all := ts.Get("/v1/refusals?nodes=all")
	all.Check(t, 200, `"since":"2999`, `"missing":["n3"]`, `"streams":["account-9"]`, `"streams":["order-9"],"types":["Placed"],"events":1,"node":"n2"},{"time":"`, `"node":"`+memnode.ID+`"}]`)
	if own := ts.Get("/v1/refusals"); strings.Count(own.Body, `"code"`) != 1 || strings.Contains(own.Body, "missing") {
		t.Error(own.Body)
	}
	accounts := ts.Token(t, "accounts", event.Rights{Read: []string{"account-*"}})
	ts.Require()
	if a := ts.Get("/v1/refusals?nodes=all", accounts); strings.Contains(a.Body, "order") || strings.Contains(a.Body, "balance") || !strings.Contains(a.Body, "account-9") {
		t.Errorf("a narrow token sees %s", a.Body)
	}
}
