package main

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"cairn/internal/testutil/eventually"
)

func lastLine(log string) string {
	lines := strings.Split(strings.TrimSpace(log), "\n")
	return lines[len(lines)-1]
}

// Each startup failure has the right exit code and a one-line message with the cause and the remedy.
func TestProcess_StartMessages(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name string
		// break_ is called with the data of a node that ran and was stopped; it
		// returns further flags.
		break_ func(t *testing.T, p *process) []string
		code   int
		want   []string // regular expressions that the line must match
	}{
		{"wrong flag", func(*testing.T, *process) []string { return []string{"-dta", "x"} }, 10,
			[]string{`no flag -dta \(did you mean -data\?\)`, `-help`}},
		{"wrong value", func(*testing.T, *process) []string { return []string{"-expect", "0"} }, 10,
			[]string{`-expect: 0 is not between 1 and`}},
		{"HTTP port taken", func(t *testing.T, p *process) []string { take(t, p.http); return nil }, 1,
			[]string{`-http`, `%http%`, `taken|in use`}},
		{"Raft port taken", func(t *testing.T, p *process) []string { take(t, p.raft); return nil }, 1,
			[]string{`-raft`, `%raft%`, `taken|in use`}},
		{"gossip port taken", func(t *testing.T, p *process) []string { take(t, p.gossip); return nil }, 1,
			[]string{`-gossip`, `%gossip%`, `taken|in use`}},
		{"data is a file", func(t *testing.T, p *process) []string {
			replaceFile(t, p.dir, []byte("x"))
			return nil
		}, 10, []string{`%data%`, `directory`}},
		{"data in use", func(t *testing.T, p *process) []string {
			other := p.cluster.add()
			other.name, other.dir = p.name, p.dir
			other.start("-join", "")
			other.waitReady()
			return nil
		}, 1, []string{`%data%`, `in use|another`}},
		{"format from the future", func(t *testing.T, p *process) []string {
			editNode(t, p, "format", 99)
			return nil
		}, 10, []string{`%data%`, `format 99`, `newer`}},
		{"version from the future", func(t *testing.T, p *process) []string {
			editNode(t, p, "min_version", 99)
			return nil
		}, 10, []string{`version 99`, `newer`}},
		{"broken node.json", func(t *testing.T, p *process) []string {
			replaceFile(t, filepath.Join(p.dir, "node.json"), []byte("{"))
			replaceFile(t, filepath.Join(p.dir, "raft", "node.json.copy"), []byte("{"))
			return nil
		}, 10, []string{`node\.json`}},
		{"part missing", func(t *testing.T, p *process) []string {
			must(t, os.RemoveAll(filepath.Join(p.dir, "raft", "wal")))
			return nil
		}, 10, []string{`raft/wal`, `missing`}},
		{"term and vote missing", func(t *testing.T, p *process) []string {
			must(t, os.Remove(filepath.Join(p.dir, "raft", "stable.db")))
			return nil
		}, 10, []string{`stable\.db`, `missing`}},
		{"damaged log", func(t *testing.T, p *process) []string {
			names := segments(t, p.logDir())
			flip(t, filepath.Join(p.logDir(), names[len(names)-1]), 200)
			flip(t, filepath.Join(p.logDir(), names[len(names)-1]), 201) // the node would correct a single flipped bit by itself
			return nil
		}, 10, []string{`damaged`, `\.seg`, `offset`}},
		{"log missing", func(t *testing.T, p *process) []string {
			for _, name := range segments(t, p.logDir()) {
				must(t, os.Remove(filepath.Join(p.logDir(), name)))
			}
			return nil
		}, 10, []string{`log`, `position`}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, 1)
			p := c.nodes[0]
			p.start()
			p.waitReady()
			appendUntil(t, c.nodes, "a-1", "one")
			p.stop()
			p.start(tt.break_(t, p)...)
			code := p.waitExit()
			out := strings.TrimSpace(p.out())
			t.Logf("exit code %d: %s", code, out)
			if code != tt.code {
				t.Errorf("exit code %d, want %d", code, tt.code)
			}
			if strings.Count(out, "\n") != 0 || !strings.HasPrefix(out, "cairn-node: ") {
				t.Errorf("not one line that begins with \"cairn-node: \":\n%s", out)
			}
			place := strings.NewReplacer("%http%", regexp.QuoteMeta(p.http), "%raft%", regexp.QuoteMeta(p.raft),
				"%gossip%", regexp.QuoteMeta(p.gossip), "%data%", regexp.QuoteMeta(p.dir))
			for _, want := range tt.want {
				if !regexp.MustCompile(place.Replace(want)).MatchString(out) {
					t.Errorf("it does not say %s", want)
				}
			}
		})
	}
}

// Two clusters that are joined to each other stay separate. Each logs one warning and keeps working.
func TestProcess_TwoClustersMeet(t *testing.T) {
	t.Parallel()
	ours, theirs := newCluster(t, 1), newCluster(t, 1)
	ours.up()
	theirs.nodes[0].name = "stranger"
	theirs.up()
	appendUntil(t, ours.nodes, "a-1", "one")
	stranger := theirs.nodes[0]
	stranger.stop()
	stranger.start("-join", ours.nodes[0].gossip)
	stranger.waitReady()
	both := []*process{ours.nodes[0], stranger}
	for _, p := range both {
		p.waitLine("the gossip connects two clusters")
	}
	for i, p := range both {
		appendUntil(t, both[i:i+1], "a-2", "after")
		if s, err := p.status(); err != nil || len(s.Members) != 1 {
			t.Errorf("the cluster of %s is %+v, %v", p.name, s, err)
		}
		if n := strings.Count(p.out(), "the gossip connects two clusters"); n != 1 {
			t.Errorf("%s says so %d times", p.name, n)
		}
	}
}

func TestProcess_VersionAndHelp(t *testing.T) {
	t.Parallel()
	p := newCluster(t, 1).nodes[0]
	p.exec("-version")
	if code := p.waitExit(); code != 0 || !strings.HasPrefix(p.out(), "cairn-node v0.0.0-test (go") {
		t.Errorf("-version: exit code %d, %q", code, p.out())
	}
	p.exec("-help")
	if code := p.waitExit(); code != 0 || !strings.Contains(p.out(), "Examples:") {
		t.Errorf("-help: exit code %d, %q", code, p.out())
	}
}

// SIGINT and SIGTERM both shut the node down cleanly, and events survive a restart.
func TestProcess_StopsCleanly(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	p := c.nodes[0]
	c.up()
	appendUntil(t, c.nodes, "a-1", "one")
	p.stop()
	p.start()
	p.waitReady()
	if a := p.mustGet("/v1/streams/a-1/events/1"); !bytes.Contains(a.body, []byte(`"id":"one"`)) {
		t.Errorf("after a restart: %s", a)
	}
	p.signal(syscall.SIGINT)
	if code := p.waitExit(); code != 0 {
		t.Errorf("exit code %d after SIGINT", code)
	}
	if out := p.out(); !strings.Contains(out, "msg=stopped") || strings.Contains(out, "could not register a metric") {
		t.Errorf("its log:\n%s", tail(out))
	}
}

// While draining, the node fails /readyz but still serves requests, so a load balancer can react before the port closes.
func TestProcess_Drains(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	p := c.nodes[0]
	p.start("-drain", "5s")
	c.ready()
	begun := time.Now()
	p.signal(syscall.SIGTERM)
	eventually.True(t, "/readyz does not turn red while the node serves", func() bool { a, err := p.get("/readyz"); return err == nil && a.status == 503 })
	appendUntil(t, c.nodes, "a-1", "one")
	if code := p.waitExit(); code != 0 || time.Since(begun) < 5*time.Second {
		t.Errorf("exit code %d after %s", code, time.Since(begun))
	}
}

// A second signal aborts a graceful shutdown, which here is waiting for an incomplete request body.
func TestProcess_SecondSignal(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	p := c.nodes[0]
	c.up()
	conn, err := net.Dial("tcp", p.http)
	must(t, err)
	defer conn.Close()
	_, err = fmt.Fprintf(conn, "POST /v1/streams/a/events HTTP/1.1\r\nHost: %s\r\nContent-Type: application/json\r\nContent-Length: 99\r\n\r\n{", p.http)
	must(t, err)
	eventually.True(t, "the request does not arrive", func() bool { return p.metrics()["cairn_http_requests_in_flight"] > 1 })
	p.signal(syscall.SIGTERM)
	eventually.True(t, "it does not stop", func() bool { return strings.Contains(p.out(), "msg=stopping") })
	p.signal(syscall.SIGTERM)
	if code := p.waitExit(); code != 1 || !strings.Contains(p.out(), "ended by a second signal") {
		t.Errorf("exit code %d after a second SIGTERM:\n%s", code, tail(p.out()))
	}
}

// Neither SIGHUP nor a closed log pipe stops a node.
func TestProcess_HangUp(t *testing.T) {
	t.Parallel()
	p := newCluster(t, 1).nodes[0]
	log, stderr, err := os.Pipe()
	must(t, err)
	cmd := exec.CommandContext(t.Context(), nodeBinary, "-data", p.dir, "-http", p.http, "-raft", p.raft, "-gossip", p.gossip)
	cmd.Stderr, cmd.Env = stderr, plainEnvironment()
	must(t, cmd.Start())
	must(t, stderr.Close())
	_, err = log.Read(make([]byte, 1))
	must(t, err)
	must(t, log.Close())
	answers := func() bool { a, err := p.get("/readyz"); return err == nil && a.status == 200 }
	eventually.True(t, "it is not ready", answers)
	must(t, cmd.Process.Signal(syscall.SIGHUP))
	appendUntil(t, []*process{p}, "a-1", "one")
	must(t, cmd.Process.Signal(syscall.SIGTERM))
	if err := cmd.Wait(); err != nil {
		t.Errorf("after SIGHUP, without a log, SIGTERM ends it with %v", err)
	}
}

// A node whose log output is a full pipe wins an election, accepts appends and stops.
func TestProcess_BlockedLogOutput(t *testing.T) {
	t.Parallel()
	p := newCluster(t, 1).nodes[0]
	log, stderr, err := os.Pipe()
	must(t, err)
	defer log.Close()
	defer stderr.Close()
	for written := 0; written == 0; { // the write ends at the deadline, once the pipe is full
		must(t, stderr.SetWriteDeadline(time.Now().Add(100*time.Millisecond)))
		written, _ = stderr.Write(make([]byte, 4<<20))
	}
	cmd := exec.CommandContext(t.Context(), nodeBinary, "-data", p.dir, "-http", p.http, "-raft", p.raft, "-gossip", p.gossip)
	cmd.Stderr, cmd.Env = stderr, plainEnvironment()
	must(t, cmd.Start())
	appendUntil(t, []*process{p}, "a-1", "one")
	must(t, cmd.Process.Signal(syscall.SIGINT))
	must(t, cmd.Wait())
}

// After all nodes are killed, one restarted node serves local reads. It becomes ready when the others return.
func TestProcess_LocalReadsWithoutQuorum(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	c.up()
	for _, id := range []string{"one", "two"} { // two events, because the last applied entry is not replayed without a leader
		appendUntil(t, c.nodes, "a-1", id)
	}
	p := c.leader()
	for _, p := range c.nodes {
		p.kill()
	}
	p.start()
	var a answer
	eventually.TrueOr(t, func() bool {
		a, _ = p.get("/v1/streams/a-1/events/1?consistency=local")
		return a.status == 200 && bytes.Contains(a.body, []byte(`"id":"one"`))
	}, func() string { return a.String() })
	for path, want := range map[string]string{"/readyz": "no-leader", "/v1/streams/a-1/events/1?timeout=100ms": "timeout"} {
		if a, err := p.get(path); err != nil || a.status != 503 || a.problem() != want {
			t.Errorf("GET %s: %s, %v; want %s", path, a, err, want)
		}
	}
	for _, other := range c.nodes {
		if other != p {
			other.start()
		}
	}
	c.ready()
}

// take listens on an address until the test ends.
func take(t *testing.T, address string) {
	t.Helper()
	l, err := net.Listen("tcp", address)
	must(t, err)
	t.Cleanup(func() { _ = l.Close() })
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func replaceFile(t *testing.T, name string, b []byte) {
	t.Helper()
	must(t, os.RemoveAll(name))
	must(t, os.WriteFile(name, b, 0o600))
}

// editNode sets a numeric field in node.json and updates the checksum.
func editNode(t *testing.T, p *process, member string, value int) {
	t.Helper()
	name := filepath.Join(p.dir, "node.json")
	b, err := os.ReadFile(name)
	must(t, err)
	number := regexp.MustCompile(fmt.Sprintf(`%q: [0-9]+`, member))
	if !number.Match(b) {
		t.Fatalf("node.json has no %s: %s", member, b)
	}
	b = number.ReplaceAll(b, fmt.Appendf(nil, "%q: %d", member, value))
	b = b[:bytes.LastIndex(b, []byte(`"sum"`))]
	b = fmt.Appendf(b, "\"sum\": \"crc32c %08x\"\n}\n", crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)))
	replaceFile(t, name, b)
}

// flip changes one bit of a file.
func flip(t *testing.T, name string, offset int64) {
	t.Helper()
	b, err := os.ReadFile(name)
	must(t, err)
	if int64(len(b)) <= offset {
		t.Fatal(fmt.Errorf("%s has only %d bytes", name, len(b)))
	}
	b[offset] ^= 1
	must(t, os.WriteFile(name, b, 0o600))
}
