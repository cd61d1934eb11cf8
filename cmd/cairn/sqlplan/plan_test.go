package sqlplan

import (
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"testing"
)

// shop is a database with orders, whose columns have no types, as those of a mirror.
type shop struct{ conn *sql.Conn }

func openShop(t *testing.T) shop {
	db, err := sql.Open("sqlite", ":memory:")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close() })
	conn, err := db.Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	_, err = conn.ExecContext(t.Context(), `
		CREATE TABLE one ("key" TEXT PRIMARY KEY, total, "Ärger", n, "a/b", part, data, version INTEGER);
		INSERT INTO one VALUES ('k', 81, 5, 7, -3, 2.5, '{"total":9,"list":[11]}', 13);
		CREATE TABLE orders ("key" TEXT PRIMARY KEY, total, amount, digits, price, sent, data, version INTEGER);
		INSERT INTO orders VALUES ('1', 81, 12, '7', '12,50', '2026-01-31', '{"n":1,"mixed":1,"in":{"text":"7"}}', 1),
			('2', 80, '7', '12', '3', '2026-02-01', '{"n":2,"mixed":"2","id":12345678901234567891,"exact":9007199254740993}', 2), ('3', NULL, NULL, NULL, NULL, NULL, x'ff', 3)`)
	if err != nil {
		t.Fatal(err)
	}
	return shop{conn}
}

// ask returns the first column of a query's result, and the warnings.
func (s shop) ask(t *testing.T, query string) (answer []any, warnings string, err error) {
	isField := func(column string) bool { return column != "key" && column != "version" }
	checkText := func(column, text string) error {
		if column == "key" && strings.Contains(text, " ") {
			return fmt.Errorf("no key is %q", text)
		}
		return nil
	}
	plan, err := Make(t.Context(), s.conn, query, []Table{{Name: "one", IsField: isField}, {Name: "orders", IsField: isField, CheckText: checkText}})
	if err != nil {
		return nil, "", err
	}
	if original := strings.NewReplacer(keepsFraction, "", " COLLATE instant ", "").Replace(plan.Query); original != query {
		return nil, "", fmt.Errorf("the query has become %s", original)
	}
	rows, err := s.conn.QueryContext(t.Context(), plan.Query)
	if err != nil {
		return nil, "", err
	}
	defer rows.Close()
	columns, _ := rows.Columns()
	for rows.Next() {
		cells := make([]any, len(columns))
		for i := range cells {
			cells[i] = new(any)
		}
		if err := rows.Scan(cells...); err != nil {
			return nil, "", err
		}
		answer = append(answer, *cells[0].(*any))
	}
	return answer, strings.Join(plan.Warnings, "\n"), rows.Err()
}

func TestMake_Divisions(t *testing.T) {
	s := openShop(t)
	for _, test := range []struct{ query, want, cut string }{
		{`select total * -1 / 2 from one`, "[-40.5]", ""},
		{`select t/2 from (select total t from one)`, "[40.5]", ""},
		{`with c(t) as (select total from one) select t/2 from c`, "[40.5]", ""},
		{`select "Ärger"/2 from one`, "[2.5]", ""},
		{`select n/2 from (select count(*)+2 as n from one)`, "[1]", "n/2"},
		{`select total/2 + 7 / 2, 1 from one`, "[43.5]", "7 / 2"},
		{`select cast(version/2 as integer) from one`, "[6]", ""},
		{`select total as t from one where t/2 > 40`, "[81]", ""},
		{`select total from one where total = 81 and total/2 > 40`, "[81]", ""},
		{`select t from (select total + 0 as t from one limit 1) where t = 81 and t/2 > 40`, "[81]", ""},
		{`select (strftime('%m', sent) + 2)/3 from orders where key = '2'`, "[1]", "2)/3"},
		{`select value/2 from one, json_each(data, '$.list')`, "[5.5]", ""},
		{`select x/2 from (select 7 as x union all select total from one)`, "[3.5 40.5]", ""},
		{`select x/2 from (select 7 as x union select total from one) order by 1`, "[3.5 40.5]", ""},
		{`select lag(total, 1, 0) over (order by key)/2 from orders`, "[0 40.5 40]", ""},
		{`select row_number() over (order by total)/2 from orders`, "[0 1 1]", "total)/2"},
		{`select sum(total > 80)/2 from orders`, "[0]", "80)/2"},
		{`with recursive r(x, i) as (select 7, 0 union all select total, i + 1 from r, one where i < 1 order by 2) select x/2 from r`, "[3.5 40.5]", ""},
		{`select total/2 from one union select n/2 from one order by total/2`, "[3.5 40.5]", ""},
		{"select '/' || [a/b] /* / */ / 2 -- /\n from one", "[0]", ""},
		{`select case version when 0 then total * n else c/2 end from (select 1 x) left join (select *, 3 c from one) on version > x`, "[1]", "c/2"},
		{`select 1 from one limit 3/2`, "[1]", "3/2"},
	} {
		got, warnings, err := s.ask(t, test.query)
		_, cut, _ := strings.Cut(warnings, `the division in "`)
		cut, _, _ = strings.Cut(cut, `"`)
		if err != nil || fmt.Sprint(got) != test.want || cut != test.cut {
			t.Errorf("%s\ngot  %v, %v, %s\nwant %s, cut off in %q", test.query, got, err, warnings, test.want, test.cut)
		}
	}
	for _, query := range []string{
		`select "total/2" from (select total/2 from one)`,
		`select total/2 from one union select 7/2 order by total/2`,
	} {
		if _, _, err := s.ask(t, query); !errors.Is(err, errUnnamed) {
			t.Errorf("%s: %v", query, err)
		}
	}
}

func TestMake_Warnings(t *testing.T) {
	s := openShop(t)
	const mixed = "compares strings (orders.amount has '7') with numbers"
	for query, want := range map[string]string{
		`select count(*) from orders where amount > 10`:                                      mixed + " (10)",
		`select count(*) from orders where 10 <= "AMOUNT"`:                                   mixed,
		`with c(a) as materialized (select amount from orders) select 1 from c where a != 7`: mixed,
		`select 1 from orders where coalesce(amount, 0) between 1 and 10`:                    mixed,
		`select 1 from orders where amount in (1, 7, 9, 11)`:                                 mixed,
		`select 1 from orders where total not in (select amount from orders)`:                mixed,
		`select 1 from orders where (amount, 1) > (5, 1)`:                                    mixed,
		`select case amount when 7 then 1 end from orders`:                                   mixed,
		`select key from orders order by amount`:                                             mixed,
		`select key from orders order by total, amount desc limit 1`:                         mixed,
		`select count(*) from orders group by amount`:                                        mixed,
		`select count(distinct amount) from orders`:                                          mixed,
		`select max(amount) from orders`:                                                     mixed,
		`select min(3, total, amount) from orders`:                                           mixed,
		`select rank() over (order by amount) from orders`:                                   mixed,
		`select total from orders except select amount from orders`:                          mixed,
		`select 1 from orders where digits > 10`:                                             "strings (orders.digits has '7')",
		`select 1 from orders where total = '81'`:                                            "strings ('81') with numbers (orders.total has 81)",
		`select 1 from orders a join orders b on a.total = b.key`:                            "strings (orders.key has '1')",
		`select 1 from orders where key > 10`:                                                "strings (orders.key has '1')",
		`select 1 from orders where sent >= 2026-02-01`:                                      "numbers (the result of a calculation)",
		`select 1 from orders where strftime('%Y', sent) = 2026`:                             "strings (the result of strftime)",
		`select 1 from orders where key < '3' and data->>'mixed' > 1`:                        "strings (orders.data->>'mixed' has '2')",
		`select 1 from orders where key < '3' and json_extract(data->'in', '$.text') = 7`:    "has '7'",
		`select 1 from orders where key < '3' and data->'n' = 1`:                             "strings (orders.data->'n' has '1')",
		`select count(distinct data->>'id') from orders where key < '3'`:                     "rounded to about 16 digits (orders.data->>'id' has 1.23456789",
		`select sum(price) from orders`:                                                      "non-numeric strings (orders.price has '12,50')",
		`select date('now') - 1`:                                                             "non-numeric strings (the result of date)",
		`select t % 2 from (select total t from orders)`:                                     "81.5 % 2 is 1",
		`select 1 from orders where key = 'a b'`:                                             `table orders: no key is "a b"`,
		`select 1 from (select key k from orders) where k in ('1', '2', '3', 'a b')`:         `no key is "a b"`,

		`select * from orders order by total, key`:                                                   "",
		`select amount from orders where total > 10 and digits = '7' and sent < date('now')`:         "",
		`select 1 from orders where cast(amount as real) > 10 order by amount + 0`:                   "",
		`select 1 from orders where key = 1 or key in (1, 2, 3, 4) or version > '1'`:                 "",
		`select 1 from orders where key < '3' and data->>'n' > 1`:                                    "",
		`select sum(amount), sum(digits), version % 2, julianday(max(sent)) - 1 from orders`:         "",
		`select sum(total) over (order by total range between 1 preceding and 1 following) from one`: "",
		`select max(total, 1), max(sent, '2026', digits), min(version, total) from orders`:           "",
		`select sent, count(*) from orders group by 1 having count(*) > 0 order by 2, 1 limit 2`:     "",
		`select distinct sent, total from orders union select key, version from orders`:              "",
		`select 1 from orders where key < '3' and data->>'exact' > 1`:                                "",
		`select 1 from orders where sent = 'a b' or key > 'a b'`:                                     "",
	} {
		_, got, err := s.ask(t, query)
		if err != nil || !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s\ngot  %s, %v\nwant %s", query, got, err, want)
		}
	}
}
