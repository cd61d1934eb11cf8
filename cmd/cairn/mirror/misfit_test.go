package mirror

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"cairn/event"
)

// expectMisfit runs the mirror, and expects an error that contains all the given texts.
func (s *shop) expectMisfit(db *store, want ...string) {
	s.t.Helper()
	err := s.mirrorOnce(db)
	for _, part := range want {
		if err == nil || !strings.Contains(err.Error(), part) {
			s.t.Errorf("the error lacks %s: %v", part, err)
		}
	}
}

// If a value cannot be stored, the error names the row, the field, the value and the remedy.
func TestMirror_NamesValue(t *testing.T) {
	p := startPostgres(t)
	db := openStore(t, p.url(), nil)
	for _, test := range []struct {
		columns string // the columns of a user-created table
		bad     string // data of the one order that cannot be stored
		want    []string
	}{
		{"", `{"name":"a\u0000b"}`, []string{`has "a\u0000b" in "name"`, "0x00", `replace('\u0000'`}},
		{"", `{"lines":[1,"a\u0000b"]}`, []string{`has [1,"a\u0000b"] in "lines"`, `replace('\u0000'`}},
		{"", `{"more":"a\u0000b"}`, []string{`has "a\u0000b" in "more"`, `replace('\u0000'`}},
		{"total INTEGER", `{"total":120.5}`, []string{`has 120.5 in "total"`, "type integer can't store that", "change the type"}},
		{"total NUMERIC(10,1)", `{"total":1e400}`, []string{`has 1e400 in "total"`, "type numeric(10,1) can't store that", "change the type"}},
		{"note TEXT NOT NULL DEFAULT 'x', total INTEGER", `{"note":"y","total":120.5}`, []string{`has 120.5 in "total"`, "type integer"}},
		{"total NUMERIC CHECK (total < 10)", `{"total":11}`, []string{`has 11 in "total"`, "orders_total_check", "change the table"}},
		{"name TEXT UNIQUE", `{"name":"name 7"}`, []string{"(name)=(name 7)", "change the table"}},
		{"name TEXT UNIQUE", `{"name":"` + incompressible(9000) + `"}`, []string{`in "name"`, "index row", "change the table"}},
	} {
		for _, first := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s %.30s first=%v", test.columns, test.bad, first), func(t *testing.T) {
				s := openShop(t)
				db.exec("DROP TABLE IF EXISTS orders, cairn_columns, cairn_checkpoints")
				if test.columns != "" {
					db.exec(`CREATE TABLE orders ("key" TEXT PRIMARY KEY, ` + test.columns + ")")
				}
				if !first { // the bad row arrives after the initial copy
					s.add("order-0", `{"total":1,"name":"first","note":"x"}`)
					s.mustMirror(db)
				}
				for i := range 20 {
					if i == 13 {
						s.add("order-bad", test.bad)
					}
					s.add(fmt.Sprint("order-", i), fmt.Sprintf(`{"total":2,"name":"name %d","note":"x"}`, i))
				}
				want := append(test.want, "table orders")
				if test.columns != "name TEXT UNIQUE" || !first { // of two rows with one name, either may be refused
					want = append(want, `row "order-bad"`)
				}
				s.expectMisfit(db, want...)
			})
		}
	}
}

// The error names the row that violates a constraint, both in the initial copy and in later batches.
func TestMirror_NamesRefusedRow(t *testing.T) {
	eachStore(t, func(t *testing.T, db *store) {
		s := openShop(t)
		db.exec(`CREATE TABLE orders ("key" TEXT PRIMARY KEY, note TEXT DEFAULT 'x', total NUMERIC CHECK (total < 10))`)
		s.add("order-1", `{"total":1}`)
		s.add("order-2", `{"total":11,"name":"Ben"}`)
		s.add("order-3", `{"total":3}`)
		s.expectMisfit(db, `table orders: row "order-2" has 11 in "total", which the database rejects`, "change the table")
		s.add("order-2", `{"total":2}`)
		s.mustMirror(db)
		s.add("order-4", `{"total":4}`)
		s.add("order-5", `{"total":55,"new":"Ben"}`)
		s.expectMisfit(db, `table orders: row "order-5" has 55 in "total", which the database rejects`, "change the table")
	})
}

// A row may reuse the unique value of a deleted row. It must not be blamed for another row's error.
func TestMirror_BlamesOnlyInvalidRow(t *testing.T) {
	eachStore(t, func(t *testing.T, db *store) {
		for _, test := range []struct{ bad, want string }{
			{`{"total":11,"name":"Cid"}`, `row "order-2" has 11 in "total"`},
			{`{"total":2,"name":"Ben"}`, `row "order-2" has "Ben" in "name"`},
			{`{"total":2,"name":"a\u0000b"}`, `row "order-2" has "a\u0000b" in "name"`},
		} {
			if _, isSQLite := db.dialect.(sqlite); isSQLite && strings.Contains(test.bad, `\u0000`) {
				continue // this database can store the character
			}
			for _, compared := range []bool{false, true} {
				t.Run(fmt.Sprintf("%s compared=%v", test.bad, compared), func(t *testing.T) {
					s := openShop(t)
					db.exec("DROP TABLE IF EXISTS orders", "DROP TABLE IF EXISTS cairn_columns", "DROP TABLE IF EXISTS cairn_checkpoints")
					db.exec(`CREATE TABLE orders ("key" TEXT PRIMARY KEY, name TEXT UNIQUE, total NUMERIC CHECK (total < 10))`)
					s.add("order-0", `{"total":1,"name":"Ben"}`)
					s.add("order-9", `{"total":1,"name":"Ann"}`)
					s.mustMirror(db)
					s.close("order-9", `{}`)
					s.add("order-1", `{"total":1,"name":"Ann"}`)
					s.add("order-2", test.bad)
					if compared {
						s.define(`{"match":{"category":"order"},"ends":{"Closed":"true"},"when":{"T":"event.data"}}`)
					}
					s.expectMisfit(db, test.want)
				})
			}
		}
	})
}

// incompressible returns a text that databases can't make much shorter.
func incompressible(n int) string {
	b, x := make([]byte, n), uint32(1)
	for i := range b {
		x = x*1664525 + 1013904223
		b[i] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"[x>>26]
	}
	return string(b)
}

// If views prevent changing the types of two columns, the error names each column with the value that does not fit.
func TestMirror_TwoColumnsInViews(t *testing.T) {
	p := startPostgres(t)
	db, s := openStore(t, p.url(), nil), openShop(t)
	s.add("order-1", `{"total":1,"when":"2026-01-31T09:30:00Z"}`)
	s.mustMirror(db)
	db.exec(`CREATE VIEW totals AS SELECT sum(total) FROM orders`, `CREATE VIEW times AS SELECT max("when") FROM orders`)
	s.add("order-2", `{"total":"many","when":"soon"}`)
	s.expectMisfit(db, `has "many" in "total"`, `ALTER COLUMN "total"`)
	db.exec("DROP VIEW totals")
	s.expectMisfit(db, `has "soon" in "when"`, `ALTER COLUMN "when"`)
	db.exec("DROP VIEW times")
	s.mustMirror(db)
	if got := db.lines(`SELECT total::text, "when" FROM orders WHERE "key" = 'order-2'`); !slices.Equal(got, []string{`"many"|soon`}) {
		t.Errorf("got %q", got)
	}
}

// The remedy that the error suggests for a NUL character works. A deleted row with NUL in its key causes no error.
func TestMirror_NULCharacter(t *testing.T) {
	p := startPostgres(t)
	db, s := openStore(t, p.url(), nil), openShop(t)
	byName := `{"match":{"category":"order"},"key":"event.data.name","ends":{"Closed":"true"},"when":{"T":"{'name': %s}"}}`
	s.define(fmt.Sprintf(byName, "event.data.name"))
	s.add("order-1", `{"name":"Ann"}`)
	s.mustMirror(db)
	s.add("order-2", `{"name":"a\u0000b"}`)
	s.expectMisfit(db, `row "a\x00b"`, "key", `replace('\u0000'`)
	s.close("order-2", `{"name":"a\u0000b"}`)
	s.mustMirror(db)
	s.add("order-3", `{"name":"c\u0000d"}`)
	s.define(strings.Replace(fmt.Sprintf(byName, `event.data.name.replace('\\u0000', '')`), `"key":"event.data.name"`, `"key":"event.data.name.replace('\\u0000', '')"`, 1))
	s.mustMirror(db)
	if got := db.lines(`SELECT name FROM orders ORDER BY name`); !slices.Equal(got, []string{"Ann", "cd"}) {
		t.Errorf("got %q", got)
	}
}

func (s *shop) close(stream, data string) {
	s.Add(event.Event{Stream: stream, Type: "Closed", Data: []byte(data)})
}

// Postgres stores times to the microsecond. The mirror warns once per table about lost digits, and the suggested remedy preserves
// them.
func TestMirror_WarnsOfLostTimePrecision(t *testing.T) {
	p := startPostgres(t)
	db, s := openStore(t, p.url(), nil), openShop(t)
	said := func() (all []string) {
		t.Helper()
		m := Mirror{Client: s.c, Database: db.Database, Projection: "orders", Logf: func(format string, args ...any) {
			if text := fmt.Sprintf(format, args...); strings.Contains(text, "microsecond") {
				all = append(all, text)
			}
		}}
		var missing *IncompleteError // the last definition empties a column
		if err := m.Run(t.Context(), true); err != nil && !errors.As(err, &missing) {
			t.Fatal(err)
		}
		return all
	}
	s.add("order-1", `{"paid":"2026-01-31T09:30:00.123456000Z"}`)
	if got := said(); len(got) > 0 {
		t.Errorf("nothing is lost, but the mirror says %q", got)
	}
	s.add("order-2", `{"sent":"2026-01-31T09:30:00Z","paid":"2026-01-31T09:30:00.123456789Z"}`)
	if got := said(); len(got) != 1 || !strings.Contains(got[0], `"2026-01-31T09:30:00.123456789Z" in "paid" of row "order-2"`) {
		t.Errorf("the mirror says %q", got)
	}
	s.add("order-3", `{"paid":"2026-01-31T09:30:00.123456789Z"}`)
	s.define(`{"match":{"category":"order"},"when":{"T":"{'paid': event.data.paid, 'time_text': string(timestamp(event.data.paid)).replace('Z', '')}"}}`)
	if got := said(); len(got) > 0 {
		t.Errorf("the mirror says again %q", got)
	}
	if got := db.lines(`SELECT paid = '2026-01-31 09:30:00.123456+00', time_text FROM orders WHERE "key" = 'order-3'`); !slices.Equal(got, []string{"true|2026-01-31T09:30:00.123456789"}) {
		t.Errorf("got %q", got)
	}
}
