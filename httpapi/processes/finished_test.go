package processes_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/httpapi/apitest"
)

func (r *run) acknowledge() apitest.Answer {
	r.t.Helper()
	return r.Post("/v1/groups/fulfil/settle", fmt.Sprintf(`{"results":[{"position":%d,"fence":%d,"result":"done"}]}`, r.Event.Position, r.Fence))
}

// checkFinished compares all pages of a listing with want.
func (s shop) checkFinished(query, want string, headers ...string) (all []api.FinishedProcess) {
	s.t.Helper()
	var got []string
	for next := fulfil + "/finished?limit=2" + query; next != ""; {
		var page api.FinishedProcesses
		if a := s.Get(next, headers...); a.Status != 200 || json.Unmarshal([]byte(a.Body), &page) != nil {
			s.t.Fatalf("%s: %d %s", next, a.Status, a.Body)
		}
		for _, f := range page.Finished {
			all, got = append(all, f), append(got, f.Process+" "+f.Outcome)
		}
		next = page.Next
	}
	if strings.Join(got, ", ") != want {
		s.t.Fatalf("%q: got %q, want %s", query, got, want)
	}
	return all
}

func TestFinished(t *testing.T) {
	s := serveShop(t)
	skip := func() {
		t.Helper()
		r := s.lease()
		for range 2 {
			r.report(`"opens":true`).Check(t, 200, `"how":"done"`)
		}
		r.acknowledge().Check(t, 200, `"status":200`)
	}
	s.add("Placed", 1)
	s.tell("cancel", `,"reason":"too late"`).Check(t, 200)
	s.lease().report(`"ends":{"failure":"too late"}`).Check(t, 200)
	skip()
	s.add("Placed", 2)
	s.lease().report(`"ends":{}`).Check(t, 200)
	s.add("Placed", 3)
	s.lease().report(`"ends":{"failure":"not paid"}`).Check(t, 200)
	s.add("Placed", 4)
	s.Post(fulfil+"/end", `{"process":"order:4"}`).Check(t, 200)
	skip() // the first start, although it is delivered after the end
	s.add("Placed", 2)
	second := s.Store.Last()
	skip()
	s.add("fulfil.Ended", 5) // not in a workflow's stream

	all := s.checkFinished("", "order:2 ignored, order:4 terminated, order:3 failed, order:2 completed, order:1 cancelled")
	if all[0].Start != second || all[2].Reason != "not paid" {
		t.Errorf("got %+v, want the start at %d and the reason of the failure", all, second)
	}
	for _, f := range all {
		s.checkFinished("&outcome="+f.Outcome, f.Process+" "+f.Outcome)
	}
	s.checkFinished("&from_time="+all[0].Time.Add(1).Format(time.RFC3339Nano), "")
	s.checkFinished("&to_time="+all[4].Time.Format(time.RFC3339Nano), "")
	s.checkFinished("&outcome=failed&from_time="+all[2].Time.Format(time.RFC3339Nano), "order:3 failed")
	s.Get(fulfil+"/finished?outcome=done").Check(t, 400, "must be completed or")
	s.Post("/v1/erasures", `{"tag":"order:3","reason":"requested"}`)
	token := s.Token(t, "narrow", event.Rights{Read: []string{"fulfil-3"}, Work: []string{"fulfil"}})
	s.Require()
	s.checkFinished("", "order:3 erased", token)
}

// A wait for the start type has returned another event, which is deleted before the second start event is delivered.
func TestFinished_IgnoredAfterDeletion(t *testing.T) {
	s := serveShop(t)
	s.add("Placed", 1)
	first := s.lease()
	s.Post("/v1/streams/payment-1/events", `{"type":"Paid","tags":["order:1"]}`).Check(t, 201)
	s.add("Placed", 1)
	first.hears = `,"Placed"`
	first.report(`"waits":{"for":["Paid","Placed"]}`).Check(t, 200, "payment-1")
	first.report(`"ends":{}`).Check(t, 200)
	s.Do("DELETE", "/v1/streams/payment-1", "").Check(t, 200)

	s.lease().report(`"opens":true`).Check(t, 200, `"how":"done"`)
	s.checkFinished("", "order:1 ignored, order:1 completed")
}

func TestOtherConsumer_CannotStall(t *testing.T) {
	for name, cause := range map[string]func(shop){
		"awaited event": func(s shop) { s.add("Paid", 1) },
		"timeout":       func(s shop) { s.tell("wake", "").Check(s.t, 200) },
		"cancellation":  func(s shop) { s.tell("cancel", `,"reason":"late"`).Check(s.t, 200) },
	} {
		t.Run(name, func(t *testing.T) {
			s := serveShop(t)
			s.sleeps(1, `{"for":["Paid"],"limit":"1h"}`)
			cause(s)
			r := s.lease()
			s.Post("/v1/append", fmt.Sprintf(`{"events":[{"stream":"mail-1","type":"Sent"}],"settles":[{"group":"fulfil","position":%d,"fence":%d}]}`,
				r.Event.Position, r.Fence)).Check(t, 400, "a group of its own")
			r.acknowledge().Check(t, 200, "lease-lost")
			s.Get("/v1/streams/$group-fulfil/events").Check(t, 200, "without running its workflow")
			s.Post("/v1/groups/fulfil/parked/retry", fmt.Sprintf(`{"positions":[%d]}`, r.Event.Position)).Check(t, 200)
			if again := s.lease(); again.Event.Position != r.Event.Position {
				t.Errorf("event %d was delivered, want %d again", again.Event.Position, r.Event.Position)
			}
		})
	}
}

func TestOtherConsumer_WorkersAreUnaffected(t *testing.T) {
	s := serveShop(t)
	s.sleeps(1, `{"limit":"1h"}`)
	for order := 1; order <= 2; order++ { // neither waits for this event
		s.add("Paid", order)
		s.lease().acknowledge().Check(t, 200, `"status":200`)
	}
}

// Workers from before release 0.4 store their own waits, and acknowledge wake-ups without reporting to a node.
func TestOtherConsumer_EarlierWorkersAreUnaffected(t *testing.T) {
	const timeout, accepted = `,"until":"2090-01-01T00:00:00Z"`, `"status":200`
	for _, c := range []struct{ name, until, woken, want string }{
		{"timer of a previous wait", timeout, `"id":"previous"`, accepted},
		{"wake without a timeout", "", `"id":"other"`, accepted},
		{"timeout that a deploy removed", "", `"id":"wait"`, accepted},
		{"cancellation", timeout, `"data":{"cancel":"late"}`, accepted},
		{"timeout is still protected", timeout, `"id":"wait"`, "lease-lost"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := serveShop(t)
			s.add("Placed", 1)
			r := s.lease()
			s.Post("/v1/append", fmt.Sprintf(`{"events":[{"stream":"fulfil-1","type":"fulfil.Begun","tags":["order:1"],"data":{"after":%d}},
				{"stream":"fulfil-1","type":"fulfil.Waiting","tags":["order:1"],"data":{"id":"wait","for":["Paid"]%s}}]}`,
				r.Event.Position, c.until)).Check(t, 201)
			r.acknowledge().Check(t, 200, accepted)
			s.Post("/v1/streams/fulfil/events", `{"type":"fulfil.Woken","tags":["order:1"],`+c.woken+`}`).Check(t, 201)
			s.lease().acknowledge().Check(t, 200, c.want)
		})
	}
}

func TestFinished_CancelledIgnoresText(t *testing.T) {
	t.Run("reworded failure", func(t *testing.T) {
		s := serveShop(t)
		s.add("Placed", 1)
		s.tell("cancel", `,"reason":"too late"`).Check(t, 200)
		s.lease().report(`"ends":{"failure":"stopped"}`).Check(t, 200)
		s.checkFinished("", "order:1 cancelled")
	})
	t.Run("cancelled during compensation", func(t *testing.T) {
		s := serveShop(t)
		s.add("Placed", 1)
		r := s.lease()
		r.report(`"did":{"type":"Refunded","n":0,"undoes":true}`).Check(t, 200)
		s.Post("/v1/streams/fulfil/events", `{"type":"fulfil.Woken","tags":["order:1"],"data":{"cancel":"paid"}}`).Check(t, 201)
		r.report(`"ends":{"failure":"not paid"}`).Check(t, 200)
		s.checkFinished("", "order:1 failed")
	})
}
