package mirror

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"cairn/client"
	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/socketdir"
)

// line is a proxy to Postgres that injects delays and connection failures.
type line struct {
	dir string // the directory of its socket

	mu     sync.Mutex
	delay  time.Duration             // before each request
	handle func(request string) fate // nil forwards all requests
}

// fate is the fault that the proxy applies to a request.
type fate int

const (
	passes   fate = iota
	isLost        // the connection is cut before Postgres receives the request
	isSilent      // Postgres executes it, and the connection is cut before the response
	hangs         // Postgres executes it, and doesn't learn that the client has gone
)

func openLine(t *testing.T, p *postgresServer) *line {
	t.Helper()
	l := &line{dir: socketdir.New(t)}
	const socket = ".s.PGSQL.5432"
	listener, err := net.Listen("unix", filepath.Join(l.dir, socket))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			server, err := net.Dial("unix", filepath.Join(p.dir, socket))
			if err != nil {
				_ = client.Close()
				continue
			}
			t.Cleanup(func() { _ = server.Close() })
			go func() {
				_, _ = io.Copy(client, server)
				_ = client.Close()
			}()
			go l.pass(client, server)
		}
	}()
	return l
}

// pass forwards requests. It assumes that the client waits for each response before it sends the next request.
func (l *line) pass(client, server net.Conn) {
	defer client.Close()
	b := make([]byte, 1<<20)
	for {
		n, err := client.Read(b)
		if err != nil {
			_ = server.Close()
			return
		}
		l.mu.Lock()
		delay, does := l.delay, passes
		if l.handle != nil {
			does = l.handle(string(b[:n]))
		}
		l.mu.Unlock()
		time.Sleep(delay)
		if does == isLost {
			_ = server.Close()
			return
		}
		if does != passes {
			_ = client.Close()
		}
		if _, err := server.Write(b[:n]); err != nil || does == hangs {
			return
		}
	}
}

func (l *line) set(delay time.Duration, handle func(request string) fate) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.delay, l.handle = delay, handle
}

// following is a mirror that runs until the test ends.
type following struct {
	*shop
	db *store // bypasses the proxy

	mu   sync.Mutex
	said []string
}

// follow starts a mirror that connects to Postgres through the proxy.
func follow(t *testing.T, p *postgresServer, l *line, limits limits) *following {
	t.Helper()
	f := &following{shop: openShop(t), db: openStore(t, p.url(), nil)}
	over, err := Open(t.Context(), "postgres://shop@/postgres?host="+l.dir)
	if err != nil {
		t.Fatal(err)
	}
	over.limits = limits
	said := func(format string, args ...any) {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.said = append(f.said, fmt.Sprintf(format, args...))
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() {
		ended <- (&Mirror{Client: f.c, Database: over, Projection: "orders", Logf: said}).Run(ctx, false)
	}()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; !errors.Is(err, context.Canceled) {
			t.Errorf("the mirror ended: %v", err)
		}
		_ = over.Close()
	})
	f.await(f.add("order-0", `{"total":1}`))
	return f
}

// await waits until the table has the rows as of a position.
func (f *following) await(position uint64) {
	f.t.Helper()
	eventually.TrueOr(f.t, func() bool {
		var text string
		err := f.db.QueryRowContext(f.t.Context(), "SELECT checkpoint FROM cairn_checkpoints WHERE name = 'mirror orders'").Scan(&text)
		at, _ := client.ParseCheckpoint(text)
		return err == nil && at.Position >= position
	}, func() string { return fmt.Sprintf("the mirror does not go on: %q", f.heard("")) })
	if !f.expectRows(f.db) {
		f.t.Fatal("the rows can't be compared")
	}
}

// heard returns the mirror's log messages that contain text.
func (f *following) heard(text string) []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(f.said), func(s string) bool { return !strings.Contains(s, text) })
}

var usual = limits{notice: time.Minute, lock: time.Minute, idle: time.Minute}

// A connection failure at any request of a transaction neither loses nor duplicates rows.
func TestMirror_ConnectionLost(t *testing.T) {
	p := startPostgres(t)
	l := openLine(t, p)
	f := follow(t, p, l, usual)
	for request := range 8 {
		for _, does := range []fate{isLost, isSilent} {
			seen := 0
			l.set(0, func(string) fate {
				if seen++; seen == request+1 {
					return does
				}
				return passes
			})
			f.add(fmt.Sprint("order-", request), `{"total":2}`)
			f.await(f.add("order-0", fmt.Sprintf(`{"total":%d,"m%d":%d}`, request, request/2, does)))
		}
	}
	if got := f.heard("trying again"); len(got) < 8 {
		t.Errorf("the mirror said %q", got)
	}
	if got := f.heard("another mirror"); len(got) > 0 {
		t.Errorf("there is no other mirror: %q", got)
	}
}

// If a mirror disconnects during a transaction and Postgres does not notice, the idle timeout releases its locks.
func TestMirror_HalfOpenConnection(t *testing.T) {
	p := startPostgres(t)
	l := openLine(t, p)
	limits := usual
	limits.idle = 200 * time.Millisecond
	f := follow(t, p, l, limits)
	l.set(0, func(request string) fate {
		if strings.Contains(request, "ALTER TABLE") {
			l.handle = nil
			return hangs
		}
		return passes
	})
	f.await(f.add("order-0", `{"new":2}`))
}

// A mirror waits for a slow database or a locked table, and logs that it is waiting.
func TestMirror_SlowDatabase(t *testing.T) {
	p := startPostgres(t)
	l := openLine(t, p)
	limits := usual
	limits.notice = 100 * time.Millisecond
	f := follow(t, p, l, limits)
	l.set(50*time.Millisecond, nil)
	f.await(f.add("order-1", `{"total":2}`))
	l.set(0, nil)
	before := len(f.heard("is locked"))
	locking, err := f.db.BeginTx(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = locking.Rollback() }()
	if err := execute(t.Context(), locking, "LOCK TABLE orders"); err != nil {
		t.Fatal(err)
	}
	last := f.add("order-2", `{"total":3}`)
	for len(f.heard("is locked")) == before {
		time.Sleep(5 * time.Millisecond)
	}
	if err := locking.Commit(); err != nil {
		t.Fatal(err)
	}
	f.await(last)
	if got := f.heard("again"); before == 0 || len(got) > 0 {
		t.Errorf("the mirror said %q", f.heard(""))
	}
}

// Adding a column waits for a long-running query, but a lock timeout keeps it from blocking other readers.
func TestMirror_DoesNotBlockReaders(t *testing.T) {
	p := startPostgres(t)
	limits := usual
	limits.lock = 50 * time.Millisecond
	f := follow(t, p, openLine(t, p), limits)
	report, err := f.db.BeginTx(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = report.Rollback() }()
	if err := execute(t.Context(), report, "SELECT * FROM orders"); err != nil {
		t.Fatal(err)
	}
	last := f.add("order-1", `{"new":1}`)
	for len(f.heard("lock timeout")) == 0 {
		reading, cancel := context.WithTimeout(t.Context(), time.Minute)
		if err := execute(reading, f.db, "SELECT * FROM orders"); err != nil {
			t.Fatal(err)
		}
		cancel()
	}
	if err := report.Commit(); err != nil {
		t.Fatal(err)
	}
	f.await(last)
}

// A mirror survives a database outage, even if it had no rows to write at startup.
func TestMirror_DatabaseOutage(t *testing.T) {
	p := startPostgres(t)
	db, s := openStore(t, p.url(), nil), openShop(t)
	s.add("order-1", `{"total":1}`)
	s.mustMirror(db)
	own, err := Open(t.Context(), p.url()+"&application_name=follower")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = own.Close() }()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	begun := time.Now()
	failures, ended, ready := make(chan struct{}, 1000), make(chan error, 1), make(chan struct{}, 1000)
	go func() {
		said := func(string, ...any) { failures <- struct{}{} }
		changed := func(Status) { ready <- struct{}{} }
		ended <- (&Mirror{Client: s.c, Database: own, Projection: "orders", Logf: said, Changed: changed}).Run(ctx, false)
	}()
	if <-ready; time.Since(begun) > changesWait {
		t.Fatal("the mirror does not show at its start that it can write")
	}
	p.crash()
	s.add("order-2", `{"total":2}`)
	for range startTries + 1 {
		select {
		case <-failures:
		case err := <-ended:
			t.Fatalf("it ended: %v", err)
		}
	}
	cancel()
	<-ended
}

// A mirror resumes after the database was temporarily read-only, as during a failover.
func TestMirror_ReadOnlyForAWhile(t *testing.T) {
	p := startPostgres(t)
	f := follow(t, p, openLine(t, p), usual)
	change := func(statements ...string) {
		t.Helper()
		tx, err := f.db.BeginTx(t.Context(), nil)
		if err != nil {
			t.Fatal(err)
		}
		if err := execute(t.Context(), tx, append([]string{"SET TRANSACTION READ WRITE"}, statements...)...); err != nil {
			t.Fatal(err)
		}
		if err := tx.Commit(); err != nil {
			t.Fatal(err)
		}
	}
	change("ALTER DATABASE postgres SET default_transaction_read_only = on",
		"SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()")
	last := f.add("order-1", `{"total":2}`)
	for len(f.heard("read-only")) == 0 {
		time.Sleep(5 * time.Millisecond)
	}
	change("ALTER DATABASE postgres RESET default_transaction_read_only")
	f.await(last)
}

// Nothing is created for a projection that doesn't exist, or that the token may not read.
func TestMirror_CreatesNothing(t *testing.T) {
	eachStore(t, func(t *testing.T, db *store) {
		s := openShop(t)
		s.Replace("GET /v1/projections/secrets/", func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "application/problem+json")
			w.WriteHeader(http.StatusForbidden)
			_, _ = io.WriteString(w, `{"type":"urn:cairn:error:forbidden","status":403,"detail":"the token lacks a right"}`)
		})
		for projection, want := range map[string]string{"ordres": "no such projection", "secrets": "lacks a right"} {
			err := (&Mirror{Client: s.c, Database: db.Database, Projection: projection, Logf: t.Logf}).Run(t.Context(), true)
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v", err)
			}
			if columns, err := db.dialect.columns(t.Context(), db, projection); columns != nil || err != nil {
				t.Errorf("there is a table %s, %v", projection, err)
			}
		}
	})
}

// Large rows are written in smaller batches.
func TestBatches_LargeRows(t *testing.T) {
	row := client.Row{State: bytes.Repeat([]byte(" "), 64<<10)}
	rows := func(yield func(client.Row, error) bool) {
		for range 1000 {
			if !yield(row, nil) {
				return
			}
		}
	}
	n := 0
	for batch, err := range batches(rows, compareBatch) {
		if n += len(batch); err != nil || len(batch)*len(row.State) > batchBytes {
			t.Fatalf("a batch has %d rows, %v", len(batch), err)
		}
	}
	if n != 1000 {
		t.Errorf("there are %d rows", n)
	}
}
