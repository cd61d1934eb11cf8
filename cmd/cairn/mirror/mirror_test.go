package mirror

import (
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"cairn/client"
	"cairn/event"
	"cairn/httpapi/memserver"
	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
)

// mirrorProcess is the environment variable that makes the test binary run a mirror. It holds the node, database and projection.
const mirrorProcess = "CAIRN_TEST_MIRROR"

func TestMain(m *testing.M) {
	node, rest, ok := strings.Cut(os.Getenv(mirrorProcess), " ")
	if !ok {
		status := m.Run()
		if p := sharedPostgres; p != nil {
			_ = os.RemoveAll(p.dir)
		}
		os.Exit(status)
	}
	target, projection, _ := strings.Cut(rest, " ")
	c, err := client.New(client.Config{Nodes: []string{node}, Fixed: true})
	if err == nil {
		var db *Database
		if db, err = Open(context.Background(), target); err == nil {
			said := func(format string, args ...any) { fmt.Fprintf(os.Stderr, format+"\n", args...) }
			err = (&Mirror{Client: c, Database: db, Projection: projection, Logf: said}).Run(context.Background(), false)
		}
	}
	fmt.Fprintln(os.Stderr, err)
	os.Exit(1)
}

// store is a database under test.
type store struct {
	t      testing.TB
	target string
	crash  func() // stops and starts the database
	*Database
}

// eachStore calls test with an SQLite file and with Postgres.
func eachStore(t *testing.T, test func(t *testing.T, s *store)) {
	t.Run("sqlite", func(t *testing.T) {
		test(t, openStore(t, filepath.Join(t.TempDir(), "shop.sqlite"), func() {}))
	})
	t.Run("postgres", func(t *testing.T) {
		p := startPostgres(t)
		test(t, openStore(t, p.url(), func() { p.crash(); p.start() }))
	})
}

func openStore(t testing.TB, target string, crash func()) *store {
	t.Helper()
	db, err := Open(t.Context(), target)
	if err != nil {
		t.Fatal(err)
	}
	db.SetMaxIdleConns(2) // reuse connections, because opening them is slow
	t.Cleanup(func() { _ = db.Close() })
	return &store{t: t, target: target, Database: db, crash: func() {
		db.SetMaxIdleConns(0) // drop the connections that the crash will break
		crash()
		db.SetMaxIdleConns(2)
	}}
}

func (s *store) exec(statements ...string) {
	s.t.Helper()
	if err := execute(s.t.Context(), s, statements...); err != nil {
		s.t.Fatal(err)
	}
}

// lines returns the result of a query as texts.
func (s *store) lines(query string) (lines []string) {
	s.t.Helper()
	rows, err := s.QueryContext(s.t.Context(), query)
	if err != nil {
		s.t.Fatal(err)
	}
	defer rows.Close()
	columns, _ := rows.Columns()
	for rows.Next() {
		cells := make([]any, len(columns))
		for i := range cells {
			cells[i] = new(any)
		}
		if err := rows.Scan(cells...); err != nil {
			s.t.Fatal(err)
		}
		var line []string
		for _, c := range cells {
			line = append(line, fmt.Sprint(*c.(*any)))
		}
		lines = append(lines, strings.Join(line, "|"))
	}
	if rows.Err() != nil {
		s.t.Fatal(rows.Err())
	}
	return lines
}

// shop is a node with the projection "orders", whose rows are the merged data of each stream.
type shop struct {
	*memserver.Server
	t testing.TB
	c *client.Client
}

const plainOrders = `{"match":{"category":"order"},"ends":{"Closed":"true"}}`

func openShop(t testing.TB) *shop {
	t.Helper()
	s := &shop{Server: memserver.New(t, nil), t: t}
	var err error
	if s.c, err = client.New(client.Config{Nodes: []string{s.URL}, Fixed: true}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.c.Close)
	s.define(plainOrders)
	return s
}

func (s *shop) define(definition string) {
	s.t.Helper()
	s.defineAs("orders", definition)
}

func (s *shop) defineAs(name, definition string) {
	s.t.Helper()
	d, err := s.c.DefineProjection(s.t.Context(), name, []byte(definition))
	if err == nil {
		err = s.c.WaitLive(s.t.Context(), name, d.Generation, nil)
	}
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *shop) add(stream, data string) uint64 {
	return s.Add(event.Event{Stream: stream, Type: "T", Data: []byte(data)})
}

// mirrorOnce brings the table up to date.
func (s *shop) mirrorOnce(db *store) error {
	m := Mirror{Client: s.c, Database: db.Database, Projection: "orders", Logf: s.t.Logf}
	return m.Run(s.t.Context(), true)
}

func (s *shop) mustMirror(db *store) {
	s.t.Helper()
	if err := s.mirrorOnce(db); err != nil {
		s.t.Fatal(err)
	}
}

// expectRows compares the table with the projection at the table's checkpoint. It returns false if there is no checkpoint or the
// node can no longer serve it.
func (s *shop) expectRows(db *store) bool {
	s.t.Helper()
	tx, err := db.BeginTx(s.t.Context(), nil)
	if err != nil {
		s.t.Fatal(err)
	}
	defer func() { _ = tx.Rollback() }()
	_, isSQLite := db.dialect.(sqlite)
	if !isSQLite {
		// Without the lock, a table whose column gets another type meanwhile would look empty.
		if err := execute(s.t.Context(), tx, "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ", "LOCK TABLE orders IN ACCESS SHARE MODE"); err != nil {
			return false // there is no table yet
		}
	}
	var text string
	if err := tx.QueryRowContext(s.t.Context(), "SELECT checkpoint FROM cairn_checkpoints WHERE name = 'mirror orders'").Scan(&text); err != nil || text == "" {
		return false // nothing is stored yet
	}
	at, err := client.ParseCheckpoint(text)
	if err != nil {
		s.t.Fatal(err)
	}
	got := tableRows(s.t, db, tx)
	changes, err := s.c.RowChanges(s.t.Context(), "orders", client.RowChangesOptions{After: at})
	if err != nil || changes.Compare != "" {
		return false
	}
	want := make(map[string]string)
	for r, err := range s.c.Rows(s.t.Context(), "orders", client.RowsOptions{StateOptions: client.StateOptions{AtPosition: at.Position, Log: at.Log}}) {
		if err != nil {
			return false
		}
		rows, err := rowsOf([]client.Row{r})
		if err != nil {
			s.t.Fatal(err)
		}
		members := make(map[string]string)
		for name, v := range rows[0].members {
			if v.Kind() == 'n' {
				continue
			}
			members[name] = plain(v)
			if isSQLite && kindOf(v) == boolean {
				members[name] = map[string]string{"true": "1", "false": "0"}[string(v)]
			}
		}
		want[r.Key] = fmt.Sprint(members)
	}
	if !maps.Equal(got, want) {
		all := maps.Clone(got)
		maps.DeleteFunc(got, func(key, row string) bool { return want[key] == row })
		maps.DeleteFunc(want, func(key, row string) bool { return all[key] == row })
		s.t.Fatalf("as of %s the table has\n%v, want\n%v", at, got, want)
	}
	return true
}

// tableRows returns the fields of each table row, by key.
func tableRows(t testing.TB, db *store, q querier) map[string]string {
	t.Helper()
	columns, err := db.dialect.columns(t.Context(), q, "orders")
	if err != nil {
		t.Fatal(err)
	}
	selected := make([]string, len(columns))
	for i, c := range columns {
		selected[i] = "CAST(" + quote(c.name) + " AS TEXT)"
		if c.typ == postgresTypes[timestamp] {
			selected[i] = "to_char(" + quote(c.name) + ` AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS"Z"')`
		}
	}
	rows, err := q.QueryContext(t.Context(), "SELECT "+strings.Join(selected, ", ")+" FROM orders")
	if err != nil {
		t.Fatal(err)
	}
	defer rows.Close()
	all := make(map[string]string)
	for rows.Next() {
		cells, into := make([]*string, len(columns)), make([]any, len(columns))
		for i := range cells {
			into[i] = &cells[i]
		}
		if err := rows.Scan(into...); err != nil {
			t.Fatal(err)
		}
		key, members := "", make(map[string]string)
		for i, cell := range cells {
			switch {
			case columns[i].name == keyColumn:
				key = *cell
			case cell != nil && columns[i].typ == "jsonb": // a widened column may hold a JSON string
				v := jsontext.Value(*cell)
				if err := v.Compact(); err != nil {
					t.Fatal(err)
				}
				members[columns[i].name] = plain(v)
			case cell != nil:
				members[columns[i].name] = *cell
			}
		}
		all[key] = fmt.Sprint(members)
	}
	if rows.Err() != nil {
		t.Fatal(rows.Err())
	}
	return all
}

// The table always matches its checkpoint, with two concurrent mirrors and with crashes of the mirrors and the database.
func TestMirror_Killed(t *testing.T) {
	eachStore(t, func(t *testing.T, db *store) {
		seed := sample.Seed(t)
		random := rand.New(rand.NewPCG(seed, 0))
		s := openShop(t)
		logs, checked := 0, 0
		var mirrors []*exec.Cmd
		kill := func() {
			for _, m := range mirrors {
				_ = m.Process.Kill()
				_ = m.Wait()
			}
			mirrors = nil
		}
		defer kill()
		var last uint64
		start := func() {
			for len(mirrors) < 2 {
				m := exec.Command(os.Args[0])
				m.Env = append(os.Environ(), mirrorProcess+"="+s.URL+" "+db.target+" orders")
				if err := m.Start(); err != nil {
					t.Fatal(err)
				}
				mirrors = append(mirrors, m)
			}
		}
		for round := range 60 {
			start()
			for range random.IntN(40) {
				member := []string{"total", "paid", "name", "lines", fmt.Sprint("m", random.IntN(round+1))}[random.IntN(5)]
				value := []string{"1", "2.5", "true", `"x"`, `[1,{"a":"b"}]`, "null", `"2026-01-31T09:30:00Z"`, `"2026-01-31"`}[random.IntN(8)]
				if round%20 < 15 { // in most rounds, values keep their JSON type
					value = map[string]string{"total": fmt.Sprint(random.IntN(100)), "paid": "true", "name": `"Ann"`}[member]
					if value == "" {
						value = "[1]"
					}
				}
				order := fmt.Sprint("order-", random.IntN(30))
				last = s.add(order, `{"`+member+`":`+value+`}`)
				if random.IntN(20) == 0 {
					s.Add(event.Event{Stream: order, Type: "Closed", Data: []byte("{}")})
				}
			}
			switch random.IntN(12) {
			case 0:
				s.define(fmt.Sprintf(`{"match":{"category":"order"},"init":{"n":%d},"ends":{"Closed":"true"}}`, round))
			case 1:
				if round < 30 || last == 0 { // the node can't restore a log with erasures
					break
				}
				if _, err := s.c.Erase(t.Context(), client.ErasureRequest{Positions: []uint64{last}, Reason: "test"}); err != nil {
					t.Fatal(err)
				}
			case 2:
				if round >= 30 || logs > 0 { // the node can be restored once
					break
				}
				logs++
				last = 0
				_, position := s.Machine.Applied()
				s.Restore("0192f0c1-0000-7000-8000-000000000101", position-uint64(random.IntN(5)))
			case 3:
				db.crash()
			case 4, 5:
				kill()
			}
			time.Sleep(time.Duration(random.IntN(60)) * time.Millisecond) // the invariant must hold at any moment
			if s.expectRows(db) {
				checked++
			}
			if round%10 == 9 { // ensures that some comparisons take place
				kill()
				start()
				eventually.True(t, "a mirror that goes on", func() bool { return s.expectRows(db) })
			}
		}
		kill()
		s.mustMirror(db)
		if !s.expectRows(db) {
			t.Error("the table is not up to date")
		}
		t.Logf("compared at %d moments", checked)
	})
}

func marshal(t *testing.T, v any) string {
	t.Helper()
	b, err := json.Marshal(v, json.Deterministic(true))
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// A row's fields become table columns. Fields that cannot have their own column are stored in the column "more".
func TestMirror_Columns(t *testing.T) {
	eachStore(t, func(t *testing.T, db *store) {
		s := openShop(t)
		many := make(map[string]int)
		for i := range 120 {
			many[fmt.Sprintf("m%03d", i)] = i
		}
		s.add("order-1", `{"status":"open","total":12.5,"paid":false,"at":"2026-01-31T09:30:00.000000000Z","lines":[{"sku":"a b"}],"none":null}`)
		s.add("order-2", `{"total":12345678901234567890.123456789,"key":"k","more":1,"Status":"x","order":7,"say \"hi\"":1}`)
		s.mustMirror(db)
		s.add("order-3", marshal(t, many))
		s.add("order-2", `{"total":null}`)
		s.mustMirror(db)
		got := db.lines(`SELECT "key", status, total, m001, "order", "say ""hi""" FROM orders ORDER BY "key"`)
		if want := []string{"order-1|open|12.5|<nil>|<nil>|<nil>", "order-2|x|<nil>|<nil>|7|1", "order-3|<nil>|<nil>|1|<nil>|<nil>"}; !slices.Equal(got, want) {
			t.Errorf("got %q", got)
		}
		columns, err := db.dialect.columns(t.Context(), db, "orders")
		if err != nil || len(columns) != maxColumns+2 {
			t.Errorf("there are %d columns, %v", len(columns), err)
		}
		more := strings.ReplaceAll(strings.Join(db.lines(`SELECT CAST(more AS TEXT) FROM orders ORDER BY "key"`), ";"), " ", "")
		if !strings.Contains(more, `"key":"k"`) || !strings.Contains(more, `"more":1`) || !strings.Contains(more, `"m119":119`) || strings.Contains(more, `"m001"`) {
			t.Errorf("the others are %s", more)
		}
	})
}

// A user-created table keeps its columns, types, indexes and views, even when the mirror resynchronizes all rows. A value that
// its column cannot store stops the mirror.
func TestMirror_KeepsTable(t *testing.T) {
	eachStore(t, func(t *testing.T, db *store) {
		s := openShop(t)
		db.exec(`CREATE TABLE orders ("key" TEXT PRIMARY KEY, total INTEGER, note TEXT DEFAULT 'mine')`,
			"CREATE INDEX by_total ON orders (total)", "CREATE VIEW totals AS SELECT sum(total) AS total FROM orders",
			`INSERT INTO orders ("key", total) VALUES ('old', 5)`)
		s.add("order-1", `{"total":1,"status":"open"}`)
		s.add("order-2", `{"total":2}`)
		s.mustMirror(db)
		db.exec("UPDATE orders SET note = 'theirs' WHERE \"key\" = 'order-1'")
		s.define(`{"match":{"category":"order"},"init":{"v":2}}`)
		s.mustMirror(db)
		if got := db.lines(`SELECT "key", total, note, status, v FROM orders ORDER BY "key"`); !slices.Equal(got, []string{"order-1|1|theirs|open|2", "order-2|2|mine|<nil>|2"}) {
			t.Errorf("got %q", got)
		}
		if got := db.lines("SELECT total FROM totals"); !slices.Equal(got, []string{"3"}) {
			t.Errorf("the view has %q", got)
		}
		for _, value := range []string{`"007"`, "123456789012345678901234567890"} {
			s.add("order-2", `{"total":`+value+`}`)
			if err := s.mirrorOnce(db); err == nil || !strings.Contains(err.Error(), `"order-2"`) {
				t.Errorf("%s in a column for whole numbers: %v", value, err)
			}
			if got := db.lines("SELECT total FROM totals"); !slices.Equal(got, []string{"3"}) {
				t.Errorf("the view has %q", got)
			}
		}
	})
}

// A table that can't take the rows stops the mirror, and the error says what to change.
func TestMirror_UnusableTable(t *testing.T) {
	eachStore(t, func(t *testing.T, db *store) {
		s := openShop(t)
		s.add("order-1", `{"total":11}`)
		for columns, want := range map[string]string{
			"id INTEGER": `has no column "key"`,
			`"key" TEXT`: `CREATE UNIQUE INDEX`,
			`"key" TEXT PRIMARY KEY, note TEXT NOT NULL`:               "change the table",
			`"key" TEXT PRIMARY KEY, total NUMERIC CHECK (total < 10)`: "change the table",
		} {
			db.exec("DROP TABLE IF EXISTS orders", "CREATE TABLE orders ("+columns+")")
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			m := Mirror{Client: s.c, Database: db.Database, Projection: "orders", Logf: t.Logf}
			if err := m.Run(ctx, true); err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "orders") {
				t.Errorf("%s: %v", columns, err)
			}
			cancel()
		}
	})
}

// The mirror widens its own columns for values of another type. It stops if a view depends on the column's type.
func TestMirror_Widens(t *testing.T) {
	p := startPostgres(t)
	db, s := openStore(t, p.url(), nil), openShop(t)
	s.add("order-1", `{"total":1,"at":"2026-01-31T09:30:00Z"}`)
	s.add("order-1", `{"paid":"2026-01-31T09:30:00.123456789Z"}`)
	s.mustMirror(db)
	if got := db.lines("SELECT paid = '2026-01-31 09:30:00.123456+00', at = '2026-01-31 09:30:00+00' FROM orders"); !slices.Equal(got, []string{"true|true"}) {
		t.Errorf("times: %q", got)
	}
	s.add("order-2", `{"total":"many","at":"soon"}`)
	s.mustMirror(db)
	if got := db.lines(`SELECT total::text, at FROM orders ORDER BY "key"`); !slices.Equal(got, []string{"1|2026-01-31T09:30:00Z", `"many"|soon`}) {
		t.Errorf("got %q", got)
	}
	s.add("order-1", `{"sum":1}`)
	s.mustMirror(db)
	db.exec("CREATE VIEW sums AS SELECT sum(sum) FROM orders")
	s.add("order-1", `{"sum":"none"}`)
	if err := s.mirrorOnce(db); err == nil || !strings.Contains(err.Error(), `row "order-1" has "none" in "sum"`) || !strings.Contains(err.Error(), "view") {
		t.Errorf("got %v", err)
	}
	db.exec("DROP VIEW sums")
	s.add("order-1", `{"paid":null}`)
	s.mustMirror(db)
	s.expectRows(db)
}

// A field with only dates gets a date column, which is widened when any other value arrives.
func TestMirror_Dates(t *testing.T) {
	p := startPostgres(t)
	db, s := openStore(t, p.url(), nil), openShop(t)
	types := func(want string) {
		t.Helper()
		s.mustMirror(db)
		if got := db.lines("SELECT string_agg(data_type, ' ' ORDER BY column_name) FROM information_schema.columns WHERE table_name = 'orders' AND column_name LIKE 'd_'"); !slices.Equal(got, []string{want}) {
			t.Errorf("the columns are %q, want %s", got, want)
		}
		if !s.expectRows(db) {
			t.Error("the rows can't be compared")
		}
	}
	s.add("order-1", `{"d1":"2024-02-29","d2":"0001-01-01","d3":"9999-12-31","d4":"2023-02-29","d5":"0000-01-01","d6":"2024-2-29"}`)
	s.add("order-4", `{"t1":"2026-01-31T09:30:00,5Z","t2":"2026-01-31T9:30:00.25Z","t3":"2026-01-31T24:00:00Z"}`)
	s.add("order-2", `{"d1":null}`)
	types("date date date text text text")
	if got := db.lines("SELECT d1 + 1 = '2024-03-01' FROM orders WHERE d1 IS NOT NULL"); !slices.Equal(got, []string{"true"}) {
		t.Errorf("the day after: %q", got)
	}
	s.add("order-3", `{"d1":"2024-02-29T00:00:00Z","d2":"unknown","d3":3}`)
	types("text text jsonb text text text")
}

// Fields whose names differ only in case share a column, unless a row has both.
func TestMirror_CaseInsensitiveNames(t *testing.T) {
	eachStore(t, func(t *testing.T, db *store) {
		s := openShop(t)
		s.add("order-1", `{"customerId":"a"}`)
		s.mustMirror(db)
		s.add("order-2", `{"customerID":"b"}`)
		s.add("order-3", `{"customerID":"c","customerId":"d"}`)
		s.mustMirror(db)
		if got := strings.Join(db.lines(`SELECT "customerId", CAST(more AS TEXT) FROM orders ORDER BY "key"`), " "); strings.ReplaceAll(got, `": "`, `":"`) != `a|<nil> b|<nil> d|{"customerID":"c"}` {
			t.Errorf("got %s", got)
		}
	})
}

// A running mirror removes erased data from the SQLite file and its write-ahead log.
func TestMirror_ErasedWhileItRuns(t *testing.T) {
	db, s := openStore(t, filepath.Join(t.TempDir(), "shop.sqlite"), nil), openShop(t)
	has := func() bool {
		for _, file := range []string{db.target, db.target + "-wal"} {
			if b, err := os.ReadFile(file); err != nil || strings.Contains(string(b), "Annabel") {
				return true
			}
		}
		return false
	}
	s.add("order-1", `{"name":"Annabel Example"}`)
	s.add("order-2", `{"name":"Ben"}`)
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() {
		ended <- (&Mirror{Client: s.c, Database: db.Database, Projection: "orders", Logf: t.Logf}).Run(ctx, false)
	}()
	defer func() { stop(); <-ended }()
	names := func() string {
		names, _ := QueryTexts(t.Context(), db, `SELECT name FROM orders WHERE name IS NOT NULL`)
		return strings.Join(names, " ")
	}
	eventually.True(t, "both names", func() bool { return names() == "Annabel Example Ben" && has() })
	if _, err := s.c.Erase(t.Context(), client.ErasureRequest{Stream: "order-1", Reason: "test"}); err != nil {
		t.Fatal(err)
	}
	eventually.True(t, "files without the name", func() bool { return names() == "Ben" && !has() })
}

// Two projections in one table would overwrite each other's rows.
func TestCheckTables(t *testing.T) {
	for _, same := range [][]string{{"orders", "order-lines", "order_lines"}, {"orders", "orders"}} {
		if err := CheckTables(same); err == nil || !strings.Contains(err.Error(), "table "+TableName(same[1])) {
			t.Errorf("%v: %v", same, err)
		}
	}
	for _, own := range []string{"cairn-stage", "cairn.columns", "cairn_checkpoints"} {
		if err := CheckTables([]string{own}); err == nil {
			t.Errorf("%s takes the place of a table that mirrors need", own)
		}
	}
	if err := CheckTables([]string{"orders", "order-lines"}); err != nil {
		t.Error(err)
	}
}

// A table belongs to one projection, even if another projection's name maps to the same table name.
func TestMirror_TableOfAnotherProjection(t *testing.T) {
	eachStore(t, func(t *testing.T, db *store) {
		s := openShop(t)
		s.add("order-1", `{"total":1}`)
		mirror := func(projection string) error {
			d, err := s.c.DefineProjection(t.Context(), projection, []byte(plainOrders))
			if err == nil {
				err = s.c.WaitLive(t.Context(), projection, d.Generation, nil)
			}
			if err != nil {
				t.Fatal(err)
			}
			return (&Mirror{Client: s.c, Database: db.Database, Projection: projection, Logf: t.Logf}).Run(t.Context(), true)
		}
		if err := mirror("all-orders"); err != nil {
			t.Fatal(err)
		}
		if err := mirror("all_orders"); err == nil || !strings.Contains(err.Error(), "table all_orders has the rows of projection all-orders: keep those of all_orders in another schema") {
			t.Errorf("got %v", err)
		}
		db.exec("DROP TABLE all_orders")
		if err := mirror("all_orders"); err != nil {
			t.Errorf("after the table was dropped: %v", err)
		}
	})
}

// The initial copy restarts if the cluster is restored or the projection is redefined during it.
func TestMirror_RestartsInitialCopy(t *testing.T) {
	for name, change := range map[string]func(s *shop){
		"restore":    func(s *shop) { s.Restore("0192f0c1-0000-7000-8000-000000000101", 600) },
		"definition": func(s *shop) { s.define(`{"match":{"category":"order"},"init":{"v":2}}`) },
	} {
		t.Run(name, func(t *testing.T) {
			db, s := openStore(t, filepath.Join(t.TempDir(), "shop.sqlite"), nil), openShop(t)
			for i := range 700 { // more than a page
				s.add(fmt.Sprint("order-", i), `{"total":1}`)
			}
			pages := 0
			s.Replace("GET /v1/projections/orders/rows", func(w http.ResponseWriter, r *http.Request) {
				if pages++; pages == 2 {
					change(s)
				}
				s.API.ServeHTTP(w, r)
			})
			s.mustMirror(db)
			if pages < 3 || !s.expectRows(db) {
				t.Errorf("after %d pages the table is not up to date", pages)
			}
		})
	}
}

// A one-shot mirror finishes even if events keep arriving.
func TestMirror_OnceEnds(t *testing.T) {
	db, s := openStore(t, filepath.Join(t.TempDir(), "shop.sqlite"), nil), openShop(t)
	s.mustMirror(db)
	asked := 0
	s.Replace("GET /v1/projections/orders/changes", func(w http.ResponseWriter, r *http.Request) {
		if asked++; asked > 100 {
			http.Error(w, "it asks again and again", http.StatusForbidden)
			return
		}
		s.add(fmt.Sprint("order-", asked), `{"total":1}`)
		s.API.ServeHTTP(w, r)
	})
	s.mustMirror(db)
	if got := db.lines("SELECT total FROM orders WHERE \"key\" = 'order-1'"); !slices.Equal(got, []string{"1"}) {
		t.Errorf("got %q", got)
	}
}
