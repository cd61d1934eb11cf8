package processes_test

import (
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"cairn/event"
	"cairn/httpapi"
	"cairn/httpapi/apitest"
)

const undoesReserved = `,"undoes":{"Released":["Reserved"]}`

// fails runs an order's workflow until it has failed. It has compensated Reserved, but not Charged.
func (s shop) fails(order int) {
	s.t.Helper()
	s.add("Placed", order)
	r := s.lease()
	r.report(`"did":{"type":"Reserved","n":0}`).Check(s.t, 200, `"outcome"`)
	r.report(`"did":{"type":"Charged","n":0,"data":"receipt 1"}`).Check(s.t, 200, `"outcome"`)
	r.report(`"did":{"type":"Released","n":0,"undoes":true}`).Check(s.t, 200, `"outcome"`)
	r.report(`"ends":{"failure":"no van"}`).Check(s.t, 200, `"how":"settled"`)
}

func TestRerun(t *testing.T) {
	s := serveShop(t)
	s.fails(1)
	s.Get("/v1/attention").Check(t, 200, `"kind":"failed","group":"fulfil","reason":"no van","events":1`, `"streams":["fulfil-1"]`)
	s.unchanged(func() {
		s.tell("retry", "").Check(t, 409, "cairn workflow rerun fulfil order:1")
		s.tell("rerun", "").Check(t, 409, "was compensated by Released")
		s.tell("rerun", `,"repeat":[""]`).Check(t, 400)
		s.tell("end", undoesReserved).Check(t, 400)
	})
	s.tell("rerun", `,"id":"a"`+undoesReserved).Check(t, 200, "It keeps Charged. It repeats Reserved")
	s.unchanged(func() {
		s.tell("rerun", `,"id":"a"`+undoesReserved).Check(t, 200, "It keeps Charged")
		s.tell("rerun", `,"id":"b"`+undoesReserved).Check(t, 409, "has not ended")
	})
	s.Get("/v1/attention").Check(t, 200, `{"entries":[]}`)
	s.Get(fulfil+"/finished").Check(t, 200, `"outcome":"failed"`, `"rerun":true`)

	r := s.lease()
	r.report(`"opens":true`).Check(t, 200, `"type":"Placed"`, `"data":"receipt 1"`, `"Reserved":"fulfil.rerun/1/Reserved"`, `"rerun":1`)
	r.report(`"starts":{"type":"Reserved","n":0}`).Check(t, 200, `"how":"retry"`, "before release 0.8")
}

func TestRerun_ParkedEvent(t *testing.T) {
	s := serveShop(t)
	s.fails(1)
	s.add("Paid", 1)
	s.lease().park("unexpected")
	s.unchanged(func() { s.tell("rerun", undoesReserved).Check(t, 409, "cairn workflow end fulfil order:1") })
	s.tell("end", "").Check(t, 200, "are dropped")
	s.tell("rerun", undoesReserved).Check(t, 200, "runs again")
	s.lease().report(`"opens":true`).Check(t, 200, `"rerun":1`)
}

func TestRerun_RequiresClusterVersion(t *testing.T) {
	s := shop{apitest.Serve(t, apitest.NewNodeAt(event.ClusterVersionReruns-1)), t}
	s.put(fulfil, definition).Check(t, 204)
	s.fails(1)
	s.unchanged(func() { s.tell("rerun", undoesReserved).Check(t, 409, "cluster version 11") })
}

func TestRerun_RemovedHistory(t *testing.T) {
	for _, stream := range []string{"order-1", "fulfil-1?before=2"} {
		s := serveShop(t)
		s.fails(1)
		s.Do("DELETE", "/v1/streams/"+stream, "").Check(t, 200)
		s.unchanged(func() { s.tell("rerun", undoesReserved).Check(t, 409, "erased or deleted") })
	}
}

// A kept step does not run again under a new name, even if its result cannot be converted.
func TestRerun_RenamedStep(t *testing.T) {
	s := serveShop(t)
	s.fails(1)
	s.renameToCents("Charged", "Billed", "")
	s.tell("rerun", `,"undoes":{"Released":[]}`).Check(t, 200)
	r := s.lease()
	r.report(`"opens":true`).Check(t, 200, `"step":"Charged"`)
	r.report(`"starts":{"type":"Billed","n":0}`).Check(t, 200, `"how":"retry"`, "cannot be converted")
}

func TestRerun_Permissions(t *testing.T) {
	s := serveShop(t)
	s.fails(1)
	worker := s.Token(t, "worker", event.Rights{Work: []string{"fulfil"}, Read: []string{"fulfil-*"}, Append: []string{"fulfil-*"}})
	partial := s.Token(t, "partial", event.Rights{Work: []string{"fulfil"}, Read: []string{"fulfil-2*"}})
	s.Require()
	s.Post(fulfil+"/rerun", `{"process":"order:1"`+undoesReserved+`}`, worker).Check(t, 403)
	s.Get("/v1/attention", worker).Check(t, 200, "no van")
	if a := s.Get("/v1/attention", partial); a.Status != 200 || strings.Contains(a.Body, "no van") {
		t.Errorf("a token that may not read the workflow gets %d %s, want no failure", a.Status, a.Body)
	}
}

func TestOutcomeMetric(t *testing.T) {
	registry := prometheus.NewRegistry()
	s := shop{apitest.Serve(t, apitest.NewNode(), func(o *httpapi.Options) { o.Registerer = registry }), t}
	s.put(fulfil, definition).Check(t, 204)
	want := func(counts map[string]float64) {
		t.Helper()
		families, err := registry.Gather()
		if err != nil {
			t.Fatal(err)
		}
		got := map[string]float64{}
		for _, family := range families {
			if family.GetName() != "cairn_workflows_finished_total" {
				continue
			}
			for _, series := range family.Metric {
				got[series.Label[1].GetValue()] = series.Counter.GetValue()
			}
		}
		for outcome, count := range counts {
			if value, exists := got[outcome]; !exists || value != count {
				t.Errorf("the outcomes are %v, want %s = %v", got, outcome, count)
			}
		}
	}

	s.add("Placed", 4)
	r := s.lease()
	r.report(`"opens":true`).Check(t, 200)
	want(map[string]float64{"failed": 0})
	for range 2 {
		r.report(`"ends":{}`).Check(t, 200, `"how":"settled"`)
	}
	s.fails(2)
	s.fails(3)
	s.sleeps(1, `{"for":["Paid"]}`)
	s.tell("cancel", `,"reason":"unwanted"`).Check(t, 200)
	r = s.lease()
	r.report(`"opens":true`).Check(t, 200)
	r.report(`"ends":{"failure":"unwanted"}`).Check(t, 200, `"how":"settled"`)
	s.sleeps(5, `{"for":["Paid"]}`)
	for range 2 {
		s.Post(fulfil+"/end", `{"process":"order:5","id":"a"}`).Check(t, 200)
	}
	want(map[string]float64{"completed": 1, "failed": 2, "cancelled": 1, "terminated": 1})
}

// A declaration may name the steps that a rerun has kept, but not those that it has discarded.
func TestRerun_DeclaresKeptStep(t *testing.T) {
	s := serveShop(t)
	s.fails(1)
	s.tell("rerun", undoesReserved).Check(t, 200, "It keeps Charged")
	s.tell("retry", `,"removed":["Reserved"]`).Check(t, 409, "nothing named Reserved")
	s.tell("retry", `,"removed":["Charged"]`).Check(t, 200)
}
