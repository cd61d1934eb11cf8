package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"cairn/event"
	"cairn/internal/parallel"
)

// Bootstrapping a cluster.
//
// Raft's initial configuration is an entry at index 1 and term 1 that no quorum has voted on. If two nodes wrote
// different configurations with overlapping members, two leaders could each win a quorum in the same term. Raft would
// never notice, because it assumes that entries with the same index and term are equal. So all members must agree to a
// configuration before it is written, and no node may agree to two. Gossip cannot ensure that, because nodes may
// temporarily see different members. The protocol is an atomic commit with a single writer:
//
//  1. Gossip shows at least N live nodes with -expect N, and none has a log. The N lowest IDs
//     are the founding members, and the lowest is the coordinator. Each must have tried all of its
//     -join addresses once, successfully or not.
//  2. probe: the coordinator queries each member. None may have Raft state, and each must see
//     the same ordered list of IDs and addresses.
//  3. promise: each member repeats that check and durably commits to this coordinator. From
//     then on it rejects other coordinators.
//  4. When all have promised, the coordinator alone writes the configuration. The others receive
//     it through Raft, because a node without a configuration votes for any candidate.
//
// Why a single writer: if every node wrote the configuration, each would need a promise from all others, and a promise
// could never be withdrawn, because no node could tell whether some member had already written. A single coordinator
// can tell. It writes only what all members have promised, so two overlapping configurations cannot both be written:
// the shared member would have promised both.
//
// Withdrawing: a node whose member list has changed asks its coordinator to abort the attempt. The coordinator agrees
// unless it is writing or has Raft state. The attempt ID keeps a late response from releasing a newer promise. If the
// coordinator dies permanently between step 3 and the first election, no node can know whether it wrote the
// configuration. But a configuration has no effect without a quorum of its servers. So once a quorum of them, all
// without entries, agrees to another attempt, the first is superseded: it has a different log ID, whose connections
// they reject from then on (Bind).
//
// Bootstrap happens only once. A node with Raft state fails probes and rejects promises, and stops trying to bootstrap
// when it has its first entry.

// bootstrapCall is the request body of the probe, pledge and withdraw RPCs.
type bootstrapCall struct {
	Promise promise `json:"pledge"`
	To      string  `json:"to"` // ID of the intended receiver, because another node may now have its address
}

func (c bootstrapCall) receiver() string { return c.To }

// probeReply reports whether a node can take part in bootstrapping a cluster.
type probeReply struct {
	State   bool           `json:"state"` // the node already has Raft state
	Torn    bool           `json:"torn"`  // the node crashed while bootstrapping and cannot be the coordinator
	Why     string         `json:"why"`   // human-readable reason why the node has no complete member list
	Servers []listedServer `json:"servers"`
	Promise *promise       `json:"held,omitempty"` // the bootstrap promise that the node currently holds
}

// bootstrapReply is the response to the pledge and withdraw RPCs.
type bootstrapReply struct {
	OK  bool   `json:"ok"`
	Why string `json:"why"` // human-readable reason if OK is false
}

func replyBootstrap(err error) bootstrapReply {
	if err != nil {
		return bootstrapReply{Why: err.Error()}
	}
	return bootstrapReply{OK: true}
}

// expect returns the number of nodes needed to bootstrap a cluster, or 0 if this node only joins one. That applies to a
// standby, and to a node with -expect 1 whose -join lists other nodes.
func (m *Membership) expect() int {
	if m.cfg.Standby {
		return 0
	}
	if m.cfg.Expect == 1 && slices.ContainsFunc(m.cfg.Join, func(addr string) bool {
		return addr != m.cfg.Gossip.Bind && addr != m.cfg.Gossip.Advertise
	}) {
		return 0
	}
	return m.cfg.Expect
}

// bootstrapLoop tries to form a cluster until this node is part of one.
func (m *Membership) bootstrapLoop(ctx context.Context) {
	var logged string
	var at time.Time // time of the last log message, for rate limiting: reasons may alternate quickly
	begun := time.Now()
	for {
		r := m.deps.Raft()
		if r.LastIndex() > 0 {
			if bound := m.bootstrap.promised(); bound != nil {
				if err := m.fulfilPromise(bound); err != nil {
					m.log.Warn("could not remove the bootstrap promise", "error", err) // harmless once the node has Raft state
				}
			}
			return
		}
		if !hasState(r) {
			err := m.tryBootstrap(ctx, r)
			if err != nil {
				why := err.Error()
				m.formless.Store(&why)
			}
			// If no other node is visible, joinLoop already warns about the unreachable addresses.
			alone := len(m.roster.alive()) <= 1 && len(m.cfg.Join) > 0
			switch {
			case err != nil && time.Since(begun) > 3*m.tune.patience && !alone:
				m.log.Warn("still no cluster", "reason", err,
					"hint", "if a cluster exists, its leader logs why it does not add this node")
			case err != nil && err.Error() != logged && time.Since(at) > m.tune.leaderTick:
				logged, at = err.Error(), time.Now()
				m.log.Info("no cluster yet", "reason", logged)
			}
		}
		if !Pause(ctx, m.tune.bootstrapTick, m.bootstrapSignal) {
			return
		}
	}
}

// tryBootstrap makes one attempt to bootstrap the cluster. It returns nil after writing the initial configuration or
// releasing a stale promise.
func (m *Membership) tryBootstrap(ctx context.Context, r *Raft) error {
	list, err := m.bootstrapList()
	bound := m.bootstrap.promised()
	var over []string
	if bound != nil && (err != nil || !slices.Equal(bound.Servers, list) || m.bootstrap.wanted()) {
		stuck := m.withdraw(ctx, bound)
		if stuck != nil && m.isOver(ctx, bound) {
			stuck = m.bootstrap.release(bound.Attempt)
		}
		if stuck == nil || err != nil {
			return stuck
		}
		if over, err = m.findOver(ctx, list, bound); err != nil {
			return fmt.Errorf("%w; %w", stuck, err)
		}
		bound = nil
	}
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(list, func(s listedServer) bool { return s.ID == m.cfg.NodeID }) {
		return errors.New("other nodes are forming the cluster, and will then add this one")
	}
	if torn(r) {
		return errors.New("a crash interrupted this node while it formed a cluster: another one must do it")
	}
	if err := m.probeAll(ctx, list); err != nil {
		return err
	}
	if bound != nil { // the promised coordinator can no longer write, and this node is next, so withdraw first
		return m.withdraw(ctx, bound)
	}
	p := &promise{Coordinator: m.cfg.NodeID, Attempt: event.NewID(), LogID: m.newLogID(), Servers: list, Over: over}
	if err := m.bootstrap.begin(p); err != nil {
		return fmt.Errorf("this node %w", err)
	}
	if err := callAll(ctx, m, "pledge", *p, func(s listedServer, reply bootstrapReply) error {
		if !reply.OK {
			return fmt.Errorf("%s %s", s.ID, reply.Why)
		}
		return nil
	}); err != nil {
		return err
	}
	// Sample the founding nodes' clocks now, so that the first event's timestamp is also bounded by their median.
	first := firstServers(list)
	m.clock.update(voters(first), m.cfg.NodeID, m.askAll(ctx, m.addresses(first), m.tune.call))
	if err := m.bootstrap.commit(p); err != nil {
		return err
	}
	return m.writeConfiguration(ctx, r, first)
}

// fulfilPromise adopts the log ID from the bootstrap promise and deletes the promise. It is called once this node has
// its first Raft entry.
func (m *Membership) fulfilPromise(bound *promise) error {
	if bound.LogID != "" {
		if err := m.Bind(bound.LogID); err != nil {
			return err
		}
	}
	return m.bootstrap.clear()
}

// newLogID generates the new log's ID. It returns "" if any node runs an older release, which cannot adopt a log ID
// from a bootstrap promise and reads it from the log instead.
func (m *Membership) newLogID() string {
	for _, i := range m.roster.alive() {
		if !i.Pledges {
			return ""
		}
	}
	return event.NewID()
}

// isOver reports whether a bootstrap attempt can no longer succeed, because a majority of its servers permanently
// belong to another log.
func (m *Membership) isOver(ctx context.Context, p *promise) bool {
	if p.LogID == "" {
		return false
	}
	elsewhere := 0
	for _, a := range m.askAll(ctx, m.founders(p), m.tune.call) {
		if a.LogID != "" && a.LogID != p.LogID && a.LastIndex > 0 {
			elsewhere++
		}
	}
	return elsewhere > len(p.Servers)/2
}

// findOver returns the IDs of the earlier bootstrap attempts that a new attempt with list would supersede, that is,
// those promised by any listed node. It fails unless list contains a majority of each attempt's servers, and all listed
// nodes respond and have no Raft state.
func (m *Membership) findOver(ctx context.Context, list []listedServer, bound *promise) ([]string, error) {
	binding := map[string]*promise{bound.Attempt: bound}
	var mu sync.Mutex
	err := callAll(ctx, m, "probe", promise{Servers: list}, func(s listedServer, reply probeReply) error {
		mu.Lock()
		defer mu.Unlock()
		if reply.State {
			return fmt.Errorf("%s has Raft state", s.ID)
		}
		if reply.Promise != nil {
			binding[reply.Promise.Attempt] = reply.Promise
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	for _, p := range binding {
		here := 0
		for _, s := range p.Servers {
			if slices.ContainsFunc(list, func(l listedServer) bool { return l.ID == s.ID }) {
				here++
			}
		}
		if p.LogID == "" || here <= len(p.Servers)/2 {
			return nil, fmt.Errorf("too few of the nodes that had promised to form a cluster with %s are here", p.Coordinator)
		}
	}
	return slices.Sorted(maps.Keys(binding)), nil
}

// founders returns the Raft addresses of the servers in a promise, by ID.
func (m *Membership) founders(p *promise) map[string]string {
	addrs := map[string]string{}
	for _, s := range p.Servers {
		i, _ := m.roster.get(s.ID)
		addrs[s.ID] = cmp.Or(i.Raft, s.Addr)
	}
	return addrs
}

// firstServers returns the servers of a new cluster's first configuration: all are voters.
func firstServers(list []listedServer) (first []raft.Server) {
	for _, s := range list {
		first = append(first, raft.Server{Suffrage: raft.Voter, ID: raft.ServerID(s.ID), Address: raft.ServerAddress(s.Addr)})
	}
	return first
}

// writeConfiguration gives Raft its first configuration.
func (m *Membership) writeConfiguration(ctx context.Context, r *Raft, first []raft.Server) error {
	if _, err := RaftWait(ctx, func() raft.Future { return r.BootstrapCluster(raft.Configuration{Servers: first}) }); err != nil {
		return fmt.Errorf("write the first configuration: %w", err)
	}
	m.bootstrap.written()
	if bound := m.bootstrap.promised(); bound != nil {
		if err := m.fulfilPromise(bound); err != nil {
			return err
		}
	}
	m.log.Info("cluster formed", "servers", len(first))
	m.deps.Elect() // only this node has the configuration, so only it can win the first election
	if former, _ := m.cfg.Memory.Former(); former != "" {
		m.log.Warn("created a new log in an empty data directory that previously held another log", "before", former,
			"hint", "if the data disk is merely not mounted, stop this node, mount the disk and restart the node")
	}
	return nil
}

// ErrArchived is returned by Config.MayBootstrap to prevent bootstrapping a new cluster when the archive already contains a
// log.
var ErrArchived = errors.New("this data directory is empty, but the archive is not")

// Emptied reports whether this node's data directory is empty although it previously held a log or the archive contains
// one. Such a node does not bootstrap a new cluster.
func (m *Membership) Emptied() bool {
	former, _ := m.cfg.Memory.Former()
	return m.LogID() == "" && (former != "" && m.expect() > 1 || errors.Is(m.mayBootstrap(), ErrArchived))
}

func (m *Membership) mayBootstrap() error {
	if m.cfg.MayBootstrap == nil {
		return nil
	}
	return m.cfg.MayBootstrap()
}

var errJoinUntried = errors.New("this node has not tried every address of -join yet, and one may belong to an existing cluster")

// bootstrapList returns the nodes that would bootstrap a cluster now, sorted by ID, or an error that explains why they
// cannot. After startup it may wait briefly; see joinLogs.
func (m *Membership) bootstrapList() ([]listedServer, error) {
	expect := m.expect()
	former, file := m.cfg.Memory.Former() // reread on every call, because an operator may have just emptied the file
	switch {
	case m.LogID() != "":
		return nil, fmt.Errorf("this node belongs to log %s and waits until that cluster adds it; "+
			"if this lasts, run 'cairn cluster status' at a node that has data, because the cluster may lack a majority", m.LogID())
	case m.cfg.Standby:
		return nil, errors.New("this standby waits for a cluster to add it, and does not count for -expect")
	case expect == 0 && m.cfg.Expect == 1:
		return nil, errors.New("waits for a cluster to add this node: with -expect 1 and -join it does not form one itself; " +
			"to form a new cluster of N nodes, start each with -expect N")
	case expect == 0:
		return nil, errors.New("waits for a cluster to add this node")
	case expect > 1 && former != "":
		return nil, fmt.Errorf("this data directory is empty, but it previously held log %s: start the nodes that have it, "+
			"or restore a backup; to begin a new log, empty %s on all nodes", former, file)
	}
	// Empty nodes may find each other before any of them reaches a node with data. This check precedes the reading of the
	// roster, so that the roster has every node that the attempts have found.
	if expect > 1 && len(m.cfg.Join) > 0 {
		if _, known := m.joinLogs(); !known {
			return nil, errJoinUntried
		}
	}
	var list []listedServer
	for _, i := range m.roster.alive() {
		switch {
		case i.LogID != "":
			return nil, errors.New("there is a cluster: this node waits until it is added")
		case i.Expect == 0:
			continue
		case i.Expect != expect:
			return nil, fmt.Errorf("%s expects %d nodes, this one %d: start all with the same -expect", i.ID, i.Expect, expect)
		}
		list = append(list, listedServer{ID: i.ID, Addr: i.Raft})
	}
	if err := m.mayBootstrap(); err != nil {
		return nil, err
	}
	if len(m.roster.duplicates()) > 0 {
		return nil, errors.New("two nodes seem to have the same id")
	}
	if len(list) < expect {
		return nil, fmt.Errorf("%d of %d nodes are there", len(list), expect)
	}
	slices.SortFunc(list, func(a, b listedServer) int { return strings.Compare(a.ID, b.ID) })
	return list[:expect], nil // any surplus nodes join after the bootstrap
}

// probeAll asks all other nodes of a list whether this node may write the configuration.
func (m *Membership) probeAll(ctx context.Context, list []listedServer) error {
	return callAll(ctx, m, "probe", promise{Servers: list}, func(s listedServer, reply probeReply) error {
		switch {
		case reply.State:
			return fmt.Errorf("%s has Raft state", s.ID)
		case s.ID < m.cfg.NodeID && !reply.Torn:
			return fmt.Errorf("waits for %s to form the cluster", s.ID)
		case reply.Why != "":
			return fmt.Errorf("%s %s", s.ID, reply.Why)
		case !slices.Equal(reply.Servers, list):
			return fmt.Errorf("%s sees other members", s.ID)
		}
		return nil
	})
}

// withdraw asks the coordinator that holds this node's promise to abort its attempt, and releases the promise if it
// agrees.
func (m *Membership) withdraw(ctx context.Context, bound *promise) error {
	addr := m.founders(bound)[bound.Coordinator]
	if addr == "" {
		return fmt.Errorf("has promised to form a cluster with %s, which is not on its own list", bound.Coordinator)
	}
	ctx, cancel := context.WithTimeout(ctx, m.tune.call)
	defer cancel()
	var reply bootstrapReply
	if err := m.deps.Peers.Ask(ctx, addr, "withdraw", bootstrapCall{Promise: *bound, To: bound.Coordinator}, &reply); err != nil {
		return fmt.Errorf("has promised to form a cluster with %s, which does not answer: %w", bound.Coordinator, err)
	}
	if !reply.OK {
		return fmt.Errorf("has promised to form a cluster with %s, which %s", bound.Coordinator, reply.Why)
	}
	return m.bootstrap.release(bound.Attempt)
}

// callAll sends an RPC to all other servers in p concurrently, and returns the first error in list order.
func callAll[Reply any](ctx context.Context, m *Membership, name string, p promise, check func(listedServer, Reply) error) error {
	ctx, cancel := context.WithTimeout(ctx, m.tune.call)
	defer cancel()
	errs := parallel.Map(p.Servers, func(s listedServer) error {
		if s.ID == m.cfg.NodeID {
			return nil
		}
		var reply Reply
		if err := m.deps.Peers.Ask(ctx, s.Addr, name, bootstrapCall{Promise: p, To: s.ID}, &reply); err != nil {
			return err
		}
		return check(s, reply)
	})
	return cmp.Or(errs...)
}

// serveProbe reports this node's Raft state, promise and member list to a bootstrap coordinator.
func (m *Membership) serveProbe(context.Context, bootstrapCall) (probeReply, error) {
	r := m.deps.Raft()
	reply := probeReply{State: hasState(r), Torn: torn(r), Promise: m.bootstrap.promised()}
	list, err := m.bootstrapList()
	if err != nil {
		reply.Why = "says: " + err.Error()
	}
	reply.Servers = list
	return reply, nil
}

// servePromise durably commits this node to a coordinator's bootstrap attempt if both see the same members.
func (m *Membership) servePromise(_ context.Context, call bootstrapCall) (bootstrapReply, error) {
	p := &call.Promise
	list, err := m.bootstrapList()
	switch {
	case hasState(m.deps.Raft()):
		err = errors.New("has Raft state")
	case err == nil && !slices.Equal(list, p.Servers):
		err = errors.New("sees other members")
	case err == nil && !slices.ContainsFunc(list, func(s listedServer) bool { return s.ID == p.Coordinator }):
		err = errors.New("was asked by a node that is not on the list")
	}
	if err == nil {
		err = m.bootstrap.accept(p)
	}
	return replyBootstrap(err), nil
}

// serveWithdraw aborts this node's bootstrap attempt at a member's request, unless the configuration may already be
// written.
func (m *Membership) serveWithdraw(_ context.Context, call bootstrapCall) (bootstrapReply, error) {
	if call.Promise.Coordinator != m.cfg.NodeID {
		return bootstrapReply{}, errors.New("asked about an attempt of another node")
	}
	if !m.bootstrap.giveUp(hasState(m.deps.Raft())) {
		return replyBootstrap(errors.New("has written the configuration")), nil
	}
	return replyBootstrap(nil), nil
}

// torn reports whether a crash interrupted BootstrapCluster between its two writes.
// Raft then refuses to write a configuration on this node forever; it accepts one
// from another node.
func torn(r *Raft) bool { return r.LastIndex() == 0 && r.CurrentTerm() == 1 }
