package mirror

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"cairn/cmd/cairn/sqlplan"
	"cairn/internal/testutil/sample"
)

// randomTime returns one of a few instants, so that many are equal, in one of the first n formats.
func randomTime(r *rand.Rand, n int) string {
	at := time.Date(2026, 2, 28, 6*r.IntN(6), 0, 0, r.IntN(2)*250e6, time.UTC)
	layout := []string{
		"2006-01-02T15:04:05.000000000Z", "2006-01-02T15:04:05.999Z", time.RFC3339Nano, time.DateTime, time.DateOnly, "2006-01-02T15:04",
		"2006-01-02 15:04:05.999-07", "2006-01-02 15:04:05 -0700", "2006-01-02 15:04:05 UTC",
	}[r.IntN(n)]
	if strings.Contains(layout, "07") {
		at = at.In(time.FixedZone("", (r.IntN(49)-24)*1800))
	}
	return at.Format(layout)
}

// In these queries, $x is a random expression, $t a time and $o an operator.
var timeQueries = []string{
	`select id from t where $x $o $t order by id`,
	`select id from t where $t $o $x or not $x $o $x order by id`,
	`select id from t where $x between $t and $t order by id`,
	`select id from t where $x in ($t, $t, $t, $t) order by id`,
	`select id from t where $x not in ($t, $t) order by id`,
	`select id from t where $x in (select $x from t where id < 4) order by id`,
	`select id from t where ($x, id) > ($t, 7) order by id`,
	`select id from t order by $x desc nulls first, id`,
	`select id from (select * from t order by 2, 1 limit 5) s order by id`,
	`select id from t where $x = (select max($x) from t) order by id`,
	`select count(distinct $x) from t`,
	`select count(*) from t group by a order by a`,
	`select count(*) from (select distinct $x from t) s`,
	`select count(*) from (select $x from t union select $x from t) s`,
	`select count(*) from (select $x from t except select $x from t) s`,
	`select id from (select id, $x from t union all select id+50, $x from t order by 2, 1 limit 9) s order by id`,
	`select id % 5 from t group by 1 having min($x) $o $t order by max($x), 1`,
	`select count(*) from t l join t r on l.a $o r.b`,
	`select count(*) from t l join t r on l.a = r.b where r.b = $t`,
	`with c as materialized (select id, $x as v from t) select id from c where v $o $t order by v, id`,
	`select rank() over (order by $x) * 100 + count(*) over (partition by $x) from t order by id`,
	`select id from (select id, max($x) over (order by id rows 2 preceding) m from t) s where m $o $t order by id`,
	`select case $x when $t then 1 when $t then 2 else 0 end from t order by id`,
	`select count(nullif($x, $t)) from t`,
}

// `cairn sql` compares strings as Postgres compares the same values of type timestamptz.
func TestMirror_ComparesTimesAsPostgres(t *testing.T) {
	r := rand.New(rand.NewPCG(sample.Seed(t), 0))
	file, server := openStore(t, filepath.Join(t.TempDir(), "shop.sqlite"), nil), openStore(t, startPostgres(t).url(), nil)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ours, err := file.Conn(t.Context())
	must(err)
	defer ours.Close()
	theirs, err := server.Conn(t.Context())
	must(err)
	defer theirs.Close()
	must(execute(t.Context(), ours, "CREATE TABLE t (id INTEGER, a TEXT, b, data)", "CREATE INDEX by_a ON t (a)"))
	must(execute(t.Context(), theirs, "SET timezone = 'UTC'", "CREATE TABLE t (id int, a timestamptz, b timestamptz, data json)"))
	toPostgres := strings.NewReplacer("data->>'at'", "(data->>'at')::timestamptz", "datetime(", "(timestamptz ")
	choices := map[string][]string{
		"$o": {"<", "<=", "=", "<>", ">=", ">"},
		"$x": {"a", `t."b"`, "data->>'at'", "coalesce(b, a)", "case when id < 9 then a else b end"},
	}
	placeholder := regexp.MustCompile(`\$.`)
	for round := range sample.Size(12, 200) {
		var rows []string
		for id := range 20 {
			rows = append(rows, fmt.Sprintf(`(%d, '%s', '%s', '{"at":"%s"}')`, id, randomTime(r, 1+round%3), randomTime(r, 1+round%9), randomTime(r, 9)))
		}
		for _, db := range []querier{ours, theirs} {
			must(execute(t.Context(), db, "DELETE FROM t", "INSERT INTO t VALUES "+strings.Join(rows, ",")))
		}
		for _, query := range timeQueries {
			query = placeholder.ReplaceAllStringFunc(query, func(name string) string {
				if list := choices[name]; list != nil {
					return list[r.IntN(len(list))]
				}
				if r.IntN(5) == 0 {
					return "datetime('2026-02-28T14:00:00+02:00')"
				}
				return literal(randomTime(r, 9))
			})
			plan, err := sqlplan.Make(t.Context(), ours, query, []sqlplan.Table{{Name: "t", IsField: func(c string) bool { return c != "id" }}})
			must(err)
			got, err := QueryTexts(t.Context(), ours, plan.Query)
			must(err)
			want, err := QueryTexts(t.Context(), theirs, toPostgres.Replace(query))
			must(err)
			if !slices.Equal(got, want) || len(plan.Warnings) > 0 {
				t.Errorf("%s: got %s, want %s; warnings: %q", plan.Query, got, want, plan.Warnings)
			}
		}
	}
}
