package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
	"github.com/hashicorp/raft"
	"golang.org/x/sync/semaphore"

	"cairn/cluster/wire"
	"cairn/event"
)

// Membership tracks a node's peers and manages the Raft configuration. Gossip only suggests which nodes are alive and
// where. Direct RPCs decide bootstrapping and duplicate IDs, and Raft and the event log decide which nodes are members
// or were removed.
//
// Several background loops run from Start to Close, and Lead runs while this node is the leader. Each returns when its
// context is cancelled.
type Membership struct {
	cfg  *Config
	deps Deps
	log  *slog.Logger
	tune tuning
	dns  func(ctx context.Context, network, host string) ([]netip.Addr, error) // resolves host names
	run  string                                                                // run ID: random, new with each start

	roster    *roster
	clock     *clock
	bootstrap *bootstrapState
	changer   *changer

	// Signals that wake the loops. A change of the roster sends most of them.
	duplicatesSignal, joinSignal, bootstrapSignal, pollSignal, leaderSignal, handshakeSignal signal

	list      atomic.Pointer[memberlist.Memberlist] // nil before Start and while gossip restarts at a new address
	keyring   atomic.Pointer[memberlist.Keyring]    // gossip encryption keys; nil without a secret
	renewing  sync.Mutex                            // serializes renewKeyring
	cancel    context.CancelFunc                    // stops the background loops; set by Start before they run
	loops     sync.WaitGroup
	gossip    atomic.Pointer[string] // this node's gossip address, nil before Start
	closed    atomic.Bool
	instances atomic.Int32 // number of times this process has joined the gossip
	leading   atomic.Bool  // Lead is running and polls the nodes instead of pollLoop

	handshakes handshakes
	upgrade    upgrade
	allowance  allowance
	preference preference

	diskFull atomic.Pointer[wire.DiskFullError] // error with which appends are rejected; nil if there is enough space
	disks    atomic.Pointer[polledDisks]        // disk space at the last status poll; nil before the first
	formless atomic.Pointer[string]             // why the last bootstrap attempt failed; nil if none has failed

	succeeded atomic.Pointer[succession] // set if one of this cluster's standbys was recovered as a new cluster
	rivals    atomic.Pointer[[]string]   // IDs of the former peers to which this log yields
	reported  atomic.Pointer[[]string]   // the same, according to all members in the last poll

	joinTried   chan struct{}          // closed when each address of -join was tried once
	formerPlace atomic.Pointer[string] // the previous run's place, if its peers may be dialed (moved.go)

	removed  atomic.Bool                   // a peer reported that this node was permanently removed
	joinedUp atomic.Bool                   // set permanently once this node need not wait for others to join after a restore
	peerVeto atomic.Pointer[unjoinedError] // another member's objection to appends, as of the last poll
	removals atomic.Int32                  // calls of Remove in progress

	mu     sync.Mutex
	seen   map[string]answer    // last status response of each server; guarded by mu
	joined map[string]bool      // gossip addresses to which -join has resolved; guarded by mu
	silent map[string]time.Time // when each unreachable server stopped responding; guarded by mu
}

// New creates a Membership and registers its RPC handlers. It starts no goroutines.
func New(cfg *Config, deps Deps) (*Membership, error) {
	if err := checkStandbyVersion(cfg, deps.Log); err != nil {
		return nil, err
	}
	m := &Membership{
		cfg:              cfg,
		deps:             deps,
		log:              cfg.Logger,
		tune:             defaultTuning(),
		dns:              net.DefaultResolver.LookupNetIP,
		run:              cmp.Or(cfg.Run, event.NewID()),
		clock:            newClock(time.Now),
		changer:          &changer{Weighted: semaphore.NewWeighted(1)},
		duplicatesSignal: newSignal(),
		joinSignal:       newSignal(),
		bootstrapSignal:  newSignal(),
		pollSignal:       newSignal(),
		leaderSignal:     newSignal(),
		handshakeSignal:  newSignal(),
		handshakes:       newHandshakes(),
		seen:             map[string]answer{},
		joined:           map[string]bool{},
		joinTried:        make(chan struct{}),
	}
	m.roster = newRoster(m.log, m.rosterChanged)
	if cfg.ClockOffset != nil {
		m.clock.now = func() time.Time { return time.Now().Add(cfg.ClockOffset()) }
	}
	m.upgrade.memory, m.upgrade.now = cfg.Memory, m.clock.mono
	m.bootstrap = &bootstrapState{store: cfg.Promise}
	if err := m.bootstrap.load(); err != nil {
		return nil, err
	}
	// A node may have adopted a log ID from a mere connection handshake, perhaps with a cluster that no longer exists.
	// It has no data from that log, so it is free to join another.
	if cfg.Fresh && m.bootstrap.promise == nil && deps.Log.LogID() == "" && cfg.Memory.LogID() != "" {
		if err := cfg.Memory.ForgetLogID(); err != nil {
			return nil, fmt.Errorf("forget the log of which this node has no entry: %w", err)
		}
	}
	// Check the gossip profile's size with a full-length log ID, so that it still fits once the node has one.
	full := m.profile()
	full.Parent, full.LogID = "", "00000000-0000-0000-0000-000000000000"
	if size := len(full.encode()); size > memberlist.MetaMaxSize {
		return nil, fmt.Errorf("node id, addresses and version take %d bytes in gossip, at most %d fit", size, memberlist.MetaMaxSize)
	}
	wire.HandleJSON(deps.Server, "status", func(_ context.Context, q statusRequest) (peerStatus, error) { return m.serveStatus(q) })
	handle(m, "probe", m.serveProbe)
	handle(m, "pledge", m.servePromise)
	handle(m, "withdraw", m.serveWithdraw)
	handle(m, "meet", m.serveHandshake)
	handle(m, "chosen", m.serveChosen)
	handleRequest(m, "remove", m.removeHere)
	handleRequest(m, "resize", m.resizeHere)
	handleRequest(m, "upgrade", m.upgradeHere)
	m.handlePinned()
	return m, nil
}

// addressed is an RPC request that specifies its intended receiver.
type addressed interface{ receiver() string }

// handle registers an RPC handler that rejects requests intended for another node, and all requests before Raft is
// running.
func handle[In addressed, Out any](m *Membership, name string, serve func(context.Context, In) (Out, error)) {
	wire.HandleJSON(m.deps.Server, name, func(ctx context.Context, in In) (out Out, err error) {
		if to := in.receiver(); to != m.cfg.NodeID {
			return out, fmt.Errorf("meant for %s, this is %s", to, m.cfg.NodeID)
		}
		if m.deps.Raft() == nil {
			return out, errNotReady
		}
		return serve(ctx, in)
	})
}

// Start joins the gossip and starts the loops. It does not wait for other nodes.
func (m *Membership) Start(ctx context.Context) error {
	m.roster.setLogID(m.LogID())
	m.upgrade.begin(m.deps.Raft().CurrentTerm())
	// Detach from the context of Start, so that only Close stops the loops.
	lifetime, cancel := context.WithCancel(context.WithoutCancel(ctx))
	if err := m.enterGossip(ctx, lifetime); err != nil {
		cancel()
		return err
	}
	m.cancel = cancel
	previous, err := m.notePlace()
	if err != nil {
		return errors.Join(err, m.Close())
	}
	m.loops.Go(func() { m.placeLoop(lifetime, previous) })
	for _, loop := range []func(context.Context){m.duplicatesLoop, m.joinLoop, m.bootstrapLoop, m.pollLoop, m.selfLoop, m.handshakeLoop, m.secretLoop, m.rivalsLoop} {
		m.loops.Go(func() { loop(lifetime) })
	}
	return nil
}

// Close stops the background loops, which use the gossip, and then leaves the gossip and shuts it down.
func (m *Membership) Close() error {
	if m.cancel == nil || m.closed.Swap(true) {
		return nil
	}
	m.cancel()
	m.loops.Wait()
	if list := m.list.Load(); list != nil {
		return m.leaveGossip(list)
	}
	return nil
}

// rosterChanged is called from memberlist's own goroutines and never blocks.
func (m *Membership) rosterChanged() {
	m.duplicatesSignal.notify()
	m.joinSignal.notify()
	m.bootstrapSignal.notify()
	m.pollSignal.notify()
	m.leaderSignal.notify()
}

// LogID returns the ID of the log that this node belongs to, or "" if there is none yet. A node adopts a log ID before
// it receives any events.
func (m *Membership) LogID() string {
	if id := m.deps.Log.LogID(); id != "" {
		return id
	}
	return m.cfg.Memory.LogID()
}

// Bind makes a node without a log adopt logID, before it accepts anything from a peer of that log. This is permanent,
// unless the node still has no Raft state at its next start.
func (m *Membership) Bind(logID string) error {
	bound := m.bootstrap.promised()
	founds := bound != nil && bound.LogID != "" // a bootstrap promise takes precedence over the -join addresses
	if founds && bound.LogID != logID {
		return fmt.Errorf("this node has promised to form log %s, not %s", bound.LogID, logID)
	}
	if m.LogID() == "" && !founds {
		switch meant, known := m.joinLogs(); {
		case !known:
			return errors.New("this node does not know yet to which log the addresses of -join belong")
		case len(meant) > 0 && !slices.Contains(meant, logID):
			return fmt.Errorf("the addresses of -join belong to log %s, not %s", meant[0], logID)
		}
	}
	return m.cfg.Memory.SetLogID(logID)
}

// joinLogs returns the log IDs of the nodes at the -join addresses. They identify the intended cluster when two
// clusters share a gossip group and both leaders would add an empty node. After startup it waits briefly until each
// address has been tried. known is false if that times out.
func (m *Membership) joinLogs() (logs []string, known bool) {
	if logs = m.joinedLogs(); len(logs) > 0 {
		return logs, true
	}
	select {
	case <-m.joinTried:
		known = true
	case <-time.After(m.tune.call / 2): // stay well within the peer's RPC timeout
	}
	logs = m.joinedLogs()
	return logs, known || len(logs) > 0
}

// joinedLogs returns the ids of the logs of the nodes that were found at the addresses of -join.
func (m *Membership) joinedLogs() (logs []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, i := range m.roster.alive() {
		if i.LogID != "" && m.joined[i.gossip] {
			logs = append(logs, i.LogID)
		}
	}
	return logs
}

// NodeHost is the suffix of pseudo host names in URLs that only nodes can reach, through the peer's Raft address.
const NodeHost = ".cairn-node.invalid"

// Peers returns the base URLs for HTTP requests to the other live members, by ID. The host is the server ID followed by
// NodeHost, except for older releases, which serve these requests on their client port.
func (m *Membership) Peers() map[string]string {
	urls := make(map[string]string)
	for _, i := range m.roster.alive() {
		switch {
		case i.ID == m.cfg.NodeID:
		case i.Asks:
			urls[i.ID] = "http://" + i.ID + NodeHost
		case i.HTTP != "":
			urls[i.ID] = i.HTTP
		}
	}
	return urls
}

// HTTPURL returns a member's HTTP address, "" if unknown.
func (m *Membership) HTTPURL(id string) string {
	if id == m.cfg.NodeID {
		return m.cfg.HTTP
	}
	if i, ok := m.roster.get(id); ok {
		return i.HTTP
	}
	return m.lastAnswer(id).HTTP
}

// slowAge is the maximum age of a server's last status response for it to count as alive, for example in log
// compaction. The leader polls once a second.
const slowAge = 3 * time.Second

// Answers reports whether a server has responded to a status RPC within slowAge.
func (m *Membership) Answers(id raft.ServerID) bool {
	return time.Since(m.lastAnswer(string(id)).at) < slowAge
}

// Slowest returns the index of the first entry that the slowest live follower lacks, 0 if this node
// does not lead or knows of none. A follower that has been silent for no longer than patience also counts as live,
// unless it has refused a connection since.
func (m *Membership) Slowest(patience time.Duration) uint64 {
	r := m.deps.Raft()
	if r.State() != raft.Leader {
		return 0
	}
	least := uint64(0)
	for _, s := range Servers(r) {
		h := m.lastAnswer(string(s.ID))
		if string(s.ID) == m.cfg.NodeID || h.at.IsZero() || time.Since(h.at) > max(slowAge, patience) {
			continue
		}
		if first := h.LastIndex + 1; least == 0 || first < least {
			least = first
		}
	}
	return least
}

// ClockStamp issues the timestamp for a new entry, kept near the median of the voters' clocks.
func (m *Membership) ClockStamp() int64 { return m.clock.stamp(m.deps.Log.Time()) }

// LogTime returns the time that an entry would get now.
func (m *Membership) LogTime() int64 { return m.clock.logTime(m.deps.Log.Time()) }

// Clock returns this node's time, clamped to near the median of the voters' clocks, or 0 if that median is unknown.
func (m *Membership) Clock() int64 { return m.clock.wall() }

// selfLoop keeps this node's gossip profile current. It also shuts the node down once it has been removed and is no
// longer a voter, after letting any local Remove call respond.
func (m *Membership) selfLoop(ctx context.Context) {
	logID := ""   // the log ID last passed to the roster
	ends := false // the previous iteration already found that the node may shut down
	for {
		removed := m.removed.Load() || m.deps.Log.Removed(m.cfg.NodeID) && !m.votes(m.cfg.NodeID)
		mayEnd := removed && m.removals.Load() == 0
		if mayEnd && ends {
			m.deps.Expel(ErrRemoved)
		}
		ends = mayEnd
		p := m.profile()
		if p.LogID != logID {
			logID = p.LogID
			m.roster.setLogID(logID)
		}
		wait := m.tune.selfTick
		if !m.roster.knows(p) {
			m.publishProfile()
		} else if logID != "" && !removed {
			wait = max(wait, m.tune.leaderTick)
		}
		if !Pause(ctx, wait, nil) {
			return
		}
	}
}

// publishProfile makes the gossip spread this node's profile. UpdateNode queues it and would then wait
// until it was sent several times, which is not needed. memberlist drops it, without an error, when
// it refutes a report of this node's death at the same moment. So selfLoop checks whether the
// roster has it, and repeats the call.
func (m *Membership) publishProfile() {
	if list := m.list.Load(); list != nil {
		if err := list.UpdateNode(time.Millisecond); err != nil {
			m.log.Debug("the profile of this node has not reached the other nodes yet", "error", err)
		}
	}
}

// errNotReady is returned for RPCs that arrive before this node's Raft is running.
var errNotReady = errors.New("node is starting")
