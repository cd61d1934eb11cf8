package main

import (
	"strings"
	"testing"

	"cairn/event"
)

// Warnings about potentially misleading results are printed to stderr on every query.
func TestSQL_Warnings(t *testing.T) {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	t.Setenv("HOME", t.TempDir())
	n := newTestNode(t)
	n.Add(event.Event{Stream: "bank-account-1", Type: "Paid", Data: []byte(`{"amount":12,"total":81,"id":9007199254740993}`)})
	n.Add(event.Event{Stream: "bank-account-2", Type: "Paid", Data: []byte(`{"amount":"7","total":1,"huge":100000000000000000001}`)})
	n.ok(t, `{"name":"paid"}`, "projection", "apply", "-f", "-")
	for _, test := range []struct{ query, flags, want, warning string }{
		{"select count(*) n from paid where amount > 10", "", "2", "compares strings (paid.amount has '7') with numbers (10)"},
		{"select count(*) n from paid where amount > 10", "", "2", "compares strings (paid.amount has '7') with numbers (10)"},
		{"select count(*) n from events where data->>'amount' > 10", "", "2", "compares strings (events.data->>'amount' has '7')"},
		{"select count(*) n from paid where cast(amount as real) > 10", "", "1", ""},
		{"select t * -1 / 2 n from (select max(total) t from paid)", "", "-40.5", ""},
		{"select max(version) / 2 n from events", "", "0", "cuts off the fraction"},
		{"select 0 n,max(version)/2 m from events", "", `0,"m":0`, `the division in "max(version)/2" has integer operands`},
		{"select min(total) / 3 n, 2.0 / 3 is null from paid", "", `0.333333333333333,"2.0 / 3 is null":0`, `rounded to 15 digits, such as 0.333333333333333 in column "n"`},
		{"select 0.1 + 0.2 n", "", "0.3", "rounded to 15 digits"},
		{"select huge n from paid where total = 1", "", "1e+20", "rounded to 15 digits"},
		{"select max(id) n from paid", "", "9007199254740993", ""},
		{"select count(*) n from events where category = 'bank-account'", "", "0", `"bank-account" can never match`},
		{"select count(*) n from (select category c from events) where c in ('a', 'b', 'c', 'bank-account')", "", "0", "stream like 'bank-account-%'"},
		{"select count(*) n from events where stream = '$erasures'", "", "0", "excludes system streams"},
		{"select count(*) n from events where type = ''", "", "0", "must not be empty"},
		{"select count(*) n from events where stream = 'order-1'", "--category bank", "0", `it is not of the category "bank"`},
		{"select count(*) n from events where category = 'order'", "--category bank", "0", "--category leaves it out"},
		{"select count(*) n from events where category = 'bank' and stream = 'bank-account-1' and type = 'Paid'", "--category bank", "1", ""},
		{"select count(*) n from paid", "--since 2030-01-01T00:00:00Z", "2", "have no effect"},
	} {
		code, out, errs := n.run(t, test.query, append([]string{"sql", "-", "-o", "json"}, strings.Fields(test.flags)...)...)
		if code != 0 || out != `{"n":`+test.want+"}\n" || !strings.Contains(errs, test.warning) || strings.Count(errs, "\n") != min(len(test.warning), 1) {
			t.Errorf("%s\ngot  exit %d, %s%s\nwant %s, %s", test.query, code, out, errs, test.want, test.warning)
		}
	}
	for _, category := range []string{"bank-account", "$erasures"} {
		if code, _, errs := n.run(t, "", "sql", "select * from events", "--category", category); code == 0 || !strings.Contains(errs, "can never match") {
			t.Errorf("--category %s: exit %d, %s", category, code, errs)
		}
	}
}

func TestSQL(t *testing.T) {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	t.Setenv("HOME", t.TempDir())
	n := newTestNode(t)
	n.Add(event.Event{Stream: "order-1", Type: "Placed", Data: []byte(`{"customer":"=Ann","total":0.1,"notes":["a"]}`)})
	n.Add(event.Event{Stream: "order-2", Type: "Placed", Data: []byte(`{"customer":"Ben;-1","total":0.2}`)})
	n.ok(t, `{"name":"orders"}`, "projection", "apply", "-f", "-")
	for _, test := range []struct{ query, output, want string }{
		{"select customer, total, notes from orders", "json", `{"customer":"=Ann","total":0.1,"notes":"[\"a\"]"}` + "\n" + `{"customer":"Ben;-1","total":0.2,"notes":null}` + "\n"},
		{"select customer, total, notes from orders;\n", "csv", "customer,total,notes\n'=Ann,0.1,\"[\"\"a\"\"]\"\nBen;'-1,0.2,\n"},
		{"select round(sum(total), 2) as Sum, -1 n, customer from orders", "text", "Sum   n  customer\n0.3  -1  =Ann\n"},
		{"select max(total), 1 a, 2 a from orders", "json", `{"max(total)":0.2,"a":1,"a_2":2}` + "\n"},
		{"select 1 a, 2 a, 3 a_2, 4 a from orders limit 1", "json", `{"a":1,"a_3":2,"a_2":3,"a_4":4}` + "\n"},
		{"select total / 2 from orders limit 1", "json", `{"total / 2":0.05}` + "\n"},
		{"select * from orders limit 0", "csv", "key,customer,notes,total\n"},
		{"select * from orders limit 0", "text", "no rows\n"},
	} {
		if got := n.ok(t, test.query, "sql", "-", "-o", test.output); got != test.want {
			t.Errorf("%s\ngot  %q\nwant %q", test.query, got, test.want)
		}
	}
	if got := n.ok(t, "", "projection", "rows", "orders", "-o", "csv", "--prefix", "order-2"); !strings.HasPrefix(got, "row,events,position,state\norder-2,1,3,") {
		t.Errorf("rows as CSV: %s", got)
	}
	if code, _, errs := n.run(t, "", "delete", "order-2", "--yes"); code != 0 {
		t.Fatal(errs)
	}
	for _, args := range [][]string{{"projection", "rows", "orders", "-o", "csv"}, {"sql", "select * from orders", "-o", "csv"}} {
		code, out, errs := n.run(t, "", append(args, "--at-position", "4")...)
		if code != 0 || !strings.Contains(out, "order-1") || strings.Contains(out, "order-2") || !strings.Contains(errs, "the row of order-2 is missing") {
			t.Errorf("%q before a deletion: exit %d, %s, %s", args, code, out, errs)
		}
	}
	for args, want := range map[string]string{
		"sql select 1":                        "put it into quotes",
		"sql ;":                               "the query is empty",
		"sql select":                          "ends too early",
		"sql --at 2026-13-01 -":               `"2026-13-01" is neither a date`,
		"cluster status -o csv":               `--output is auto, text or json`,
		"sql --at-position 9@other -":         "does not continue log other",
		"sql --at-position 3 --at 2026-01-01": "put it into quotes",
	} {
		if code, _, errs := n.run(t, "select 1", strings.Fields(args)...); code == 0 || !strings.Contains(errs, want) {
			t.Errorf("%s: exit %d, %s; want %s", args, code, errs, want)
		}
	}
}
