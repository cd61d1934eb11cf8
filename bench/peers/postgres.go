package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"

	"github.com/jackc/pgx/v5"

	"cairn/bench/local"
	"cairn/bench/turn"
)

const postgresName = "Postgres"

// The table has what an event of Cairn has. Its data are json, which is checked as in Cairn and then kept as text: jsonb would be
// slower to write and to read. The indexes are made after the filling, which is quicker and leaves them as small as they can be.
const (
	createTable = `CREATE TABLE events (
		position bigint GENERATED ALWAYS AS IDENTITY,
		stream   text COLLATE "C" NOT NULL,
		version  bigint NOT NULL,
		id       uuid NOT NULL DEFAULT gen_random_uuid(),
		type     text NOT NULL,
		time     timestamptz NOT NULL DEFAULT now(),
		data     json NOT NULL);
		CREATE SEQUENCE versions`
	createIndexes = `ALTER TABLE events ADD PRIMARY KEY (position), ADD UNIQUE (stream, version)`
)

// postgres is a primary with two standbys. A commit waits for the disk of one of them, as one of Cairn waits for a majority.
type postgres struct {
	*agedCluster
	settings *settings
	programs string              // their directory
	user     *syscall.Credential // nil = that of this program
	password string
	tables   int // MiB of buffers that the events need
}

// postgresPrograms returns the directory of Debian's Postgres, or else of the one in PATH.
func postgresPrograms() (string, error) {
	if found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/postgres"); len(found) > 0 { // the pattern is valid
		return filepath.Dir(found[len(found)-1]), nil
	}
	path, err := exec.LookPath("postgres")
	if err != nil {
		return "", errors.New("it is not installed: apt-get install postgresql")
	}
	return filepath.Dir(path), nil
}

// postgresUser returns as whom Postgres runs, because it refuses to run as root.
func postgresUser() (*syscall.Credential, error) {
	if os.Getuid() != 0 {
		return nil, nil
	}
	u, err := user.Lookup("postgres")
	if err != nil {
		if u, err = user.Lookup("nobody"); err != nil {
			return nil, err
		}
	}
	uid, err := strconv.ParseUint(u.Uid, 10, 32)
	gid, err2 := strconv.ParseUint(u.Gid, 10, 32)
	return &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}, errors.Join(err, err2)
}

func newPostgres(s *settings, c *agedCluster, tables int) *postgres {
	return &postgres{agedCluster: c, settings: s, password: rand.Text(), tables: tables}
}

// startPrimary creates and starts the first server, and returns a connection to it.
func (p *postgres) startPrimary(ctx context.Context, tls bool) (_ *pgx.Conn, err error) {
	if p.programs, err = postgresPrograms(); err != nil {
		return nil, err
	}
	if p.user, err = postgresUser(); err != nil {
		return nil, err
	}
	if err := p.initialize(ctx); err != nil {
		return nil, err
	}
	if err := p.startServer(p.nodes[0]); err != nil {
		return nil, err
	}
	var conn *pgx.Conn
	err = local.Await(ctx, startLimit, p.nodes[:1], func(ctx context.Context) (err error) {
		conn, err = pgx.Connect(ctx, p.url(tls, false))
		return err
	})
	return conn, err
}

func startPostgres(ctx context.Context, s *settings, c *agedCluster) error {
	p := newPostgres(s, c, s.streams*cartEvents*500>>20)
	c.server = p
	c.orders.store = p
	conn, err := p.startPrimary(ctx, s.https)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	if err := p.fill(ctx, conn); err != nil {
		return err
	}
	return p.startStandbys(ctx, conn)
}

// url returns how to reach the primary, from its own zone or from another one.
func (p *postgres) url(tls, distant bool) string {
	address := p.nodes[0].Client
	if distant {
		address = p.distant[address]
	}
	mode := "disable"
	if tls {
		mode = "verify-full&sslrootcert=" + url.QueryEscape(p.tls.file)
	}
	return fmt.Sprintf("postgres://bench:%s@%s/postgres?sslmode=%s", p.password, address, mode)
}

// own gives a file to the user of Postgres alone.
func (p *postgres) own(path string, mode os.FileMode) error {
	err := os.Chmod(path, mode)
	if err == nil && p.user != nil {
		err = os.Chown(path, int(p.user.Uid), int(p.user.Gid))
	}
	return err
}

func (p *postgres) write(path string, content []byte) error {
	if err := os.WriteFile(path, content, 0o600); err != nil {
		return err
	}
	return p.own(path, 0o600)
}

// environment keeps Postgres from the settings and certificates of the person who runs the benchmark.
func (p *postgres) environment() []string { return []string{"HOME=" + p.settings.data} }

// run runs a program of Postgres to its end.
func (p *postgres) run(ctx context.Context, program string, arguments ...string) error {
	cmd := exec.CommandContext(ctx, filepath.Join(p.programs, program), arguments...)
	cmd.Dir = p.settings.data
	cmd.Env = p.environment()
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: p.user}
	out, err := cmd.CombinedOutput()
	if errors.Is(err, os.ErrPermission) {
		return fmt.Errorf("%s does not run as root, so other users must be able to reach -data: %w", program, err)
	}
	if err != nil {
		return fmt.Errorf("%s: %w: %s", program, err, out)
	}
	return nil
}

// initialize makes the data directory of the primary.
func (p *postgres) initialize(ctx context.Context) error {
	for _, n := range p.nodes {
		n.User, n.Env = p.user, p.environment()
		if err := p.own(n.Dir, 0o700); err != nil {
			return err
		}
	}
	dir := p.nodes[0].Dir
	password := dir + ".password"
	if err := p.write(password, []byte(p.password)); err != nil {
		return err
	}
	if err := p.run(ctx, "initdb", "-D", dir, "-U", "bench", "-A", "scram-sha-256", "--pwfile", password, "-E", "UTF8", "--locale=C", "--no-sync"); err != nil {
		return err
	}
	return p.write(filepath.Join(dir, "server.pem"), p.tls.withKey)
}

// startServer starts Postgres with buffers that hold all events, unless -cache limits them. No checkpoint falls into the measurement.
func (p *postgres) startServer(n *local.Node) error {
	host, port, err := net.SplitHostPort(n.Client)
	if err != nil {
		return err
	}
	buffers := cmp.Or(p.settings.cache, 128+p.tables)
	return n.Start(filepath.Join(p.programs, "postgres"), "-D", n.Dir, "-h", host, "-p", port, "-k", "",
		fmt.Sprintf("--shared_buffers=%dMB", buffers), "--max_wal_size=16GB", "--checkpoint_timeout=1d", "--random_page_cost=1.1",
		"--wal_retrieve_retry_interval=100ms", "--ssl=on", "--ssl_cert_file=server.pem", "--ssl_key_file=server.pem")
}

// fill makes the table, with the aged streams.
func (p *postgres) fill(ctx context.Context, conn *pgx.Conn) error {
	if _, err := conn.Exec(ctx, createTable); err != nil {
		return err
	}
	carts := newCarts()
	for version := 1; version <= cartEvents; version++ {
		var rows [][]any
		for batch := range carts.pass(p.settings.agedStreams(), version) {
			for _, e := range batch {
				rows = append(rows, []any{e.stream, e.version, cartType, e.data})
			}
		}
		if _, err := conn.CopyFrom(ctx, pgx.Identifier{"events"}, []string{"stream", "version", "type", "data"}, pgx.CopyFromRows(rows)); err != nil {
			return err
		}
	}
	for _, statement := range []string{createIndexes, `VACUUM (FREEZE, ANALYZE) events`} {
		if _, err := conn.Exec(ctx, statement); err != nil {
			return err
		}
	}
	return conn.QueryRow(ctx, `SELECT split_part(current_setting('server_version'), ' ', 1), pg_table_size('events')`).Scan(&p.version, &p.eventBytes)
}

// startStandbys copies the primary, and returns when commits wait for either copy.
func (p *postgres) startStandbys(ctx context.Context, conn *pgx.Conn) error {
	for _, n := range p.nodes[1:] {
		if err := p.run(ctx, "pg_basebackup", "-d", p.url(p.settings.secret, true), "-D", n.Dir, "--write-recovery-conf", "--checkpoint=fast", "--no-manifest"); err != nil {
			return err
		}
		if err := p.startServer(n); err != nil {
			return err
		}
	}
	for _, statement := range []string{`ALTER SYSTEM SET synchronous_standby_names = 'ANY 1 (*)'`, `SELECT pg_reload_conf()`} {
		if _, err := conn.Exec(ctx, statement); err != nil {
			return err
		}
	}
	return p.ready(ctx)
}

func (p *postgres) ready(ctx context.Context) error {
	return local.Await(ctx, startLimit, p.nodes, func(ctx context.Context) error {
		conn, err := pgx.Connect(ctx, p.url(p.settings.https, false))
		if err != nil {
			return err
		}
		defer conn.Close(ctx)
		var standbys int
		err = conn.QueryRow(ctx, `SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming' AND sync_state = 'quorum'`).Scan(&standbys)
		if err == nil && standbys != len(p.nodes)-1 {
			err = fmt.Errorf("%d standbys are synchronous", standbys)
		}
		return err
	})
}

// direct always names the primary. A standby can't decide, and its loads may lack the newest events.
func (p *postgres) direct(_ context.Context, j *job, o *order) ([]*local.Node, error) {
	o.Postgres = p.url(p.settings.https, j.elsewhere)
	// More connections only make the server switch between its processes, unless they mostly wait for a standby.
	o.Pool = 32
	onlyReads := j.work == turn.Row || j.work == turn.Page
	if p.settings.roundTrip+p.settings.fsync > 0 && !onlyReads {
		o.Pool = 64
	}
	return p.nodes, nil
}

func (p *postgres) can(j *job) bool { return !j.onlyCairn() }

// stop has each server end its other processes and free its shared memory, without a checkpoint.
func (p *postgres) stop() { local.End(syscall.SIGQUIT, p.nodes...) }
