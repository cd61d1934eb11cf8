package mirror

import (
	"fmt"
	"path/filepath"
	"testing"

	"cairn/client"
	"cairn/event"
)

// BenchmarkMirror measures copying the rows changed by b.N events into a new table, and into a table that lacks only those
// changes.
//
//	go test ./cmd/cairn/mirror -run '^$' -bench Mirror -benchtime 90000x
func BenchmarkMirror(b *testing.B) {
	const eachEvent = `{"match":{"category":"order"},"key":"string(event.position)",` +
		`"when":{"*":"{'position': event.position, 'time': event.time, 'stream': event.stream, 'type': event.type, 'data': event.data}"}}`
	for _, database := range []string{"postgres", "sqlite"} {
		for _, test := range []struct {
			name       string
			definition string
			streams    int // zero gives each event its own stream
			isNew      bool
		}{
			{"new table", plainOrders, 0, true},
			{"new rows", plainOrders, 0, false},
			{"9 events a row", plainOrders, 10_000, false},
			{"events", eachEvent, 10_000, false},
		} {
			b.Run(database+"/"+test.name, func(b *testing.B) {
				target := filepath.Join(b.TempDir(), "shop.sqlite")
				if database == "postgres" {
					target = startPostgres(b).url()
				}
				db, s := openStore(b, target, nil), openShop(b)
				s.define(test.definition)
				if !test.isNew {
					s.add("order-0", `{"n":0}`)
					s.mustMirror(db)
				}
				for n := 0; n < b.N; {
					var events []event.Event
					for ; n < b.N && len(events) < 1000; n++ {
						stream := n
						if test.streams > 0 {
							stream %= test.streams
						}
						events = append(events, event.Event{Stream: fmt.Sprint("order-", stream), Type: "T",
							Data: fmt.Appendf(nil, `{"customer":"customer %d","total":%d.5,"status":"open","placed":"2026-01-31T09:30:00Z"}`, n%100, n)})
					}
					s.Add(events...)
				}
				for _, err := range s.c.Rows(b.Context(), "orders", client.RowsOptions{Limit: 1}) { // waits for the projection
					if err != nil {
						b.Fatal(err)
					}
				}
				b.ResetTimer()
				s.mustMirror(db)
				b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "events/s")
			})
		}
	}
}
