package httpapi_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/rows"
	"cairn/fsm/projection/schema"
	"cairn/httpapi"
	"cairn/httpapi/apitest"
	"cairn/internal/testutil/eventually"
)

// teams is a server that two teams share. Everything that the billing team must not see contains the word SECRET.
type teams struct {
	*apitest.Server
	billing, shop, admin string // Authorization headers
}

func serveTeams(t *testing.T, options ...func(*httpapi.Options)) *teams {
	return withTeams(t, apitest.Serve(t, apitest.NewNode(), options...))
}

// withTeams creates the teams' tokens on s, and enables authentication.
func withTeams(t *testing.T, s *apitest.Server) *teams {
	ts := &teams{Server: s}
	own := []string{"billing*"}
	ts.billing = ts.Token(t, "billing", event.Rights{Define: own, Read: []string{"billing*", "public-*"}, Append: own})
	own = []string{"shop*", "public-*"}
	ts.shop = ts.Token(t, "shop", event.Rights{Define: own[:1], Read: own, Append: own, Delete: own})
	ts.admin = ts.Operator()
	ts.Require()
	return ts
}

// as sends a request such as "GET /v1/groups".
func (ts *teams) as(who, request, body string) apitest.Answer {
	ts.T.Helper()
	method, path, _ := strings.Cut(request, " ")
	return ts.Do(method, path, body, apitest.IsJSON, who)
}

// must sends a request and requires it to succeed.
func (ts *teams) must(who, request, body string) apitest.Answer {
	ts.T.Helper()
	a := ts.as(who, request, body)
	if a.Status >= 300 {
		ts.T.Fatalf("%s: %d %s", request, a.Status, a.Body)
	}
	return a
}

func lacking(right string) string { return fmt.Sprintf(`"right":%q`, right) }

// These values classify what a team's token, which has the "define" permission, may do on a route.
const (
	forNobody        = iota + 1 // the request is rejected
	forAll                      // any token may call the route
	forAllButMetrics            // any token except a metrics-only one may call the route
	forDefiners                 // allowed, but returns only the caller's own items
	forOwn                      // allowed for names that the token may define
)

var verdicts = map[int]string{
	forNobody: `DELETE /v1/streams, DELETE /v1/streams/{stream}, POST /v1/erasures, GET /v1/erasures, GET /v1/erasures/{id}, PUT /v1/expiry/{category},
		DELETE /v1/expiry/{category}, GET /v1/expiry, GET /debug/pprof/{profile}, POST /v1/cluster/transfer, POST /v1/cluster/upgrade,
		PUT /v1/cluster/size, DELETE /v1/cluster/members/{id}, POST /v1/cluster/resume, GET /v1/segments, GET /v1/segments/{name},
		HEAD /v1/segments/{name}, POST /v1/snapshots, POST /v1/backups, GET /v1/snapshots/{id}/state/{name},
		HEAD /v1/snapshots/{id}/state/{name}, GET /v1/events/{position}/record, GET /v1/receipts/{position}, GET /v1/timers,
		GET /v1/timers/{id}, DELETE /v1/timers/{id}, GET /v1/events/{position}/changes, GET /v1/events/{position}/groups, GET /v1/events/{position}/decision,
		GET /v1/streams/{stream}/state, POST /v1/streams/{stream}/events, POST /v1/append, GET /v1/streams/{stream}/events,
		GET /v1/events, GET /v1/events/{position}, GET /v1/streams/{stream}/events/{version}, GET /v1/streams/{stream}/ids/{id},
		HEAD /v1/streams/{stream}, POST /v1/query, GET /v1/counts, GET /v1/names, GET /v1/streams, GET /v1/tokens, POST /v1/tokens,
		DELETE /v1/tokens/{name}, POST /v1/tokens/{name}/limit, POST /v1/tokens/{name}/admit, GET /debug/settings,
		GET /v1/providers, POST /v1/providers, DELETE /v1/providers/{name}`,
	forAll: `GET /healthz, HEAD /healthz, GET /readyz, HEAD /readyz, GET /v1/openapi.json, GET /clients/{file}, GET /metrics,
		GET /v1/limits, GET /v1/cluster, GET /v1/whoami, GET /v1/refusals, GET /v1/attention, GET /v1/tree/head, GET /v1/tree/inclusion,
		GET /v1/tree/consistency, GET /v1/tree/checkpoint, GET /v1/tree/tile/{level}/{tile}, GET /v1/keys, POST /mcp, POST /v1/reads,
		GET /v1/usage, GET /v1/sign-in, POST /v1/sign-in`,
	forAllButMetrics: `GET /v1/types, GET /v1/types/{type}/schemas/{number}`,
	forDefiners: `GET /v1/projections, GET /v1/groups, POST /v1/projections/try, POST /v1/releases/try, POST /v1/releases/compare,
		POST /v1/releases, GET /v1/releases/{release}, DELETE /v1/releases/{release}`,
	forOwn: `PUT /v1/projections/{name}, GET /v1/projections/{name}, DELETE /v1/projections/{name}, GET /v1/projections/{name}/rows,
		GET /v1/projections/{name}/rows/{key}, GET /v1/projections/{name}/rows/{key}/history, GET /v1/projections/{name}/changes,
		PUT /v1/types/{type}/schemas/{number}, PUT /v1/groups/{name}, GET /v1/groups/{name}, DELETE /v1/groups/{name},
		POST /v1/groups/{name}/lease, POST /v1/groups/{name}/settle, POST /v1/groups/{name}/pause, POST /v1/groups/{name}/resume,
		POST /v1/groups/{name}/seek, GET /v1/groups/{name}/delayed, GET /v1/groups/{name}/parked, POST /v1/groups/{name}/parked/retry,
		POST /v1/groups/{name}/parked/drop, PUT /v1/processes/{name}, POST /v1/processes/{name}/report, POST /v1/processes/{name}/cancel,
		POST /v1/processes/{name}/end, POST /v1/processes/{name}/wake, POST /v1/processes/{name}/retry, POST /v1/processes/{name}/rerun,
		POST /v1/processes/{name}/start, GET /v1/processes/{name}/cancellations, GET /v1/processes/{name}/finished`,
}

// Every route must be classified, so adding a route requires a decision about team access.
func TestTeams_AllRoutes(t *testing.T) {
	verdictOf := map[string]int{}
	for verdict, list := range verdicts {
		for route := range strings.SplitSeq(list, ",") {
			verdictOf[strings.TrimSpace(route)] = verdict
		}
	}
	ts := serveTeams(t)
	for range 20 {
		ts.must(ts.shop, "POST /v1/streams/shop-SECRET/events", `{"type":"billing_wide","data":{"a":"SECRET"}}`)
	}
	ts.must(ts.admin, "PUT /v1/projections/billing_wide", `{}`)
	ts.must(ts.admin, "PUT /v1/groups/billing_wide", `{"start":"beginning"}`)
	definer := ts.Token(t, "definer", event.Rights{Define: []string{"billing*"}})
	metrics := ts.Token(t, "metrics", event.Rights{Metrics: true})
	for _, r := range apitest.Routes {
		key := r.Method + " " + r.Path
		verdict := verdictOf[key]
		if verdict == 0 {
			t.Errorf("%s has no verdict: add it to the list of verdicts", key)
			continue
		}
		try := func(who, name string, allowed bool) {
			path, body := r.Path, "{}"
			if verdict == forOwn {
				path = strings.NewReplacer("{name}", name, "{type}", name).Replace(path)
			}
			switch key {
			case "PUT /v1/projections/{name}", "POST /v1/projections/try", "PUT /v1/groups/{name}":
				body = `{"match":{"category":"billing"}}`
			case "PUT /v1/processes/{name}":
				body = `{"key":"order","begins":"Placed"}`
			case "PUT /v1/types/{type}/schemas/{number}":
				body = `{"schema":{"type":"object"}}`
			}
			if r.Method == "GET" || r.Method == "HEAD" || r.Method == "DELETE" {
				body = ""
			}
			a := ts.as(who, r.Method+" "+apitest.Concrete(path), body)
			if (a.Status != http.StatusForbidden) != allowed || a.Status == http.StatusUnauthorized || strings.Contains(a.Body, "SECRET") {
				t.Errorf("%s, with the name %q: %d %s", key, name, a.Status, a.Body)
			}
		}
		try(metrics, "billing_x", verdict == forAll)
		switch verdict {
		case forOwn:
			try(ts.billing, "billing_x", true)
			try(ts.billing, "billing_wide", false)
			try(ts.billing, "shop_x", false)
		case forDefiners:
			try(ts.billing, "", true)
		default:
			try(definer, "", verdict != forNobody)
		}
	}
}

const refusing = `"guards":{"*":[{"rule":"false"}]}`

// A rejection names the missing permission and a remedy.
func TestTeams_Definitions(t *testing.T) {
	ts := serveTeams(t)
	ts.must(ts.shop, "POST /v1/streams/shop-1/events", `{"type":"billing.Taken","data":{}}`)
	ts.must(ts.billing, "POST /v1/streams/billing-1/events", `[{"type":"billing.Paid","data":{"k":"a"}},{"type":"billing.Sent","data":{}}]`)
	ts.must(ts.admin, "PUT /v1/projections/billing-law", `{"match":{"category":"public"},"guards":{"*":[{"rule":"true"}]}}`)
	ts.must(ts.admin, "PUT /v1/expiry/public", `{"after":"30d"}`)
	typed := ts.Token(t, "typed", event.Rights{Define: []string{"billing*"}, Read: []string{"billing*"}, Append: []string{"billing*:billing.Paid"}})
	const schema = `{"schema":{"type":"object"}}`
	for _, c := range []struct{ who, request, body, right, says string }{
		{ts.billing, "PUT /v1/projections/billing-a", `{"match":{"within":["billing-*","public-*"]}}`, "", ""},
		{ts.billing, "PUT /v1/projections/billing-b", `{"match":{"streams":["billing-2"]},` + refusing + `}`, "", ""},
		{ts.billing, "PUT /v1/projections/other", `{"match":{"category":"billing"}}`, "define other", "billing*"},
		{ts.billing, "PUT /v1/projections/billing-c", `{"match":{"types":["billing.Paid"]}}`, "read *", `[\"billing*\", \"public-*\"]`},
		{ts.billing, "PUT /v1/projections/billing-c", `{"match":{"stream_prefix":"bill"}}`, "read bill*", "within"},
		{ts.billing, "POST /v1/projections/try", `{"match":{"streams":["billing-1","shop-1"]}}`, "read shop-1", "within"},
		{ts.billing, "PUT /v1/projections/billing-c", `{"match":{"category":"public"},` + refusing + `}`, "append public-*", "leave the guards out"},
		{typed, "PUT /v1/projections/billing-c", `{"match":{"category":"billing"},` + refusing + `}`, "append billing-*", "all types"},
		{ts.billing, "PUT /v1/projections/billing-c?force=true", `{"match":{"category":"billing"},"key":"event.data.k",` + refusing + `}`, "admin", "has no key"},
		{ts.billing, "GET /v1/projections/billing-law/rows", "", "", ""},
		{ts.billing, "DELETE /v1/projections/billing-law", "", "admin", "another name"},
		{ts.billing, "PUT /v1/projections/billing-law", `{"match":{"category":"public"}}`, "admin", "another name"},
		{ts.billing, "PUT /v1/groups/billing-g", `{"match":{"category":"billing"}}`, "", ""},
		{ts.billing, "PUT /v1/groups/billing-g", `{"match":{"tags":["x"]},"replaces":0}`, "", "read it again"},
		{ts.billing, "PUT /v1/groups/billing-g", `{}`, "read *", "within"},
		{ts.billing, "PUT /v1/groups/billing-h", `{"match":{"category":"public"}}`, "delete public-*", "expire"},
		{ts.billing, "PUT /v1/groups/billing_p", `{"key":"tag:o","match":{"category":"billing","types":["billing_p.Woken","T"]}}`, "read *", "within"},
		{typed, "PUT /v1/processes/billing_p", `{"key":"o","begins":"T"}`, "append billing_p-*", "Workflows keep"},
		{ts.billing, "PUT /v1/types/billing.Paid/schemas/1", schema, "", ""},
		{typed, "PUT /v1/types/billing.Sent/schemas/1", schema, "admin", "every stream"},
		{ts.billing, "PUT /v1/types/billing.Taken/schemas/1?dry_run=true", schema, "admin", "every stream"},
		{ts.billing, "PUT /v1/types/shop.Placed/schemas/1", schema, "define shop.Placed", ""},
		{ts.billing, "PUT /v1/types/billing.Paid/schemas/2", `{"schema":{},"upcast":"data","renamed":"shop.Placed","examples":[{"old":{},"new":{}}]}`, "admin", "new name"},
	} {
		a := ts.as(c.who, c.request, c.body)
		isRefused := a.Status == http.StatusForbidden && strings.Contains(a.Body, lacking(c.right))
		if isRefused != (c.right != "") || c.right+c.says == "" && a.Status >= 300 || !strings.Contains(a.Body, c.says) {
			t.Errorf("%s %s: %d %s", c.request, c.body, a.Status, a.Body)
		}
	}
}

// A team's definitions are not tied to the token that created them. Any token with matching name patterns and permissions can
// manage them.
func TestTeams_OutlivesItsAuthor(t *testing.T) {
	ts := serveTeams(t)
	ts.must(ts.billing, "PUT /v1/projections/billing-a", `{"match":{"category":"billing"},`+refusing+`}`)
	ts.must(ts.admin, "DELETE /v1/tokens/billing", "")
	own := []string{"billing*"}
	next := ts.Token(t, "next", event.Rights{Define: own, Read: own, Append: own})
	ts.as(next, "POST /v1/streams/billing-1/events", `{"type":"T"}`).Check(t, 409, "guard-failed")
	ts.must(next, "DELETE /v1/projections/billing-a", "")
}

func TestTeams_ShareOfProjections(t *testing.T) {
	ts := serveTeams(t)
	const definition = `{"match":{"within":["public-*"]}}`
	for i := range 32 {
		ts.must(ts.billing, fmt.Sprint("PUT /v1/projections/billing-", i), definition)
	}
	ts.as(ts.billing, "PUT /v1/projections/billing-more", definition).Check(t, 403, "Delete one first")
	ts.must(ts.billing, "PUT /v1/projections/billing-0", `{"match":{"category":"billing"}}`)
	ts.must(ts.shop, "PUT /v1/projections/shop-0", definition)
}

// After the node has authorized a team's request, an administrator changes the definition to cover streams that the team may not
// read.
func TestTeams_WidenedMeanwhile(t *testing.T) {
	for _, path := range []string{"/v1/projections/billing-x/rows", "/v1/projections/billing-x", "/v1/groups/billing-x"} {
		ts := serveTeams(t)
		ts.must(ts.shop, "POST /v1/streams/shop-SECRET/events", `{"type":"T","data":{"a":"SECRET"}}`)
		before := ts.RequestNode().Requests.Load()
		answered := make(chan apitest.Answer)
		go func() {
			answered <- ts.as(ts.billing, fmt.Sprint("GET ", path, "?consistency=local&timeout=1m&min_position=", ts.Store.Last()+3), "")
		}()
		for ts.RequestNode().Requests.Load() <= before {
			ts.Store.Enforce()
		}
		ts.must(ts.admin, "PUT /v1/projections/billing-x", `{}`)
		ts.must(ts.admin, "PUT /v1/groups/billing-x", `{}`)
		(<-answered).Check(t, 403, "beyond its rights")
	}
}

// A consumer group whose filter was narrowed to one team's streams may still have pending events of other teams.
func TestTeams_GroupWasWider(t *testing.T) {
	ts := serveTeams(t)
	ts.must(ts.admin, "PUT /v1/groups/billing-x", `{}`)
	defined := ts.Store.Last()
	ts.must(ts.admin, "PUT /v1/groups/billing-x", fmt.Sprintf(`{"match":{"category":"billing"},"replaces":%d}`, defined))
	ts.as(ts.billing, "GET /v1/groups/billing-x/parked", "").Check(t, 403)
	ts.must(ts.admin, "POST /v1/groups/billing-x/seek", fmt.Sprintf(`{"position":%d}`, defined))
	ts.must(ts.billing, "GET /v1/groups/billing-x/parked", "")
}

// A team's workflow receives events only from streams that the team may read.
func TestTeams_Process(t *testing.T) {
	ts := serveTeams(t)
	ts.must(ts.billing, "PUT /v1/processes/billing_p", `{"key":"order","begins":"Placed","hears":["Paid"]}`)
	ts.must(ts.shop, "POST /v1/streams/shop-1/events", `{"type":"Placed","tags":["order:2"],"data":"SECRET"}`)
	ts.must(ts.shop, "POST /v1/streams/public-1/events", `{"type":"Placed","tags":["order:1"]}`)
	begun := ts.Store.Last()
	ts.must(ts.shop, "POST /v1/streams/shop-1/events", `{"type":"Paid","tags":["order:1"],"data":"SECRET"}`)
	leased := ts.must(ts.billing, "POST /v1/groups/billing_p/lease", `{"max":10,"run":10}`)
	if strings.Count(leased.Body, `"fence"`) != 1 {
		t.Fatal(leased.Body)
	}
	fence := ts.Store.Last()
	report := func(position uint64, what string) apitest.Answer {
		return ts.as(ts.billing, "POST /v1/processes/billing_p/report",
			fmt.Sprintf(`{"begins":"Placed","hears":["Paid"],"worker":"w","position":%d,"fence":%d,"attempt":1,%s}`, position, fence, what))
	}
	for _, a := range []apitest.Answer{report(begun-1, `"opens":true`), report(begun, `"opens":true`), report(begun, `"waits":{"for":["Paid"]}`)} {
		if strings.Contains(a.Body, "SECRET") {
			t.Error(a.Body)
		}
	}
	ts.as(ts.billing, "GET /v1/streams/billing_p-1/events", "").Check(t, 200, "billing_p.Waiting")
	ts.as(ts.billing, "GET /v1/projections/billing_p/rows", "").Check(t, 200, "billing_p-1")
	ts.as(ts.billing, "POST /v1/query", `{"query":{"items":[{"types":["Paid"]}]}}`).Check(t, 403)
	ts.must(ts.shop, "DELETE /v1/streams/shop-1", "") // no workflow depends on this stream

	worker := ts.Token(t, "worker", event.Rights{Work: []string{"billing_p"}})
	ts.as(worker, "POST /v1/query", `{"query":{"items":[{"types":["Paid"]}]}}`).Check(t, 403)
}

// An administrator's projection contains events of both teams. A team's schema can neither reveal its data nor make its rows
// fail.
func TestTeams_SchemaAndForeignGuards(t *testing.T) {
	ts := serveTeams(t)
	ts.must(ts.admin, "PUT /v1/projections/all", `{"key":"'SECRET'","when":{"billing.Paid":"{'n': event.data.n}"},"guards":{"*":[{"rule":"true"}]}}`)
	ts.must(ts.billing, "PUT /v1/types/billing.Paid/schemas/1", `{"schema":{"type":"object"}}`)
	ts.must(ts.billing, "POST /v1/streams/billing-1/events", `{"type":"billing.Paid","data":{"n":1}}`)
	const path = "PUT /v1/types/billing.Paid/schemas/2"
	for _, params := range []string{"", "?stop_rows=true", "?dry_run=true"} {
		a := ts.as(ts.billing, path+params, `{"schema":{"type":"object"},"upcast":"{'m': data.n}","examples":[{"old":{"n":1},"new":{"m":1}}]}`)
		if a.Check(t, 403, "not the token's own"); strings.Contains(a.Body, "SECRET") {
			t.Error(a.Body)
		}
	}
	const doubling = `{"schema":{"type":"object"},"upcast":"{'n': data.n * 2}","examples":[{"old":{"n":1},"new":{"n":2}}]}`
	ts.as(ts.admin, path+"?dry_run=true", doubling).Check(t, 200, "SECRET")
	if a := ts.must(ts.billing, path+"?dry_run=true", doubling); strings.Contains(a.Body, "SECRET") {
		t.Error(a.Body)
	}
}

// While one team's schema is pending, another team cannot add projections that would delay it.
func TestTeams_ForeignSchemaPending(t *testing.T) {
	ts := serveTeams(t)
	ts.must(ts.shop, "PUT /v1/projections/shop-a", `{"match":{"category":"shop"}}`)
	ts.Store.Paused.Store(true)
	ts.decideSchema(t, "shop.Placed", `{"schema":{},"upcast":"data","examples":[{"old":1,"new":1}]}`)
	const wide = `{"match":{"category":"public"}}`
	ts.as(ts.billing, "PUT /v1/projections/billing-a", wide).CheckProblem(t, 503, api.CodeOverloaded, "shop.Placed", "match.types")
	ts.Store.Paused.Store(false)
	ts.Store.Enforce()
	ts.must(ts.billing, "PUT /v1/projections/billing-a", wide)
}

func TestTeams_ShareOfSchemas(t *testing.T) {
	ts := serveTeams(t)
	for i := range 511 {
		ts.decideSchema(t, fmt.Sprint("billing.T", i), `{"schema":{}}`)
	}
	ts.must(ts.billing, "PUT /v1/types/billing.Last/schemas/1", `{"schema":{}}`)
	ts.as(ts.billing, "PUT /v1/types/billing.More/schemas/1", `{"schema":{}}`).Check(t, 403, "512 schemas")
	ts.must(ts.billing, "PUT /v1/types/billing.Last/schemas/1", `{"schema":{}}`)
	ts.must(ts.shop, "PUT /v1/types/shop.T/schemas/1", `{"schema":{}}`)
	ts.must(ts.admin, "PUT /v1/types/billing.More/schemas/1", `{"schema":{}}`)
}

func TestTeams_ShareOfGroups(t *testing.T) {
	ts := serveTeams(t)
	const definition = `{"match":{"within":["public-*"]}}`
	for i := range 1000 {
		ts.must(ts.billing, fmt.Sprint("PUT /v1/groups/billing-", i), definition)
	}
	ts.as(ts.billing, "PUT /v1/groups/billing-more", definition).Check(t, 403, "Delete one first")
	ts.must(ts.billing, "PUT /v1/groups/billing-0", definition)
	ts.must(ts.shop, "PUT /v1/groups/shop-0", definition)
}

// decideSchema registers the first schema of a type, without a request.
func (ts *teams) decideSchema(t *testing.T, typ, body string) {
	t.Helper()
	r, err := schema.Parse(typ, 1, []byte(body))
	if err == nil {
		err = rows.PrepareSchema(ts.Store.Machine, r)
	}
	if err != nil {
		t.Fatal(err)
	}
	ts.propose(t, apitest.Command(t, event.StreamTypes, event.TypeSchemaRegistered, r.Event()))
}

func (ts *teams) propose(t *testing.T, c event.Command) {
	t.Helper()
	c.Append.ByNumber = event.ByOperator
	if out, err := ts.Store.Apply(ts.Store.Now(), c); err != nil || !out[0].OK() {
		t.Fatalf("%+v, %v", out, err)
	}
}

// A new projection that cannot be activated does not delay a schema, so the team's schema is accepted. If a change to an active
// projection is stuck, the schema is rejected.
func TestTeams_SchemaWithOwnBlockedDefinition(t *testing.T) {
	ts := serveTeams(t)
	ts.must(ts.billing, "POST /v1/streams/billing-1/events", `{"type":"billing.Paid","data":{}}`)
	block := func() {
		c, err := rows.DefineCommand(ts.Store.Machine, "billing-a", []byte(`{"match":{"category":"billing"},"key":"event.data.k","when":{"*":"{}"},`+refusing+`}`))
		if err != nil {
			t.Fatal(err)
		}
		ts.propose(t, c)
		eventually.True(t, "the definition to be blocked", func() bool {
			return strings.Contains(ts.must(ts.billing, "GET /v1/projections/billing-a", "").Body, `"blocked"`)
		})
	}
	const request, body = "PUT /v1/types/billing.Paid/schemas/1?dry_run=true", `{"schema":{},"upcast":"data","examples":[{"old":{"k":"a"},"new":{"k":"a"}}]}`
	block()
	ts.must(ts.billing, request, body)
	ts.must(ts.billing, "PUT /v1/projections/billing-a", `{"match":{"category":"billing"}}`)
	block()
	ts.as(ts.billing, request, body).Check(t, 403, "billing-a can't go live")
}
