package processes_test

import (
	"fmt"
	"strings"
	"testing"

	"cairn/client/api"
	"cairn/event"
	"cairn/httpapi/apitest"
)

// An erasure reports a workflow that needs an event, even if the workflow lists another name of its type.
func TestRename_WorkflowNeedsEvent(t *testing.T) {
	s := serveShop(t)
	s.sleeps(1, `{"for":["Paid"]}`)
	s.put("/v1/types/Paid/schemas/1", `{"schema":{},"upcast":"data","renamed":"Received","examples":[{"old":{},"new":{}}]}`)
	s.Store.Enforce() // waits until the rename is active
	s.Post("/v1/streams/payment-1/events", `{"type":"Received","tags":["order:1"]}`).Check(t, 201)
	s.Post(dryRun, `{"stream":"payment-1","reason":"test"}`).Check(t, 200, `"processes":{"count":1`)
}

const toEuros = `,"downcast":"{'euros': data.cents / 100}"`

// renameToCents renames a type and converts its amount from euros to cents. more holds further members of that schema.
func (s shop) renameToCents(old, name, more string) {
	s.t.Helper()
	s.put("/v1/types/"+old+"/schemas/1", `{"schema":{"type":"object","required":["euros"]}}`).Check(s.t, 201)
	const second = `{"schema":{"type":"object","required":["cents"]},"upcast":"{'cents': data.euros * 100}","renamed":%q,"examples":[{"old":{"euros":1},"new":{"cents":100}}]%s}`
	if a := s.put("/v1/types/"+old+"/schemas/2", fmt.Sprintf(second, name, more)); a.Status >= 300 {
		s.t.Fatalf("rename %s: got %d %s, want success", old, a.Status, a.Body)
	}
	s.Store.Enforce()
}

func TestRename_WaitReturnsAwaitedNameAndVersion(t *testing.T) {
	for _, unnamed := range []string{"", `,"unnamed":1`} {
		for _, pin := range []string{"", "?schema=Paid:1", "?schema=Paid:2"} {
			for name, data := range map[string]string{"Paid": `{"euros":7}`, "Received": `{"cents":700}`} {
				t.Run(name+pin+unnamed, func(t *testing.T) {
					s := serveShop(t)
					s.renameToCents("Paid", "Received", toEuros+unnamed)
					s.add("Placed", 1)
					r := s.lease()
					r.query, r.hears = pin, `,"Received"`
					s.Post("/v1/streams/payment-1/events", `{"type":"Received","tags":["order:1"],"data":{"cents":700}}`).Check(t, 201)
					wait, typ := fmt.Sprintf(`"waits":{"for":[%q],"limit":"1h"}`, name), fmt.Sprintf(`"type":%q`, name)
					r.report(wait).Check(t, 200, typ, data)
					r.report(fmt.Sprintf(`"left":[%d],%s`, r.last, wait)).Check(t, 200, typ, data) // a replay
				})
			}
		}
	}
}

func TestRename_UnconvertibleEventStaysUnconsumed(t *testing.T) {
	s := serveShop(t)
	s.renameToCents("Paid", "Received", "")
	s.add("Placed", 1)
	r := s.lease()
	r.hears = `,"Received"`
	s.Post("/v1/streams/payment-1/events", `{"type":"Received","tags":["order:1"],"data":{"cents":700}}`).Check(t, 201)
	s.unchanged(func() {
		r.report(`"waits":{"for":["Paid"],"limit":"0s"}`).Check(t, 200, `"how":"retry"`, "cannot be converted to Paid")
	})
}

func TestRename_StepResultFitsItsName(t *testing.T) {
	for _, downcast := range []string{toEuros, ""} {
		s := serveShop(t)
		s.renameToCents("Charged", "Billed", downcast)
		s.add("Placed", 1)
		r := s.lease()
		r.report(`"did":{"type":"Billed","data":{"cents":700}}`).Check(t, 200, `"outcome"`)
		a := r.report(`"opens":true`)
		a.Check(t, 200, `"step":"Billed","data":{"cents":700}`)
		if downcast != "" {
			a.Check(t, 200, `"step":"Charged","data":{"euros":7}`)
			continue
		}
		if strings.Contains(a.Body, `"step":"Charged"`) {
			t.Errorf("got %s, want no result under a name to which it cannot be converted", a.Body)
		}
		r.report(`"starts":{"type":"Charged"}`).Check(t, 200, "cannot be converted to Charged")
	}
}

func TestRename_StepKeepsItsKey(t *testing.T) {
	s := serveShop(t)
	s.Post("/v1/streams/order-1/events", `{"type":"Placed","id":"placed","tags":["order:1"]}`).Check(t, 201)
	r := s.lease()
	r.report(`"did":{"type":"Charged","unstorable":"no JSON"}`).Check(t, 200, `"how":"park"`)
	s.renameToCents("Charged", "Billed", "")
	r.report(`"opens":true`).Check(t, 200, `"key_names":{"Billed":"Charged"}`)
	r.report(`"starts":{"type":"Billed"}`).Check(t, 200, "with another idempotency key") // a worker of release 0.7
	key := api.DerivedID("order-1", "placed", "fulfil/Charged", 0)
	if a := r.report(fmt.Sprintf(`"starts":{"type":"Billed","key":%q}`, key)); a.Status != 200 || strings.Contains(a.Body, "leave") {
		t.Errorf("got %s, want permission to run the step again", a.Body)
	}
}

// Workers have derived keys from the new name of an earlier rename, so an upgrade must not replace them.
func TestRename_EarlierRenameKeepsNewKey(t *testing.T) {
	s := shop{apitest.Serve(t, apitest.NewNodeAt(event.ClusterVersionSteps-1)), t}
	s.put(fulfil, definition).Check(t, 204)
	s.renameToCents("Charged", "Billed", "")
	s.add("Placed", 1)
	if a := s.lease().report(`"opens":true`); a.Status != 200 || strings.Contains(a.Body, "key_names") {
		t.Errorf("got %s, want no key_names", a.Body)
	}
}
