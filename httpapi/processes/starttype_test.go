package processes_test

import (
	"testing"

	"cairn/event"
	"cairn/httpapi/apitest"
)

const (
	fulfilGroup = "/v1/groups/fulfil"
	plainGroup  = `{"key":"tag:order","lease":"1m","match":{"types":["Placed","fulfil.Woken","Paid"]}}`
	beginsPaid  = `{"key":"order","begins":"Paid","hears":["Placed"]}`
)

// serveWithoutStartType defines the workflow as clusters before version 9 stored it.
func serveWithoutStartType(t *testing.T) shop {
	s := shop{apitest.Serve(t, apitest.NewNode()), t}
	s.put(fulfilGroup, plainGroup).Check(t, 201)
	return s
}

func TestStartType_Stored(t *testing.T) {
	s := serveShop(t)
	s.unchanged(func() { s.put(fulfil, definition).Check(t, 204) })
	s.put(fulfilGroup, plainGroup).Check(t, 200, `"begins":"Placed"`)
	worker, other := s.Token(t, "worker", event.Rights{Work: []string{"fulfil"}}), s.Token(t, "other", event.Rights{Work: []string{"mail"}})
	s.Require()
	s.put(fulfil, beginsPaid, other).Check(t, 403)
	s.put(fulfil, `{"key":"order","begins":"Hired"}`, worker).Check(t, 403)
	s.put(fulfil, beginsPaid, worker).Check(t, 204)
	s.Get(fulfilGroup, worker).Check(t, 200, `"begins":"Paid"`, `"lease":"1m"`)
}

func TestStartType_StoredByFirstReport(t *testing.T) {
	s := serveWithoutStartType(t)
	s.add("Placed", 1)
	s.lease().report(`"opens":true`).Check(t, 200)
	s.Get(fulfilGroup).Check(t, 200, `"begins":"Placed"`)
}

func TestErase_AfterChangeOfStartType(t *testing.T) {
	s := serveShop(t)
	s.sleeps(50, forPaid)
	s.put(fulfil, beginsPaid).Check(t, 204)
	s.byAnn("Placed", 1)
	s.add("Paid", 1)
	s.add("Placed", 2)
	s.byAnn("Paid", 2)
	s.Post(erasures, forget).Check(t, 202, `"ended":{"count":1,"first":[{"name":"fulfil","process":"order:2"`)
	s.wantForgotten(2)
}

func TestOtherConsumer_CannotSwallowStart(t *testing.T) {
	s := serveShop(t)
	s.add("Placed", 1)
	s.lease().acknowledge().Check(t, 200, "lease-lost")
	s.Get("/v1/streams/$group-fulfil/events").Check(t, 200, "without running its workflow")
}

// A worker whose start type differs from the stored one must not be mistaken for another consumer.
func TestAcknowledgeForWorkflow(t *testing.T) {
	s := serveShop(t)
	s.put(fulfil, beginsPaid).Check(t, 204)
	s.add("Paid", 1)
	s.lease().report(`"opens":true`).Check(t, 200, `"how":"settled"`)
	s.Get(fulfilGroup).Check(t, 200, `"under_way":0,"waiting":0,"parked":0`)
}
