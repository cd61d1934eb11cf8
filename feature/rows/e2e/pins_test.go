package e2e

import (
	"testing"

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
	w.Define("sums", `{"schemas":{"A":1},"init":{"sum":0},"when":{"A":"{'sum': state.sum + event.data.amount}"}}`)
	w.Propose("a-1", "A", 1)
	generation := w.Machine().Catalog().Newest("sums").ID
	register("2", `{"schema":{},"upcast":"{'amount': data.amount * 100}","downcast":"{'amount': data.amount / 100}",
		"examples":[{"old":{"amount":1},"new":{"amount":100}}]}`, 2)
	w.Ask(t, "POST", "/v1/streams/a-1/events?schema=A:2", `{"type":"A","data":{"amount":200}}`, nil)

	var row struct {
		State      struct{ Sum int }
		Generation uint64
	}
	w.Ask(t, "GET", "/v1/projections/sums/rows/a-1", "", &row)
	if row.State.Sum != 3 || row.Generation != generation {
		t.Errorf("got row %+v, want a sum of 3 from generation %d", row, generation)
	}
}
