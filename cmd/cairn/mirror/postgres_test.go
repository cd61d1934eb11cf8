package mirror

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"

	"cairn/internal/testutil/eventually"
)

// postgresServer is a Postgres that the tests started, behind a socket in its directory.
type postgresServer struct {
	t        testing.TB
	programs string // directory of its programs
	dir      string
	running  *exec.Cmd
	output   bytes.Buffer
}

// sharedPostgres serves one test after the other, because creating its files takes longer than most tests. It is nil
// until a test needs it, and TestMain removes it.
var sharedPostgres *postgresServer

// startPostgres starts a Postgres with an empty database, and stops it when the test ends. Tests that call it must
// not be parallel.
func startPostgres(t testing.TB) *postgresServer {
	t.Helper()
	if sharedPostgres == nil {
		sharedPostgres = initPostgres(t)
	}
	p := sharedPostgres
	p.t = t
	p.output.Reset()
	t.Cleanup(p.crash)
	p.start()
	db, err := Open(t.Context(), p.url())
	if err == nil {
		db.SetMaxIdleConns(1) // all statements use one session
		err = errors.Join(execute(t.Context(), db,
			"SET default_transaction_read_only = off",
			"ALTER DATABASE postgres RESET ALL", "DROP SCHEMA public CASCADE", "CREATE SCHEMA public"), db.Close())
	}
	if err != nil {
		t.Fatalf("empty the database: %v", err)
	}
	return p
}

// initPostgres creates the files of a Postgres.
func initPostgres(t testing.TB) *postgresServer {
	t.Helper()
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/postgres")
	if path, err := exec.LookPath("postgres"); len(found) == 0 && err == nil {
		found = []string{path}
	}
	if len(found) == 0 {
		t.Skip("Postgres is not installed: apt-get install postgresql")
	}
	p := &postgresServer{t: t, programs: filepath.Dir(found[len(found)-1])}
	p.dir = p.makeDir()
	if out, err := p.command("initdb", "-D", p.dir+"/data", "-U", "shop", "-A", "trust", "-E", "UTF8", "--locale=C", "--no-sync").CombinedOutput(); err != nil {
		t.Fatalf("initdb: %v\n%s", errors.Join(err, os.RemoveAll(p.dir)), out)
	}
	return p
}

// makeDir makes a directory that belongs to Postgres.
func (p *postgresServer) makeDir() string {
	p.t.Helper()
	dir, err := os.MkdirTemp("/tmp", "pg") // the path of a socket must be short
	if err != nil {
		p.t.Fatal(err)
	}
	if id, _ := p.owner(); id != nil {
		if err := os.Chown(dir, int(id.Uid), int(id.Gid)); err != nil {
			p.t.Fatal(err)
		}
	}
	return dir
}

// owner returns the user to run Postgres as, because it refuses to run as root. Nil means the current user.
func (p *postgresServer) owner() (*syscall.Credential, error) {
	if os.Getuid() != 0 {
		return nil, nil
	}
	for _, name := range []string{"postgres", "nobody"} {
		if u, err := user.Lookup(name); err == nil {
			uid, _ := strconv.Atoi(u.Uid)
			gid, _ := strconv.Atoi(u.Gid)
			return &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}, nil
		}
	}
	return nil, fmt.Errorf("there is no user for Postgres")
}

func (p *postgresServer) command(program string, args ...string) *exec.Cmd {
	p.t.Helper()
	cmd := exec.Command(filepath.Join(p.programs, program), args...)
	cmd.Dir = p.dir
	id, err := p.owner()
	if err != nil {
		p.t.Fatal(err)
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: id}
	return cmd
}

func (p *postgresServer) start() {
	p.t.Helper()
	p.running = p.command("postgres", "-D", p.dir+"/data", "-k", p.dir, "-c", "listen_addresses=", "-c", "fsync=off")
	p.running.Stdout, p.running.Stderr = &p.output, &p.output
	if err := p.running.Start(); err != nil {
		p.t.Fatal(err)
	}
	var err error
	eventually.TrueOr(p.t, func() bool {
		var db *Database
		if db, err = Open(p.t.Context(), p.url()); err == nil {
			err = db.Close()
		}
		return err == nil
	}, func() string { return fmt.Sprintf("Postgres does not start: %v\n%s", err, &p.output) })
}

// crash stops Postgres immediately, without a checkpoint.
func (p *postgresServer) crash() {
	if p.running != nil {
		_ = p.running.Process.Signal(syscall.SIGQUIT)
		_ = p.running.Wait()
		p.running = nil
	}
}

func (p *postgresServer) url() string {
	return "postgres://shop@/postgres?host=" + p.dir
}
