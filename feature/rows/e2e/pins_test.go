package e2e

import (
	"strings"
	"testing"

	"cairn/event"
	"cairn/feature/rows"
	"cairn/internal/testutil/eventually"
	"cairn/server/node/nodetest"
)

func TestPins_NewSchemaRebuildsNothing(t *testing.T) {
	t.Parallel()
	w := nodetest.Start(t, "n1", nil)
	register := func(number, schema string, want uint32) {
		w.Ask(t, "PUT", "/v1/types/A/schemas/"+number, schema, nil)
		eventually.True(t, "the schema to be active", func() bool { return w.Machine().Catalog().Types().Newest("A") == want })
	}
	register("1", `{"schema":{}}`, 1)
	w.Define("sums", `{"match":{"types":["A"]},"schemas":{"A":1},"init":{"sum":0},"when":{"A":"{'sum': state.sum + event.data.amount}"}}`)
	w.Propose("a-1", "A", 1)
	generation := w.Machine().Catalog().Newest("sums").ID
	register("2", `{"schema":{},"upcast":"{'amount': data.amount * 100}","downcast":"{'amount': data.amount / 100}",
		"examples":[{"old":{"amount":1},"new":{"amount":100}}]}`, 2)
	w.Ask(t, "POST", "/v1/streams/a-1/events?schema=A:2", `{"type":"A","data":{"amount":200}}`, nil)
	register("3", `{"schema":{},"renamed":"B","upcast":"{'cents': data.amount}","examples":[{"old":{"amount":1},"new":{"cents":1}}]}`, 3)
	w.Ask(t, "POST", "/v1/streams/a-1/events?schema=A:3", `{"type":"B","data":{"cents":400}}`, nil)

	var row struct {
		State      struct{ Sum int }
		Generation uint64
	}
	w.Ask(t, "GET", "/v1/projections/sums/rows/a-1", "", &row)
	if row.State.Sum != 7 || row.Generation != generation {
		t.Errorf("got row %+v, want a sum of 7 from generation %d", row, generation)
	}
}

// The leader must notice that a correction changes pinned rows, although other schemas let them keep their generation.
func TestPins_CorrectionRebuildsRows(t *testing.T) {
	t.Parallel()
	w := nodetest.Start(t, "n1", nil)
	register := func(number, schema string, want uint32) {
		w.Ask(t, "PUT", "/v1/types/A/schemas/"+number, schema, nil)
		eventually.True(t, "the schema to be active", func() bool { return w.Machine().Catalog().Types().Newest("A") == want })
	}
	register("1", `{"schema":{}}`, 1)
	w.Define("sums", `{"schemas":{"A":1},"init":{"sum":0},"when":{"A":"{'sum': state.sum + event.data.amount}"},"guards":{"A":[{"rule":"event.data.amount < 50"}]}}`)
	register("2", `{"schema":{},"upcast":"{'amount': data.amount * 10}","downcast":"{'amount': data.amount / 10}",
		"examples":[{"old":{"amount":1},"new":{"amount":10}}]}`, 2)
	w.Ask(t, "POST", "/v1/streams/a-1/events?schema=A:2", `{"type":"A","data":{"amount":200}}`, nil)
	register("3", `{"schema":{},"upcast":"data","from":{"1":"{'amount': data.amount * 100}"},"downcast":"{'amount': data.amount / 100}",
		"examples":[{"old":{"amount":1},"new":{"amount":1}}]}`, 3)
	w.Ask(t, "POST", "/v1/streams/a-1/events?schema=A:2", `{"type":"A","data":{"amount":1000}}`, nil)

	var row struct{ State struct{ Sum int } }
	w.Ask(t, "GET", "/v1/projections/sums/rows/a-1", "", &row)
	if row.State.Sum != 12 {
		t.Errorf("sum after the correction = %d, want 12", row.State.Sum)
	}
}

// A node may run out of time before it finds a deleted event whose retained fields do not suffice. The leader then applies the consent.
func TestRedefinition_LeaderDropsDeletedWithConsent(t *testing.T) {
	t.Parallel()
	w := nodetest.Start(t, "n1", nil)
	const count = `{"key":"'all'","init":{"sum":0},"when":{"A":"{'sum': state.sum + 1}"}}`
	w.Define("all", count)
	w.Propose("a-1", "A", 5)
	w.Propose("a-2", "A", 7)
	w.Ask(t, "DELETE", "/v1/streams/a-1", "", nil)

	w.Ask(t, "PUT", "/v1/projections/all?drop_deleted=true", strings.Replace(count, "+ 1", "+ 2", 1), nil)
	v := w.Machine().View(0)
	defer v.Close()
	submitted, err := v.Stored(w.Machine().Catalog().Newest("all").Defined)
	if err != nil || !strings.Contains(string(submitted.Data), `"may_drop_deleted":true`) {
		t.Errorf("stored definition = %s, %v; want it to record the consent", submitted.Data, err)
	}

	body, err := rows.Definition(w.Machine(), "all", []byte(strings.Replace(count, "+ 1", "+ event.data.amount", 1)))
	if err != nil {
		t.Fatal(err)
	}
	body.KeepsDeleted = true
	c, err := event.SystemCommand(event.StreamProjections, event.TypeProjectionDefined, event.CheckedDefinition{ProjectionDefined: body, MayDropDeleted: true})
	if err != nil {
		t.Fatal(err)
	}
	if out, err := w.Cluster().ProposeSystem(t.Context(), c); err != nil || !out.OK() {
		t.Fatalf("define: got %+v, %v; want success", out, err)
	}
	eventually.True(t, "the build to end", func() bool { return w.Machine().Catalog().Complete() })
	var row struct{ State struct{ Sum int } }
	w.Ask(t, "GET", "/v1/projections/all/rows/all", "", &row)
	if row.State.Sum != 7 {
		t.Errorf("sum without the deleted event = %d, want 7", row.State.Sum)
	}
}
