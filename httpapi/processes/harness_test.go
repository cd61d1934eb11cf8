package processes_test

import (
	"encoding/json"
	"fmt"
	"testing"

	"cairn/client/api"
	"cairn/httpapi/apitest"
)

const (
	fulfil     = "/v1/processes/fulfil"
	definition = `{"key":"order","begins":"Placed","hears":["Paid"]}`
)

// shop is a server with the workflow fulfil, which has one instance per order.
type shop struct {
	*apitest.Server
	t *testing.T
}

func serveShop(t *testing.T) shop {
	t.Helper()
	s := shop{apitest.Serve(t, apitest.NewNode()), t}
	s.put(fulfil, definition).Check(t, 204)
	return s
}

func (s shop) put(path, body string, headers ...string) apitest.Answer {
	s.t.Helper()
	return s.Do("PUT", path, body, append(headers, apitest.IsJSON)...)
}

// add appends an event of an order.
func (s shop) add(typ string, order int) {
	s.t.Helper()
	s.Post(fmt.Sprintf("/v1/streams/order-%d/events", order), fmt.Sprintf(`{"type":%q,"tags":["order:%d"]}`, typ, order)).Check(s.t, 201)
}

// run is one execution of the workflow function, for one delivery.
type run struct {
	shop
	apitest.Delivered
	last uint64 // echoed from the node's previous reply

	query string // parameters of each report, such as "?schema=Paid:1"
	hears string // further subscribed types as JSON, each preceded by a comma
}

// lease takes the next delivery, and waits for it if necessary.
func (s shop) lease() *run {
	s.t.Helper()
	a := s.Post("/v1/groups/fulfil/lease", `{"max":1,"wait":"30s"}`)
	var leased struct{ Deliveries []apitest.Delivered }
	if err := json.Unmarshal([]byte(a.Body), &leased); err != nil || len(leased.Deliveries) != 1 {
		s.t.Fatalf("no delivery: %d %s", a.Status, a.Body)
	}
	return &run{shop: s, Delivered: leased.Deliveries[0]}
}

// report sends a worker's report with the given fields, such as `"opens":true`.
func (r *run) report(what string, headers ...string) apitest.Answer {
	r.t.Helper()
	a := r.Post(fulfil+"/report"+r.query, fmt.Sprintf(`{"begins":"Placed","hears":["Paid"%s],"worker":"w","position":%d,"fence":%d,"attempt":%d,"last":%d,%s}`,
		r.hears, r.Event.Position, r.Fence, r.Attempt, r.last, what), headers...)
	if a.Status == 200 {
		var reply api.ProcessReply
		if err := json.Unmarshal([]byte(a.Body), &reply); err != nil {
			r.t.Fatalf("%v: %s", err, a.Body)
		}
		r.last = reply.Last
	}
	return a
}

func (r *run) park(reason string) {
	r.t.Helper()
	body := fmt.Sprintf(`{"results":[{"position":%d,"fence":%d,"result":"park","reason":%q}]}`, r.Event.Position, r.Fence, reason)
	r.Post("/v1/groups/fulfil/settle", body).Check(r.t, 200, `"status":200`)
}

// sleeps starts an order's workflow and suspends it at a wait.
func (s shop) sleeps(order int, wait string) {
	s.t.Helper()
	s.add("Placed", order)
	s.lease().report(`"waits":`+wait).Check(s.t, 200, `"how":"settled"`)
}

// tell sends an operator command to the workflow of order 1. more holds further JSON fields, each preceded by a comma.
func (s shop) tell(command, more string) apitest.Answer {
	s.t.Helper()
	return s.Post(fulfil+"/"+command, `{"process":"order:1"`+more+`}`)
}

// unchanged checks that f appends nothing to the log.
func (s shop) unchanged(f func()) {
	s.t.Helper()
	before := s.Store.Last()
	f()
	if after := s.Store.Last(); after != before {
		s.t.Errorf("the log has grown from position %d to %d", before, after)
	}
}
