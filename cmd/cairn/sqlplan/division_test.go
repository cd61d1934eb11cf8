package sqlplan

import (
	"flag"
	"fmt"
	"math"
	"math/big"
	"math/rand/v2"
	"strings"
	"testing"

	"cairn/internal/testutil/sample"
)

var (
	seed        = flag.Uint64("seed", 1, "of the random expressions")
	expressions = flag.Int("expressions", 40, "how many random expressions are tried, each in several spellings")
)

// expression is a random calculation on the single row of table "one", with its exact result under the package's division rule.
type expression struct {
	forms    []string // equivalent SQL templates, with %s for each operand
	parts    []*expression
	value    *big.Rat
	fraction bool // its divisions are not truncated to integers
	cuts     bool // contains an integer division
}

func leaf(value string, fraction bool, forms ...string) *expression {
	v, _ := new(big.Rat).SetString(value)
	return &expression{forms: forms, value: v, fraction: fraction}
}

var leaves = []*expression{
	leaf("81", true, "total", `"total"`, "[TOTAL]", "`total`", "(select sum(total) from one)"),
	leaf("5", true, "Ärger", `"Ärger"`),
	leaf("7", true, "n", "+n"),
	leaf("-3", true, `"a/b"`, "[a/b]"),
	leaf("2.5", true, "part", "2.5", "25e-1"),
	leaf("9", true, "(data->>'total')", "json_extract(data, '$.total')", "(select value from json_each(data) where key = 'total')"),
	leaf("13", false, "version", "13", "0xd"),
	leaf("2", false, "2", "length(total)", "cast(part as integer)", "(select count(total) from orders)", "(1 + (total > 5))"),
	leaf("3", false, "3", "(select count(*) from orders)", "length('1/2')"),
	leaf("-7", false, "-7", "cast(-n as int)"),
}

func randomExpression(r *rand.Rand, depth int) *expression {
	if depth == 0 || r.IntN(8) == 0 {
		return leaves[r.IntN(len(leaves))]
	}
	a, b := randomExpression(r, depth-1), randomExpression(r, depth-1)
	e := &expression{parts: []*expression{a, b}, value: new(big.Rat), fraction: a.fraction || b.fraction, cuts: a.cuts || b.cuts}
	switch op := r.IntN(9); {
	case op < 4 && b.value.Sign() != 0:
		e.forms = []string{"(%s/%s)", "(%s /* / */ / %s)", "(%s * -1 / - %s)", "(%s / nullif(%s, 0 * total))"}
		if e.value.Quo(a.value, b.value); !e.fraction {
			e.value.SetInt(new(big.Int).Quo(e.value.Num(), e.value.Denom()))
			e.cuts = true
		}
	case op < 6:
		e.forms = []string{"(%s - %s)", "(%s + - %s)"}
		e.value.Sub(a.value, b.value)
	case op == 6:
		e.forms = []string{"(%s * %s)", "(- %s * - %s)"}
		e.value.Mul(a.value, b.value)
	case op == 7:
		e.forms = []string{"coalesce(%s, %s)", "iif(total > 5, %s, %s)", "case when n = 7 then %s else %s end", "case version when 13 then %s when 1 then %s end"}
		e.value = a.value
	default:
		e.forms = []string{"max(%s, %s)", "(- min(- %s, - %s))", "max(-999999999999, %s, %s)"}
		if e.value = a.value; a.value.Cmp(b.value) < 0 {
			e.value = b.value
		}
	}
	return e
}

// passes are subqueries that pass a value through unchanged: %[1]s is the value, %[2]s its name, and %[3]s the table.
var passes = []string{
	"select *, %[1]s as %[2]s from %[3]s",
	"select %[1]s %[2]s, * from %[3]s limit 5",
	"select distinct *, %[1]s as %[2]s from %[3]s",
	"select *, %[1]s as %[2]s from %[3]s order by n, %[2]s limit 3",
	"select *, sum(%[1]s) as %[2]s from %[3]s",
	"select *, min(%[1]s) as %[2]s from %[3]s group by total, version",
	"select *, sum(%[1]s) over (order by n) as %[2]s from %[3]s",
	"select *, first_value(%[1]s) over (partition by n) as %[2]s from %[3]s",
	"select *, max(%[1]s) over (rows 1 preceding) as %[2]s from %[3]s",
	"select *, (select %[1]s) as %[2]s from %[3]s",
	"select *, %[1]s as %[2]s from %[3]s union select *, null from %[3]s where n < 0",
	"select *, null as %[2]s from %[3]s where n < 0 union all select *, %[1]s from %[3]s",
	"select t.* from (select 1 as x) left join (select *, %[1]s as %[2]s from %[3]s) as t on t.version > x",
}

// speller writes an expression in a random equivalent form, moving some parts into common table expressions or subqueries.
type speller struct {
	*rand.Rand
	table string
	with  []string
	named int
}

func (s *speller) spell(e *expression) string {
	var parts []any
	for _, part := range e.parts {
		parts = append(parts, s.spell(part))
	}
	text := fmt.Sprintf(e.forms[s.IntN(len(e.forms))], parts...)
	if s.IntN(4) > 0 || s.named == 4 {
		return text
	}
	s.named++
	name := fmt.Sprintf([]string{"v%d", `"ö %d"`, "[count/%d]"}[s.IntN(3)], s.named)
	s.table = "(" + fmt.Sprintf(passes[s.IntN(len(passes))], text, name, s.table) + ")"
	if how := s.IntN(4); how < 3 {
		s.with = append(s.with, fmt.Sprint("c", s.named, " as ", []string{"", "materialized ", "not materialized "}[how], s.table))
		s.table = fmt.Sprint("c", s.named)
	}
	return name
}

// Every equivalent form of an expression has the same result, and a warning if and only if it contains an integer division.
func TestMake_AnySpelling(t *testing.T) {
	sample.Long(t)
	s, r := openShop(t), rand.New(rand.NewPCG(*seed, 0))
	for range *expressions {
		e := randomExpression(r, 3)
		want, _ := e.value.Float64()
		for range 4 {
			sp := speller{Rand: r, table: "one"}
			query := "select " + sp.spell(e)
			query += " from " + sp.table
			if len(sp.with) > 0 {
				query = "with " + strings.Join(sp.with, ", ") + " " + query
			}
			answer, warnings, err := s.ask(t, query)
			got := math.NaN()
			if len(answer) == 1 {
				_, _ = fmt.Sscan(fmt.Sprint(answer[0]), &got) // NULL leaves NaN
			}
			isNear := math.Abs(got-want) <= 1e-9*max(1, math.Abs(want))
			if err != nil || !isNear || strings.Contains(warnings, "cuts off") != e.cuts || strings.Contains(warnings, "strings") {
				t.Fatalf("-seed %d: %s\ngot  %v, %v, %s\nwant %v, cut off: %t", *seed, query, answer, err, warnings, want, e.cuts)
			}
		}
	}
}
