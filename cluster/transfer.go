package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/membership"
	"cairn/cluster/wire"
	"cairn/internal/nodeid"
	"cairn/internal/parallel"
)

const (
	// callTransfer asks the leader to transfer leadership.
	callTransfer = "transfer"
	// drainTimeout is how long a transfer waits for entries in flight. Entries
	// that are not applied by then end with an unknown outcome.
	drainTimeout = 2 * time.Second
	// pickTimeout is how long a leadership transfer waits for the voters to report their last indexes, at the default
	// heartbeat timeout.
	pickTimeout = 300 * time.Millisecond
	// probePause is the retry interval while taking over or transferring leadership.
	probePause = 100 * time.Millisecond
)

// Transfer transfers leadership to the given voter, or to any other voter if to is empty. It may be called on any node.
// It returns nil once this node knows that the requested voter leads. This is an operator's choice, which overrides the leader zone.
func (n *Node) Transfer(ctx context.Context, to string) error {
	return n.gate.run(func() error {
		err := n.requestTransfer(ctx, to)
		if err == nil {
			n.members.LeaderChosen(ctx)
		}
		return err
	})
}

func (n *Node) requestTransfer(ctx context.Context, to string) (err error) {
	l := n.leadership.load()
	if l.forward == nil {
		err = n.transfer(ctx, transferPlan{to: to})
	} else {
		_, err = n.peers.Call(ctx, l.forward.addr(), l.forward.pinned(callTransfer), []byte(to))
		if refused, ok := errors.AsType[*wire.PeerError](err); ok && refused.Code == wire.CodeNoHandler {
			return ErrNoLeader // another process is at the leader's address
		}
		err = wire.Decoded(err)
	}
	for _, refusal := range []error{ErrNoLeader, ErrTimeout, ErrUnknownMember, ErrLastVoter, ErrNoQuorum, ErrNotPossible} {
		if errors.Is(err, refusal) {
			return err
		}
	}
	if isNamed(string(l.leader), to) {
		return err
	}
	return n.transferOutcome(ctx, string(l.leader), to, err)
}

// transferOutcome determines the result of a transfer from who leads afterwards. The old leader's result, reported, is
// unreliable: it times out if that node is slow to step down, and succeeds whichever voter wins the election.
func (n *Node) transferOutcome(ctx context.Context, from, to string, reported error) error {
	ctx, cancel := context.WithTimeout(ctx, longestElection)
	defer cancel()
	leader, moved := "", false
	// Prefer to wait until this node follows the new leader, so that its status agrees with the result.
	err := await(ctx, func() bool {
		leader = n.health.Diagnosis().Leader()
		moved = leader != "" && leader != from
		return moved && leader == string(n.leadership.load().leader)
	})
	switch {
	case moved && (to == "" || isNamed(leader, to)):
		return nil
	case moved:
		return wire.NotPossible("%s gave up leadership, but %s was elected instead of %s", nodeid.Of(from), nodeid.Of(leader), to)
	case leader == from && reported != nil:
		return wire.NotPossible("%s is still the leader: %v", nodeid.Of(from), reported)
	}
	return fmt.Errorf("no successor of %s is known yet: %w", nodeid.Of(from), cmp.Or(reported, err))
}

// isNamed reports whether name is a server's ID or the ID of its node.
func isNamed(server, name string) bool { return name == server || name == nodeid.Of(server) }

func (n *Node) serveTransfer(ctx context.Context, body []byte) ([]byte, error) {
	return nil, wire.Coded(n.transfer(ctx, transferPlan{to: string(body)}))
}

// giveUpLeadership transfers leadership if this node has it, but to none of the excluded servers.
func (n *Node) giveUpLeadership(ctx context.Context, excluded ...string) error {
	if n.leadership.load().won == 0 {
		return nil
	}
	return n.transfer(ctx, transferPlan{excluded: excluded})
}

// transferPlan describes a leadership transfer.
type transferPlan struct {
	to       string   // the target's server ID or node ID; "" selects any voter
	excluded []string // the servers that must not be selected
	fault    string   // why this node cannot serve, or serves badly; "" for a planned transfer
	stuck    bool     // the entries in flight cannot finish here, and Raft's main goroutine may be blocked
}

// transfer implements all leadership transfers on the leader. It first stops accepting appends and, unless it is stuck, drains the in-flight
// entries, because their clients would never learn the outcome if the next leader committed them. Once the target has all entries, it asks the
// target to start an election.
//
// The Raft library's own transfer is not used. It needs the main goroutine, which a hung disk or a full apply queue blocks. It also
// rejects entries until its request to a silent target has timed out, and can stay in progress forever (hashicorp/raft#696).
func (n *Node) transfer(ctx context.Context, plan transferPlan) error {
	if err := n.transfers.Acquire(ctx, 1); err != nil {
		return fmt.Errorf("%w: another transfer is in progress: %w", wire.ErrTimeout, err)
	}
	defer n.transfers.Release(1)
	l := n.leadership.load()
	if l.won == 0 {
		return wire.ErrNoLeader
	}
	if isNamed(n.cfg.NodeID, plan.to) {
		return nil // the target is already the leader
	}
	target, err := n.transferTarget(ctx, plan.to, plan.excluded)
	if err != nil {
		return err
	}
	if target.term > n.raft.CurrentTerm() {
		return errDeposed // Raft has not noticed yet, and the request would depose the next leader
	}

	if l.accepts() {
		n.leadership.accept(0)
		n.proposer.queue.shut()
		defer n.acceptAppends(l.term) // unless the transfer has ended the term
	}
	if l.accepts() && !plan.stuck {
		drain, cancel := context.WithTimeout(ctx, drainTimeout)
		defer cancel()
		if err := await(drain, n.proposer.queue.idle); err != nil {
			n.logger.Warn("transferring leadership with entries in flight", "error", err)
		}
	}

	err = n.awaitTarget(ctx, &target, n.raft.LastIndex, n.cfg.raftTimeout()) // a membership change can still add entries
	if err == nil {
		err = n.requestElection(ctx, l.won, target.Server, plan)
	}
	if err == nil {
		err = n.awaitOtherLeader(ctx)
	}
	if err != nil {
		return fmt.Errorf("transfer leadership: %w", err)
	}
	return nil
}

// requestElection asks the target to start an election, and waits until that has ended the leadership that began with the election
// win won. It gives up after Raft's timeout. A request that arrives later still causes an election, which is safe.
func (n *Node) requestElection(ctx context.Context, won uint64, target raft.Server, plan transferPlan) error {
	if n.leadership.load().won != won {
		return errDeposed
	}
	n.transferring.Store(&plan)
	defer n.transferring.Store(nil)
	timeout := n.cfg.raftTimeout()
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("%s started no election within %s", nodeid.Of(string(target.ID)), timeout))
	defer cancel()
	term := n.raft.CurrentTerm()

	failed := make(chan error, 1)
	n.running.Go(func() {
		if err := n.voteTransport.RequestElection(raft.ServerID(n.cfg.NodeID), target, plan.fault == ""); err != nil {
			failed <- err
		} else if plan.stuck {
			n.resign(won, term)
		}
	})

	for l := n.leadership.load(); l.won == won; l = n.leadership.load() {
		select {
		case <-l.changed:
		case err := <-failed:
			return fmt.Errorf("ask %s to start an election: %w", nodeid.Of(string(target.ID)), err)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

// successor is the target of a leadership transfer.
type successor struct {
	raft.Server
	lastIndex uint64 // of its Raft log, as it last reported
	term      uint64 // its Raft term when it was chosen
}

// awaitTarget waits until the target has stored the entries up to index, and is not behind with applying them. After the
// timeout, its error names the lag.
func (n *Node) awaitTarget(ctx context.Context, target *successor, index func() uint64, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	id := string(target.ID)
	for pause := time.Duration(0); target.lastIndex < index() || n.health.Diagnosis().Behind(id); pause = min(2*pause+time.Millisecond, probePause) {
		if !membership.Pause(ctx, pause, nil) {
			lag := "it is behind with applying its Raft entries"
			if target.lastIndex < index() {
				lag = fmt.Sprintf("it lacks %d of the leader's Raft entries", max(n.raft.LastIndex(), index())-target.lastIndex)
			}
			return wire.NotPossible("%s cannot lead yet: %s; retry when 'cairn cluster status' shows that it has caught up", nodeid.Of(id), lag)
		}
		target.lastIndex = max(target.lastIndex, n.askVoter(ctx, target.Server).last)
	}
	return nil
}

// transferTarget selects the voter to transfer leadership to. The voter must respond to an RPC and have caught up, because
// appends pause until it has all entries. If to is empty, it selects the voter that currently has the longest log, whereas Raft
// would choose by possibly stale replication state. Healthy voters in the leader zone come first.
func (n *Node) transferTarget(ctx context.Context, to string, excluded []string) (successor, error) {
	var others []raft.Server
	for _, s := range membership.Servers(n.raft) {
		if s.ID == raft.ServerID(n.cfg.NodeID) || s.Suffrage != raft.Voter || slices.Contains(excluded, string(s.ID)) {
			continue
		}
		if to == "" || isNamed(string(s.ID), to) {
			others = append(others, s)
		}
	}
	fit := slices.DeleteFunc(slices.Clone(others), func(s raft.Server) bool { return n.health.Unfit(string(s.ID)) })
	switch {
	case len(fit) > 0:
		d := n.health.Diagnosis() // before the RPCs, so that their duration does not count as lag
		if current := slices.DeleteFunc(slices.Clone(fit), func(s raft.Server) bool { return d.Behind(string(s.ID)) }); len(current) > 0 {
			fit = current
		}
		target, err := n.bestResponder(ctx, fit)
		if err != nil && to != "" { // the other voters were not asked, so they may still form a quorum
			return target, n.cannotLead(fit[0], "it did not respond. Choose another node, or name none")
		}
		if err == nil {
			err = n.awaitTarget(ctx, &target, d.CaughtUpIndex, pickTimeout+n.cfg.extraTimeout())
		}
		return target, err
	case len(others) > 0:
		return successor{}, n.cannotLead(others[0], "it is down or slow, its disk is full, its latest entries were slow, or it lacks working links to a quorum")
	case to != "":
		return successor{}, fmt.Errorf("%w: no voter %s", wire.ErrUnknownMember, to)
	default:
		return successor{}, wire.ErrLastVoter
	}
}

// cannotLead returns the refusal to transfer leadership to a voter. why does not apply to a node that runs as a new server.
func (n *Node) cannotLead(voter raft.Server, why string) error {
	id := string(voter.ID)
	if n.health.Diagnosis().Replaced(id) {
		return wire.NotPossible("%s cannot lead yet: it has rejoined as a new server and is not a voter yet; retry when 'cairn cluster status' shows it as a voter", nodeid.Of(id))
	}
	return wire.NotPossible("%s cannot lead: %s", nodeid.Of(id), why)
}

func (n *Node) bestResponder(ctx context.Context, servers []raft.Server) (best successor, err error) {
	ctx, cancel := context.WithTimeout(ctx, pickTimeout+n.cfg.extraTimeout())
	defer cancel()
	preferred := n.members.Preferred()
	for i, a := range parallel.Map(servers, func(s raft.Server) voterState { return n.askVoter(ctx, s) }) {
		if a.last > 0 && slices.Contains(preferred, string(servers[i].ID)) {
			return successor{servers[i], a.last, a.term}, nil // it is not behind, and Raft sends it the rest
		}
		if a.last > best.lastIndex {
			best = successor{servers[i], a.last, a.term}
		}
	}
	if best.lastIndex == 0 {
		return best, fmt.Errorf("%w: no voter that could become the leader responded", wire.ErrNoQuorum)
	}
	return best, nil
}

// awaitOtherLeader waits until another node is known to be the leader. It fails if this node is re-elected.
func (n *Node) awaitOtherLeader(ctx context.Context) error {
	for {
		l := n.leadership.load()
		// If the new leader's messages do not arrive, or wait for this node's disk, only the peers' reports name it.
		if l.forward != nil || n.Leaderless() > n.cfg.HeartbeatTimeout && n.health.Diagnosis().Leader() != "" {
			return nil
		}
		if l.won != 0 {
			return errors.New("this node was elected again")
		}
		if err := n.leadership.await(ctx, l, probePause); err != nil {
			return err
		}
	}
}

// replicates reports whether this node is the leader and the server is in the Raft configuration.
func (n *Node) replicates(id raft.ServerID) bool {
	if n.ending.Err() != nil || n.leadership.load().leader != raft.ServerID(n.cfg.NodeID) {
		return false
	}
	_, listed := membership.FindServer(membership.Servers(n.raft), string(id)) // a known leader implies that n.raft is set
	return listed
}

// votes reports whether a server is a voter. It also returns true if this node is not replicating to the server.
func (n *Node) votes(id raft.ServerID) bool {
	if !n.replicates(id) {
		return true
	}
	s, _ := membership.FindServer(membership.Servers(n.raft), string(id))
	return s.Suffrage == raft.Voter
}
