package sqlcache

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"cairn/client"
	"cairn/event"
	"cairn/httpapi/memserver"
)

// shop is a node and a directory for cache files.
type shop struct {
	*memserver.Server
	t         *testing.T
	dir       string
	mu        sync.Mutex // requests overlap
	onRequest func()
}

// beforeRequests runs f before each request. The calls are serialized.
func (s *shop) beforeRequests(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.onRequest = f
}

func openShop(t *testing.T) *shop {
	s := &shop{Server: memserver.New(t, nil), t: t, dir: filepath.Join(t.TempDir(), "sql"), onRequest: func() {}}
	s.Replace("/", func(w http.ResponseWriter, r *http.Request) {
		s.mu.Lock()
		s.onRequest()
		s.mu.Unlock()
		s.API.ServeHTTP(w, r)
	})
	s.define("orders", `{"match":{"category":"order"}}`)
	s.define("open-orders", `{"match":{"category":"order"},"ends":{"Shipped":"true"}}`)
	return s
}

func (s *shop) client(token string) *client.Client {
	s.t.Helper()
	c, err := client.New(client.Config{Nodes: []string{s.URL}, Fixed: true, Token: token})
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(c.Close)
	return c
}

func (s *shop) define(name, definition string) {
	s.t.Helper()
	s.defineWith(s.client(""), name, definition)
}

func (s *shop) defineWith(c *client.Client, name, definition string) {
	s.t.Helper()
	d, err := c.DefineProjection(s.t.Context(), name, []byte(definition))
	if err == nil {
		err = c.WaitLive(s.t.Context(), name, d.Generation, nil)
	}
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *shop) add(stream, typ, data string) uint64 {
	return s.Add(event.Event{Stream: stream, Type: typ, Data: []byte(data), Tags: []string{"tag:" + stream}})
}

// try runs a query, and returns its rows and warnings as text.
func (s *shop) try(ctx context.Context, q Question) (rows, warnings string, err error) {
	c := s.client(q.Token)
	q.Client, q.Dir = c, s.dir
	if q.Cluster, err = c.Cluster(ctx); err != nil {
		return "", "", err
	}
	q.Warn = func(format string, args ...any) { warnings += fmt.Sprintf(format, args...) + "\n" }
	q.Explain = func(_ string, err error) error { return err }
	answer, err := Ask(ctx, q)
	if err != nil {
		return "", warnings, err
	}
	defer func() { err = errors.Join(err, answer.Close()) }()
	for answer.Rows.Next() {
		cells := make([]any, len(answer.Columns))
		for i := range cells {
			cells[i] = new(any)
		}
		if err := answer.Rows.Scan(cells...); err != nil {
			return "", warnings, err
		}
		for i := range cells {
			cells[i] = *cells[i].(*any)
		}
		rows += strings.TrimSuffix(fmt.Sprintln(cells...), "\n") + ";"
	}
	return rows, warnings, answer.Rows.Err()
}

func (s *shop) expect(query, want string) {
	s.t.Helper()
	s.expectOf(Question{Query: query}, want)
}

func (s *shop) expectOf(q Question, want string) {
	s.t.Helper()
	got, warnings, err := s.try(s.t.Context(), q)
	if err != nil || got != want {
		s.t.Errorf("%s\ngot  %s, %v %s\nwant %s", q.Query, got, err, warnings, want)
	}
}

func (s *shop) refused(q Question, why string) {
	s.t.Helper()
	if got, _, err := s.try(s.t.Context(), q); err == nil || !strings.Contains(err.Error(), why) {
		s.t.Errorf("%s\ngot %s, %v\nwant %s", q.Query, got, err, why)
	}
}

// has returns the cache files that contain text, and checks that the databases are private.
func (s *shop) has(text string) (files []string) {
	s.t.Helper()
	entries, err := os.ReadDir(s.dir)
	if err != nil {
		s.t.Fatal(err)
	}
	for _, entry := range entries {
		b, err := os.ReadFile(filepath.Join(s.dir, entry.Name()))
		if err != nil {
			s.t.Fatal(err)
		}
		if info, _ := entry.Info(); info.Mode()&0o077 != 0 && filepath.Ext(entry.Name()) == ending {
			s.t.Errorf("%s has the mode %s", entry.Name(), info.Mode())
		}
		if bytes.Contains(b, []byte(text)) {
			files = append(files, entry.Name())
		}
	}
	return files
}

func TestAsk(t *testing.T) {
	s := openShop(t)
	s.add("order-1", "Placed", `{"customer":"Ann","total":120.5}`)
	s.add("order-2", "Placed", `{"customer":"Ben","total":80}`)
	sums := "select customer, sum(total) from orders group by 1 order by 2 desc"
	s.expect(sums, "Ann 120.5;Ben 80;")
	then := s.add("order-3", "Placed", `{"customer":"Ben","total":50,"coupon":"=1"}`)
	s.add("order-1", "Shipped", `{}`)
	s.expect(sums, "Ben 130;Ann 120.5;")
	s.expect("select coupon from ORDERS where coupon is not null -- a new column", "=1;")
	s.expect("with o as (select * from open_orders) select o.key, e.type, e.data->>'total' from o join events e on e.stream = o.key order by 1", "order-2 Placed 80;order-3 Placed 50;")
	s.expect("select count(*) from events", "4;")
	s.expectOf(Question{Query: "select count(*), (select count(*) from events) from open_orders", AtPosition: then}, "3 3;")
	s.expectOf(Question{Query: "select count(*), (select count(*) from events) from open_orders", At: time.Date(2026, 1, 2, 3, 4, int(then), 0, time.UTC)}, "3 3;")
	s.expectOf(Question{Query: "select count(*) from events", Events: event.Filter{Category: "customer"}}, "0;")
	s.refused(Question{Query: "select 1 from orders", At: time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)}, "no events yet")
	if files := s.has("SQLite format"); len(files) != 1 {
		t.Errorf("there are %q: what is as of an earlier time must not be kept", files)
	}
	for query, why := range map[string]string{
		"delete from orders":                      "a query begins with SELECT",
		"insert into orders (key) values ('x')":   "a query begins with SELECT",
		"vacuum into 'x'":                         "a query begins with SELECT",
		"attach 'x' as y":                         "a query begins with SELECT",
		"select 1; drop table orders":             "give one query",
		"select 1) ; drop table orders; select(1": "syntax error",
		"select load_extension('x')":              "not authorized",
		"select tota from orders":                 "no such column: tota; orders has key, customer, total, coupon",
		`select sum("tota") from orders`:          `no such column: "tota"`,
		"select json(type) from events":           "malformed JSON",
		"select * from ordres":                    "there is no table ordres, only events, open_orders, orders",
		`select * from "open-orders"`:             "table open-orders is called open_orders",
		"select * from cairn_columns":             "there is no table cairn_columns",
		"select * from orders where":              "ends too early",
		"select * from order":                     `write its name in double quotes: "order"`,
		"select key from orders, open_orders":     "qualify it with a table name",
	} {
		s.refused(Question{Query: query}, why)
	}
	s.expect("select count(*) from orders", "3;")
	s.expect(`select total/2, 7/2 from orders where key = 'order-2'`, "40 3;")
	s.add("order-2", "Corrected", `{"total":81}`)
	s.expect(`select total/2, 7/2 from orders where key = 'order-2'`, "40.5 3;")
	s.expect(`select data->>'total' / 2 from events where type = 'Corrected'`, "40.5;")
	if _, warnings, err := s.try(t.Context(), Question{Query: "select total % 2 from orders"}); err != nil || !strings.Contains(warnings, "81.5 % 2 is 1") {
		t.Errorf("%%: warned %q, %v", warnings, err)
	}
}

// Each token has its own cache file, but a query with any token purges erased data from all of them. Concurrent queries still
// succeed.
func TestAsk_ManyTokens(t *testing.T) {
	s := openShop(t)
	tokens := []string{"", "second", "third", "fourth"}
	for round := range 6 {
		s.add("order-1", "Placed", fmt.Sprintf(`{"customer":"Annabel %d"}`, round))
		s.add("order-2", "Placed", `{"customer":"Ben"}`)
		var asking sync.WaitGroup
		for _, token := range tokens {
			asking.Go(func() {
				s.expectOf(Question{Query: "select count(*) from orders where key = 'order-2'", Token: token}, "1;")
				s.expectOf(Question{Query: "select count(*) > 0 from events", Token: token}, "1;")
			})
		}
		if _, err := s.client("").Erase(t.Context(), client.ErasureRequest{Stream: "order-1", Reason: "r"}); err != nil {
			t.Fatal(err)
		}
		asking.Wait()
	}
	s.expect("select count(*) from orders", "1;")
	if files := s.has("Annabel"); len(files) != 0 {
		t.Errorf("%q still have the name", files)
	}
}

// A purge skips a cache file whose result is still being read. The next query purges it.
func TestAsk_RemovedWhileRead(t *testing.T) {
	s := openShop(t)
	s.add("order-1", "Placed", `{"customer":"Annabel Example"}`)
	c := s.client("reader")
	cluster, err := c.Cluster(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	answer, err := Ask(t.Context(), Question{Query: "select customer from orders", Client: c, Cluster: cluster, Token: "reader", Dir: s.dir, Warn: t.Logf})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.Erase(t.Context(), client.ErasureRequest{Stream: "order-1", Reason: "r"}); err != nil {
		t.Fatal(err)
	}
	s.expect("select count(*) from orders", "0;")
	if files := s.has("Annabel"); len(files) == 0 {
		t.Error("the file of an answer was changed")
	}
	customer := ""
	if !answer.Rows.Next() || answer.Rows.Scan(&customer) != nil || customer != "Annabel Example" {
		t.Errorf("the answer has %q", customer)
	}
	if err := answer.Close(); err != nil {
		t.Error(err)
	}
	s.expect("select count(*) from orders", "0;")
	if files := s.has("Annabel"); len(files) != 0 {
		t.Errorf("%q still have the name", files)
	}
}

// A category filter on events does not change the position at which other tables are read.
func TestAsk_CategoryAtTime(t *testing.T) {
	s := openShop(t)
	s.add("customer-1", "Registered", `{}`)
	then := s.add("order-1", "Placed", `{}`)
	s.expectOf(Question{Query: "select count(*), (select count(*) from events) from orders", At: time.Date(2026, 1, 2, 3, 4, int(then), 0, time.UTC),
		Events: event.Filter{Category: "customer"}}, "1 1;")
}

// All tables of a query are at the same position, despite concurrent appends and queries.
func TestAsk_OnePosition(t *testing.T) {
	s := openShop(t)
	s.define("all", `{"key":"'all'","init":{"n":0},"when":{"*":"{'n': state.n + 1}"}}`)
	s.define("again", `{"key":"'all'","init":{"n":0},"when":{"*":"{'n': state.n + 1}"}}`)
	s.add("order-0", "Placed", `{}`)
	s.beforeRequests(func() { s.add("order-0", "Placed", `{}`) })
	var asking sync.WaitGroup
	for range 3 {
		asking.Go(func() {
			for range 5 {
				s.expect(`select "all".n - again.n, again.n - (select count(*) from events) from "all", again`, "0 0;")
			}
		})
	}
	asking.Wait()
}

// The next query removes erased or deleted data from all cache files, whichever tables it uses.
func TestAsk_Removed(t *testing.T) {
	for what, remove := range map[string]func(c *client.Client) error{
		"erased": func(c *client.Client) error {
			_, err := c.Erase(t.Context(), client.ErasureRequest{Stream: "order-1", Reason: "r"})
			return err
		},
		"deleted": func(c *client.Client) error {
			_, err := c.Delete(t.Context(), "order-1", client.DeleteOptions{})
			return err
		},
	} {
		s := openShop(t)
		s.define("others", `{"match":{"category":"other"}}`)
		s.define("names", `{"match":{"category":"order"},"when":{"*":"{event.data.customer: 1}"}}`)
		s.add("order-1", "Placed", `{"customer":"Annabel Example"}`)
		s.add("order-2", "Placed", `{"customer":"Ben"}`)
		s.add("other-1", "Placed", `{"customer":"Chris"}`)
		s.expect("select count(*) from orders, open_orders, events", "12;")
		s.expect(`select count("Annabel Example") from names`, "1;")
		s.expectOf(Question{Query: "select count(*) from orders", Token: "another"}, "2;")
		if files := s.has("Annabel"); len(files) != 2 {
			t.Fatalf("%q have the name before", files)
		}
		c := s.client("")
		if err := remove(c); err != nil {
			t.Fatal(err)
		}
		s.expect("select customer from others", "Chris;")
		if files := s.has("Annabel"); len(files) != 0 {
			t.Errorf("%s: %q still have the name", what, files)
		}
		s.expect("select group_concat(customer) from orders", "Ben;")
		left := map[string]string{"erased": "1 3;", "deleted": "<nil> 2;"}
		s.expect("select sum(erased and data is null), count(*) from events", strings.Replace(left[what], "<nil>", "0", 1))
	}
}

func TestAsk_RemovedWithoutTable(t *testing.T) {
	s := openShop(t)
	s.add("order-1", "Placed", `{"customer":"Annabel Example"}`)
	s.expect("select count(*) from orders, events", "1;")
	if _, err := s.client("").Erase(t.Context(), client.ErasureRequest{Stream: "order-1", Reason: "r"}); err != nil {
		t.Fatal(err)
	}
	s.expect("select 1", "1;")
	if files := s.has("Annabel"); len(files) != 0 {
		t.Errorf("%q still have the name", files)
	}
}

// An erasure that predates the cache files does not make one token's query discard the others' files.
func TestAsk_RemovedBefore(t *testing.T) {
	s := openShop(t)
	s.add("order-1", "Placed", `{"customer":"Ann"}`)
	s.add("order-2", "Placed", `{"customer":"Ben"}`)
	erase := func(stream string) {
		if _, err := s.client("").Erase(t.Context(), client.ErasureRequest{Stream: stream, Reason: "r"}); err != nil {
			t.Fatal(err)
		}
	}
	erase("order-1")
	for _, token := range []string{"", "another", "third"} {
		s.expectOf(Question{Query: "select count(customer) from orders", Token: token}, "1;")
	}
	if files := s.has("Ben"); len(files) != 3 {
		t.Errorf("%q are left", files)
	}
	erase("order-2")
	s.expectOf(Question{Query: "select count(*) from events", Token: "fourth"}, "2;")
	if files := s.has("Ben"); len(files) != 0 {
		t.Errorf("%q still have the name", files)
	}
}

// A failed first query may already have filled a table. A later erasure must still purge it.
func TestAsk_RemovedAfterFailedQuery(t *testing.T) {
	s := openShop(t)
	s.add("order-1", "Placed", `{"customer":"Annabel Example"}`)
	s.add("order-2", "Placed", `{"customer":"Ben"}`)
	s.refused(Question{Query: "select customer from events"}, "no such column")
	if files := s.has("Annabel"); len(files) != 1 {
		t.Fatalf("%q have the name before", files)
	}
	for _, stream := range []string{"order-1", "order-2"} {
		if _, err := s.client("").Erase(t.Context(), client.ErasureRequest{Stream: stream, Reason: "r"}); err != nil {
			t.Fatal(err)
		}
	}
	s.expect("select count(data) from events", "0;")
	if files := s.has("Annabel"); len(files) != 0 {
		t.Errorf("%q still have the name", files)
	}
}

// After a restore the tables are those of the new log, and the files of the old one are deleted.
func TestAsk_Restored(t *testing.T) {
	s := openShop(t)
	at := s.add("order-1", "Placed", `{"customer":"Ann"}`)
	s.add("order-2", "Placed", `{"customer":"Ben"}`)
	s.expect("select count(*), (select count(*) from events) from orders", "2 2;")
	s.Restore("0192f0c1-0000-7000-8000-000000000002", at)
	s.add("order-3", "Placed", `{"customer":"Chris"}`)
	s.expect("select group_concat(customer), (select count(*) from events) from orders", "Ann,Chris 2;")
	if files := s.has("Ben"); len(files) > 0 {
		t.Errorf("%q are of the old log", files)
	}
}

// A cached table follows its projection through redefinition, deletion, and replacement by one with the same SQL name.
func TestAsk_Redefined(t *testing.T) {
	s := openShop(t)
	s.add("order-1", "Placed", `{"customer":"Ann","total":5}`)
	s.expect("select customer from open_orders", "Ann;")
	s.define("open-orders", `{"match":{"category":"order"},"when":{"*":"{'cents': event.data.total * 100}"}}`)
	s.refused(Question{Query: "select total from open_orders"}, "no such column: total; open_orders has key, cents")
	s.expect("select cents from open_orders", "500;")
	if err := s.client("").DeleteProjection(t.Context(), "open-orders"); err != nil {
		t.Fatal(err)
	}
	s.refused(Question{Query: "select cents from open_orders"}, "there is no table open_orders")
	s.define("open.orders", `{"match":{"category":"order"}}`)
	s.expect("select total from open_orders", "5;")
	s.define("open-orders", `{"match":{"category":"order"}}`)
	s.refused(Question{Query: "select total from open_orders"}, "would be in one table")
}

func TestAsk_StoppedRows(t *testing.T) {
	s := openShop(t)
	s.define("sums", `{"match":{"category":"order"},"init":{"sum":0},"when":{"*":"{'sum': state.sum + event.data.total}"}}`)
	s.add("order-1", "Placed", `{"total":5}`)
	s.add("order-1", "Placed", `{}`)
	for range 2 {
		got, warnings, err := s.try(t.Context(), Question{Query: "select sum from sums"})
		if err != nil || got != "5;" || !strings.Contains(warnings, `1 row has stopped`) || !strings.Contains(warnings, `"order-1"`) {
			t.Errorf("got %s, %v, warned %q", got, err, warnings)
		}
	}
}

// A token sees only the data that it may read, in its own cache file.
func TestAsk_NarrowToken(t *testing.T) {
	s := openShop(t)
	s.add("other-1", "Placed", `{"customer":"Ben"}`)
	order := s.add("order-1", "Placed", `{"customer":"Ann"}`)
	operator, err := s.Operator()
	if err != nil {
		t.Fatal(err)
	}
	admin := operator.Token(time.Now())
	made, err := s.client(admin).CreateToken(t.Context(), client.Token{Name: "analyst", Rights: event.Rights{Read: []string{"order-*"}, Projections: []string{"open-orders"}}})
	if err != nil {
		t.Fatal(err)
	}
	s.Add(event.Event{Stream: event.StreamAccess, Type: event.TypeAuthRequired, Data: []byte("{}")})
	s.expectOf(Question{Query: "select customer from orders", Token: admin}, "Ann;")
	ask := func(query string) Question { return Question{Query: query, Token: made.Secret} }
	s.expectOf(ask("select customer from open_orders"), "Ann;")
	s.refused(ask("select customer from orders"), "there is no table orders, only events, open_orders")
	then := ask("select count(*) from open_orders")
	for second, want := range map[int]string{int(order): "1;", int(order) - 1: "0;"} { // one second earlier, the log has an event but no row
		then.At = time.Date(2026, 1, 2, 3, 4, second, 0, time.UTC)
		s.expectOf(then, want)
	}
	s.defineWith(s.client(admin), "open-orders", `{"match":{"category":"order"},"when":{"Placed":"{'by': event.data.customer}","Left":"{'by': null}"}}`)
	nobody := ask("select count(*) from open_orders where by is null")
	s.expectOf(nobody, "0;")
	s.add("order-1", "Left", "{}")
	for range 2 { // the column remains without values, because the definition assigns it
		s.expectOf(nobody, "1;")
	}
	s.refused(ask("select * from events"), "choose a category")
	orders := ask("select data->>'customer' from events")
	orders.Events.Category = "order"
	for range 2 {
		s.expectOf(orders, "Ann;<nil>;")
	}
	if _, err := s.client(admin).Erase(t.Context(), client.ErasureRequest{Stream: "order-1", Reason: "r"}); err != nil {
		t.Fatal(err)
	}
	s.expectOf(orders, "<nil>;<nil>;")
}

// Queries that use local time are rejected if SQLite's time zone differs from Go's, as when SQLite finds no zone data.
func TestCheckLocalTime(t *testing.T) {
	db, err := sql.Open("sqlite", ":memory:")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	elsewhere := time.FixedZone("", 13*60*60+37*60)
	for query, isRefused := range map[string]bool{
		"select date(time, 'LocalTime') from events": true,
		"select datetime('2026-01-01', 'utc')":       true,
		"select date(time) from events":              false,
	} {
		if err := checkLocalTime(t.Context(), db, query, elsewhere); (err != nil) != isRefused {
			t.Errorf("%s: %v", query, err)
		}
		if err := checkLocalTime(t.Context(), db, query, time.Local); err != nil {
			t.Errorf("%s: %v", query, err)
		}
	}
}

// The cache recovers from a corrupt file and from an interrupted query.
func TestAsk_Damaged(t *testing.T) {
	s := openShop(t)
	s.add("order-1", "Placed", `{"customer":"Ann"}`)
	s.expect("select customer from orders", "Ann;")
	path := filepath.Join(s.dir, s.has("SQLite format")[0])
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for from := range 3 { // the header, the schema and a table
		damaged := bytes.Clone(b)
		copy(damaged[from*4096:], bytes.Repeat([]byte("damaged "), 512))
		if err := os.WriteFile(path, damaged, 0o600); err != nil {
			t.Fatal(err)
		}
		s.expect("select customer from orders", "Ann;")
	}
	s.add("order-2", "Placed", `{"customer":"Ben"}`)
	for n := 1; ; n++ { // interrupts the query at each request in turn
		ctx, interrupt := context.WithCancel(t.Context())
		requests := 0
		s.beforeRequests(func() {
			if requests++; requests == n {
				interrupt()
			}
		})
		_, _, err := s.try(ctx, Question{Query: "select count(*) from orders, events"})
		interrupt()
		s.beforeRequests(func() {})
		s.expect("select count(*), (select count(*) from events) from orders", "2 2;")
		if err == nil {
			break
		}
	}
}
