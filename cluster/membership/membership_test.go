package membership

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"log/slog"
	"maps"
	"math"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"cairn/cluster/clustertest"
	"cairn/cluster/health"
	"cairn/cluster/wire"
	"cairn/event"
	"cairn/internal/space"
	"cairn/internal/testutil/eventually"
	testsample "cairn/internal/testutil/sample"
	"cairn/internal/testutil/testnode"
)

// The nodes of these tests are real, except for their disks and Raft's network. They use real
// gossip on 127.0.0.1, the library's Raft with its in-memory transport, a switchboard for calls
// between nodes, and a state machine that has only what the membership needs.

// memberDeadline is how long a test waits for an expected change.
const memberDeadline = time.Minute

// memberSeed returns a random number generator that TEST_SEED determines.
func memberSeed(t *testing.T) *rand.Rand {
	return rand.New(rand.NewPCG(testsample.Seed(t), 1))
}

// switchboard passes on calls between nodes and connects Raft's transports.
type switchboard struct {
	mu         sync.Mutex
	servers    map[string]wire.Server
	transports map[string]*raft.InmemTransport
	silent     map[string]bool // addresses that do not answer calls
}

func newSwitchboard() *switchboard {
	return &switchboard{
		servers: map[string]wire.Server{}, transports: map[string]*raft.InmemTransport{}, silent: map[string]bool{},
	}
}

func (s *switchboard) plug(addr string, server wire.Server, tr *raft.InmemTransport) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.servers[addr] = server
	if tr == nil {
		return
	}
	s.transports[addr] = tr
	for other, o := range s.transports {
		o.Connect(raft.ServerAddress(addr), tr)
		tr.Connect(raft.ServerAddress(other), o)
	}
}

func (s *switchboard) unplug(addr string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.servers, addr)
	delete(s.transports, addr)
	for _, o := range s.transports {
		o.Disconnect(raft.ServerAddress(addr))
	}
}

// mute makes an address accept calls and never answer them.
func (s *switchboard) mute(addr string, silent bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.silent[addr] = silent
}

func (s *switchboard) Call(ctx context.Context, addr, name string, body []byte) ([]byte, error) {
	s.mu.Lock()
	server, silent := s.servers[addr], s.silent[addr]
	s.mu.Unlock()
	if silent {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	if server == nil {
		return nil, wire.NotSent(fmt.Errorf("nobody at %s", addr))
	}
	reply, err := server.Serve(ctx, name, body)
	if err != nil {
		return nil, wire.Answered(err)
	}
	return reply, nil
}

func (s *switchboard) Transport() wire.Transport { return nil }
func (s *switchboard) Serve(wire.Service)        {}
func (s *switchboard) Close() error              { return nil }

// memberSM is a state machine that stores only the log ID, cluster version, cluster size and removed nodes. It
// follows the rules of TestContract_Log.
type memberSM struct {
	mu       sync.Mutex
	logID    string
	version  uint32
	size     int
	removed  map[string]bool
	index    uint64
	position uint64
	time     int64
}

func (s *memberSM) Apply(l *raft.Log) any { return s.ApplyBatch([]*raft.Log{l})[0] }

func (s *memberSM) ApplyBatch(logs []*raft.Log) []any {
	s.mu.Lock()
	defer s.mu.Unlock()
	responses := make([]any, len(logs))
	for i, l := range logs {
		if l.Type == raft.LogCommand && l.Index > s.index {
			responses[i] = s.applyLocked(l)
		}
	}
	return responses
}

func (s *memberSM) applyLocked(l *raft.Log) any {
	entry, err := event.DecodeEntry(l.Data)
	if err != nil {
		return err
	}
	s.index = l.Index
	var outcomes []event.Outcome
	for _, b := range entry.Commands {
		c, err := event.DecodeCommand(b)
		if err != nil {
			return err
		}
		outcome := event.Outcome{}
		if outcome.Code, err = s.decideLocked(&c.Append.Events[0]); err != nil {
			return err
		}
		if outcome.Code == event.Accepted {
			s.position += uint64(len(c.Append.Events))
			outcome.Last = s.position
		}
		outcomes = append(outcomes, outcome)
	}
	return outcomes
}

// decideLocked applies the first event of a command, unless it is invalid or changes nothing.
func (s *memberSM) decideLocked(e *event.Event) (event.OutcomeCode, error) {
	if s.logID == "" && e.Type != event.TypeLogCreated {
		return event.NotNow, nil
	}
	switch e.Type {
	case event.TypeLogCreated:
		var born event.LogCreated
		if err := json.Unmarshal(e.Data, &born); err != nil || s.logID != "" {
			return event.Duplicate, err
		}
		s.logID, s.version = born.LogID, born.ClusterVersion
	case event.TypeMemberRemoved:
		var gone event.MemberRemoved
		if err := json.Unmarshal(e.Data, &gone); err != nil || s.removed[gone.NodeID] {
			return event.Duplicate, err
		}
		s.removed[gone.NodeID] = true
	case event.TypeClusterVersion:
		var raised event.ClusterVersion
		if err := json.Unmarshal(e.Data, &raised); err != nil || raised.Version <= s.version {
			return event.Duplicate, err
		}
		s.version = raised.Version
	case event.TypeClusterSize:
		var next event.ClusterSize
		if err := json.Unmarshal(e.Data, &next); err != nil || next.Size < 1 || s.version < event.ClusterVersionSize {
			return event.Refused, err
		}
		if next.Size == s.size {
			return event.Duplicate, nil
		}
		s.size = next.Size
	}
	return event.Accepted, nil
}

func (s *memberSM) End()                                {}
func (s *memberSM) Snapshot() (raft.FSMSnapshot, error) { return nil, errors.New("none") }
func (s *memberSM) Restore(io.ReadCloser) error         { return errors.New("none") }
func (s *memberSM) Durable() (uint64, uint64)           { return 0, 0 }
func (s *memberSM) TailIndex() uint64                   { return 0 }
func (s *memberSM) Cut() error                          { return nil }

func (s *memberSM) Applied() (uint64, uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.index, s.position
}
func (s *memberSM) WaitIndex(context.Context, uint64) error     { return nil }
func (s *memberSM) Check(*event.Append) (*event.Outcome, error) { return nil, nil }

func (s *memberSM) Precheck(context.Context, *event.Append) (uint64, *event.Outcome, error) {
	return 0, nil, nil
}
func (s *memberSM) Own(*event.Event) (bool, bool) { return false, true }
func (s *memberSM) Overloaded() bool              { return false }

func (s *memberSM) Time() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.time
}

func (s *memberSM) LogID() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.logID
}

func (s *memberSM) setLogID(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.logID = id
}

// Ancestors pretends that the log was restored from a fixed earlier log, so that tests can check where that is reported.
func (s *memberSM) Ancestors() []event.Ancestor {
	return []event.Ancestor{{Log: "before", Position: 7}}
}

func (s *memberSM) ClusterVersion() uint32 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.version
}

func (s *memberSM) Size() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.size
}

func (s *memberSM) RemovedServers() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Sorted(maps.Keys(s.removed))
}

func (s *memberSM) Removed(id string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.removed[id]
}

// memberLines keeps log messages, for tests that look for one.
type memberLines struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *memberLines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *memberLines) count(text string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.b.String(), text)
}

// disk is the state that survives a node's restart.
type disk struct {
	logs    clustertest.Log
	stable  clustertest.Stable
	snaps   *raft.InmemSnapshotStore
	promise memoryPromise
}

func newDisk() *disk {
	return &disk{clustertest.NewLog(), clustertest.NewStable(), raft.NewInmemSnapshotStore(), memoryPromise{}}
}

// member is one node of a test.
type member struct {
	*Membership
	id, raftAddr string
	born         uint32 // cluster version of a log that this node creates
	disk         *disk
	board        *switchboard
	rf           *Raft
	tr           *raft.InmemTransport
	state        *memberSM
	lines        *memberLines
	fatals       chan error
	expelled     sync.Once
	elections    atomic.Int32               // number of elections that the membership has triggered
	room         atomic.Pointer[space.Room] // free space on its disk; nil = unlimited

	mu     sync.Mutex
	unbind context.CancelFunc
	bound  sync.WaitGroup
}

// memberOptions are the settings that differ between the nodes of a test.
type memberOptions struct {
	id       string
	raftAddr string // defaults to id
	expect   int
	join     []string
	disk     *disk  // nil for an empty disk
	memory   Memory // optional persistent state
	secret   string
	read     func() ([]byte, error) // Config.ReadSecret
	gossip   string                 // "" = a free port of 127.0.0.1
	late     bool                   // other nodes can reach it only after its start
	deaf     bool                   // other nodes can never reach its Raft
	replace  time.Duration          // Config.ReplaceAfter; 0 = an hour
	upgrade  time.Duration          // Config.UpgradeAfter
	born     uint32                 // cluster version of a log that this node creates; 0 = the newest
	tune     func(*tuning)
	names    *names            // DNS resolver; nil for the system's
	change   func(*Membership) // optional; called before the node starts
}

// names resolves the host names of a test.
type names struct {
	mu    sync.Mutex
	addrs map[string][]netip.Addr // under mu
}

// set makes a name resolve to these addresses.
func (n *names) set(name string, addrs ...string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.addrs == nil {
		n.addrs = map[string][]netip.Addr{}
	}
	n.addrs[name] = nil
	for _, a := range addrs {
		n.addrs[name] = append(n.addrs[name], netip.MustParseAddr(a))
	}
}

func (n *names) lookup(ctx context.Context, network, host string) ([]netip.Addr, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if addrs := n.addrs[host]; len(addrs) > 0 {
		return addrs, nil
	}
	return net.DefaultResolver.LookupNetIP(ctx, network, host)
}

func memberTuning() tuning {
	tune := defaultTuning()
	tune.leaderTick, tune.busyTick, tune.idleTick = 50*time.Millisecond, 20*time.Millisecond, 100*time.Millisecond
	tune.bootstrapTick, tune.selfTick, tune.leave = 20*time.Millisecond, 10*time.Millisecond, 300*time.Millisecond
	tune.joinMin, tune.joinMax = 20*time.Millisecond, 100*time.Millisecond
	tune.call, tune.gone = 500*time.Millisecond, 500*time.Millisecond
	tune.gossipInterval, tune.pushPull = 20*time.Millisecond, 300*time.Millisecond
	tune.probeInterval, tune.probeTimeout = 200*time.Millisecond, 100*time.Millisecond
	return tune
}

// keysOf returns the keys that belong to a secret, nil if there is none.
func keysOf(t *testing.T, secret string) *wire.Keys {
	t.Helper()
	k, err := wire.OpenKeys("", []byte(secret))
	if err != nil {
		t.Fatal(err)
	}
	return k
}

// startMember starts a node. It is stopped at the end of the test.
func startMember(t *testing.T, board *switchboard, o memberOptions) *member {
	t.Helper()
	n := &member{id: o.id, raftAddr: o.raftAddr, born: cmp.Or(o.born, newestClusterVersion), disk: o.disk, board: board, fatals: make(chan error, 8), lines: &memberLines{}}
	if n.raftAddr == "" {
		n.raftAddr = "raft-" + o.id
	}
	fresh := n.disk == nil
	if fresh {
		n.disk = newDisk()
	}
	if o.gossip == "" {
		o.gossip = testnode.FreeAddress(t) // a fixed port, so that the node can use it again after a restart
	}
	n.state = &memberSM{removed: map[string]bool{}}
	server := wire.Server{}
	cfg := &Config{
		NodeID: o.id, Version: "test", Promise: &n.disk.promise, Fresh: fresh, Memory: o.memory, HTTP: "http://" + o.id,
		Raft: wire.Endpoint{Advertise: n.raftAddr}, Gossip: wire.Endpoint{Bind: o.gossip},
		Expect: o.expect, Join: o.join, Keys: keysOf(t, o.secret), ReadSecret: o.read, ReplaceAfter: cmp.Or(o.replace, time.Hour), UpgradeAfter: o.upgrade,
		Room: func() space.Room {
			if r := n.room.Load(); r != nil {
				return *r
			}
			return space.Room{}
		},
		Logger: slog.New(slog.NewTextHandler(n.lines, nil)),
	}
	m, err := New(withoutDisk(cfg), Deps{
		Raft: func() *Raft { return n.rf }, Log: n.state, Peers: wire.NewClient(board), Server: server,
		Health: func() *health.Evidence { return new(health.Evidence) }, Stopping: func() bool { return false },
		ProposeAsLeader: n.propose, Handover: n.handover, Elect: n.elect, Entry: n.entry, Diverged: func() { n.fatals <- errOutvoted }, Expel: func(err error) { n.expelled.Do(func() { n.fatals <- err }) },
	})
	if err != nil {
		t.Fatalf("newMembership: %v", err)
	}
	m.tune = memberTuning()
	if o.tune != nil {
		o.tune(&m.tune)
	}
	if o.names != nil {
		m.dns = o.names.lookup
	}
	if o.change != nil {
		o.change(m)
	}
	n.Membership = m
	notices := n.startRaft(t)
	plug := func() { board.plug(n.raftAddr, server, n.tr) }
	if o.deaf {
		plug = func() { board.plug(n.raftAddr, server, nil) }
	}
	if !o.late {
		plug()
	}
	if err := m.Start(t.Context()); err != nil {
		t.Fatalf("start %s: %v", o.id, err)
	}
	if o.late {
		plug()
	}
	ctx, cancel := context.WithCancel(context.Background())
	n.unbind = cancel
	n.bound.Go(func() { n.lead(ctx, notices) })
	t.Cleanup(func() { n.stop(t, true) })
	return n
}

func (n *member) startRaft(t *testing.T) <-chan bool {
	_, n.tr = raft.NewInmemTransportWithTimeout(raft.ServerAddress(n.raftAddr), 200*time.Millisecond)
	notices := make(chan bool, 32)
	conf := raft.DefaultConfig()
	conf.LocalID = raft.ServerID(n.id)
	conf.HeartbeatTimeout, conf.ElectionTimeout, conf.LeaderLeaseTimeout = time.Second, time.Second, 800*time.Millisecond
	conf.CommitTimeout, conf.NotifyCh = 5*time.Millisecond, notices
	conf.Logger = hclog.NewNullLogger()
	r, err := raft.NewRaft(conf, n.state, n.disk.logs, n.disk.stable, n.disk.snaps, n.tr)
	if err != nil {
		t.Fatalf("NewRaft: %v", err)
	}
	n.rf = durable(r)
	return notices
}

// elect calls an election at once, as Node does in the product.
func (n *member) elect() {
	n.elections.Add(1)
	usual := n.rf.ReloadableConfig()
	soon := usual
	soon.HeartbeatTimeout = 800 * time.Millisecond
	if err := errors.Join(n.rf.ReloadConfig(soon), n.rf.ReloadConfig(usual)); err != nil {
		n.fatals <- err
	}
}

// durable returns a Raft that reports every entry as written to disk at once.
func durable(r *raft.Raft) *Raft { return &Raft{r, func() uint64 { return math.MaxUint64 }} }

// lockChanges keeps the leader's loop from changing the configuration until unlock is called, so that a test may call apply.
func (n *member) lockChanges(t *testing.T) (unlock func()) {
	t.Helper()
	if err := n.changer.Acquire(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	return func() { n.changer.Release(1) }
}

// lead runs Lead while this node leads, as Node does in the product.
func (n *member) lead(ctx context.Context, notices <-chan bool) {
	var loop sync.WaitGroup
	stop := func() {}
	for {
		select {
		case leads := <-notices:
			stop()
			loop.Wait()
			if !leads {
				continue
			}
			leading, cancel := context.WithCancel(ctx)
			stop = cancel
			loop.Go(func() {
				if n.rf.Barrier(time.Second).Error() == nil && n.birth(leading) == nil {
					n.Lead(leading)
				}
			})
		case <-ctx.Done():
			stop()
			loop.Wait()
			return
		}
	}
}

func (n *member) birth(ctx context.Context) error {
	if n.state.LogID() != "" {
		return nil
	}
	c, err := event.SystemCommand(event.StreamLog, event.TypeLogCreated, event.LogCreated{LogID: cmp.Or(n.LogID(), event.NewID()), ClusterVersion: n.born})
	if err != nil {
		return err
	}
	_, err = n.propose(ctx, c)
	return err
}

func (n *member) propose(ctx context.Context, c event.Command) (event.Outcome, error) {
	if n.rf.State() != raft.Leader {
		return event.Outcome{}, wire.ErrNoLeader
	}
	entry := event.EncodeEntry(nil, n.ClockStamp(), [][]byte{event.EncodeCommand(nil, &c)})
	f, err := RaftWait(ctx, func() raft.ApplyFuture { return n.rf.Apply(entry, time.Second) })
	if err != nil {
		return event.Outcome{}, &wire.UnknownError{Cause: err}
	}
	outcomes, ok := f.Response().([]event.Outcome)
	if !ok {
		return event.Outcome{}, fmt.Errorf("response %v", f.Response())
	}
	return outcomes[0], nil
}

func (n *member) handover(ctx context.Context, _ ...string) error {
	_, err := RaftWait(ctx, func() raft.Future { return n.rf.LeadershipTransfer() })
	return err
}

func (n *member) entry(index uint64) (e Entry, command, ok bool) {
	var l raft.Log
	if n.disk.logs.GetLog(index, &l) != nil {
		return e, false, false
	}
	return Entry{index, l.Term, crc32.ChecksumIEEE(l.Data)}, l.Type == raft.LogCommand, true
}

var errOutvoted = errors.New("outvoted")

// stop stops a node. With farewell it tells the others by gossip that it leaves; without, it is
// like a crash.
func (n *member) stop(t *testing.T, farewell bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.unbind == nil {
		return
	}
	n.unbind()
	n.unbind = nil
	if farewell {
		if err := n.Membership.Close(); err != nil {
			t.Errorf("close %s: %v", n.id, err)
		}
	} else {
		n.cancel()
		n.loops.Wait()
		if err := n.list.Load().Shutdown(); err != nil {
			t.Errorf("shutdown %s: %v", n.id, err)
		}
	}
	n.board.unplug(n.raftAddr)
	if err := n.rf.Shutdown().Error(); err != nil {
		t.Errorf("raft of %s: %v", n.id, err)
	}
	_ = n.tr.Close()
	n.bound.Wait()
}

func (n *member) seeds() []string { return []string{n.GossipAddress()} }

// awaitSilence waits until a leader has noticed that a node does not answer. Only then may the
// node's address change: while a pipeline to it is breaking, the library reads the address without
// the lock under which it changes.
func awaitSilence(t *testing.T, nodes []*member, id string) {
	t.Helper()
	failed := make(chan raft.Observation, 1)
	o := raft.NewObserver(failed, false, func(o *raft.Observation) bool {
		f, ok := o.Data.(raft.FailedHeartbeatObservation)
		return ok && f.PeerID == raft.ServerID(id)
	})
	for _, n := range nodes {
		n.rf.RegisterObserver(o)
		defer n.rf.DeregisterObserver(o)
	}
	select {
	case <-failed:
	case <-time.After(memberDeadline):
		t.Fatalf("no leader misses %s", id)
	}
}

// formed reports whether this node has bootstrapped the cluster since it started.
func (n *member) formed() bool {
	n.bootstrap.mu.Lock()
	defer n.bootstrap.mu.Unlock()
	return n.bootstrap.done
}

// role returns a node's role in n's Raft configuration, or "" if it is not a member.
func (n *member) role(id string) string {
	s, ok := FindServer(Servers(n.rf), id)
	if !ok {
		return ""
	}
	return strings.ToLower(s.Suffrage.String())
}

// formThree starts three nodes and waits until they are one cluster.
func formThree(t *testing.T, board *switchboard) []*member {
	t.Helper()
	return form(t, board, 3, 0)
}

// form starts nodes and waits until they are one cluster.
func form(t *testing.T, board *switchboard, size int, replace time.Duration) []*member {
	t.Helper()
	var nodes []*member
	var join []string
	for _, id := range []string{"a", "b", "c", "d", "e"}[:size] {
		n := startMember(t, board, memberOptions{id: id, expect: size, join: join, replace: replace})
		join = append(join, n.seeds()...)
		nodes = append(nodes, n)
	}
	eventually.True(t, "one cluster", func() bool { return oneCluster(nodes) })
	return nodes
}

// oneCluster reports whether all nodes have the same log and list each other as voters.
func oneCluster(nodes []*member) bool {
	for _, n := range nodes {
		id := n.state.LogID()
		if id == "" || id != nodes[0].state.LogID() || leaderOf(nodes) == nil {
			return false
		}
		for _, other := range nodes {
			if n.role(other.id) != "voter" {
				return false
			}
		}
	}
	return true
}

// leaderOf returns the node that leads and runs Lead, nil if there is none.
func leaderOf(nodes []*member) *member {
	at := slices.IndexFunc(nodes, func(n *member) bool { return n.rf.State() == raft.Leader && n.leading.Load() })
	if at < 0 {
		return nil
	}
	return nodes[at]
}

func awaitLeader(t *testing.T, nodes []*member) *member {
	t.Helper()
	var leader *member
	eventually.True(t, "a leader", func() bool { leader = leaderOf(nodes); return leader != nil })
	return leader
}

func followerOf(t *testing.T, nodes []*member) *member {
	t.Helper()
	leader := awaitLeader(t, nodes)
	return nodes[slices.IndexFunc(nodes, func(n *member) bool { return n != leader })]
}

// declare writes a node's removal to the log, through the current leader. If the leader changes
// meanwhile, the removal may be written twice, which does no harm.
func declare(t *testing.T, nodes []*member, id string) {
	t.Helper()
	eventually.True(t, "the removal in the log", func() bool {
		return awaitLeader(t, nodes).declareRemoved(t.Context(), id) == nil
	})
}

// firstList returns a node's entry at index 1, nil if there is none.
func firstList(t *testing.T, d *disk) []byte {
	t.Helper()
	var l raft.Log
	if err := d.logs.GetLog(1, &l); err != nil {
		return nil
	}
	if l.Type != raft.LogConfiguration || l.Term != 1 {
		t.Fatalf("first entry is %v of term %d", l.Type, l.Term)
	}
	return l.Data
}

func expectFatal(t *testing.T, n *member, want error) {
	t.Helper()
	select {
	case err := <-n.fatals:
		if !errors.Is(err, want) {
			t.Fatalf("%s ended with %v, want %v", n.id, err, want)
		}
	case <-time.After(memberDeadline):
		t.Fatalf("%s did not end with %v", n.id, want)
	}
}

func TestMembership_CloseBeforeStart(t *testing.T) {
	m := bareMembership(t, &memberSM{}, &Config{NodeID: "a"})
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	if addr, ok := m.Address("b"); ok {
		t.Fatalf("address of an unknown node: %s", addr)
	}
	if url := m.HTTPURL("b"); url != "" {
		t.Fatalf("URL of an unknown node: %s", url)
	}
	if _, err := m.ownStatus(""); err == nil {
		t.Fatal("a status without Raft")
	}
}
