package nodetest

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/cluster"
	"cairn/cluster/clustertest"
	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/parallelism"
	"cairn/internal/testutil/testnode"
	"cairn/server/node"
	"cairn/snapshot/datadir"
)

// Node is a test node together with the state that survives its restarts. The embedded node is nil while it is stopped.
type Node struct {
	*node.Node
	T       *testing.T
	Options node.Options // options for the next start
	Log     *Messages
	Gossip  string // gossip address that other nodes use to join
	url     string
	tasks   *taskWatcher
}

// Start starts a node that stops when the test ends. The node has small segments and keeps almost no Raft entries after
// a snapshot. change, if not nil, adjusts the options. join is empty for the first node of a cluster.
func Start(t *testing.T, id string, change func(*node.Options), join ...string) *Node {
	t.Helper()
	w := &Node{T: t, Log: NewMessages(t, id), Gossip: testnode.FreeAddress(t)}
	w.Options = node.Options{
		Dir: filepath.Join(t.TempDir(), "data"), ID: id, Version: "test", Logger: slog.New(w.Log), Stores: newMemStores(),
		SavepointBytes: 32 << 10, CacheBytes: 1 << 20, StreamCache: 1 << 20,
		Cluster: cluster.Config{
			Members: cluster.Members{
				Raft:   cluster.Endpoint{Bind: testnode.FreeAddress(t)},
				Gossip: cluster.Endpoint{Bind: w.Gossip},
				Join:   join,
			},
			SegmentSize:      16 << 10,
			TrailingBytes:    1,
			CatchUpBytes:     1,
			HeartbeatTimeout: testnode.HeartbeatTimeout,
		},
		OnFatal: func(err error) { t.Errorf("%s met a fatal error: %v", id, err) },
	}
	if len(join) == 0 {
		w.Options.Cluster.Expect = 1
	}
	if change != nil {
		change(&w.Options)
	}
	w.Start()
	t.Cleanup(w.Stop)
	return w
}

// Start starts the node again after Stop. It gets another port for clients.
func (w *Node) Start() {
	w.T.Helper()
	if err := w.TryStart(); err != nil {
		w.T.Fatal(err)
	}
}

// TryStart is like Start, but returns the error.
func (w *Node) TryStart() (err error) {
	o := w.Options
	w.Options.Listener = nil // the node closes it when it stops
	if o.Listener == nil {
		if o.Listener, err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
			return err
		}
	}
	w.url = "http://" + o.Listener.Addr().String()
	if o.Cluster.HTTP == "" {
		o.Cluster.HTTP = w.url
	}
	w.tasks = new(taskWatcher)
	o.InterceptTask = w.tasks.intercept(o.InterceptTask)
	w.Node, err = node.Start(w.T.Context(), o)
	return err
}

// Stop stops the node, if it runs.
func (w *Node) Stop() {
	w.T.Helper()
	if w.Node == nil {
		return
	}
	if err := w.Node.Stop(); err != nil {
		w.T.Errorf("stop %s: %v", w.Options.ID, err)
	}
	w.Node = nil
}

// OnFiles is an option for Start that stores the Raft log in files instead of in memory.
func OnFiles(o *node.Options) { o.Stores = nil }

// OnReservedPort returns an option for Start that serves clients on a port which no other test gets, even after the node has
// stopped. It applies to one start.
func OnReservedPort(t *testing.T) func(*node.Options) {
	return func(o *node.Options) {
		t.Helper()
		l, err := net.Listen("tcp", testnode.FreeAddress(t))
		if err != nil {
			t.Fatal(err)
		}
		o.Listener = l
	}
}

// Compact takes a snapshot and compacts the Raft log.
func (w *Node) Compact() {
	w.T.Helper()
	ctx, cancel := context.WithTimeout(w.T.Context(), time.Minute)
	defer cancel()
	if err := w.Cluster().Snapshot(ctx); err != nil {
		w.T.Fatal(err)
	}
}

// Await waits until w is ready and has applied everything that other has applied.
func (w *Node) Await(other *Node) {
	w.T.Helper()
	_, want := other.Machine().Applied()
	eventually.True(w.T, fmt.Sprintf("%s to have position %d", w.Options.ID, want), func() bool {
		_, have := w.Machine().Applied()
		return have >= want && w.Cluster().Ready() == nil
	})
}

// Voters returns how many live voters the node knows.
func (w *Node) Voters() (n int) {
	for _, m := range w.Cluster().Status(w.T.Context()).Members {
		if m.Role != "non-voter" && m.Alive {
			n++
		}
	}
	return n
}

// memStores keeps Raft's state in memory, in stores with the rules of the real ones.
type memStores struct {
	kept *cluster.Stores
}

func newMemStores() memStores {
	fs := vfs.NewMem()
	if err := fs.MkdirAll("raft", 0o755); err != nil {
		panic(err)
	}
	return memStores{kept: &cluster.Stores{
		Log: clustertest.NewLog(), Stable: clustertest.NewStable(), Promise: cluster.PromiseFile{FS: fs, Path: "raft/pledge.json"},
	}}
}

// Build creates the files of Raft, which stay empty.
func (memStores) Build(dir string) error { return datadir.BuildRaft(dir) }

func (s memStores) Open(string) (*cluster.Stores, func() error, error) {
	return s.kept, func() error { return nil }, nil
}

// Main implements TestMain for packages that start nodes. It raises the test parallelism, because such tests mostly
// wait.
func Main(m *testing.M) {
	if err := parallelism.Set(8); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(m.Run())
}
