package main

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"cairn/internal/launch"
	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/parallelism"
	"cairn/internal/testutil/testbin"
	"cairn/internal/testutil/testnode"
)

// nodeBinary is the cairn-node that the process tests start.
var nodeBinary string

func TestMain(m *testing.M) { os.Exit(testMain(m)) }

func testMain(m *testing.M) int {
	if err := parallelism.Set(4); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	dir, err := os.MkdirTemp("", "cairn-node-test-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(dir)
	nodeBinary = filepath.Join(dir, "cairn-node")
	if err := testbin.Node(nodeBinary); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return m.Run()
}

// small holds flags that make nodes roll segments, write local checkpoints (savepoints) and take snapshots frequently.
var small = []string{"-segment-size", "16KiB", "-savepoint-bytes", "64KiB", "-snapshot-bytes", "512KiB"}

// group is a cluster of node processes on loopback ports.
type group struct {
	t      *testing.T
	nodes  []*process
	expect int
	flags  []string
}

// newCluster configures n empty nodes without starting them. They are killed when the test ends.
func newCluster(t *testing.T, n int, flags ...string) *group {
	t.Helper()
	c := &group{t: t, expect: n, flags: flags}
	for range n {
		c.add()
	}
	return c
}

// add configures another empty node. Nodes that start afterwards have it in their -join list.
func (c *group) add() *process {
	c.t.Helper()
	n := len(c.nodes) + 1
	p := &process{
		t: c.t, name: fmt.Sprintf("node-%d", n), cluster: c, dir: filepath.Join(c.t.TempDir(), "data"),
		http: testnode.FreeAddress(c.t), raft: testnode.FreeAddress(c.t), gossip: testnode.FreeAddress(c.t),
	}
	p.last.Store(new(nodeRun))
	c.nodes = append(c.nodes, p)
	c.t.Cleanup(p.cleanup)
	return p
}

// up starts all nodes and waits until they are ready.
func (c *group) up() {
	c.t.Helper()
	for _, p := range c.nodes {
		p.start()
	}
	c.ready()
}

func (c *group) ready() {
	c.t.Helper()
	for _, p := range c.nodes {
		p.waitReady()
	}
}

// process is one node. Its directory and addresses persist across restarts.
type process struct {
	t                  *testing.T
	cluster            *group
	name, dir          string
	http, raft, gossip string
	wrap               []string // command that runs cairn-node, such as nsenter

	last atomic.Pointer[nodeRun]
}

// nodeRun is one start of a node. Before the first one it has no process and no output.
type nodeRun struct {
	*launch.Process
	output lockedBytes
}

// start starts the node with its usual flags plus more.
func (p *process) start(more ...string) {
	p.t.Helper()
	var join []string
	for _, o := range p.cluster.nodes {
		join = append(join, o.gossip)
	}
	n := launch.Node{Data: p.dir, HTTP: p.http, Raft: p.raft, Gossip: p.gossip}
	if _, err := os.Stat(filepath.Join(p.dir, "node.json")); err != nil { // an existing data directory already has an ID
		n.ID = p.name
	}
	p.exec(slices.Concat(n.Args(p.cluster.expect, join), p.cluster.flags, more)...)
}

// exec runs cairn-node with exactly these arguments.
func (p *process) exec(args ...string) {
	p.t.Helper()
	if p.running() {
		p.t.Fatalf("%s runs already", p.name)
	}
	line := slices.Concat(p.wrap, []string{nodeBinary}, args)
	cmd, r := exec.Command(line[0], line[1:]...), new(nodeRun)
	cmd.Stdout, cmd.Stderr, cmd.Env = &r.output, &r.output, plainEnvironment()
	var err error
	if r.Process, err = launch.Start(cmd); err != nil {
		p.t.Fatalf("start %s: %v", p.name, err)
	}
	p.last.Store(r)
}

func (p *process) signal(s syscall.Signal) { p.last.Load().Signal(s) }

func (p *process) running() bool { return p.last.Load().Running() }

func (p *process) pid() int { return p.last.Load().PID() }

// kill sends SIGKILL and waits for the process to exit.
func (p *process) kill() {
	p.t.Helper()
	p.signal(syscall.SIGKILL)
	p.waitExit()
}

// stop sends SIGTERM and requires exit code 0.
func (p *process) stop() {
	p.t.Helper()
	p.signal(syscall.SIGTERM)
	if code := p.waitExit(); code != 0 {
		p.t.Errorf("%s ended with exit code %d after SIGTERM", p.name, code)
	}
}

// waitExit waits for the process to exit. It returns the exit code, or -1 after a signal.
func (p *process) waitExit() int {
	p.t.Helper()
	r := p.last.Load()
	select {
	case <-r.Ended():
	case <-time.After(hang):
		p.t.Fatalf("%s has not ended within %s:\n%s", p.name, hang, tail(p.out()))
	}
	return r.Wait().ExitCode()
}

// out is what the last run printed.
func (p *process) out() string {
	return hostDiskWarning.ReplaceAllString(p.last.Load().output.String(), "")
}

// hostDiskWarning matches the early warning about free space, which depends on the host instead of on the test.
var hostDiskWarning = regexp.MustCompile(`(?m)^time=\S+ level=WARN msg="the disk is filling up".*\n`)

// waitReady waits until /readyz succeeds.
func (p *process) waitReady() {
	p.t.Helper()
	if err := p.last.Load().AwaitReady(p.t.Context(), eventually.Limit, p.http); err != nil {
		p.t.Fatalf("%s: %v\n%s", p.name, err, tail(p.out()))
	}
}

func (p *process) cleanup() {
	launch.Stop(os.Kill, hang, p.last.Load().Process)
	if p.t.Failed() {
		p.t.Logf("the end of the log of %s:\n%s", p.name, tail(p.out()))
	}
}

// hang is the timeout after which an operation counts as hung, even on a slow machine.
const hang = time.Minute

// within returns a context that times out after hang.
func within(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), hang)
	t.Cleanup(cancel)
	return ctx
}

// sleep waits for d, and returns false if ctx is done first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

// plainEnvironment returns the environment with only those settings of a node that every test needs.
func plainEnvironment() []string { return testnode.Environment() }

// tail is the end of a log, for a failure message.
func tail(log string) string {
	lines := strings.Split(strings.TrimSpace(log), "\n")
	return "    " + strings.Join(lines[max(0, len(lines)-15):], "\n    ")
}

// lockedBytes collects what a process prints while others read it.
type lockedBytes struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *lockedBytes) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *lockedBytes) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

// waitLine waits until the node has printed a text.
func (p *process) waitLine(text string) {
	p.t.Helper()
	eventually.TrueOr(p.t, func() bool { return strings.Contains(p.out(), text) },
		func() string { return fmt.Sprintf("%s does not say %q:\n%s", p.name, text, tail(p.out())) })
}

// copyData copies a stopped node's data directory, except for the 128 MiB of files that only reserve disk space, which a node
// creates again.
func copyData(to, from string) error { return os.CopyFS(to, withoutBallast{os.DirFS(from)}) }

type withoutBallast struct{ fs.FS }

func (w withoutBallast) ReadDir(name string) ([]fs.DirEntry, error) {
	if name == "ballast" {
		return nil, nil
	}
	return fs.ReadDir(w.FS, name)
}

// writeFile makes a file with a text and returns its name.
func writeFile(t *testing.T, text string) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "file")
	must(t, os.WriteFile(name, []byte(text), 0o600))
	return name
}
