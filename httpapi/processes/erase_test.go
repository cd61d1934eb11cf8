package processes_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"cairn/event"
	"cairn/httpapi/apitest"
)

const (
	erasures = "/v1/erasures"
	dryRun   = erasures + "?dry_run=true"
	forget   = `{"stream":"ann","end_processes":true,"reason":"request 17"}`
	forPaid  = `{"for":["Paid"],"limit":"1h"}`
)

// byAnn appends an event of an order to the stream that the tests erase.
func (s shop) byAnn(typ string, order int) {
	s.t.Helper()
	s.Post("/v1/streams/ann/events", fmt.Sprintf(`{"type":%q,"tags":["order:%d"],"data":"secret"}`, typ, order)).Check(s.t, 201)
}

// annSleeps starts a workflow for Ann that stores her data in a step and then waits.
func (s shop) annSleeps(order int) {
	s.t.Helper()
	s.byAnn("Placed", order)
	r := s.lease()
	r.report(`"did":{"type":"Reserved","n":0,"data":"secret"}`).Check(s.t, 200)
	r.report(fmt.Sprintf(`"at":%d,"waits":%s`, r.last, forPaid)).Check(s.t, 200, `"how":"settled"`)
}

func (s shop) wantCount(path, text string, want int) {
	s.t.Helper()
	a := s.Get(path)
	if got := strings.Count(a.Body, text); got != want || a.Status >= 400 {
		s.t.Errorf("%s has %q %d times, want %d: %s", path, text, got, want, a.Body)
	}
}

func (s shop) wantForgotten(order int) {
	s.t.Helper()
	path := fmt.Sprintf("/v1/streams/fulfil-%d/events", order)
	s.wantCount(path, "fulfil.Ended", 1)
	s.wantCount(path, `"erased":true`, strings.Count(s.Get(path).Body, `"type":`))
}

func TestErase_EndsProcesses(t *testing.T) {
	s := serveShop(t)
	for order := 1; order <= 22; order++ {
		s.annSleeps(order)
	}
	s.sleeps(50, forPaid)
	s.byAnn("Placed", 23)
	s.lease().park("secret")
	s.byAnn("Placed", 24)
	running := s.lease()
	s.byAnn("Placed", 25) // awaits a worker
	s.byAnn("Paid", 50)   // received by another person's workflow
	s.byAnn("Paid", 51)   // precedes another person's start event
	s.add("Placed", 51)
	s.byAnn("Paid", 52) // starts nothing

	const continues = `"processes":{"count":1,"first":[{"name":"fulfil","process":"order:50"`
	s.unchanged(func() { s.Post(dryRun, forget).Check(t, 200, `"started":{"count":25,`, continues) })
	s.Post(erasures, forget, "Idempotency-Key: k").Check(t, 202, `"ended":{"count":25,`, continues)
	running.report(`"did":{"type":"Reserved","n":0,"data":"secret"}`).Check(t, 200, `"leave"`)
	for order := 1; order <= 25; order++ {
		s.wantForgotten(order)
	}
	s.wantCount("/v1/streams/fulfil-50/events", `"erased"`, 0)
	s.wantCount("/v1/groups/fulfil/parked", `"position"`, 0)
	s.wantCount("/v1/timers", `"at":`, 1)
	s.Post(dryRun, forget).Check(t, 200, `"events":0`, `"started":{"count":0}`)
	s.unchanged(func() { s.Post(erasures, forget, "Idempotency-Key: k").Check(t, 200) })
}

func TestErase_ResumesAfterEndingSome(t *testing.T) {
	s := serveShop(t)
	s.annSleeps(1)
	s.annSleeps(2)
	s.Store.AddEvents(event.Event{Stream: "fulfil-1", Type: "fulfil.Ended", Data: []byte("{}")}) // its timer was not cancelled
	s.Post(erasures, forget).Check(t, 202, `"ended":{"count":1,`)
	s.wantForgotten(1)
	s.wantForgotten(2)
	s.wantCount("/v1/timers", "fulfil", 0)
}

func TestErase_EndsProcessStartedMeanwhile(t *testing.T) {
	s := serveShop(t)
	s.byAnn("Registered", 1)
	once := sync.OnceFunc(func() {
		s.Store.AddEvents(event.Event{Stream: "ann", Type: "Placed", Tags: []string{"order:2"}, Data: []byte("{}")})
	})
	s.Store.Set(func() { s.Store.Defining = once })
	s.Post(erasures, forget).Check(t, 202, `"ended":{"count":1,`)
	s.wantForgotten(2)
}

func TestErase_KeepsProcessThatReusesTag(t *testing.T) {
	s := serveShop(t)
	s.annSleeps(1)
	s.tell("end", "").Check(t, 200)
	s.Do("DELETE", "/v1/streams/fulfil-1", "").Check(t, 200)
	s.sleeps(1, forPaid)
	s.Post(erasures, forget).Check(t, 202, `"ended":{"count":0}`)
	s.wantCount("/v1/streams/fulfil-1/events", `"erased"`, 0)
}

func TestErase_RejectedRequestEndsNothing(t *testing.T) {
	s := serveShop(t)
	s.annSleeps(1)
	all := []string{"*"}
	worker, admin := s.Token(t, "worker", event.Rights{Read: all, Append: all, Work: all}), s.Token(t, "officer", event.Rights{Admin: true})
	s.Require()
	s.unchanged(func() {
		s.Post(erasures, forget, worker).Check(t, 403)
		s.Post(erasures, strings.Replace(forget, "17", strings.Repeat("7", 2000), 1), admin).Check(t, 400, "reason")
	})
	s.Post(erasures, forget, admin).Check(t, 202, `"ended":{"count":1,`)
}

func TestErase_ParkedEventNamesErasure(t *testing.T) {
	s := serveShop(t)
	s.byAnn("Placed", 1)
	s.lease().park("secret")
	s.wantCount("/v1/groups/fulfil/parked", `"erasure"`, 0)
	a := s.Post(erasures, `{"stream":"ann","reason":"r"}`)
	s.wantCount("/v1/groups/fulfil/parked", `"erasure":"`+strings.TrimPrefix(a.Header.Get("Location"), erasures+"/"), 1)
}

func TestErase_UnknownStartTypeEndsNothing(t *testing.T) {
	s := serveWithoutStartType(t)
	s.byAnn("Paid", 1)
	const continues = `"processes":{"count":1,"first":[{"name":"fulfil","process":"order:1"`
	s.Post(dryRun, forget).Check(t, 200, `"started":{"count":0}`, continues)
	s.Post(erasures, forget).Check(t, 202, `"ended":{"count":0}`, continues)
	s.wantCount("/v1/events?system=false", `"type":"fulfil.`, 0)
}

func TestErase_PlanNamesFinishedProcess(t *testing.T) {
	s := serveShop(t)
	s.annSleeps(1)
	s.tell("end", "").Check(t, 200)
	s.Post(dryRun, forget).Check(t, 200, `"whole":["fulfil-1"]`, `"started":{"count":0}`)
}

func TestErase_RetryByRowReportsProcesses(t *testing.T) {
	s := serveShop(t)
	s.annSleeps(1)
	s.Do("PUT", "/v1/projections/by", `{"match":{"types":["Placed"]},"key":"event.data","when":{"*":"{}"}}`, "Content-Type: application/json").Check(t, 202)
	for _, status := range []int{202, 200} {
		s.Post(erasures, `{"projection":"by","row":"secret","reason":"r"}`, "Idempotency-Key: k").Check(t, status, `"started":{"count":1,`)
	}
}

func TestErase_CoversCancellationReason(t *testing.T) {
	s := serveShop(t)
	s.sleeps(2, forPaid)
	s.annSleeps(1)
	s.Post(fulfil+"/cancel", `{"process":"order:2","reason":"Bo called"}`).Check(t, 200)
	s.tell("cancel", `,"reason":"secret"`).Check(t, 200)
	if a := s.Post(erasures, forget); a.Status != 202 || strings.Contains(a.Body, `"mixed"`) {
		t.Errorf("got %d %s, want an erasure that does not report the workflows' shared stream", a.Status, a.Body)
	}
	s.wantCount("/v1/events", "secret", 0)
	s.wantCount("/v1/streams/fulfil/events", "Bo called", 1)
}

func TestErase_TenantNeedsPrefixAndEndProcesses(t *testing.T) {
	s := serveShop(t)
	for _, members := range []string{`"stream_prefix":"acme."`, `"stream_prefix":"acme","end_processes":true`, `"tag":"t","end_processes":true`} {
		s.Post(dryRun, `{"tenant":true,`+members+`}`).Check(t, 400, "tenant")
	}
}

// A worker is running a workflow's first step while the tenant is offboarded.
func TestErase_LateFirstStepAfterOffboarding(t *testing.T) {
	for _, stream := range []string{"acme.order-1", "inbox"} {
		s := serveShop(t)
		s.Post("/v1/streams/"+stream+"/events", `{"type":"Placed","tags":["order:acme.1"]}`).Check(t, 201)
		running := s.lease()
		s.Post(erasures, `{"stream_prefix":"acme.","tenant":true,"end_processes":true,"reason":"r"}`).Check(t, 202, `"ended":{"count":1,`)
		for _, prefix := range []string{"acme.", "fulfil-acme."} {
			s.Do("DELETE", "/v1/streams?prefix="+prefix, "").Check(t, 200)
		}
		running.report(`"did":{"type":"Reserved","n":0,"data":"secret"}`).Check(t, 200)
		s.wantCount("/v1/events", "secret", 0)
	}
}

// An event or timer of another tenant stays, even if it has the tag of one of the tenant's workflows.
func TestErase_TenantKeepsOtherStreams(t *testing.T) {
	s := serveShop(t)
	s.Do("PUT", "/v1/processes/bill", `{"key":"invoice","begins":"Bought","hears":["Paid"]}`, apitest.IsJSON).Check(t, 204)
	s.Post("/v1/streams/acme.order-7/events", `{"type":"Placed","tags":["order:acme.7"],"data":"secret"}`).Check(t, 201)
	s.Post("/v1/streams/globex.purchase-3/events", `{"type":"Bought","tags":["order:acme.7","invoice:globex.3"],"data":"kept"}`).Check(t, 201)
	s.Post("/v1/append", `{"in":"1h","events":[{"stream":"globex.purchase-3","type":"Due","tags":["order:acme.7"],"data":"kept"}]}`).Check(t, 202)
	s.Post("/v1/streams/acme.order-8/events", `{"type":"Noted","tags":["order:acme.8"]}`).Check(t, 201)
	s.Post("/v1/append", `{"in":"1h","events":[{"stream":"ledger","type":"Due","tags":["order:acme.8"],"data":"kept"}]}`).Check(t, 202)

	const tenant = `{"stream_prefix":"acme.","tenant":true,"end_processes":true,"reason":"r"}`
	s.Post(dryRun, tenant).Check(t, 200, `"tagged":["order:acme.7","order:acme.8"]`)
	s.Post(erasures, tenant).Check(t, 202, `"ended":{"count":1,`)
	s.wantCount("/v1/events", "secret", 0)
	s.Get("/v1/events?type=bill.Ended").Check(t, 200, `"events":[]`)
	s.wantCount("/v1/streams/globex.purchase-3/events", "kept", 1)
	s.wantCount("/v1/timers", "kept", 2)
}
