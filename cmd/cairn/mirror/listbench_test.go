package mirror

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"cairn/client"
	"cairn/client/cairntest"
	"cairn/event"
)

// ordersEach is the number of orders of a customer. Half of them are open.
const ordersEach = 50

// BenchmarkListPage reads the 20 newest open orders of a random customer: from an index on a real node, and from an
// indexed Postgres table that mirrors the same rows.
//
//	CAIRN_BIN=$PWD/bin/cairn go test ./cmd/cairn/mirror -run '^$' -bench ListPage -benchtime 5s
func BenchmarkListPage(b *testing.B) {
	for _, size := range []int{1000, 1_000_000} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			s := &shop{c: cairntest.Start(b), t: b}
			s.define(`{"match":{"category":"order"},"indexes":{"list":["customer","open","time(placed)"]}}`)
			s.placeOrders(size)
			db := openStore(b, startPostgres(b).url(), nil)
			s.mustMirror(db)
			db.exec("CREATE INDEX ON orders (customer, open, placed, key)", "VACUUM ANALYZE orders")
			query, err := db.PrepareContext(b.Context(), "SELECT * FROM orders WHERE customer = $1 AND open ORDER BY placed DESC, key DESC LIMIT 20")
			if err != nil {
				b.Fatal(err)
			}
			defer query.Close()
			measure := func(name string, list func(customer string) (int, error)) {
				b.Run(name, func(b *testing.B) {
					for b.Loop() {
						if n, err := list(fmt.Sprint("customer-", rand.IntN(size/ordersEach))); n != 20 || err != nil {
							b.Fatalf("got %d rows, %v", n, err)
						}
					}
				})
			}
			measure("cairn", func(customer string) (int, error) {
				match := map[string]any{"customer": customer, "open": true}
				page, err := s.c.RowsPage(b.Context(), "orders", client.RowsOptions{Index: "list", Match: match, Descending: true, Limit: 20})
				return len(page.Rows), err
			})
			measure("postgres", func(customer string) (n int, err error) {
				rows, err := query.QueryContext(b.Context(), customer)
				if err != nil {
					return 0, err
				}
				for rows.Next() {
					n++
				}
				return n, errors.Join(rows.Err(), rows.Close())
			})
		})
	}
}

// placeOrders appends a multiple of 1,000 orders. Those of one customer are spread over all keys.
func (s *shop) placeOrders(size int) {
	customers := size / ordersEach
	for n := 0; n < size; {
		var a event.Append
		for ; len(a.Events) < 1000; n++ {
			placed := time.Unix(1_780_000_000+int64(n), 0).UTC().Format(time.RFC3339)
			data := fmt.Appendf(nil, `{"customer":"customer-%d","open":%t,"placed":%q,"total":%d.5}`, n%customers, n/customers%2 == 0, placed, n%500)
			a.Events = append(a.Events, event.Event{Stream: fmt.Sprint("order-", n), Type: "Placed", Data: data})
		}
		if _, err := s.c.AppendMany(s.t.Context(), a); err != nil {
			s.t.Fatal(err)
		}
	}
}
