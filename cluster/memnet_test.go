package cluster

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/clustertest"
	"cairn/cluster/membership"
	"cairn/cluster/wire"
)

// memHub is a network in memory for nodes that run in a synctest bubble. A node can be cut off, so
// that no message reaches or leaves it. It can also be frozen, so that messages to it hang.
type memHub struct {
	voteDelay    atomic.Int64 // nanoseconds that a request for a vote, and the response to a pre-vote, are under way
	installDelay atomic.Int64 // the same for a snapshot

	losesElectionRequests atomic.Bool  // TimeoutNow requests get no response
	losesPreVotesOf       atomic.Value // the ID of a node whose pre-vote requests are lost
	deaf                  atomic.Value // the ID of a node that receives no vote requests, entries or heartbeats
	proxied               atomic.Bool  // the address of a dead node accepts connections, and then closes them
	keepsConnections      atomic.Bool  // the calls that a node was serving when it died stay open
	losesInstallResponse  atomic.Bool  // the response to the next InstallSnapshot request is lost

	mu      sync.Mutex
	nodes   map[string]*memNetwork
	cut     map[string]bool
	frozen  map[string]chan struct{} // closed when the node is no longer frozen
	mute    string                   // node whose answers to Raft's entries are lost
	unfed   string                   // node that receives heartbeats, but no entries
	stalled map[string]time.Time     // until when the messages from and to a node are delayed
	calls   map[string]int           // peer calls by name
}

func newMemHub() *memHub {
	return &memHub{
		nodes: map[string]*memNetwork{}, cut: map[string]bool{}, frozen: map[string]chan struct{}{}, calls: map[string]int{},
		stalled: map[string]time.Time{},
	}
}

// memNetwork is one node's connection to the hub. Its calls follow the rules of TestContract_Calls.
type memNetwork struct {
	hub   *memHub
	addr  string
	trans *memTransport

	dead   chan struct{} // closed when its process dies
	closed chan struct{} // closed by Close

	mu      sync.Mutex
	service wire.Service
}

// memTransport is Raft's transport. It hangs if the hub has frozen the other node.
type memTransport struct {
	*raft.InmemTransport
	hub *memHub
}

func (t *memTransport) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if t.hub.deaf.Load() == string(target) {
		return errors.New("the request was lost")
	}
	t.hub.thawed(string(target))
	for len(args.Entries) > 0 && t.hub.holdsEntries(string(target)) {
		time.Sleep(time.Millisecond)
	}
	t.hub.awaitStalls(context.Background(), string(t.LocalAddr()), string(target))
	err := t.InmemTransport.AppendEntries(id, target, args, resp)
	t.hub.mu.Lock()
	defer t.hub.mu.Unlock()
	if t.hub.mute == string(target) && !wire.IsHeartbeat(args) {
		return errors.New("the answer was lost")
	}
	return err
}

func (t *memTransport) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	time.Sleep(time.Duration(t.hub.installDelay.Load()))
	err := t.InmemTransport.InstallSnapshot(id, target, args, resp, data)
	if err == nil && t.hub.losesInstallResponse.Swap(false) {
		return errors.New("the response was lost")
	}
	return err
}

func (t *memTransport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if t.hub.losesPreVotesOf.Load() == string(t.LocalAddr()) {
		return errors.New("the request was lost")
	}
	defer time.Sleep(time.Duration(t.hub.voteDelay.Load()))
	return t.InmemTransport.RequestPreVote(id, target, args, resp)
}

func (t *memTransport) RequestVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	if t.hub.deaf.Load() == string(target) {
		return errors.New("the request was lost")
	}
	time.Sleep(time.Duration(t.hub.voteDelay.Load()))
	return t.InmemTransport.RequestVote(id, target, args, resp)
}

func (t *memTransport) TimeoutNow(id raft.ServerID, target raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	if t.hub.losesElectionRequests.Load() {
		time.Sleep(10 * time.Second)
		return errors.New("timeout")
	}
	return t.InmemTransport.TimeoutNow(id, target, args, resp)
}

// refusal returns the error of a call to an address at which no node runs.
func (h *memHub) refusal() error {
	if h.proxied.Load() {
		return io.EOF
	}
	return wire.NotSent(syscall.ECONNREFUSED)
}

// holdEntries delays the entries for a node, but not its heartbeats. An empty ID turns this off.
func (h *memHub) holdEntries(addr string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.unfed = addr
}

func (h *memHub) holdsEntries(addr string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.unfed == addr
}

// stall delays the entries, heartbeats and calls from and to a node, as if its process were paused. Its timers keep running.
func (h *memHub) stall(addr string, length time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.stalled[addr] = time.Now().Add(length)
}

// awaitStalls waits until neither end of a link is stalled, and reports false if ctx is done first.
func (h *memHub) awaitStalls(ctx context.Context, from, to string) bool {
	h.mu.Lock()
	left := max(time.Until(h.stalled[from]), time.Until(h.stalled[to]))
	h.mu.Unlock()
	return left <= 0 || membership.Pause(ctx, left, nil)
}

// silence drops a node's responses to AppendEntries, except for heartbeats. An empty ID turns this off.
func (h *memHub) silence(addr string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.mute = addr
}

func (t *memTransport) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

// thawed waits while a node is frozen.
func (h *memHub) thawed(addr string) {
	h.mu.Lock()
	ch := h.frozen[addr]
	h.mu.Unlock()
	if ch != nil {
		<-ch
	}
}

func (h *memHub) freeze(addr string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.frozen[addr] = make(chan struct{})
}

func (h *memHub) thaw(addr string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	close(h.frozen[addr])
	delete(h.frozen, addr)
}

// join adds a node and connects it to the others.
func (h *memHub) join(addr string) *memNetwork {
	_, inner := raft.NewInmemTransportWithTimeout(raft.ServerAddress(addr), 500*time.Millisecond)
	n := &memNetwork{hub: h, addr: addr, trans: &memTransport{inner, h}, dead: make(chan struct{}), closed: make(chan struct{})}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.nodes[addr] = n
	h.connectLocked()
	return n
}

func (h *memHub) connectLocked() {
	for a, na := range h.nodes {
		for b, nb := range h.nodes {
			if h.cut[a] || h.cut[b] {
				na.trans.Disconnect(raft.ServerAddress(b))
			} else if a != b {
				na.trans.Connect(raft.ServerAddress(b), nb.trans.InmemTransport)
			}
		}
	}
}

// kill makes a node look as if its process had died: its connections break and its address refuses
// new ones.
func (h *memHub) kill(addr string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.cut[addr] = true
	h.connectLocked()
	close(h.nodes[addr].dead)
	delete(h.nodes, addr)
}

// setCut cuts a node off from the others, or connects it again.
func (h *memHub) setCut(addr string, cut bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.cut[addr] = cut
	h.connectLocked()
}

func (n *memNetwork) Transport() wire.Transport { return n.trans }

func (n *memNetwork) Serve(s wire.Service) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.service = s
}

func (n *memNetwork) Call(ctx context.Context, addr, name string, body []byte) ([]byte, error) {
	switch {
	case len(body) > wire.MaxCallBody:
		return nil, wire.NotSent(errors.New("the request is too large"))
	case ctx.Err() != nil:
		return nil, wire.NotSent(context.Cause(ctx))
	case hasClosed(n.closed):
		return nil, wire.NotSent(net.ErrClosed)
	}
	h := n.hub
	if !h.awaitStalls(ctx, n.addr, addr) {
		return nil, ctx.Err()
	}
	h.mu.Lock()
	peer, cut := h.nodes[addr], h.cut[addr] || h.cut[n.addr]
	h.calls[name]++
	h.mu.Unlock()
	if peer == nil {
		return nil, h.refusal()
	}
	if cut {
		return nil, wire.NotSent(errors.New("unreachable"))
	}
	peer.mu.Lock()
	service := peer.service
	peer.mu.Unlock()
	if service == nil {
		return nil, h.refusal()
	}
	return n.exchange(ctx, peer, service, name, bytes.Clone(body))
}

// exchange runs a call that has reached its peer. The caller does not wait for a handler that it can no longer hear.
func (n *memNetwork) exchange(ctx context.Context, peer *memNetwork, service wire.Service, name string, body []byte) ([]byte, error) {
	served, hangUp := handlerContext(ctx, name)
	defer hangUp()
	var answer []byte
	var err error
	answered := make(chan struct{})
	go func() {
		defer close(answered)
		answer, err = service(served, name, body)
	}()
	select {
	case <-answered:
	case <-ctx.Done():
	case <-n.closed:
	case <-peer.closed:
	case <-peer.dead:
	}

	deadline, hasDeadline := ctx.Deadline()
	switch {
	case hasDeadline && !time.Now().Before(deadline): // the handler's timer may have fired first
		<-ctx.Done()
		return nil, context.Cause(ctx)
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case hasClosed(n.closed):
		return nil, net.ErrClosed
	case hasClosed(peer.dead) || hasClosed(peer.closed):
		hangUp()
		if n.hub.keepsConnections.Load() {
			<-ctx.Done()
		}
		return nil, errors.New("connection reset")
	case err != nil:
		return nil, wire.Answered(err)
	}
	return bytes.Clone(answer), nil
}

// handlerContext returns the context of a call's handler. It has only the caller's deadline, and for a call that serves
// linearizable reads it never ends.
func handlerContext(caller context.Context, name string) (context.Context, context.CancelFunc) {
	if kind, _, _ := strings.Cut(name, "/"); kind == wire.CallTerm || kind == wire.CallReadIndex {
		return context.Background(), func() {}
	}
	if deadline, ok := caller.Deadline(); ok {
		return context.WithDeadline(context.Background(), deadline)
	}
	return context.WithCancel(context.Background())
}

func hasClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func (n *memNetwork) Close() error {
	close(n.closed)
	n.hub.mu.Lock()
	defer n.hub.mu.Unlock()
	if n.hub.nodes[n.addr] == n {
		delete(n.hub.nodes, n.addr)
	}
	return nil
}

// memCluster is a testCluster in memory.
type memCluster struct {
	*testCluster
	hub  *memHub
	disk []Stores
}

func newMemDisk() Stores { return Stores{Log: clustertest.NewLog(), Stable: clustertest.NewStable()} }

// newMemCluster starts nodes in memory and waits until one leads. It must be
// called in a synctest bubble, and closed there.
func newMemCluster(t *testing.T, size int, change func(i int, c *Config)) *memCluster {
	t.Helper()
	m := &memCluster{hub: newMemHub()}
	m.testCluster = &testCluster{t: t, dir: t.TempDir(), book: &addressBook{addrs: map[raft.ServerID]raft.ServerAddress{}}}
	next := 0
	m.change = func(cfg *Config) {
		for i := range m.nodes {
			if cfg.NodeID == nodeID(i) {
				next = i
			}
		}
		cfg.Network = func(o wire.Options) (wire.Network, error) { return m.hub.join(o.NodeID), nil }
		cfg.Stores = new(m.disk[next])
		cfg.StableDB, cfg.WAL = "", ""
		tell, id := cfg.OnFatal, cfg.NodeID
		cfg.OnFatal = func(err error) {
			// A real process would have ended. If this node's Raft were asked for a vote, it would
			// panic, because it can no longer store a term.
			m.hub.setCut(id, true)
			tell(err)
		}
		if change != nil {
			change(next, cfg)
		}
	}
	for i := range size {
		m.nodes = append(m.nodes, nil)
		m.machines = append(m.machines, newMachine())
		m.snaps = append(m.snaps, newSnapshots())
		m.fatals = append(m.fatals, make(chan error, 16))
		m.disk = append(m.disk, newMemDisk())
		m.start(i)
	}
	m.form()
	return m
}

// closeAll stops the nodes and lets Raft's last messages time out, so that the
// bubble can end.
func (m *memCluster) closeAll() {
	m.testCluster.closeAll()
	time.Sleep(time.Minute)
}
