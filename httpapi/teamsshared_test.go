package httpapi_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"cairn/client/api"
	"cairn/event"
	"cairn/httpapi"
	"cairn/httpapi/apitest"
	"cairn/internal/testutil/eventually"
)

// One token can use a node's whole limit on long-running requests, and other tokens use the reserve.
func TestTeams_ShareOfSlots(t *testing.T) {
	ts := serveTeams(t, func(o *httpapi.Options) { o.MaxStreams = 18 })
	ts.must(ts.billing, "PUT /v1/groups/billing-g", `{"match":{"category":"billing"}}`)
	ts.must(ts.shop, "PUT /v1/groups/shop-g", `{"match":{"category":"shop"}}`)
	const wait = `{"wait":"1ms"}`
	for range 20 { // finished requests do not count
		ts.must(ts.billing, "POST /v1/groups/billing-g/lease", wait)
	}
	eventually.True(t, "all slots to be free", func() bool { return ts.RequestNode().Streams.Load() == 0 })
	for range 18 {
		ts.Follow(ts.HTTP1, "/v1/events?category=billing", "Accept: text/event-stream", ts.billing).History()
	}
	ts.as(ts.billing, "POST /v1/groups/billing-g/lease", wait).CheckProblem(t, 503, api.CodeOverloaded, "billing")
	req, err := http.NewRequestWithContext(t.Context(), "GET", ts.URL+"/v1/events?category=billing", nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Accept", "text/event-stream")
	req.Header.Set("Authorization", strings.TrimPrefix(ts.billing, "Authorization: "))
	rejected, err := ts.HTTP1.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer rejected.Body.Close()
	if !rejected.Close {
		t.Error("a rejected subscription keeps its connection")
	}
	ts.Follow(ts.HTTP1, "/v1/events?category=shop", "Accept: text/event-stream", ts.shop).History()
	ts.must(ts.shop, "POST /v1/groups/shop-g/lease", wait)
}

func TestTeams_ShareOfDefinitionBytes(t *testing.T) {
	ts := serveTeams(t)
	sized := func(kib int) string {
		return fmt.Sprintf(`{"match":{"category":"public"},"init":{"a":%q}}`, strings.Repeat("a", kib<<10))
	}
	for i := range 15 {
		ts.must(ts.billing, fmt.Sprint("PUT /v1/projections/billing-", i), sized(51))
	}
	ts.as(ts.billing, "PUT /v1/projections/billing-more", sized(5)).Check(t, 403, "their share")
	ts.as(ts.billing, "PUT /v1/projections/billing-0", sized(56)).Check(t, 403, "their share")
	ts.must(ts.shop, "PUT /v1/projections/shop-0", sized(51))
	ts.must(ts.admin, "PUT /v1/projections/billing-more", sized(51))
	ts.must(ts.billing, "PUT /v1/projections/billing-0", sized(50)) // a team above its quota can still shrink a definition
}

func (ts *teams) setTimer(who, key, stream string) apitest.Answer {
	return ts.Post("/v1/append", fmt.Sprintf(`{"in":"1h","events":[{"stream":%q,"type":"Due","data":1}]}`, stream), who, "Idempotency-Key: "+key)
}

func TestTeams_TimerKeys(t *testing.T) {
	ts := serveTeams(t)
	colleague := ts.Token(t, "colleague", event.Rights{Append: []string{"billing*"}})
	ts.setTimer(ts.shop, "k", "shop-1").Check(t, 202, `"k/0"`)
	ts.as(ts.billing, "DELETE /v1/timers/k%2F0", "").Check(t, 404)
	ts.setTimer(ts.billing, "k", "billing-1").Check(t, 202, `"k/1"`)
	ts.setTimer(colleague, "k", "billing-1").Check(t, 202, `"k/1"`)
	ts.setTimer(colleague, "k", "billing-2").Check(t, 409, "id-reused")
	ts.as(ts.shop, "DELETE /v1/timers/k%2F1", "").Check(t, 404)
	ts.as(colleague, "DELETE /v1/timers/k%2F0", "").Check(t, 200, `"k/1"`, "cancelled")
	ts.as(ts.shop, "GET /v1/timers/k%2F0", "").Check(t, 200, "waiting")

	// An erasure neither hides the other team's timer nor lets a retry store the data again.
	ts.must(ts.shop, "POST /v1/append", apitest.One("shop-1"))
	ts.must(ts.admin, "POST /v1/erasures", `{"stream":"shop-1","reason":"request 1"}`)
	ts.as(ts.billing, "GET /v1/timers/k%2F0", "").Check(t, 200, `"k/1"`)
	ts.setTimer(ts.Token(t, "parcel", event.Rights{Append: []string{"parcel*"}}), "k", "parcel-1").Check(t, 409, "erased")
	ts.setTimer(ts.shop, "k", "shop-1")
	if a := ts.must(ts.admin, "GET /v1/timers", ""); strings.Contains(a.Body, "shop-1") {
		t.Error(a.Body)
	}
}

func TestTeams_ErasedTimerOfRecreatedToken(t *testing.T) {
	ts := serveTeams(t)
	rights := event.Rights{Append: []string{"acme.*"}}
	first := ts.Token(t, "acme", rights)
	ts.setTimer(first, "k", "acme.task-1").Check(t, 202)
	ts.must(first, "POST /v1/append", apitest.One("acme.task-1"))
	ts.must(ts.admin, "POST /v1/erasures", `{"stream":"acme.task-1","reason":"request 1"}`)
	ts.setTimer(first, "k", "acme.task-2").Check(t, 409, "already-settled", "erased")
	ts.must(ts.admin, "DELETE /v1/tokens/acme", "")
	ts.setTimer(ts.Token(t, "acme", rights), "k", "acme.task-2").Check(t, 409, "id-reused", "erased")
}

// For its creator and for administrators, an erased timer's ID must not resolve to another team's timer.
func TestTeams_CancelErasedTimer(t *testing.T) {
	ts := serveTeams(t)
	both := ts.Token(t, "both", event.Rights{Append: []string{"shop*", "billing*"}})
	ts.setTimer(both, "k", "shop-1").Check(t, 202, `"k/0"`)
	ts.setTimer(ts.billing, "k", "billing-1").Check(t, 202, `"k/1"`)
	ts.must(ts.shop, "POST /v1/append", apitest.One("shop-1"))
	ts.must(ts.admin, "POST /v1/erasures", `{"stream":"shop-1","reason":"request 1"}`)
	ts.as(both, "DELETE /v1/timers/k%2F0", "").Check(t, 403)
	ts.as(ts.admin, "GET /v1/timers/k%2F0", "").Check(t, 200, `"by":"both"`)
	ts.as(ts.admin, "DELETE /v1/timers/k%2F0", "")
	ts.as(ts.billing, "GET /v1/timers/k%2F0", "").Check(t, 200, `"k/1"`, "waiting")
}

func TestTeams_ConcurrentTimerKeys(t *testing.T) {
	ts := serveTeams(t)
	const keys = 20
	var requests sync.WaitGroup
	for i := range 2 * keys { // each request is sent twice
		requests.Go(func() { ts.setTimer(ts.shop, fmt.Sprint(i/2), "shop-1").Check(t, 202) })
		requests.Go(func() { ts.setTimer(ts.billing, fmt.Sprint(i/2), "billing-1").Check(t, 202) })
	}
	requests.Wait()
	if all := ts.must(ts.admin, "GET /v1/timers", "").Body; strings.Count(all, "shop-1") != keys || strings.Count(all, "billing-1") != keys {
		t.Errorf("want %d timers for each team: %s", keys, all)
	}
}

func TestTeams_SchemaStopsForeignRows(t *testing.T) {
	for _, hasEvents := range []bool{true, false} {
		ts := serveTeams(t)
		ts.must(ts.shop, "PUT /v1/types/shop.Placed/schemas/1", `{"schema":{"type":"object"}}`)
		ts.must(ts.billing, "PUT /v1/projections/billing-sum", `{"match":{"category":"public"},"key":"'SECRET'","when":{"shop.Placed":"{'SECRET': event.data.n}"}}`)
		if hasEvents {
			ts.must(ts.shop, "POST /v1/streams/public-1/events", `{"type":"shop.Placed","data":{"n":1}}`)
		}
		const adding = `{"schema":{},"upcast":"{'n': data.n, 'm': 0}","examples":[{"old":{"n":1},"new":{"n":1,"m":0}}]}`
		ts.must(ts.shop, "PUT /v1/types/shop.Placed/schemas/2", adding)
		const path, renaming = "PUT /v1/types/shop.Placed/schemas/3", `{"schema":{},"upcast":"{'m': data.n}","examples":[{"old":{"n":1},"new":{"m":1}}]}`
		for params, status := range map[string]int{"": 422, "?dry_run=true": 200} {
			a := ts.as(ts.shop, path+params, renaming)
			if a.Check(t, status, "other teams' projections: billing-sum"); strings.Contains(a.Body, "SECRET") {
				t.Error(a.Body)
			}
		}
		ts.must(ts.shop, path+"?stop_rows=true", renaming)
	}
}

// leaseOne appends an event for billing and leases it. It returns the JSON fields that identify the delivery.
func (ts *teams) leaseOne(group, stream string) string {
	ts.must(ts.billing, "POST /v1/streams/"+stream+"/events", `{"type":"Invoiced","tags":["order:1"]}`)
	position := ts.Store.Last()
	ts.must(ts.billing, "POST /v1/groups/"+group+"/lease", `{"wait":"10s"}`)
	return fmt.Sprintf(`"position":%d,"fence":%d`, position, ts.Store.Last())
}

func TestTeams_PausedWorkerAcknowledges(t *testing.T) {
	ts := serveTeams(t)
	ts.must(ts.billing, "PUT /v1/groups/billing-g", `{"match":{"category":"billing"},"lease":"10m"}`)
	result := func(stream string) string {
		const mailed = `{"stream":"billing_mail-1","type":"Mailed"}`
		return fmt.Sprintf(`{"events":[%s,%[1]s],"settles":[{"group":"billing-g",%s}]}`, mailed, ts.leaseOne("billing-g", stream))
	}
	first, second := result("billing-1"), result("billing-2")
	lines := ts.Duplex("/v1/append", ts.billing)
	ts.must(ts.admin, "POST /v1/tokens/billing/limit", `{"paused":true}`)
	ts.as(ts.billing, "POST /v1/append", first).Check(t, 201)
	lines.Send(second)
	lines.Expect("first_position")

	last := ts.Store.Last()
	ts.as(ts.billing, "POST /v1/append", first).Check(t, 409, "already-settled")
	ts.as(ts.billing, "POST /v1/append", apitest.One("billing-1")).Check(t, 429)
	ts.as(ts.billing, "POST /v1/append", "{").Check(t, 429)
	ts.Do("POST", "/v1/append", apitest.One("billing-1"), "Content-Type: application/x-ndjson", ts.billing).Check(t, 429)
	ts.setTimer(ts.billing, "k", "billing-1").Check(t, 429)
	if got := ts.Store.Last(); got != last {
		t.Errorf("the paused token appended %d other events", got-last)
	}
}

func (ts *teams) report(delivery, what string) apitest.Answer {
	return ts.as(ts.billing, "POST /v1/processes/billing_p/report", fmt.Sprintf(`{"begins":"Invoiced","worker":"w","attempt":1,%s,%s}`, delivery, what))
}

func TestTeams_PausedWorkflowFinishesItsStep(t *testing.T) {
	ts := serveTeams(t)
	ts.must(ts.billing, "PUT /v1/processes/billing_p", `{"key":"order","begins":"Invoiced"}`)
	delivery := ts.leaseOne("billing_p", "billing-1")
	ts.report(delivery, `"opens":true`).Check(t, 200, `"ahead":true`)
	ts.must(ts.admin, "POST /v1/tokens/billing/limit", `{"paused":true}`)
	a := ts.report(delivery, `"did":{"type":"Mailed","n":0,"data":{}}`)
	if a.Check(t, 200, `"outcome"`); strings.Contains(a.Body, `"ahead":true`) {
		t.Errorf("the worker may start another step: %s", a.Body)
	}
	ts.report(delivery, `"starts":{"type":"Mailed","n":1}`).Check(t, 429)
}

func TestTeams_WorkflowWithExpiringStreams(t *testing.T) {
	ts := serveTeams(t)
	ts.must(ts.admin, "PUT /v1/expiry/public", `{"after":"30d"}`)
	ts.must(ts.shop, "POST /v1/streams/public-1/events", `{"type":"Placed"}`)
	ts.must(ts.billing, "PUT /v1/processes/billing_p", `{"key":"order","begins":"Invoiced"}`)
	ts.report(ts.leaseOne("billing_p", "billing-1"), `"did":{"type":"Mailed","n":0,"data":{}}`).Check(t, 200, `"outcome"`)

	for _, name := range []string{"billing_p", "billing_new"} {
		ts.as(ts.billing, "PUT /v1/processes/"+name, `{"key":"order","begins":"Invoiced","hears":["Placed"]}`).Check(t, 403, lacking("delete public-*"))
	}
	plain := fmt.Sprintf(`{"key":"tag:order","match":{"category":"public"},"replaces":%d}`, ts.Store.Machine.Groups().Find("billing_p").Defined)
	ts.as(ts.billing, "PUT /v1/groups/billing_p", plain).Check(t, 403, lacking("delete public-*"))
}

func TestTeams_UsageOfOwnProjections(t *testing.T) {
	ts := serveTeams(t)
	ts.must(ts.billing, "PUT /v1/projections/billing-a", `{"match":{"category":"public"}}`)
	ts.must(ts.shop, "PUT /v1/projections/shop-a", `{"match":{"category":"public"}}`)
	var usage api.Usage
	if err := json.Unmarshal([]byte(ts.must(ts.billing, "GET /v1/usage?during=0s", "").Body), &usage); err != nil {
		t.Fatal(err)
	}
	if !slices.EqualFunc(usage.Projections, []string{"billing-a"}, func(p api.ProjectionUsage, name string) bool { return p.Name == name }) {
		t.Errorf("got %+v, want only billing-a", usage.Projections)
	}
}
