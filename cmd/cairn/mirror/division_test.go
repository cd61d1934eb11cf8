package mirror

import (
	"database/sql"
	"fmt"
	"path/filepath"
	"strconv"
	"testing"

	"cairn/cmd/cairn/sqlplan"
)

// quotients returns the first column of a query's result, as numbers.
func quotients(t *testing.T, db *sql.DB, query string) (all []string) {
	t.Helper()
	texts, err := QueryTexts(t.Context(), db, query)
	if err != nil {
		t.Fatalf("%s: %v", query, err)
	}
	for _, s := range texts {
		n, err := strconv.ParseFloat(s, 64)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, strconv.FormatFloat(n, 'g', 12, 64))
	}
	return all
}

// A division has the same result in `cairn sql` and Postgres, regardless of how the JSON numbers are written.
func TestMirror_DividesAsPostgres(t *testing.T) {
	s, file, server := openShop(t), openStore(t, filepath.Join(t.TempDir(), "shop.sqlite"), nil), openStore(t, startPostgres(t).url(), nil)
	for i, total := range []string{"81", "81.0", "8.1e1", "81.5", "-7"} {
		s.add(fmt.Sprint("order-", i), `{"total":`+total+`,"paid":true,"order":5,"Ärger":5,"n":1}`)
	}
	s.mustMirror(file)
	s.mustMirror(server)
	conn, err := file.Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	tables := []sqlplan.Table{{Name: "orders", IsField: func(column string) bool { return column != keyColumn }}}
	for _, query := range []string{
		`select total/2 from orders order by "key"`,
		`select 100 * total / 3 / 7 from orders order by "key"`,
		`select 1 / total from orders order by "key"`,
		`select o.total/2 from orders o order by o."key"`,
		`select o . total /* half */ / 2 -- of it
			from orders o order by o."key"`,
		`select "total"/2 + 7/2 from orders order by "key"`,
		`select sum(total)/count(*) from orders`,
		`select count(total)/2 from orders`,
		`select (select count(*) from orders)/2 from orders`,
		`select sum(case when total > 5 then 1 else 0 end)/3 from orders`,
		`select sum(case when total > 5 then total else 0 end)/2 from orders`,
		`select case when paid then total end/2 from orders order by "key"`,
		`select (total - 1)/2 from orders order by "key"`,
		`select length('1/2')/2 from orders`,
		`select cast(total as integer)/2 from orders where total = 81`,
		`select n/2 from (select count(*) as n from orders) as c`,
		`select t/2 from (select sum("order") as t from orders) as c`,
		`with c as (select "key", max(total) t from orders group by 1) select t/2 from c order by "key"`,
		`select total from orders where total/2 > 40 order by "key"`,
		`select total * -1 / 2 from orders order by "key"`,
		`select t/2 from (select total t from orders) as c order by 1`,
		`with c(t) as (select total from orders) select t/2 from c order by 1`,
		`select "Ärger"/2 from orders`,
		`select n/2 from (select count(*)+2 as n from orders) as c`,
		`select (case when total > 5 then 1 else 2.5 end)/2 from orders order by "key"`,
		`select x/2 from (select 7 as x union select total from orders) as c order by 1`,
		`select rank() over (order by total)/2 + lag(total, 1, 3) over (order by "key")/2 from orders order by "key"`,
	} {
		plan, err := sqlplan.Make(t.Context(), conn, query, tables)
		if err != nil {
			t.Fatalf("%s: %v", query, err)
		}
		if got, want := quotients(t, file.DB, plan.Query), quotients(t, server.DB, query); fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("%s\ngot  %s by %s\nwant %s", query, got, plan.Query, want)
		}
	}
	if got := file.lines("select total, typeof(total) from orders order by total"); fmt.Sprint(got) != "[-7|integer 81|integer 81|integer 81|integer 81.5|real]" {
		t.Errorf("SQLite has %s", got)
	}
}
