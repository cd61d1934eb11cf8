package processes_test

import (
	"fmt"
	"strings"
	"testing"

	"cairn/event"
	"cairn/httpapi/apitest"
)

// Defining a workflow creates its consumer group and its projection. Later definitions only add event types, because older
// workers may still run.
func TestDefine(t *testing.T) {
	s := serveShop(t)
	s.Get("/v1/groups/fulfil").Check(t, 200, `"key":"tag:order"`, `"Placed"`, `"Paid"`, `"fulfil.Woken"`)
	s.Get("/v1/projections/fulfil").Check(t, 200)
	s.put(fulfil, `{"key":"order","begins":"Placed","hears":["Shipped"]}`).Check(t, 204)
	s.Get("/v1/groups/fulfil").Check(t, 200, `"Paid"`, `"Shipped"`)
	s.unchanged(func() { s.put(fulfil, definition).Check(t, 204) })
}

func TestRoutes_BadInput(t *testing.T) {
	s := serveShop(t)
	s.add("Placed", 1)
	s.put("/v1/groups/mailer", `{"key":"tag:order","match":{"category":"order"}}`).Check(t, 201)
	const delivery = `"begins":"Placed","worker":"w","position":2,"fence":3,"opens":true`
	for _, c := range []struct {
		request, body string
		status        int
		says          string
	}{
		{"PUT ship", `{"begins":"Placed"}`, 400, "Key is missing"},
		{"PUT ship", `{"key":"order"}`, 400, "Begins is missing"},
		{"PUT ship", `{"key":"order","begins":"Placed","hear":[]}`, 400, "hear"},
		{"PUT ship", `{"key":"order","begins":"Placed","hears":"Paid"}`, 400, "hears"},
		{"PUT ship-it", definition, 400, "the name has a '-'"},
		{"PUT order", definition, 400, "other events are in such streams already"},
		{"PUT fulfil", `{"key":"cart","begins":"Placed"}`, 400, "has the key tag:order"},
		{"PUT mailer", definition, 400, "cairn group put mailer --key tag:order --type Placed"},
		{"POST fulfil/report", `{"opens":true}`, 400, "fence: must be that of the delivery"},
		{"POST fulfil/report", `{"position":3,"fence":3,"opens":true}`, 400, "fence: must be that of the delivery"},
		{"POST fulfil/report", `{` + delivery + `,"waits":{"until":"1h"}}`, 400, "until"},
		{"POST mailer/report", `{` + delivery + `}`, 400, "define them with PUT /v1/processes/mailer"},
		{"POST ship/report", `{` + delivery + `}`, 404, "ship"},
		{"POST fulfil/cancel", `{"process":"order:1"}`, 400, "reason: is missing"},
		{"POST fulfil/end", `{"process":"1"}`, 400, "have tags such as order:71"},
		{"POST fulfil/end", `{"process":"order:2"}`, 409, "order:2 has no workflow"},
		{"POST fulfil/end", `{"process":"order:1","not_done":true}`, 400, "only retry has"},
		{"POST fulfil/wake", `{"process":"order:1","reason":"now"}`, 400, "only cancel and end"},
		{"POST fulfil/wake", `{"process":"order:1"}`, 409, "no worker has reached it yet"},
		{"POST fulfil/retry", `{"process":"order:1","result":1,"not_done":true}`, 400, "done with a result, or it is not done"},
		{"POST mailer/end", `{"process":"order:1"}`, 400, "group mailer runs no workflows"},
		{"POST ship/end", `{"process":"order:1"}`, 404, "ship"},
		{"GET mailer/cancellations", "", 400, "group mailer runs no workflows"},
		{"GET ship/cancellations", "", 404, "ship"},
	} {
		method, path, _ := strings.Cut(c.request, " ")
		s.unchanged(func() {
			if a := s.Do(method, "/v1/processes/"+path, c.body, apitest.IsJSON); a.Status != c.status || !strings.Contains(a.Body, c.says) {
				t.Errorf("%s %s: got %d %s, want %d with %q", c.request, c.body, a.Status, a.Body, c.status, c.says)
			}
		})
	}
}

// The node reads and appends with the caller's permissions. A rejection names the missing permission.
func TestRoutes_Permissions(t *testing.T) {
	s := serveShop(t)
	s.add("Placed", 1)
	r := s.lease()
	all := []string{"*"}
	other := s.Token(t, "other", event.Rights{Read: all, Append: all, Work: []string{"ship"}})
	own := []string{"fulfil-*"}
	worker := s.Token(t, "worker", event.Rights{Read: own, Append: own, Work: []string{"fulfil"}})
	blind := s.Token(t, "blind", event.Rights{Work: []string{"fulfil"}})
	s.Require()
	lacks := func(a apitest.Answer, right string) {
		t.Helper()
		a.Check(t, 403, fmt.Sprintf(`"right":%q`, right))
	}
	const order = `{"process":"order:1"}`
	s.unchanged(func() {
		s.Post(fulfil+"/end", order).Check(t, 401)
		lacks(s.put(fulfil, definition, other), "work fulfil")
		lacks(r.report(`"opens":true`, other), "work fulfil")
		lacks(s.Get(fulfil+"/cancellations", other), "work fulfil")
		for _, command := range []string{"cancel", "end", "wake"} {
			lacks(s.Post(fulfil+"/"+command, order, other), "work fulfil")
		}
		lacks(r.report(`"opens":true`, blind), "read fulfil-1")
		lacks(s.Post(fulfil+"/retry", order, worker), "admin")

		s.put(fulfil, definition, worker).Check(t, 204)
		s.put(fulfil, `{"key":"order","begins":"Placed","hears":["Shipped"]}`, worker).
			Check(t, 403, "cairn workflow define fulfil --key order --begins Placed --hears Shipped")
	})
	const step = `"did":{"type":"Charged","n":0,"also":[{"stream":"account-1","type":"Debited"}]}`
	r.report(step, worker).Check(t, 200, `"how":"park"`, "append account-1")
	s.Get("/v1/streams/account-1/events", other).Check(t, 404)
	s.Post(fulfil+"/end", order, worker).Check(t, 200, "has ended")
}

// A workflow runs a step, sleeps, receives the step's outcome in its next run, and ends.
func TestReport(t *testing.T) {
	s := serveShop(t)
	s.add("Placed", 1)
	r := s.lease()
	r.report(`"opens":true`).Check(t, 200, `"type":"Placed"`)
	r.report(`"did":{"type":"Charged","n":0,"data":"r-1"}`).Check(t, 200, `"data":"r-1"`)
	const wait = `"waits":{"for":["Paid"],"limit":"1h"}`
	r.report(wait).Check(t, 200, `"how":"settled"`)
	s.unchanged(func() { r.report(wait).Check(t, 200, `"how":"settled"`) })
	s.Get("/v1/timers").Check(t, 200, `"id"`)

	s.add("Paid", 1)
	r = s.lease()
	r.report(`"opens":true`).Check(t, 200, `"step":"Charged"`, `"data":"r-1"`)
	r.report(wait).Check(t, 200, `"type":"Paid"`)
	s.Get("/v1/timers").Check(t, 200, `"timers":[]`)
	r.report(`"ends":{}`).Check(t, 200, `"how":"settled"`)
	s.Get("/v1/streams/fulfil-1/events?order=desc&limit=1").Check(t, 200, "fulfil.Ended")
}

// A workflow that waits for a condition on a projection row is resumed even if the condition held only briefly.
func TestReport_WaitForRow(t *testing.T) {
	t.Parallel()
	s := serveShop(t)
	s.put("/v1/projections/counts", apitest.Counting).Check(t, 202, `"live"`)
	const wait = `{"row":{"projection":"counts","key":"tea","where":"state.n == 2"}}`
	s.sleeps(1, wait)
	s.Post("/v1/streams/tea/events", `[{"type":"T"},{"type":"T"},{"type":"T"}]`).Check(t, 201)
	r := s.lease()
	r.report(`"opens":true`).Check(t, 200)
	r.report(`"waits":`+wait).Check(t, 200, `"row":{"n":2}`)
}

// A cancellation is idempotent, and is listed until the workflow has ended.
func TestCommand_Cancel(t *testing.T) {
	s := serveShop(t)
	s.sleeps(1, `{"for":["Paid"]}`)
	s.sleeps(2, `{"for":["Paid"]}`)
	const cancel = `,"reason":"too late","id":"c-1"`
	s.tell("cancel", cancel).Check(t, 200, `"state":"sleeping"`, "is cancelled")
	s.unchanged(func() { s.tell("cancel", cancel).Check(t, 200, `"state":"sleeping"`, "is cancelled") })
	listed := s.Get(fulfil + "/cancellations")
	if listed.Check(t, 200, `"process":"order:1"`, `"reason":"too late"`); strings.Contains(listed.Body, "order:2") {
		t.Errorf("a process is listed that nobody has cancelled: %s", listed.Body)
	}
	s.tell("end", "").Check(t, 200, "has ended")
	s.Get(fulfil+"/cancellations").Check(t, 200, `{"cancellations":[]}`)
	s.tell("end", "").Check(t, 409, "condition-failed")
}

func TestCommand_Wake(t *testing.T) {
	s := serveShop(t)
	const wait = `{"limit":"1h"}`
	s.sleeps(1, wait)
	s.tell("retry", "").Check(t, 409, "has nothing to be tried again: waits until")
	s.tell("wake", "").Check(t, 200, "as if the time of its wait were up")
	r := s.lease()
	r.report(`"opens":true`).Check(t, 200)
	r.report(`"waits":`+wait).Check(t, 200, `"outcome"`)
}

// Only an operator can determine whether an interrupted at-most-once step took effect.
func TestCommand_Retry(t *testing.T) {
	s := serveShop(t)
	s.add("Placed", 1)
	r := s.lease()
	r.report(`"starts":{"type":"Charged","n":0,"once":true}`).Check(t, 200)
	r.park("the bank is silent")
	s.tell("wake", "").Check(t, 409, "it needs a person: the bank is silent")
	s.tell("retry", "").Check(t, 409, "nobody knows whether Charged has happened")
	s.tell("retry", `,"result":"r-1"`).Check(t, 200, `"state":"needs-person"`, "goes on")
	s.lease().report(`"opens":true`).Check(t, 200, `"step":"Charged"`, `"data":"r-1"`)
}

// When an operator drops a workflow's parked event, the node wakes the workflow, because nothing else would resume it.
func TestDrop_WakesTheProcess(t *testing.T) {
	t.Parallel()
	s := serveShop(t)
	s.add("Placed", 1)
	r := s.lease()
	r.report(`"did":{"type":"Charged","n":0}`).Check(t, 200)
	r.park("a fault")
	s.Post("/v1/groups/fulfil/parked/drop", `{}`).Check(t, 200)
	if got := s.lease().Event.Type; got != "fulfil.Woken" {
		t.Errorf("the next delivery is of the type %s, want fulfil.Woken", got)
	}
}
