//go:build unix

package main

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"cairn/event"
	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
)

// startPostgres starts a Postgres behind a private socket, and returns a function that runs SQL with psql.
func startPostgres(t *testing.T) func(sql string) string {
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/postgres")
	if len(found) == 0 {
		t.Skip("Postgres is not installed: apt-get install postgresql")
	}
	dir, err := os.MkdirTemp("/tmp", "pg") // the path of a socket must be short
	var owner syscall.SysProcAttr
	if err == nil && os.Getuid() == 0 { // Postgres does not run as root
		const nobody = 65534
		owner.Credential, err = &syscall.Credential{Uid: nobody, Gid: nobody}, os.Chown(dir, nobody, nobody)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	command := func(program string, args ...string) *exec.Cmd {
		cmd := exec.Command(filepath.Join(filepath.Dir(found[0]), program), args...)
		cmd.Dir, cmd.SysProcAttr, cmd.Env = dir, &owner, []string{"PGDATA=data", "PGHOST=" + dir, "PGUSER=postgres", "PGTZ=Asia/Kolkata"}
		return cmd
	}
	if out, err := command("initdb", "-U", "postgres", "-A", "trust", "-E", "UTF8", "--locale=C", "--no-sync").CombinedOutput(); err != nil {
		t.Fatalf("initdb: %v\n%s", err, out)
	}
	server := command("postgres", "-k", dir, "-c", "listen_addresses=", "-c", "fsync=off")
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = server.Process.Signal(syscall.SIGQUIT), server.Wait() })
	eventually.True(t, "Postgres to start", func() bool { return command("pg_isready").Run() == nil })
	return func(sql string) string {
		out, err := command("psql", "-XAt", "-v", "FETCH_COUNT=2", "-c", sql).CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", sql, err, out)
		}
		return string(out)
	}
}

func TestImport_Postgres(t *testing.T) {
	t.Parallel()
	psql, f := startPostgres(t), newTestNode(t)
	checkRandomCopy(t, f, psql)
	const id = "00000000-0000-4000-8000-00000000000"
	for store, test := range map[string]struct{ setup, want string }{
		"message-db": {`create schema message_store;
create table message_store.messages (id uuid, stream_name text, type text, position int8, global_position int8, data jsonb, metadata jsonb, time timestamp);
insert into message_store.messages values
('ID3', 'cart:command-1', 'C', 0, 7, null, null, '2024-01-02 10:00:01'),
('ID1', 'cart-1', 'A', 0, 1, '{"a":"x\n\\y","n":12345678901234567890.10}', '{"original_time":1}', '2024-01-02 10:00:00.005'),
('ID2', 'cart-1', 'B', 1, 2, '[1, 2]', 'null', '2024-01-02 10:00:00.002')`,
			`{"stream":"cart-1","id":"ID1","type":"A","time":"2024-01-02T10:00:00.005Z","data":{"a":"x\n\\y","n":12345678901234567890.10},"meta":{"original_time":1,"_original_time":"2024-01-02T10:00:00.005000000Z"}}
{"stream":"cart-1","id":"ID2","type":"B","time":"2024-01-02T10:00:00.005Z","data":[1,2],"meta":{"original_time":"2024-01-02T10:00:00.002000000Z"}}
{"stream":"cart:command-1","id":"ID3","type":"C","time":"2024-01-02T10:00:01Z","data":null,"meta":{"original_time":"2024-01-02T10:00:01.000000000Z"}}`},
		"marten": {`create table mt_events (seq_id int8, id uuid, stream_id varchar, version int8, data jsonb, type varchar, timestamp timestamptz,
tenant_id varchar, mt_dotnet_type varchar, correlation_id varchar, headers jsonb, is_archived bool);
insert into mt_events values
(3, 'ID3', 'cart-1', 1, '{}', 'opened', '2024-01-02 10:00:01Z', 'acme', null, null, null, true),
(1, 'ID1', 'cart-1', 1, '{"A":1}', 'opened', '2024-01-02 10:00:00Z', '*DEFAULT*', 'Shop.Opened, Shop', 'c', '{"h":2}', false),
(2, 'ID2', 'mt_tombstone', 2, '{}', 'tombstone', '2024-01-02 10:00:05Z', '*DEFAULT*', null, null, null, false)`,
			`{"stream":"cart-1","id":"ID1","type":"opened","time":"2024-01-02T10:00:00Z","correlation_id":"c","data":{"A":1},"meta":{"h":2,"mt_dotnet_type":"Shop.Opened, Shop","original_time":"2024-01-02T10:00:00.000000000Z"}}
{"stream":"cart-1@acme","id":"ID3","type":"opened","time":"2024-01-02T10:00:01Z","data":{},"meta":{"is_archived":"true","original_time":"2024-01-02T10:00:01.000000000Z"}}`},
	} {
		psql(strings.ReplaceAll(test.setup, "ID", id))
		want, copyTo := strings.ReplaceAll(test.want, "ID", id), "copy (select *"+documentedSource(t, store)+") to stdout"
		csv := psql(copyTo + " csv header")
		columns, _, _ := strings.Cut(csv, "\n")
		checkMigration(t, psql("select row_to_json(e)"+documentedSource(t, store)), want, "--from", store)
		checkMigration(t, csv, want, "--from", store)
		checkMigration(t, psql(copyTo), want, "--from", store, "--format", "postgres", "--columns", columns)
	}
	checkRandomTables(t, psql)
}

// checkRandomCopy compares imported COPY output with the JSON that Postgres writes for the same rows.
func checkRandomCopy(t *testing.T, f *testNode, psql func(string) string) {
	r := rand.New(rand.NewPCG(sample.Seed(t), 0))
	pieces := []string{`\`, `\N`, `\.`, "n", "0", "\n", "\r", "\t", "\b\f\v\x01", " ", `"`, "|", "'=", `="1"`, "Total", "a", "b", "ü😀", "{", "#", "```"}
	value := func() (text string) {
		if r.IntN(5) == 0 {
			return "null"
		}
		for range r.IntN(4) {
			text += pieces[r.IntN(len(pieces))]
		}
		return "$$" + text + "$$"
	}
	rows := "('a', 'b'), (null, null), ('', ''), ('###', '4.5E+12')"
	for range 500 {
		rows += fmt.Sprintf(", (%s, %s)", value(), value())
	}
	psql("create table r (a text, b text); insert into r values " + rows)
	want := strings.Split(strings.TrimSpace(psql("select jsonb_strip_nulls(to_jsonb(r)) from r")), "\n")
	for _, separator := range []string{"\t", "|"} {
		got := applicationEvents(t, f.ok(t, psql("copy r to stdout delimiter '"+separator+"'"),
			"import", "--print", "--type", "T", "--stream", "s", "--format", "postgres", "--columns", "a,b", "--separator", separator))
		if len(got) != len(want) {
			t.Fatalf("got %d rows, want %d", len(got), len(want))
		}
		for i, e := range got {
			if !event.SameContent(&event.Event{Data: e.Data}, &event.Event{Data: []byte(want[i])}) {
				t.Fatalf("row %d: got %s, want %s", i, e.Data, want[i])
			}
		}
	}
}
