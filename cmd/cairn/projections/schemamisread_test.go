package projections

import (
	"testing"

	"cairn/event"
	"cairn/fsm/projection"
	"cairn/fsm/projection/schema"
)

func TestCheckStored_EventBeforeSchemas(t *testing.T) {
	const first = `{"schema":{"type":"object","required":["currency"]}}`
	const cents = `{"schema":{},"upcast":"{'amount': data.amount * 100}","examples":[{"old":{"amount":1,"currency":"E"},"new":{"amount":100}}]}`
	const same = `{"schema":{},"upcast":"data","examples":[{"old":{"currency":"E"},"new":{"currency":"E"}}]}`
	for _, c := range []struct {
		name, second, data string
		wantListed         bool
	}{
		{"missed upcast", cents, `{"amount":5}`, true},
		{"fits the first schema", cents, `{"amount":5,"currency":"E"}`, false},
		{"unchanged value", cents, `{"amount":0}`, false},
		{"upcast keeps the data", same, `{"amount":5}`, false},
		{"upcast keeps a scalar", same, `5`, false},
	} {
		types, strict := schema.Empty(), schema.Empty()
		for i, body := range []string{first, c.second} {
			stored := event.SchemaRegistered{
				Type: "Paid", Number: uint32(i + 1), Body: []byte(body), Engine: projection.Engine, Version: event.ClusterVersionReleases - 1,
			}
			r, err := schema.Restored(&stored)
			if err != nil {
				t.Fatal(err)
			}
			strict, err = withStrict(strict, &stored)
			if err != nil {
				t.Fatal(err)
			}
			types, err = types.With(r)
			if err != nil {
				t.Fatal(err)
			}
		}
		err := checkStored(types, strict, &event.Event{Stream: "order-1", Type: "Paid", Data: []byte(c.data)})
		if (err != nil) != c.wantListed {
			t.Errorf("%s: got %v, want an error: %v", c.name, err, c.wantListed)
		}
	}
}
