package projection

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"

	"cairn/event"
	"cairn/fsm/projection/schema"
)

// paidSchemas are euros, cents with a wrong factor, and its correction.
var paidSchemas = []string{
	`{"schema":{}}`,
	`{"schema":{},"upcast":"{'amount': data.amount * 10}","downcast":"{'amount': data.amount / 10}","examples":[{"old":{"amount":1},"new":{"amount":10}}]}`,
	`{"schema":{},"upcast":"data","from":{"1":"{'amount': data.amount * 100}"},"downcast":"{'amount': data.amount / 100}",
		"examples":[{"old":{"amount":1},"new":{"amount":1}}]}`,
}

// paidCatalog returns a catalog with the first schemas of Paid.
func paidCatalog(t testing.TB, schemas int) *Catalog {
	t.Helper()
	c := NewCatalog()
	for i, body := range paidSchemas[:schemas] {
		r, err := schema.Parse("Paid", uint32(i+1), []byte(body))
		if err != nil {
			t.Fatal(err)
		}
		data, err := json.Marshal(r.Event())
		if err != nil {
			t.Fatal(err)
		}
		c, err = c.With(&event.Event{Position: uint64(i + 1), Stream: event.StreamTypes, Type: event.TypeSchemaRegistered, Data: data})
		if err != nil {
			t.Fatal(err)
		}
	}
	return c
}

// A log that is restored to an earlier point may register other schemas under the later numbers.
func TestKnownForms_OmitsLaterSchemas(t *testing.T) {
	x := event.Extract{Position: 9, Size: 7, OfRow: true, Described: true, Schema: 3, Data: []byte("latest"), OtherForms: []event.Extract{
		{Schema: 1, Correction: 1, Data: []byte("corrected")},
		{Type: "Settled", Data: []byte("renamed")},
		{Schema: 2, Data: []byte("stored")},
	}}
	for schemas, want := range [][]string{1: nil, 2: {"stored"}, 3: {"latest", "corrected", "stored"}} {
		known, ok := paidCatalog(t, schemas).KnownForms(x, "Paid")
		var got []string
		if ok {
			for _, form := range append([]event.Extract{known}, known.OtherForms...) {
				got = append(got, string(form.Data))
			}
		}
		if !slices.Equal(got, want) || known.Position != x.Position || known.Size != x.Size || !known.OfRow {
			t.Errorf("with %d schemas, got the forms %q of %+v; want %q for the same event", schemas, got, known, want)
		}
	}
}

// BenchmarkUpcast_Pinned measures what a pinned projection adds to each event in Apply.
func BenchmarkUpcast_Pinned(b *testing.B) {
	for _, bench := range []struct {
		name        string
		schemas     int
		stored, pin uint32
	}{{"same version", 2, 1, 1}, {"upcast", 2, 1, 2}, {"downcast", 2, 2, 1}, {"corrected downcast", 3, 2, 1}} {
		b.Run(bench.name, func(b *testing.B) {
			c := paidCatalog(b, bench.schemas)
			definition := fmt.Appendf(nil, `{"schemas":{"Paid":%d},"when":{"Paid":"{'last': event.data.amount}"}}`, bench.pin)
			g, err := NewGeneration(&event.ProjectionDefined{Name: "last", Definition: definition, Engine: Engine})
			if err != nil {
				b.Fatal(err)
			}
			c.Inherit(g, false /* keepsDeleted */)
			e := &event.Event{Stream: "order-1", Type: "Paid", Schema: bench.stored, Data: []byte(`{"amount":500}`)}
			for b.Loop() {
				if _, err := c.Upcast(g, e); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
