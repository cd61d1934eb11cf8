package processes_test

import (
	"fmt"
	"testing"

	"cairn/event"
	"cairn/httpapi/apitest"
)

// serveSkipped returns a shop in which order 1 was placed and paid before the workflow was defined.
func serveSkipped(t *testing.T) shop {
	s := shop{apitest.Serve(t, apitest.NewNode()), t}
	s.Post("/v1/streams/order-1/events", `{"type":"Placed","id":"first","tags":["order:1","customer:7"]}`).Check(t, 201)
	s.add("Placed", 1)
	s.add("Paid", 1)
	s.put(fulfil, definition).Check(t, 204)
	return s
}

func TestStart(t *testing.T) {
	s := serveSkipped(t)
	s.tell("retry", "").Check(t, 409, "cairn workflow start fulfil order:1")
	s.tell("start", `,"id":"a"`).Check(t, 200, "starts with the Placed")
	s.unchanged(func() {
		s.tell("start", `,"id":"a"`).Check(t, 200, "starts with the Placed")
		s.tell("start", `,"id":"b"`).Check(t, 409, "under way")
	})
	s.Get("/v1/streams/fulfil-1/events").Check(t, 200, "customer:7", `"causation_id":"first"`, `"correlation_id":"first"`)

	r := s.lease()
	r.report(`"opens":true`).Check(t, 200, `"id":"first"`)
	r.report(`"waits":{"for":["Paid"]}`).Check(t, 200, `"type":"Paid"`)
	r.report(`"ends":{}`).Check(t, 200, `"how":"settled"`)
	s.tell("start", "").Check(t, 409, "has already run")
	s.Do("DELETE", "/v1/streams/fulfil-1", "").Check(t, 200)
	s.tell("start", "").Check(t, 409, "its history was deleted")

	s.Post("/v1/streams/order-1/events", `{"type":"Placed","id":"again","tags":["order:1"]}`).Check(t, 201)
	r = s.lease()
	r.park("unwanted")
	s.tell("start", "").Check(t, 409, "unwanted")
	s.Post("/v1/groups/fulfil/parked/drop", fmt.Sprintf(`{"positions":[%d]}`, r.Event.Position)).Check(t, 200)
	s.tell("start", "").Check(t, 200)
	s.lease().report(`"opens":true`).Check(t, 200, `"id":"again"`)
}

func TestStart_Refusals(t *testing.T) {
	s := serveSkipped(t)
	s.Do("DELETE", "/v1/streams/order-1", "").Check(t, 200)
	s.tell("start", "").Check(t, 409, "has no start event")

	s = serveSkipped(t)
	s.Post("/v1/erasures", `{"stream":"order-1","reason":"test"}`).Check(t, 202)
	s.tell("start", "").Check(t, 409, "has no start event")

	s = serveSkipped(t)
	s.add("Paid", 1)
	s.tell("cancel", `,"reason":"unwanted"`).Check(t, 200)
	s.tell("start", "").Check(t, 409, "was cancelled")

	worker := s.Token(t, "worker", event.Rights{Work: []string{"fulfil"}, Read: []string{"fulfil-*"}, Append: []string{"fulfil-*"}})
	s.Require()
	s.Post(fulfil+"/start", `{"process":"order:1"}`, worker).Check(t, 403)
}

// A started workflow receives and needs the history that precedes the command, also after a restart, but no later history.
func TestStart_History(t *testing.T) {
	s := serveShop(t)
	add := func(typ, id string) {
		s.Post("/v1/streams/"+id+"/events", fmt.Sprintf(`{"type":%q,"id":%q,"tags":["order:1"],"history":true}`, typ, id)).Check(t, 201)
	}
	add("Placed", "placed")
	add("Paid", "first")
	add("Paid", "second")
	s.tell("start", "").Check(t, 200)
	add("Paid", "late")
	s.Post(dryRun, `{"stream":"first","reason":"test"}`).Check(t, 200, `"processes":{"count":1`)

	const wait = `"waits":{"for":["Paid"]}`
	r := s.lease()
	r.report(`"opens":true`).Check(t, 200, `"id":"placed"`)
	r.report(wait).Check(t, 200, `"id":"first"`)
	r.report(`"restarts":{"state":1}`).Check(t, 200, `"how":"settled"`)
	r = s.lease()
	r.report(`"opens":true`).Check(t, 200)
	r.report(wait).Check(t, 200, `"id":"second"`)
	r.report(wait).Check(t, 200, `"how":"settled"`)
}
