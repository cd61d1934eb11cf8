package mirror

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"cairn/client"
	"cairn/event"
	"cairn/internal/testutil/eventually"
)

// statuses collects the status changes and log messages of mirrors.
type statuses struct {
	mu   sync.Mutex
	all  []Status
	said []string
}

func (s *statuses) mirror(from *shop, db *store, projection string) *Mirror {
	return &Mirror{Client: from.c, Database: db.Database, Projection: projection,
		Logf: func(format string, args ...any) {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.said = append(s.said, fmt.Sprintf(format, args...))
		},
		Changed: func(status Status) {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.all = append(s.all, status)
		}}
}

// await waits until a table has been in a state.
func (s *statuses) await(t *testing.T, table, state string) {
	t.Helper()
	eventually.True(t, "table "+table+" to be "+state, func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return slices.ContainsFunc(s.all, func(s Status) bool { return s.Table == table && s.State == state })
	})
}

// Deleting a projection stops only its own table.
func TestRunAll_OneIsDeleted(t *testing.T) {
	eachStore(t, func(t *testing.T, db *store) {
		s := openShop(t)
		s.defineAs("customers", plainOrders)
		var heard statuses
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() {
			ended <- RunAll(ctx, []*Mirror{heard.mirror(s, db, "orders"), heard.mirror(s, db, "customers")}, false)
		}()
		defer func() {
			cancel()
			if err := <-ended; !errors.Is(err, context.Canceled) {
				t.Errorf("the mirrors ended: %v", err)
			}
		}()
		heard.await(t, "orders", StateComplete)
		heard.await(t, "customers", StateComplete)
		if err := s.c.DeleteProjection(t.Context(), "customers"); err != nil {
			t.Fatal(err)
		}
		heard.await(t, "customers", StateStopped)
		s.add("order-1", `{"total":1}`)
		eventually.True(t, "the other table to go on", func() bool { return len(db.lines(`SELECT "key" FROM orders`)) > 0 })
		if got := db.lines("SELECT name, state FROM cairn_tables ORDER BY name"); !slices.Equal(got, []string{"customers|stopped", "orders|complete"}) {
			t.Errorf("the states are %q", got)
		}
	})
}

// A persistent error is logged once, and again if it recurs after being fixed.
func TestRunAll_LogsEachStop(t *testing.T) {
	s, db := openShop(t), openStore(t, filepath.Join(t.TempDir(), "shop.sqlite"), func() {})
	db.limits.retry = time.Millisecond
	var heard statuses
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() {
		ended <- RunAll(ctx, []*Mirror{heard.mirror(s, db, "orders"), heard.mirror(s, db, "customers")}, false)
	}()
	for range 2 {
		heard.await(t, "customers", StateStopped)
		s.defineAs("customers", plainOrders)
		heard.await(t, "customers", StateComplete)
		heard.mu.Lock()
		heard.all = nil
		heard.mu.Unlock()
		if err := s.c.DeleteProjection(t.Context(), "customers"); err != nil {
			t.Fatal(err)
		}
	}
	heard.await(t, "customers", StateStopped)
	cancel()
	<-ended
	stops := 0
	for _, said := range heard.said {
		if strings.Contains(said, "customers has stopped") {
			stops++
		}
	}
	if stops != 3 {
		t.Errorf("%d stops were said: %q", stops, heard.said)
	}
}

// In a one-shot run, a failing table does not affect the others, and the error names each failure.
func TestRunAll_Once(t *testing.T) {
	eachStore(t, func(t *testing.T, db *store) {
		s := openShop(t)
		s.defineAs("customers", plainOrders)
		s.add("order-1", `{"total":12.5}`)
		db.exec(`CREATE TABLE customers ("key" TEXT PRIMARY KEY, total INTEGER CHECK (total > 20))`)
		var heard statuses
		err := RunAll(t.Context(), []*Mirror{heard.mirror(s, db, "customers"), heard.mirror(s, db, "orders"), heard.mirror(s, db, "ordres")}, true)
		if err == nil || !strings.Contains(err.Error(), `row "order-1" has 12.5 in "total"`) || !strings.Contains(err.Error(), "ordres") {
			t.Errorf("got %v", err)
		}
		if got := db.lines("SELECT total FROM orders"); len(got) != 1 {
			t.Errorf("the other table has %q", got)
		}
		if got := db.lines("SELECT name, state FROM cairn_tables ORDER BY name"); !slices.Equal(got, []string{"customers|stopped", "orders|complete"}) {
			t.Errorf("the states are %q", got)
		}
	})
}

// changeSchema registers a schema version that converts order totals to cents.
func (s *shop) changeSchema() {
	s.t.Helper()
	for n, body := range []string{`{"schema":{"type":"object"}}`,
		`{"schema":{"type":"object","required":["cents"]},"upcast":"{'cents': data.total * 100}","examples":[{"old":{"total":1},"new":{"cents":100}}]}`} {
		if _, err := s.c.RegisterSchema(s.t.Context(), "T", uint32(n+1), []byte(body)); err != nil {
			s.t.Fatal(err)
		}
	}
}

// If a projection can no longer update some rows after a schema change, the table keeps their last values, and the mirror reports
// them. A later erasure still removes those values.
func TestMirror_StoppedRows(t *testing.T) {
	eachStore(t, func(t *testing.T, db *store) {
		s := openShop(t)
		s.define(`{"match":{"category":"order"},"when":{"T":"{'total': event.data.total}","Paid":"{'paid': true}"}}`)
		s.add("order-1", `{"total":1}`)
		last := s.add("order-2", `{"total":2}`)
		s.mustMirror(db)
		var heard statuses
		expect := func(incomplete bool, want ...string) {
			t.Helper()
			err := heard.mirror(s, db, "orders").Run(t.Context(), true)
			var missing *IncompleteError
			if errors.As(err, &missing) != incomplete || !incomplete && err != nil {
				t.Errorf("got %v", err)
			}
			if incomplete && !strings.Contains(err.Error(), `such as "order-1"`) {
				t.Errorf("the error names no row: %v", err)
			}
			if got := db.lines(`SELECT "key", total FROM orders ORDER BY "key"`); !slices.Equal(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
		}
		s.changeSchema()
		s.Add(event.Event{Stream: "order-3", Type: "Paid", Data: []byte("{}")})
		expect(true, "order-1|1", "order-2|2", "order-3|<nil>")
		expect(true, "order-1|1", "order-2|2", "order-3|<nil>") // a later run reports it again
		if got := db.lines("SELECT state FROM cairn_tables"); !slices.Equal(got, []string{StateIncomplete}) {
			t.Errorf("the state is %q", got)
		}
		if _, err := s.c.Erase(t.Context(), client.ErasureRequest{Positions: []uint64{last}, Reason: "test"}); err != nil {
			t.Fatal(err)
		}
		expect(true, "order-1|<nil>", "order-3|<nil>") // the kept values may have come from erased events
		s.define(`{"match":{"category":"order"},"when":{"T":"{'total': event.data.cents / 100}","Paid":"{'paid': true}"}}`)
		expect(false, "order-1|1", "order-3|<nil>")
	})
}

// The mirror reports once that a schema change has emptied a column.
func TestMirror_EmptiedColumn(t *testing.T) {
	eachStore(t, func(t *testing.T, db *store) {
		s := openShop(t)
		s.add("order-1", `{"total":1,"name":"Ann"}`)
		s.mustMirror(db)
		s.changeSchema()
		var missing *IncompleteError
		if err := s.mirrorOnce(db); !errors.As(err, &missing) || !strings.Contains(missing.Reason, `column "total" is empty`) || strings.Contains(missing.Reason, "cents") {
			t.Errorf("got %v", err)
		}
		s.mustMirror(db)
	})
}

// In SQLite, long numbers are stored as numbers, because text would sort after every number. A TEXT column keeps all digits.
// Tables written by earlier releases are converted.
func TestMirror_LongNumbers(t *testing.T) {
	db, s := openStore(t, filepath.Join(t.TempDir(), "shop.sqlite"), nil), openShop(t)
	db.exec(`CREATE TABLE orders ("key" TEXT PRIMARY KEY, exact TEXT)`)
	for i, total := range []string{"5", "0.12345678901234567890", "12345678901234567890", "1234567890123456789"} {
		s.add(fmt.Sprint("order-", i), `{"total":`+total+`,"exact":`+total+`}`)
	}
	s.mustMirror(db)
	expect := func() {
		t.Helper()
		if got := db.lines(`SELECT "key" FROM orders ORDER BY total`); !slices.Equal(got, []string{"order-1", "order-0", "order-3", "order-2"}) {
			t.Errorf("the order is %q", got)
		}
		if got := db.lines(`SELECT exact FROM orders ORDER BY "key"`); !slices.Equal(got, []string{"5", "0.12345678901234567890", "12345678901234567890", "1234567890123456789"}) {
			t.Errorf("the digits are %q", got)
		}
	}
	expect()
	db.exec("DROP TABLE cairn_tables", `UPDATE orders SET total = exact WHERE "key" <> 'order-0'`)
	s.mustMirror(db)
	expect()
}

// If the SQLite file of a running mirror is deleted, the mirror recreates it with all rows.
func TestMirror_FileIsReplaced(t *testing.T) {
	path := filepath.Join(t.TempDir(), "shop.sqlite")
	db, s := openStore(t, path, nil), openShop(t)
	db.SetMaxIdleConns(0)
	s.add("order-1", `{"total":1}`)
	var heard statuses
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- heard.mirror(s, db, "orders").Run(ctx, false) }()
	defer func() {
		cancel()
		<-ended
	}()
	heard.await(t, "orders", StateComplete)
	for _, file := range []string{path, path + "-wal", path + "-shm"} {
		if err := os.Remove(file); err != nil && !errors.Is(err, os.ErrNotExist) {
			t.Fatal(err)
		}
	}
	s.add("order-2", `{"total":2}`)
	eventually.True(t, "all rows in the new file", func() bool {
		if _, err := os.Stat(path); err != nil {
			return false
		}
		rows, err := QueryTexts(t.Context(), db, "SELECT total FROM orders")
		return err == nil && len(rows) == 2
	})
}

// The mirror warns when an existing SQLite column of numbers receives a string.
func TestMirror_MixedTypes(t *testing.T) {
	db, s := openStore(t, filepath.Join(t.TempDir(), "shop.sqlite"), nil), openShop(t)
	s.add("order-1", `{"total":1}`)
	s.mustMirror(db)
	s.add("order-2", `{"total":"2,50"}`)
	var heard statuses
	if err := heard.mirror(s, db, "orders").Run(t.Context(), true); err != nil {
		t.Fatal(err)
	}
	if len(heard.said) != 1 || !strings.Contains(heard.said[0], `column "total" has numbers, and gets texts, too, such as "2,50" in row "order-2"`) {
		t.Errorf("the mirror said %q", heard.said)
	}
}

// The mirror warns about a column that has both numbers and strings in the initial copy.
func TestMirror_MixedTypesInInitialCopy(t *testing.T) {
	db, s := openStore(t, filepath.Join(t.TempDir(), "shop.sqlite"), nil), openShop(t)
	s.add("order-1", `{"total":12,"paid":true,"notes":"a"}`)
	s.add("order-2", `{"total":"7","paid":0,"notes":[]}`)
	var heard statuses
	if err := heard.mirror(s, db, "orders").Run(t.Context(), true); err != nil {
		t.Fatal(err)
	}
	said := strings.Join(heard.said, "\n")
	if strings.Count(said, ", too, ") != 1 || !strings.Contains(said, `column "total" has numbers, and gets texts, too, such as "7" in row "order-2"`) {
		t.Errorf("the mirror said %q", heard.said)
	}
}

// The mirror warns once about mixed types in a column that it created during the same run.
func TestMirror_MixedTypesInNewColumn(t *testing.T) {
	db, s := openStore(t, filepath.Join(t.TempDir(), "shop.sqlite"), nil), openShop(t)
	var heard statuses
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- heard.mirror(s, db, "orders").Run(ctx, false) }()
	heard.await(t, "orders", StateComplete)
	for i, total := range []string{"1", "null", `"2,50"`, `"3,50"`, "4"} {
		s.add(fmt.Sprint("order-", i), `{"total":`+total+`}`)
		eventually.True(t, fmt.Sprint("row ", i), func() bool { return len(db.lines(`SELECT "key" FROM orders`)) > i })
	}
	cancel()
	<-ended
	said := strings.Join(heard.said, "\n")
	if strings.Count(said, "gets texts, too") != 1 || strings.Contains(said, "gets numbers") {
		t.Errorf("the mirror said %s", said)
	}
}

// A field with a reserved or overlong name is still stored, in the catch-all column "more" if necessary.
func TestMirror_ReservedNames(t *testing.T) {
	eachStore(t, func(t *testing.T, db *store) {
		for _, name := range []string{"rowid", "ROWID", "oid", "_rowid_", "ctid", "xmin", "tableoid", "KEY", "More", keepColumn, strings.Repeat("x", maxName+1)} {
			s := openShop(t)
			db.exec("DROP TABLE IF EXISTS orders", "DROP TABLE IF EXISTS cairn_columns", "DROP TABLE IF EXISTS cairn_checkpoints")
			s.add("order-1", `{"total":1}`)
			s.mustMirror(db)
			s.add("order-1", `{"`+name+`":5}`)
			s.mustMirror(db)
			if !s.hasMember(db, name) {
				t.Errorf("%s is nowhere", name)
			}
		}
	})
}

// hasMember reports whether a field is stored, either in its own column or in the catch-all column "more".
func (s *shop) hasMember(db *store, name string) bool {
	s.t.Helper()
	columns, err := db.dialect.columns(s.t.Context(), db, "orders")
	if err != nil {
		s.t.Fatal(err)
	}
	if slices.ContainsFunc(columns, func(c column) bool { return c.name == name }) {
		return slices.Equal(db.lines("SELECT CAST("+quote(name)+" AS TEXT) FROM orders"), []string{"5"})
	}
	return strings.Contains(strings.Join(db.lines("SELECT CAST(more AS TEXT) FROM orders"), ""), `"`+name+`"`)
}
