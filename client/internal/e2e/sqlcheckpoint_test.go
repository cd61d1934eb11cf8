package e2e

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"modernc.org/sqlite" // also registers the driver "sqlite"

	"cairn/client"
	"cairn/client/internal/clienttest"
	"cairn/event"
)

// Each event is applied to the database once, despite crashes and two concurrent subscribers.
func TestExactlyOnce(t *testing.T) {
	f := newNode(t)
	c := newClient(t, nil, f.URL)
	addNumbers(f, "a", `{"n":1}`, `{"n":1}`, `{"n":1}`, `{"n":1}`, `{"n":1}`)
	db, err := sql.Open("sqlite", "file:"+filepath.Join(t.TempDir(), "db")+"?_pragma=busy_timeout(10000)&_txlock=immediate")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if _, err := db.ExecContext(t.Context(), "CREATE TABLE seen (position INTEGER)"); err != nil {
		t.Fatal(err)
	}
	at := client.SQLCheckpoint{DB: db, Name: "it's seen"}
	crash, done := errors.New("crash"), errors.New("done")
	run := func(s client.Subscriber) error {
		return c.Subscribe(clienttest.Context(t), s, client.SubscribeOptions{MaxEvents: 2})
	}
	count := func(fails bool) client.Subscriber {
		return client.ExactlyOnce(at, func(ctx context.Context, tx *sql.Tx, events []event.Event) error {
			for _, e := range events {
				if e.Stream != "a" {
					continue
				}
				if _, err := tx.ExecContext(ctx, fmt.Sprintf("INSERT INTO seen VALUES (%d)", e.Position)); err != nil {
					return err
				}
				if fails && e.Position >= 4 {
					return crash
				}
			}
			return nil
		})
	}
	other := count(false)
	if p, err := other.Load(t.Context()); err != nil || p != (client.Checkpoint{}) {
		t.Fatal(p, err)
	}
	if err := run(count(true)); !errors.Is(err, crash) {
		t.Fatal(err)
	}
	last := count(false)
	if err := run(&until{last, 6, done}); !errors.Is(err, done) {
		t.Fatal(err)
	}
	if err := other.Take(t.Context(), client.Batch{Events: []event.Event{{Stream: "a", Position: 2}}, Checkpoint: client.Checkpoint{Log: "L", Position: 2}}); !errors.Is(err, client.ErrOvertaken) {
		t.Errorf("another copy: %v", err)
	}
	var n, different int
	if err := db.QueryRowContext(t.Context(), "SELECT count(*), count(DISTINCT position) FROM seen").Scan(&n, &different); err != nil || n != 5 || different != 5 {
		t.Errorf("%d events were counted, %d different ones: %v", n, different, err)
	}
	if p, err := at.Load(t.Context()); err != nil || p.Position != 6 || p.Log == "" {
		t.Errorf("the checkpoint is %v, %v", p, err)
	}
}

// until is a Subscriber that stops with an error once its checkpoint reaches a given position.
type until struct {
	client.Subscriber
	position uint64
	err      error
}

func (u *until) Take(ctx context.Context, b client.Batch) error {
	if err := u.Subscriber.Take(ctx, b); err != nil || b.Checkpoint.Position < u.position {
		return err
	}
	return u.err
}

// countsChanges is SQLite, but an UPDATE counts only the rows that it changes, as in MySQL.
type countsChanges struct{ sqlite.Driver }

type changesConn struct{ driver.Conn }

func (d *countsChanges) Open(name string) (driver.Conn, error) {
	c, err := d.Driver.Open(name)
	return changesConn{c}, err
}

func (c changesConn) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	if set, where, ok := strings.Cut(query, " WHERE "); ok {
		_, value, _ := strings.Cut(set, " SET checkpoint = ")
		query = set + " WHERE checkpoint <> " + value + " AND " + where
	}
	return c.Conn.(driver.ExecerContext).ExecContext(ctx, query, args)
}

// A driver can be registered only once, also if the tests run several times.
func init() { sql.Register("counts changes", &countsChanges{}) }

// An application may move its checkpoint to the current position in order to lock it. Databases count the affected rows of
// such an UPDATE differently.
func TestSQLCheckpoint_MoveToSamePosition(t *testing.T) {
	for _, name := range []string{"sqlite", "counts changes"} {
		db, err := sql.Open(name, filepath.Join(t.TempDir(), "db"))
		if err != nil {
			t.Fatal(err)
		}
		defer db.Close()
		at := client.SQLCheckpoint{DB: db, Name: "seen"}
		if _, err := at.Load(t.Context()); err != nil {
			t.Fatal(name, err)
		}
		move := func(from, to client.Checkpoint) error {
			tx, err := db.BeginTx(t.Context(), nil)
			if err != nil {
				t.Fatal(name, err)
			}
			return errors.Join(at.Move(t.Context(), tx, from, to), tx.Commit())
		}
		begin, next := client.Checkpoint{}, client.Checkpoint{Log: "L", Position: 2}
		for _, m := range []struct {
			from, to client.Checkpoint
			want     error
		}{{begin, begin, nil}, {begin, next, nil}, {next, next, nil}, {begin, begin, client.ErrOvertaken}, {begin, next, client.ErrOvertaken}} {
			if err := move(m.from, m.to); !errors.Is(err, m.want) {
				t.Errorf("%s: from %v to %v: %v, want %v", name, m.from, m.to, err, m.want)
			}
		}
		if p, err := at.Load(t.Context()); err != nil || p != next {
			t.Errorf("%s: the checkpoint is %v, %v", name, p, err)
		}
	}
}
