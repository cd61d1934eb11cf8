package mirror

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sync/errgroup"

	"cairn/event"
	"cairn/internal/testutil/eventually"
)

// startPooler starts a PgBouncer that gives each transaction another connection of Postgres. It returns the URL.
func startPooler(p *postgresServer, settings ...string) string {
	p.t.Helper()
	path, err := exec.LookPath("pgbouncer")
	if err != nil {
		path = "/usr/sbin/pgbouncer"
	}
	if _, err := os.Stat(path); errors.Is(err, os.ErrNotExist) {
		p.t.Skip("PgBouncer is not installed: apt-get install pgbouncer")
	}
	dir := p.makeDir()
	p.t.Cleanup(func() { _ = os.RemoveAll(dir) })
	config := fmt.Sprintf("[databases]\npostgres = host=%s port=5432 dbname=postgres user=shop\n[pgbouncer]\nlisten_addr =\nlisten_port = 5432\nunix_socket_dir = %s\n"+
		"auth_type = any\npool_mode = transaction\nserver_round_robin = 1\n%s\n", p.dir, dir, strings.Join(settings, "\n"))
	file := filepath.Join(dir, "pgbouncer.ini")
	if err := os.WriteFile(file, []byte(config), 0o644); err != nil {
		p.t.Fatal(err)
	}
	id, err := p.owner()
	if err != nil {
		p.t.Fatal(err)
	}
	pooler := exec.Command(path, file)
	pooler.Dir, pooler.SysProcAttr = dir, &syscall.SysProcAttr{Credential: id}
	var said bytes.Buffer
	pooler.Stderr = &said
	if err := pooler.Start(); err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(func() {
		_ = pooler.Process.Kill()
		_ = pooler.Wait()
	})
	eventually.TrueOr(p.t, func() bool {
		conn, err := net.Dial("unix", filepath.Join(dir, ".s.PGSQL.5432")) // the socket file exists before PgBouncer listens
		return err == nil && conn.Close() == nil
	}, func() string { return "PgBouncer does not start: " + said.String() })
	return "postgres://shop@/postgres?host=" + dir
}

// Behind a pooler, each transaction may use a different session. Concurrent mirrors must not mix their rows or leave session
// state.
func TestMirror_Pooler(t *testing.T) {
	const rows = compareBatch + 1000
	p := startPostgres(t)
	// With a single session, a mirror that needs a second one would deadlock.
	targets := []string{startPooler(p), startPooler(p, "default_pool_size = 1")}
	var shops []*shop
	for n := range 2 {
		s := openShop(t)
		var events []event.Event
		for i := range rows {
			events = append(events, event.Event{Stream: fmt.Sprintf("order-%d-%d", n, i), Type: "T", Data: fmt.Appendf(nil, `{"total":%d}`, i)})
		}
		s.Add(events...)
		shops = append(shops, s)
	}
	db := openStore(t, p.url(), nil)
	for round, target := range targets {
		var mirrors errgroup.Group
		for n, s := range shops {
			name := fmt.Sprint("orders", n)
			s.defineAs(name, fmt.Sprintf(`{"match":{"category":"order"},"init":{"round":%d}}`, round))
			mirrors.Go(func() error {
				own, err := Open(t.Context(), target)
				if err != nil {
					return err
				}
				defer func() { _ = own.Close() }()
				return (&Mirror{Client: s.c, Database: own, Projection: name, Logf: t.Logf}).Run(t.Context(), true)
			})
		}
		if err := mirrors.Wait(); err != nil {
			t.Fatal(err)
		}
		for n := range shops {
			got := db.lines(fmt.Sprintf(`SELECT count(*), count(*) FILTER (WHERE "key" LIKE 'order-%d-%%' AND round = %d) FROM orders%d`, n, round, n))
			if want := []string{fmt.Sprintf("%d|%d", rows, rows)}; !slices.Equal(got, want) {
				t.Errorf("table orders%d has %q rows, and of its own; want %q", n, got, want)
			}
		}
	}
}

// Open rejects a search_path behind a pooler, which would drop it and put the tables in the wrong schema.
func TestOpen_PoolerWithSearchPath(t *testing.T) {
	p := startPostgres(t)
	for _, target := range []string{startPooler(p), startPooler(p, "ignore_startup_parameters = search_path")} {
		_, err := Open(t.Context(), target+"&search_path=reports")
		if err == nil || !strings.Contains(err.Error(), "PgBouncer") || !strings.Contains(err.Error(), "SET search_path = reports") {
			t.Errorf("got %v", err)
		}
	}
	db, err := Open(t.Context(), p.url()+"&search_path=reports,%20public")
	if err != nil {
		t.Fatal(err)
	}
	_ = db.Close()
}
