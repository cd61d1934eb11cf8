package cluster

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/membership"
	"cairn/cluster/storage"
	"cairn/cluster/wire"
	"cairn/event"
	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/testnode"
)

// fixedMembers is a membership that knows all nodes from the start. The first node of its list
// forms the cluster.
type fixedMembers struct {
	cfg  *membership.Config
	deps membership.Deps
	list *addressBook

	expectsOtherRuns atomic.Bool // the addresses lead to copies of the peers
}

// addressBook has the addresses of a test's nodes. All fixedMembers of the test share it.
type addressBook struct {
	mu    sync.Mutex
	addrs map[raft.ServerID]raft.ServerAddress

	preferred atomic.Value  // returned by Preferred
	lacked    atomic.Uint64 // returned by Slowest, unless the follower of report is slower and counts as live
	report    atomic.Pointer[progressReport]
	full      atomic.Pointer[wire.DiskFullError]
}

// progressReport is the last status response of a follower.
type progressReport struct {
	lacked uint64
	at     time.Time
}

func (m *fixedMembers) Slowest(patience time.Duration) uint64 {
	lacked := m.list.lacked.Load()
	if r := m.list.report.Load(); r != nil && time.Since(r.at) <= max(3*time.Second, patience) {
		return min(lacked, r.lacked)
	}
	return lacked
}

func (b *addressBook) get(id raft.ServerID) (raft.ServerAddress, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	a, ok := b.addrs[id]
	if !ok {
		return wire.NoAddress, false
	}
	return a, ok
}

func (b *addressBook) set(id raft.ServerID, addr raft.ServerAddress) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.addrs[id] = addr
}

func (m *fixedMembers) DiskFull() error {
	if full := m.list.full.Load(); full != nil {
		return full
	}
	return nil
}

func (m *fixedMembers) CheckOwnDisk()                         {}
func (m *fixedMembers) AwaitSpace(context.Context, int) error { return m.DiskFull() }
func (m *fixedMembers) SpaceUsed(int)                         {}

func (m *fixedMembers) Start(context.Context) error {
	m.list.set(raft.ServerID(m.cfg.NodeID), raft.ServerAddress(m.cfg.Raft.Advertise))
	return nil
}

func (m *fixedMembers) Pinned(_, name string) string {
	if m.expectsOtherRuns.Load() {
		return name + "/other"
	}
	return name
}

func (m *fixedMembers) ByGossip(string) (string, string) { return "", "" }
func (m *fixedMembers) Preferred() []string {
	ids, _ := m.list.preferred.Load().([]string)
	return ids
}
func (m *fixedMembers) LeaderChosen(context.Context) {}
func (m *fixedMembers) Ping(string) bool             { return true }
func (m *fixedMembers) Answers(raft.ServerID) bool   { return false }

func (m *fixedMembers) Address(id raft.ServerID) (raft.ServerAddress, bool) { return m.list.get(id) }
func (m *fixedMembers) ClockOffset() time.Duration                          { return 0 }
func (m *fixedMembers) TimeAhead() time.Duration                            { return 0 }
func (m *fixedMembers) LogID() string                                       { return m.deps.Log.LogID() }
func (m *fixedMembers) Bind(string) error                                   { return nil }
func (m *fixedMembers) HandshakeDone(string) bool                           { return true }
func (m *fixedMembers) Handshake(string)                                    {}
func (m *fixedMembers) AcceptsLeader(string) bool                           { return true }
func (m *fixedMembers) AcceptsEntries() bool                                { return true }
func (m *fixedMembers) Established(context.Context) bool                    { return true }
func (m *fixedMembers) PeerVeto() error                                     { return nil }
func (m *fixedMembers) Superseded() error                                   { return nil }
func (m *fixedMembers) MajorityJoined() bool                                { return false }
func (m *fixedMembers) Unjoined() error                                     { return nil }
func (m *fixedMembers) Emptied() bool                                       { return false }
func (m *fixedMembers) HasSpace(raft.ServerID) bool                         { return true }
func (m *fixedMembers) Peers() map[string]string                            { return nil }
func (m *fixedMembers) Plain(string) bool                                   { return false }
func (m *fixedMembers) HTTPURL(id string) string                            { return "http://" + id }
func (m *fixedMembers) ClockStamp() int64                                   { return time.Now().UnixNano() }
func (m *fixedMembers) LogTime() int64                                      { return time.Now().UnixNano() }
func (m *fixedMembers) Clock() int64                                        { return time.Now().UnixNano() }
func (m *fixedMembers) Lead(ctx context.Context)                            { <-ctx.Done() }
func (m *fixedMembers) Status(context.Context) membership.Status            { return membership.Status{} }
func (m *fixedMembers) Watched() membership.Status                          { return membership.Status{} }
func (m *fixedMembers) Remove(context.Context, string) (string, error) {
	return "", wire.ErrUnknownMember
}
func (m *fixedMembers) Resize(context.Context, int) error   { return nil }
func (m *fixedMembers) Upgrade(context.Context, bool) error { return nil }
func (m *fixedMembers) Founding() (logID string, version uint32, size int) {
	return m.LogID(), event.ClusterVersionNewest, 0
}
func (m *fixedMembers) Close() error { return nil }

// testCluster is a cluster of nodes in this process.
type testCluster struct {
	t        testing.TB
	dir      string
	book     *addressBook
	nodes    []*Node
	machines []*memMachine
	snaps    []storage.Snapshots
	fatals   []chan error
	change   func(*Config) // applied to each node's config
}

// newTCPCluster starts nodes that use loopback TCP and real files, and waits until there is a
// leader.
func newTCPCluster(t testing.TB, size int, change func(*Config)) *testCluster {
	t.Helper()
	c := &testCluster{t: t, dir: t.TempDir(), book: &addressBook{addrs: map[raft.ServerID]raft.ServerAddress{}}}
	c.change = func(cfg *Config) {
		cfg.HeartbeatTimeout = testnode.HeartbeatTimeout
		if change != nil {
			change(cfg)
		}
	}
	t.Cleanup(c.closeAll)
	for i := range size {
		c.nodes = append(c.nodes, nil)
		c.machines = append(c.machines, newMachine())
		c.snaps = append(c.snaps, newSnapshots())
		c.fatals = append(c.fatals, make(chan error, 16))
		c.start(i)
	}
	c.form()
	return c
}

// config returns the configuration of node i.
func (c *testCluster) config(i int) Config {
	dir := filepath.Join(c.dir, nodeID(i))
	if err := os.MkdirAll(filepath.Join(dir, "wal"), 0o755); err != nil {
		c.t.Fatal(err)
	}
	cfg := Config{
		Members: Members{
			NodeID: nodeID(i),
			HTTP:   "http://" + nodeID(i),
			Raft:   wire.Endpoint{Bind: "127.0.0.1:0"},
			Gossip: wire.Endpoint{Bind: "127.0.0.1:0"},
			Expect: len(c.nodes),
			Logger: testLogger(c.t, nodeID(i)),
		},
		StableDB:         filepath.Join(dir, "stable.db"),
		WAL:              filepath.Join(dir, "wal"),
		Secret:           []byte("test"),
		HeartbeatTimeout: 150 * time.Millisecond,
		OnFatal: func(err error) {
			c.fatals[i] <- err
		},
	}
	cfg.members = func(cfg *membership.Config, deps membership.Deps) (memberships, error) {
		return &fixedMembers{cfg: cfg, deps: deps, list: c.book}, nil
	}
	if c.change != nil {
		c.change(&cfg)
	}
	return cfg
}

func (c *testCluster) start(i int) {
	c.t.Helper()
	if snaps, ok := c.snaps[i].(*memSnapshots); ok {
		snaps.machine = c.machines[i]
	}
	n, err := Start(context.Background(), c.config(i), c.machines[i], c.snaps[i])
	if err != nil {
		c.t.Fatalf("start %s: %v", nodeID(i), err)
	}
	c.nodes[i] = n
}

func nodeID(i int) string { return fmt.Sprintf("node-%d", i+1) }

// form makes the nodes form one cluster.
func (c *testCluster) form() {
	c.t.Helper()
	var servers []raft.Server
	for i := range c.nodes {
		addr, _ := c.book.get(raft.ServerID(nodeID(i)))
		servers = append(servers, raft.Server{Suffrage: raft.Voter, ID: raft.ServerID(nodeID(i)), Address: addr})
	}
	if err := c.nodes[0].raft.BootstrapCluster(raft.Configuration{Servers: servers}).Error(); err != nil {
		c.t.Fatalf("form the cluster: %v", err)
	}
	c.nodes[0].elect()
	c.leader()
}

// leader waits until one node accepts appends and all running nodes know that it leads.
func (c *testCluster) leader() int {
	c.t.Helper()
	var found int
	eventually.True(c.t, "a leader", func() bool {
		found = -1
		for i, n := range c.nodes {
			if n != nil && n.leadership.load().accepts() {
				found = i
			}
		}
		if found < 0 {
			return false
		}
		for i, n := range c.nodes {
			if v := func() *leadership { return n.leadership.load() }; n != nil && i != found && v().leader != raft.ServerID(nodeID(found)) {
				return false
			}
		}
		return true
	})
	return found
}

func (c *testCluster) stop(i int) {
	c.t.Helper()
	n := c.nodes[i]
	c.nodes[i] = nil
	if err := n.Close(context.Background()); err != nil {
		c.t.Errorf("close %s: %v", nodeID(i), err)
	}
}

func (c *testCluster) closeAll() {
	for i, n := range c.nodes {
		if n != nil {
			c.stop(i)
		}
	}
	for i, f := range c.fatals {
		select {
		case err := <-f:
			c.t.Errorf("%s met a fatal error: %v", nodeID(i), err)
		default:
		}
	}
}

// propose appends one event through a node.
func (c *testCluster) propose(i int, id string) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	out, err := c.nodes[i].Propose(ctx, one(id))
	if err != nil || !out.OK() {
		c.t.Fatalf("propose %s through %s: %+v, %v", id, nodeID(i), out, err)
	}
}

// testLogger logs to the test's output if CAIRN_TEST_LOG is set.
func testLogger(t testing.TB, node string) *slog.Logger {
	if os.Getenv("CAIRN_TEST_LOG") == "" {
		return slog.New(slog.DiscardHandler)
	}
	return slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelDebug})).With("node", node)
}
