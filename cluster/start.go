package cluster

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"net/http"
	"path/filepath"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"
	"golang.org/x/sync/semaphore"

	"cairn/cluster/health"
	"cairn/cluster/membership"
	"cairn/cluster/raftlogger"
	"cairn/cluster/storage"
	"cairn/cluster/wire"
	"cairn/event"
)

// Start runs a node: it checks the data on disk, opens Raft's files and the listener, starts Raft
// and the membership, and returns. Ready reports when the node may be used. ctx bounds the start,
// not the life of the node. A StartError means that the node must not start with this data.
func Start(ctx context.Context, cfg Config, sm StateMachine, snaps storage.Snapshots) (*Node, error) {
	cfg = cfg.withDefaults()
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	n := &Node{
		cfg: cfg, sm: sm, logger: cfg.Logger, stats: newMetrics(), fatal: newFatal(cfg.OnFatal),
		server: wire.Server{}, stopped: make(chan struct{}), transfers: semaphore.NewWeighted(1), snapshots: semaphore.NewWeighted(1),
		hold: hold{lock: make(chan struct{}, 1)}, bootstrapped: make(chan struct{}, 1),
	}
	n.ending, n.end = context.WithCancel(context.Background())
	n.leadership = newLeaderTracker(raft.ServerID(cfg.NodeID), n.newForwarder, n.ending.Done())
	n.health = n.newMonitor()
	steps := []func(context.Context, storage.Snapshots) error{
		n.startStores, n.replay, n.startNetwork, n.startRaft, n.startLoops,
		func(ctx context.Context, _ storage.Snapshots) error { return n.members.Start(ctx) },
	}
	for _, step := range steps {
		if err := step(ctx, snaps); err != nil {
			return nil, errors.Join(err, n.undo())
		}
	}
	return n, nil
}

// startStores opens the Raft stores and reconciles them with the state machine.
func (n *Node) startStores(_ context.Context, snaps storage.Snapshots) error {
	o := storage.Options{
		StableDB: n.cfg.StableDB, WAL: n.cfg.WAL, StallTimeout: n.cfg.StallTimeout, CacheBytes: n.cfg.CacheBytes,
		Fatal: n.fatal, Stored: n.stored, Accepted: n.news.Add, Logger: n.logger,
		ReleaseSpace: n.cfg.ReleaseSpace, AwaitSpace: n.cfg.AwaitSpace, Tight: n.tight, DamagedSince: n.cfg.DamagedSince,
		Ending:  n.ending.Done(),
		Chained: func() bool { return n.sm.ClusterVersion() >= event.ClusterVersionChained },
		Summed:  func() bool { return n.sm.ClusterVersion() >= event.ClusterVersionSummedVotes },
		Copied:  func() bool { return n.sm.ClusterVersion() >= event.ClusterVersionWatermarkCopy },
	}
	if given := n.cfg.Stores; given != nil {
		o.Log = given.Log
		o.Stable = given.Stable
		o.FS = given.FS
		o.Dir = given.Dir
	}
	s, err := storage.Open(o)
	if err != nil {
		return err
	}
	n.stores = s
	n.log = s.Log
	n.cache = s.Cache
	n.snaps = snaps
	if n.replayed, err = s.Prepare(n.sm, snaps); err != nil {
		return err
	}
	if n.fresh, err = s.Fresh(); err != nil {
		return err
	}
	if n.fresh && n.cfg.Expect == 0 && len(n.cfg.Join) == 0 {
		return &storage.StartError{Reason: "this node has no data, and is configured neither to form a cluster nor to join one", Remedy: "set -expect or -join"}
	}
	if n.fresh && n.cfg.Standby && len(n.cfg.Join) == 0 {
		return &storage.StartError{Reason: "this standby has no data, and a standby cannot form a cluster", Remedy: "give it the gossip addresses of the cluster as -join"}
	}
	n.machine = &replica{StateMachine: n.sm, fatal: n.fatal, log: n.log, news: &n.news, commits: &n.commits, stats: n.stats, timer: &n.health.Applies, changed: s.AddChecksums}
	s.AddChecksums()
	n.planSnapshot()
	return n.fatal.Check()
}

// tight reports whether the disk may be too full for the next file of Raft's log.
func (n *Node) tight() bool {
	r := n.cfg.Room()
	return r.Reserve > 0 && (r.Low || r.Free < 2*storage.FileBytes)
}

// startNetwork opens the listener, so that the address is known to all later steps, and creates the
// membership, which registers its handlers.
func (n *Node) startNetwork(context.Context, storage.Snapshots) error {
	kept := "" // path of the file that persists the keys derived from the cluster secrets
	if n.cfg.Stores == nil {
		kept = filepath.Join(filepath.Dir(n.cfg.StableDB), "keys.json")
	}
	var err error
	if n.keys, err = wire.OpenKeys(kept, n.cfg.Secret); err != nil {
		return err
	}
	// Other nodes may connect before n.members is set, so the callbacks below block until made is closed.
	made := make(chan struct{})
	defer close(made)
	exists := func() bool { <-made; return n.members != nil }
	o := wire.Options{
		NodeID: n.cfg.NodeID, Raft: n.cfg.Raft, Keys: n.keys, Certificates: n.cfg.Certificates, Requests: http.HandlerFunc(n.serveRequest), Logger: n.logger,
		Plain: func(addr string) bool { return exists() && n.members.Plain(addr) },
		LogID: func() string {
			if !exists() {
				return ""
			}
			return n.members.LogID()
		},
		Past: func(id string) bool {
			return slices.ContainsFunc(n.sm.Ancestors(), func(a event.Ancestor) bool { return a.Log == id })
		},
		Joined: func() bool { return exists() && n.members.MajorityJoined() },
		Bind: func(id string) error {
			if !exists() {
				return ErrClosed
			}
			return n.members.Bind(id)
		},
		Offer: n.offer, News: &n.news, RoundTrips: &n.distance,
		Address: func(id raft.ServerID) (raft.ServerAddress, bool) {
			if !exists() {
				return wire.NoAddress, true
			}
			return raft.ServerAddress(n.peerAddress(id)), true
		},
		ByGossip: func(addr string) (server, direct string) {
			if !exists() {
				return "", ""
			}
			return n.members.ByGossip(addr)
		},
		Pinned: func(server string) string {
			if !exists() {
				return server
			}
			return n.members.Pinned(server, server)
		},
		Answers: func(id raft.ServerID) bool { return exists() && n.members.Answers(id) },
	}
	if n.cfg.Network != nil {
		n.network, err = n.cfg.Network(o)
	} else {
		n.network, err = wire.OpenTCP(o)
	}
	if err != nil {
		return err
	}
	n.cfg.Raft.Advertise = string(n.network.Transport().LocalAddr())
	n.peers = wire.NewClient(n.network)
	n.server.Handle(callTerm, n.serveTerm)
	n.server.Handle(callReadIndex, n.serveReadIndex)
	n.server.Handle(callForward, n.serveForward)
	n.server.Handle(callTransfer, n.serveTransfer)
	n.server.Handle(callProgress, n.serveProgress)
	n.server.Handle(callWatch, n.serveWatch)
	n.server.Handle(callHealth, n.health.Serve)
	wire.HandleJSON(n.server, callOffer, n.serveOffer)
	for name, answer := range n.cfg.Calls {
		n.server.Handle(name, answer)
	}
	n.members, err = n.makeMembers(membership.Deps{
		Raft:            func() *membership.Raft { return n.raft },
		Log:             n.sm,
		Peers:           n.peers,
		Server:          n.server,
		ProposeAsLeader: n.proposeAsLeader,
		Handover:        n.giveUpLeadership,
		Health:          func() *health.Evidence { return &n.health.Diagnosis().Evidence },
		Stopping:        n.stopping.Load,
		Elect:           n.elect,
		Entry:           n.entry,
		Diverged:        func() { n.fatal.expel(storage.ErrDiverged) },
		Expel:           n.fatal.expel,
	})
	return err
}

// entry returns the term and checksum of the Raft entry at index, and whether it is a command. ok is false if the entry
// cannot be read.
func (n *Node) entry(index uint64) (e membership.Entry, command, ok bool) {
	var l raft.Log
	if n.cache.GetLog(index, &l) != nil {
		return e, false, false
	}
	return membership.Entry{Index: index, Term: l.Term, Sum: crc32.ChecksumIEEE(l.Data)}, l.Type == raft.LogCommand, true
}

func (n *Node) makeMembers(deps membership.Deps) (memberships, error) {
	c := &n.cfg
	c.Keys, c.Fresh = n.keys, n.fresh
	if c.Stores != nil {
		c.Promise = c.Stores.Promise
	} else {
		c.Promise = PromiseFile{vfs.Default, filepath.Join(filepath.Dir(c.StableDB), "pledge.json")}
	}
	if c.members != nil {
		return c.members(&c.Members, deps)
	}
	if err := n.discardCorruptPromise(); err != nil {
		return nil, err
	}
	m, err := membership.New(&c.Members, deps)
	if err != nil {
		return nil, err // returning m would wrap a nil pointer in a non-nil interface
	}
	return m, nil
}

// startRaft starts Raft. It may apply entries before this returns.
func (n *Node) startRaft(_ context.Context, snaps storage.Snapshots) error {
	n.localReads = newReadRounds(n.ending, n.running.Go, n.readLocal)
	n.remoteReads = newReadRounds(n.ending, n.running.Go, n.readRemote)
	n.remoteReads.mayOverlap = func() bool { return n.sm.ClusterVersion() >= event.ClusterVersionConcurrentReads }
	logs, stable, shown := n.stores.ForRaft(snaps, n.replayed, func() uint64 { index, _ := n.sm.Applied(); return index })
	n.held = logs
	n.machine.installed = logs.Installed
	votes := wire.NewVoteTransport(n.network.Transport(), n.members, logs, n.noteVote)
	votes.Unfit = n.health.Unfit
	transport := &wire.LeaderTransport{
		Transport: installTransport{Transport: votes, installs: &n.installs},
		Written:   n.log.Written, Replicates: n.replicates, HasSpace: n.members.HasSpace, Commits: &n.commits,
		Log: logs, Votes: n.votes, RoundTrips: &n.distance, Unfit: n.health.Unfit, HeartbeatRetry: n.cfg.heartbeatInterval(),
		IsPlaceholder: storage.IsPlaceholder,
		Term:          func() uint64 { return n.raft.CurrentTerm() },
	}
	n.voteTransport = votes
	n.leaderTransport = transport
	r, err := raft.NewRaft(n.raftConfig(), n.machine, logs, stable, installSnapshots{shown, n}, transport)
	if err != nil {
		return fmt.Errorf("start Raft: %w", err)
	}
	n.raft = &membership.Raft{Raft: r, Written: n.log.Written}
	n.running.Go(func() { votes.Guard(n.ending.Done(), r, n.cfg.heartbeatInterval()/2) })
	n.stores.OnVote(n.noteWrite)
	// Use the observer's filter as a synchronous callback. It runs on Raft's main goroutine before Raft acts in its new
	// state, so no change is missed.
	r.RegisterObserver(raft.NewObserver(nil, false, func(o *raft.Observation) bool {
		switch state := o.Data.(type) {
		case raft.RaftState:
			n.news.Add() // wake the replication senders, so that they exit if leadership was lost
			// Skip this on shutdown, because Lead waits for pending writes and the disk may hang. That is safe: Raft
			// becomes a follower before it handles another message, and closing the stores also waits for the writes.
			if state != raft.Shutdown {
				n.log.Lead(state == raft.Leader)
			}
		case raft.LeaderObservation:
			n.noteLeader(state.LeaderID)
			n.leadership.refresh(n.raft.LeaderWithID)
			n.health.Refresh()
			if state.LeaderID != "" {
				n.noteElected()
			}
		}
		return false
	}))
	q := newQueue(1, n.stopped)
	q.shut() // until this node becomes the leader
	n.proposer = newProposer(q, r, n.members.ClockStamp, n.stats)
	n.proposer.stripErased = n.sm.StripErased
	n.proposer.diskFull = n.diskFull
	n.proposer.roundTrip = n.quorumRoundTrip
	return n.registerMetrics(n.cfg.Registerer)
}

func (n *Node) raftConfig() *raft.Config {
	return &raft.Config{
		ProtocolVersion:          raft.ProtocolVersionMax,
		LocalID:                  raft.ServerID(n.cfg.NodeID),
		HeartbeatTimeout:         n.cfg.raftTimeout(),
		ElectionTimeout:          n.cfg.raftTimeout(),
		LeaderLeaseTimeout:       n.cfg.raftTimeout(),
		CommitTimeout:            n.cfg.CommitTimeout,
		MaxAppendEntries:         maxAppendEntries,
		BatchApplyCh:             true,
		ShutdownOnRemove:         false,
		NoSnapshotRestoreOnStart: true, // Stores.Prepare has already restored the state
		SnapshotInterval:         neverSnapshot,
		SnapshotThreshold:        math.MaxUint64,
		TrailingLogs:             math.MaxUint64, // Node.dropEntries compacts the log instead of Raft
		NoLegacyTelemetry:        true,
		Logger:                   raftlogger.New(n.logger, "raft"),
	}
}

// startLoops starts the goroutines of this package.
func (n *Node) startLoops(context.Context, storage.Snapshots) error {
	n.leadership.refresh(n.raft.LeaderWithID) // pick up any leader elected before the observer was registered
	n.running.Go(func() { n.followElections(n.ending) })
	n.running.Go(func() { n.compact(n.ending) })
	n.running.Go(func() { n.watchLeader(n.ending) })
	n.running.Go(func() { n.watchSilence(n.ending) })
	n.running.Go(func() { n.runElections(n.ending) })
	n.running.Go(func() { n.catchUp(n.ending) })
	n.running.Go(func() { n.health.Run(n.ending) })
	n.network.Serve(n.serve)
	return nil
}

// CorrectedFiles returns the number of Raft's files that Start has repaired.
func (n *Node) CorrectedFiles() int { return n.stores.Corrected }
