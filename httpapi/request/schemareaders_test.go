package request

import (
	"testing"

	"cairn/event"
	"cairn/fsm/access"
	"cairn/internal/eventtype"
)

func TestReaders(t *testing.T) {
	var r Readers
	paid := event.Query{Items: []event.QueryItem{{Types: []string{"Paid", "Other"}}}}
	r.Add(&access.Caller{Name: "typed"}, paid, ReadOptions{Schemas: SchemaNumbers{"Paid": 2}})
	r.Add(&access.Caller{Name: "all"}, event.Query{}, ReadOptions{})
	r.Add(&access.Caller{Name: "all named"}, event.Query{}, ReadOptions{Schemas: SchemaNumbers{"Paid": 1}})
	r.Add(&access.Caller{Name: "another"}, event.Query{Items: []event.QueryItem{{Types: []string{"Placed"}}}}, ReadOptions{})
	r.Add(&access.Caller{Name: "as stored"}, paid, ReadOptions{Raw: true})
	schemas := map[string]uint32{}
	for _, one := range r.Of(eventtype.NoRenames{}, "Paid") {
		schemas[one.By] = one.Schema
	}
	if len(r.Of(eventtype.NoRenames{}, "Paid")) != 3 || schemas["typed"] != 2 || schemas["all named"] != 1 || schemas["all"] != 0 {
		t.Errorf("%+v", r.Of(eventtype.NoRenames{}, "Paid"))
	}
	if got := r.Of(eventtype.NoRenames{}, "Placed"); len(got) != 3 {
		t.Errorf("%+v", got)
	}
}
