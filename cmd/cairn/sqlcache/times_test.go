package sqlcache

import (
	"fmt"
	"testing"
)

func TestAsk_Times(t *testing.T) {
	s := openShop(t)
	s.add("order-1", "Placed", `{"at":"2026-03-05T09:00:00Z"}`)
	s.add("order-2", "Placed", `{"at":"2026-03-05T09:30:00+02:00"}`)
	for query, want := range map[string]string{
		`select key from orders where at between '2026-03-05 08:00:00' and '2026-03-05 18:00:00'`:         "order-1;",
		`select count(*) from events where time <= (select datetime(max(time), '+1 minute') from events)`: "2;",
		`select stream from events order by data->>'at'`:                                                  "order-2;order-1;",
	} {
		if got, warnings, err := s.try(t.Context(), Question{Query: query}); got != want || warnings != "" || err != nil {
			t.Errorf("%s: got %s %s %v, want %s", query, got, warnings, err, want)
		}
	}
	q := Question{Query: "select o.at, max(at) from orders o group by 1", Client: s.client(""), Dir: s.dir, Warn: t.Errorf}
	var err error
	if q.Cluster, err = q.Client.Cluster(t.Context()); err != nil {
		t.Fatal(err)
	}
	answer, err := Ask(t.Context(), q)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Close()
	if got := fmt.Sprint(answer.Columns); got != "[at max(at)]" {
		t.Errorf("got the columns %s", got)
	}
}
