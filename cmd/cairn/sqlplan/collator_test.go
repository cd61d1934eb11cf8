package sqlplan

import (
	"fmt"
	"strings"
	"testing"
)

// TestMirror_ComparesTimesAsPostgres in package mirror checks the results of random queries.
func TestMake_Times(t *testing.T) {
	s := openShop(t)
	_, err := s.conn.ExecContext(t.Context(), `DELETE FROM orders; INSERT INTO orders ("key", sent, price) VALUES
		('a', '2026-03-05T10:00:00+05:00', '2026-03-05T10:00:00Z'), ('b', '2026-03-05T08:00:00Z', '2026-03-06T00:00:00Z'),
		('c', '2026-04-01T00:30:00+02:00', NULL), ('d', 'never', NULL)`)
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		query, want, warning string
		isRewritten          bool
	}{
		{`select key from orders order by sent`, "[a b c d]", "", true},
		{`select key from orders where sent < '2026-04' -- March`, "[a b c]", "", true},
		{`select key from orders where sent = datetime('2026-03-05', '+5 hours')`, "[a]", "", true},
		{`select key from orders where price > '2026-03-06'`, "[]", "", true},
		{`select key from orders where price >= '2026-03-06'`, "[b]", "", false},
		{`select key from orders where strftime('%Y-%m-%d %H', price) >= '2026-03-05'`, "[a b]", "", true},
		{`select key from orders where strftime('%Y-%m-%d %H', price) < '2026-03-06'`, "[a]", "", true},
		{`select key from orders where substr(price, 1, 13) >= '2026-03-06'`, "[b]", "", true},
		{`select key from orders where substr(price, 1, 15) >= '2026-03-06'`, "[b]", "", true},
		{`select key from orders where date(price) || '/' || key >= '2026-03-05'`, "[a b]", "", true},
		{`select key from orders where datetime(price) || ' ' || key >= '2026-03-05 10:00'`, "[a b]", "", true},
		{`select key from orders where price >= '2026-03-06T'`, "[b]", "", true},
		{`select key from orders where price >= '2026-03-05 11'`, "[b]", "", true},
		{`select max(price) from orders`, "[2026-03-06T00:00:00Z]", "", false},
		{`select key from orders where sent like '2026-04%'`, "[c]", "", false},
		{`select key from orders where price < '2026-3-5'`, "[a b]", "'2026-3-5', which is not a valid time", false},
		{`select key from orders where price < '2026-02-30'`, "[]", "not a valid time", false},
		{`select key from orders where price < '2026-03-05 18:00 CET'`, "[]", "not a valid time", false},
		{`select count(*) from orders a join orders b using (sent)`, "[4]", "(orders.sent) as strings", false},
		{`select key from orders order by sent collate binary`, "[b a c d]", "as strings", false},
		{`select key from orders order by sent collate instant`, "[a b c d]", "", false},
	} {
		got, warnings, err := s.ask(t, test.query)
		if err != nil || fmt.Sprint(got) != test.want {
			t.Errorf("%s: got %v, %v; want %s", test.query, got, err, test.want)
		}
		if !strings.Contains(warnings, test.warning) || test.warning == "" && warnings != "" {
			t.Errorf("%s: got the warnings %q, want %q", test.query, warnings, test.warning)
		}
		if plan, err := Make(t.Context(), s.conn, test.query, []Table{{Name: "orders"}}); err != nil || (plan.Query != test.query) != test.isRewritten {
			t.Errorf("%s: got the plan %s, %v", test.query, plan.Query, err)
		}
	}
}
