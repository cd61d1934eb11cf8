package httpapi_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"cairn/client/api"
	"cairn/event"
	"cairn/httpapi/apitest"
)

// createToken creates a token with the given JSON members through the API, and returns its Authorization header.
func createToken(t *testing.T, ts *apitest.Server, name, members string) string {
	t.Helper()
	a := ts.Post("/v1/tokens", fmt.Sprintf(`{"name":%q,%s}`, name, members), ts.Operator())
	var made api.Token
	if err := json.Unmarshal([]byte(a.Body), &made); err != nil || made.Secret == "" {
		t.Fatalf("create %s: got %d %s, want a token", name, a.Status, a.Body)
	}
	return "Authorization: Bearer " + made.Secret
}

func TestTenantToken_Create(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	ts.Require()
	ts.Get("/v1/whoami", createToken(t, ts, "acme", `"tenants":["acme."]`)).
		Check(t, 200, `"read":["acme.*"],"append":["acme.*"],"projections":["*:acme.*"]`, `"tenants":["acme."]`)
	ts.Get("/v1/whoami", createToken(t, ts, "more", `"tenants":["acme."],"read":["catalog-*"],"append":["acme.*"],"projections":["prices"]`)).
		Check(t, 200, `"read":["catalog-*","acme.*"],"append":["acme.*"],"projections":["prices"]`)

	for _, tenant := range []string{"", "acme", "acme.*", "a*.", "$a.", "a\n.", strings.Repeat("a", 128) + "."} {
		a := ts.Post("/v1/tokens", fmt.Sprintf(`{"name":"t","tenants":[%q]}`, tenant), ts.Operator())
		if a.Status/100 != 4 || !strings.Contains(a.Body, "tenants[0]") {
			t.Errorf("tenant %q: got %d %s, want a rejection of the prefix", tenant, a.Status, a.Body)
		}
	}
	for _, member := range []string{
		`"admin":true`, `"backup":true`, `"condition":true`, `"define":["acme*"]`, `"work":["*"]`,
		`"append":["*"]`, `"append":["feedback-*"]`, `"append":["acme.task-*"]`, `"delete":["acme*"]`,
	} {
		ts.Post("/v1/tokens", `{"name":"t","tenants":["acme."],`+member+`}`, ts.Operator()).Check(t, 400, "tenant")
	}

	old := apitest.Serve(t, apitest.NewNodeAt(event.ClusterVersionTenantTokens-1))
	old.Post("/v1/tokens", `{"name":"t","tenants":["acme."]}`, old.Operator()).Check(t, 400, "cluster version 11")
}

func TestTenantToken_Overlap(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	createToken(t, ts, "acme", `"tenants":["acme."]`)
	createToken(t, ts, "globex", `"tenants":["eu.globex."]`)
	for _, tenant := range []string{"acme.eu.", "acme.eu/", "eu."} {
		ts.Post("/v1/tokens", fmt.Sprintf(`{"name":"t","tenants":["other.",%q]}`, tenant), ts.Operator()).Check(t, 400, "overlaps")
	}
	createToken(t, ts, "siblings", `"tenants":["acme.","acme2.","eu.initech."]`)
}

// Each way of writing an event rejects foreign tags and import fields, and accepts the tenant's own tags.
func TestTenantToken_EveryWrite(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	ts.Do("PUT", "/v1/groups/own", `{"match":{"types":["Job"]}}`, apitest.IsJSON).Check(t, 201)
	ts.Require()
	acme := createToken(t, ts, "acme", `"tenants":["acme."],"work":["own"]`)
	ts.Post("/v1/streams/acme.job/events", `{"type":"Job"}`, acme).Check(t, 201)
	var leased struct{ Deliveries []apitest.Delivered }
	if err := json.Unmarshal([]byte(ts.Post("/v1/groups/own/lease", `{"wait":"30s"}`, acme).Body), &leased); err != nil || len(leased.Deliveries) != 1 {
		t.Fatalf("leased %+v, %v, want one delivery", leased, err)
	}
	settles := fmt.Sprintf(`"settles":[{"group":"own","position":%d,"fence":%d}]`, leased.Deliveries[0].Event.Position, leased.Deliveries[0].Fence)
	const plain = `{"stream":"acme.x","type":"T"}`
	const events = `"events":[` + plain + `,{"stream":"acme.x","type":"T",FIELD}]`
	ts.Post("/v1/append", `{"in":"1h","events":[`+plain+`]}`, acme, "Idempotency-Key: old").Check(t, 202)

	for _, w := range []struct{ name, path, media, body string }{
		{"stream", "/v1/streams/acme.x/events", apitest.IsJSON, `{"type":"T",FIELD}`},
		{"stream lines", "/v1/streams/acme.x/events", apitest.IsLines, `{"type":"T",FIELD}` + "\n"},
		{"append", "/v1/append", apitest.IsJSON, `{` + events + `}`},
		{"lines", "/v1/append", apitest.IsLines, `{` + events + "}\n"},
		{"timer", "/v1/append", apitest.IsJSON, `{"in":"1h",` + events + `}`},
		{"attached timer", "/v1/append", apitest.IsJSON, `{"events":[` + plain + `],"timers":[{"in":"1h",` + events + `}]}`},
		{"replacement", "/v1/append", apitest.IsJSON, `{"in":"2h","replaces":"old/0",` + events + `}`},
		{"result", "/v1/append", apitest.IsJSON, `{` + events + `,` + settles + `}`},
	} {
		send := func(field string) (body string, wrote bool) {
			before := ts.Store.Last()
			a := ts.Do("POST", w.path, strings.Replace(w.body, "FIELD", field, 1), w.media, acme)
			return a.Body, ts.Store.Last() > before
		}
		for _, field := range []string{`"tags":["job:acme.1","job:globex.1"]`, `"tags":["urgent"]`, `"tags":["acme.job:1"]`, `"erased":true`, `"before_schemas":true`, `"history":true`} {
			if body, wrote := send(field); wrote || !strings.Contains(body, `"status":403`) {
				t.Errorf("%s with %s: got %s, want 403", w.name, field, body)
			}
		}
		if body, wrote := send(`"tags":["job:acme.1","acme.urgent"]`); !wrote {
			t.Errorf("%s with the tenant's tags: got %s, want a success", w.name, body)
		}
	}

	for field, status := range map[string]int{`"cairnerased":true`: 403, `"data":1`: 201} { // CloudEvents have no tags
		body := `{"specversion":"1.0","id":"1","source":"/shop","type":"T",` + field + `}`
		ts.Do("POST", "/v1/streams/acme.x/events", body, "Content-Type: application/cloudevents+json", acme).Check(t, status)
	}

	// A condition may have any tag, because the token can query only the streams that it may read.
	ts.Post("/v1/streams/globex.x/events", `{"type":"T","tags":["job:globex.2","plan:gold"]}`, ts.Operator()).Check(t, 201)
	for scope, status := range map[string]int{
		`"stream_prefix":"acme.",`: 201, `"category":"acme.x",`: 201, `"streams":["acme.x"],`: 201,
		``: 403, `"stream_prefix":"globex.",`: 403, `"streams":["acme.x","globex.x"],`: 403,
	} {
		for _, tag := range []string{"job:globex.2", "job:acme.2", "plan:gold"} {
			conditional := fmt.Sprintf(`"events":[%s],"conditions":[{"query":{%s"items":[{"tags":[%q]}]}}]`, plain, scope, tag)
			ts.Post("/v1/append", `{`+conditional+`}`, acme).Check(t, status)
			ts.Post("/v1/append", `{"events":[`+plain+`],"timers":[{"in":"1h",`+conditional+`}]}`, acme).Check(t, status)
		}
	}
}

// A token that is created again as a tenant's token still owns the erased timers that it has set under bare keys.
func TestTenantToken_ErasedBareTimer(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	ts.Require()
	set := func(token, key string) apitest.Answer {
		return ts.Post("/v1/append", `{"in":"1h","events":[{"stream":"acme.x","type":"Due"}]}`, token, "Idempotency-Key: "+key)
	}
	ordinary := createToken(t, ts, "acme", `"append":["acme.*"]`)
	for _, key := range []string{"remind-7", "remind-8"} {
		set(ordinary, key).Check(t, 202, `"timer":"`+key+`/0"`)
	}
	ts.Post("/v1/erasures", `{"stream_prefix":"acme.","reason":"r"}`, ts.Operator()).Check(t, 202)
	if a := ts.Do("DELETE", "/v1/tokens/acme", "", ts.Operator()); a.Status/100 != 2 {
		t.Fatalf("revoke: got %d %s, want a success", a.Status, a.Body)
	}
	acme, colleague := createToken(t, ts, "acme", `"tenants":["acme."]`), createToken(t, ts, "colleague", `"tenants":["acme."]`)

	set(acme, "remind-7").Check(t, 409, "erased: nothing was written")

	set(colleague, "remind-8").Check(t, 202, `"timer":"acme.remind-8/0"`)
	ts.Post("/v1/append", `{"events":[{"stream":"acme.x","type":"T"}],"cancel_timers":["remind-8/0","remind-7/0"]}`, acme).
		Check(t, 201, `"cancelled_timers":["acme.remind-8/0"]`)
}

func TestTenantToken_TimerKeys(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	ts.Require()
	acme, globex := createToken(t, ts, "acme", `"tenants":["acme."]`), createToken(t, ts, "globex", `"tenants":["globex."]`)
	earlier := createToken(t, ts, "earlier", `"append":["acme.*"]`)
	set := func(token, tenant, key string) apitest.Answer {
		return ts.Post("/v1/append", `{"in":"1h","events":[{"stream":"`+tenant+`.x","type":"Due"}]}`, token, "Idempotency-Key: "+key)
	}

	set(acme, "acme", "globex.k").Check(t, 202, `"timer":"acme.globex.k/0"`)
	for range 2 {
		set(acme, "acme", "k").Check(t, 202, `"timer":"acme.k/0"`)
	}
	set(acme, "acme", "acme.own").Check(t, 202, `"timer":"acme.own/0"`)
	set(acme, "acme", strings.Repeat("k", 240)).Check(t, 413, "tenant's prefix")
	const due = `"in":"1h","events":[{"stream":"acme.x","type":"Due"}]`
	ts.Post("/v1/append", `{"events":[{"stream":"acme.x","type":"T"}],"timers":[{"key":"j",`+due+`},{"key":"acme.j",`+due+`}]}`, acme).Check(t, 400, "must differ")
	ts.Post("/v1/append", `{"events":[{"stream":"acme.x","type":"T"}],"cancel_timers":["k/0"]}`, acme).Check(t, 201, `"cancelled_timers":["acme.k/0"]`)

	// A tenant's token takes over the timers that an ordinary token has set for the tenant.
	set(earlier, "acme", "bare").Check(t, 202, `"timer":"bare/0"`)
	set(acme, "acme", "bare").Check(t, 202, `"timer":"bare/0"`)
	ts.Get("/v1/timers/-?id=bare/0", acme).Check(t, 200)

	ts.Post("/v1/erasures", `{"stream_prefix":"acme.","reason":"r"}`, ts.Operator()).Check(t, 202)
	for _, id := range []string{"bare/0", "acme.own/0"} {
		ts.Get("/v1/timers/-?id="+id, globex).Check(t, 404)
	}
	for _, key := range []string{"k", "bare"} {
		set(globex, "globex", key).Check(t, 202, `"timer":"globex.`+key+`/0"`)
	}
}

// A tenant's token can run a workflow whose name has its prefix, but cannot store foreign tags through it.
func TestTenantToken_OwnWorkflow(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	const workflow = "/v1/processes/acme.fulfil"
	ts.Do("PUT", workflow, `{"key":"order","begins":"Placed","hears":["Paid"]}`, apitest.IsJSON).Check(t, 204)
	ts.Require()
	acme := createToken(t, ts, "acme", `"tenants":["acme."],"work":["acme.fulfil"]`)
	ts.Post("/v1/streams/acme.order-1/events", `{"type":"Placed","tags":["order:acme.1"]}`, acme).Check(t, 201)
	var leased struct{ Deliveries []apitest.Delivered }
	if err := json.Unmarshal([]byte(ts.Post("/v1/groups/acme.fulfil/lease", `{"wait":"30s"}`, acme).Body), &leased); err != nil || len(leased.Deliveries) != 1 {
		t.Fatalf("leased %+v, %v, want one delivery", leased, err)
	}
	report := func(what string) apitest.Answer {
		d := leased.Deliveries[0]
		return ts.Post(workflow+"/report", fmt.Sprintf(`{"begins":"Placed","hears":["Paid"],"worker":"w","position":%d,"fence":%d,"attempt":1,%s}`,
			d.Event.Position, d.Fence, what), acme)
	}

	report(`"waits":{"for":["Paid"],"limit":"1h"}`).Check(t, 200, `"how":"settled"`)
	ts.Get("/v1/timers", ts.Operator()).Check(t, 200, "order:acme.1")
	ts.Post(workflow+"/end", `{"process":"order:acme.1"}`, acme).Check(t, 200)
	ts.Get("/v1/timers", ts.Operator()).Check(t, 200, `"timers":[]`)

	ts.Post("/v1/streams/acme.order-2/events", `{"type":"Placed","tags":["order:acme.2"]}`, acme).Check(t, 201)
	for leased.Deliveries = nil; len(leased.Deliveries) == 0; {
		if err := json.Unmarshal([]byte(ts.Post("/v1/groups/acme.fulfil/lease", `{"wait":"30s"}`, acme).Body), &leased); err != nil {
			t.Fatal(err)
		}
	}
	report(`"did":{"type":"Packed","n":0,"data":1,"also":[{"stream":"acme.x","type":"Paid","tags":["order:globex.1"]}]}`).Check(t, 200, "its tenant's prefix")
	ts.Get("/v1/events?tag=order:globex.1", ts.Operator()).Check(t, 200, `"events":[]`)
}

// A guard that forbids a tag also applies to an event that is imported as erased. No other guard does.
func TestErasedImport_TagGuard(t *testing.T) {
	const tenantTags = `{"key":"event.stream.matches('^[^.-]+[.]') ? event.stream.split('.')[0] + '.' : null","when":{"*":"{}"},"guards":{"*":[
		{"rule":"event.tags.all(t, t.substring(t.indexOf(':') + 1).startsWith(event.stream.split('.')[0] + '.'))","message":"a tag belongs to another tenant"}]}}`
	const others = `{"init":{"open":false},"guards":{"*":[{"rule":"event.tags.exists(t, t.startsWith('customer:'))"},{"rule":"event.type != 'Done'"},
		{"rule":"size(event.tags) == 0 || event.data != null"},{"rule":"size(event.tags) == 0 || state.open"},{"rule":"event.tags[1] != ''"}]}}`
	for version, foreign := range map[uint32]int{event.ClusterVersionErasedTags - 1: 201, event.ClusterVersionErasedTags: 409} {
		ts := apitest.Serve(t, apitest.NewNodeAt(version))
		for name, definition := range map[string]string{"tenant_tags": tenantTags, "others": others} {
			ts.Do("PUT", "/v1/projections/"+name, definition, apitest.IsJSON).Check(t, 202)
			ts.Store.Enforce()
		}
		imported := func(stream, tag string) apitest.Answer {
			return ts.Post("/v1/streams/"+stream+"/events", `{"type":"Done","erased":true,"tags":["`+tag+`"]}`)
		}
		imported("acme.x", "job:globex.1").Check(t, foreign)
		imported("acme.x", "job:acme.1").Check(t, 201)
		imported("job-acme.1", "told:1").Check(t, 201) // the guard's key is null
		ts.Get("/v1/projections/tenant_tags/rows").Check(t, 200, `"rows":[]`)
	}
}
