package wire

import (
	"bytes"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// VoteTransport wraps a Raft transport to filter requests. Two servers exchange votes and entries only after the
// membership handshake that detects rolled-back disks (cluster/membership/handshake.go). Entries are accepted only
// while there is disk space.
//
// It also ties votes to server IDs. The Raft library records a vote by the candidate's address, where a different
// server with an empty disk may appear later. VoteTransport therefore prefixes the candidate's address with its server
// ID.
//
// It acknowledges the entries and snapshots that this server already holds (held.go).
//
// It lets this server start elections itself (campaign.go). Finally, it bypasses two of the library's reasons for denying a vote,
// which could leave a cluster leaderless forever (see admit).
type VoteTransport struct {
	Transport
	Contacts
	Unfit Unfit
	held  Held
	calls chan raft.RPC
	voted func(took time.Duration)

	contest       contest
	transferTerm  atomic.Uint64 // the term of the last election that this server started for a planned transfer
	leaderContact atomic.Pointer[time.Time]
}

// NoteLeaderContact records that a leader has just been heard from, or that this server has led until now.
func (t *VoteTransport) NoteLeaderContact() { t.leaderContact.Store(new(time.Now())) }

// LeaderSilence returns the time since the last contact with a leader, or 0 if there was none. Raft's own time of that contact
// also advances when this server gives up on its leader.
func (t *VoteTransport) LeaderSilence() time.Duration {
	if last := t.leaderContact.Load(); last != nil {
		return time.Since(*last)
	}
	return 0
}

// Unfit reports whether a server must not lead, without blocking. If it is nil, all may lead.
//
// Both the sender and the receiver drop such a server's pre-vote and AppendEntries requests, because either may lack
// the evidence or run an older release. The server thus loses leadership and starts no election, but it still votes
// and stores entries. A leadership transfer would depend on the very link that has failed.
type Unfit func(server string) bool

func (u Unfit) drops(h raft.RPCHeader) bool { return u != nil && u(string(h.ID)) }

var errUnfit = errors.New("the sender must not lead: it is slow, its disk is full, or it lacks working links to a quorum")

// Contacts provides the membership state with which VoteTransport filters Raft requests.
type Contacts interface {
	// HandshakeDone reports whether this server and another one may exchange votes.
	HandshakeDone(server string) bool
	// Handshake repeats the rollback detection handshake with a server before requesting its vote. This is how a
	// virtual machine that was reverted together with its memory detects the rollback.
	Handshake(server string)
	// AcceptsLeader reports whether this server may accept entries of a leader.
	AcceptsLeader(leader string) bool
	// AcceptsEntries reports whether this server has disk space for entries.
	AcceptsEntries() bool
}

// NewVoteTransport returns a VoteTransport. Raft receives requests only while Guard is running. voted is called with
// the latency of each RequestVote response.
func NewVoteTransport(t Transport, known Contacts, held Held, voted func(took time.Duration)) *VoteTransport {
	return &VoteTransport{Transport: t, Contacts: known, held: held, calls: make(chan raft.RPC), voted: voted}
}

// errNoHandshake rejects votes and entries until the two servers have completed the membership handshake.
var errNoHandshake = errors.New("no handshake between the two nodes since one of them started: votes and entries are rejected until it completes")

// errNoSpace rejects entries while this server's disk is full.
var errNoSpace = errors.New("cannot store entries: the disk is full")

// RequestVote asks for a vote.
func (t *VoteTransport) RequestVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	t.Handshake(string(id))
	if !t.HandshakeDone(string(id)) {
		return errNoHandshake
	}
	asked := time.Now()
	err := t.Transport.RequestVote(id, target, args, resp)
	if err == nil {
		t.voted(time.Since(asked))
	}
	return err
}

// RequestPreVote asks whether a server would give its vote.
func (t *VoteTransport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if t.Unfit.drops(args.RPCHeader) {
		return errUnfit
	}
	t.Handshake(string(id))
	if !t.HandshakeDone(string(id)) {
		return errNoHandshake
	}
	return t.Transport.RequestPreVote(id, target, args, resp)
}

// DecodePeer returns an address, without the id that Guard has added.
func (t *VoteTransport) DecodePeer(b []byte) raft.ServerAddress {
	return t.Transport.DecodePeer(b[bytes.LastIndexByte(b, '@')+1:])
}

// Consumer returns the calls that Guard lets through.
func (t *VoteTransport) Consumer() <-chan raft.RPC { return t.calls }

// Follower is the subset of raft.Raft that Guard uses. Its methods do not block on Raft's main goroutine.
type Follower interface {
	CurrentTerm() uint64
	CommitIndex() uint64
	State() raft.RaftState
	LeaderWithID() (raft.ServerAddress, raft.ServerID)
	GetConfiguration() raft.ConfigurationFuture
}

// Guard relays incoming RPCs to Raft until end is closed, rejecting the votes and entries that Contacts does not allow.
// It delivers a request's commit index ahead of its entries (see noticeIn). If Raft does not take a heartbeat within
// patience, Guard responds on its behalf.
func (t *VoteTransport) Guard(end <-chan struct{}, r Follower, patience time.Duration) {
	var waiting sync.WaitGroup
	defer waiting.Wait()
	for {
		var rpc raft.RPC
		select {
		case rpc = <-t.Transport.Consumer():
		case <-end:
			return
		}
		switch c := rpc.Command.(type) {
		case *raft.RequestVoteRequest:
			if !t.HandshakeDone(string(c.ID)) {
				rpc.Respond(&raft.RequestVoteResponse{}, errNoHandshake)
				continue
			}
			rpc.Command = admit(c, r)
		case *raft.RequestPreVoteRequest:
			if !t.HandshakeDone(string(c.ID)) {
				rpc.Respond(&raft.RequestPreVoteResponse{}, errNoHandshake)
				continue
			}
			if t.Unfit.drops(c.RPCHeader) {
				rpc.Respond(&raft.RequestPreVoteResponse{}, errUnfit)
				continue
			}
			rpc.Command = admitPre(c, r)
			fromRaft := make(chan raft.RPCResponse, 1)
			toRival := rpc.RespChan
			rpc.RespChan = fromRaft
			waiting.Go(func() { t.relayPreVote(c, fromRaft, toRival, end) })
		case *raft.TimeoutNowRequest:
			electionTerm := r.CurrentTerm() + 1
			if r.State() == raft.Candidate {
				t.leaveCandidacy(end, r)
				electionTerm++
			}
			if isPlanned := len(c.ID) > 0; isPlanned { // see RequestElection
				t.transferTerm.Store(electionTerm)
			}
		case *raft.InstallSnapshotRequest:
			rpc.Reader = &unlessHeld{stream: rpc.Reader, held: t.held, request: c}
			fromRaft := make(chan raft.RPCResponse, 1)
			toLeader := rpc.RespChan
			rpc.RespChan = fromRaft
			waiting.Go(func() { relayInstall(fromRaft, toLeader, end) })
		case *raft.AppendEntriesRequest:
			if !t.AcceptsLeader(string(c.ID)) {
				rpc.Respond(&raft.AppendEntriesResponse{}, errNoHandshake)
				continue
			}
			if t.Unfit.drops(c.RPCHeader) {
				rpc.Respond(&raft.AppendEntriesResponse{}, errUnfit)
				continue
			}
			if c.Term >= r.CurrentTerm() {
				t.NoteLeaderContact()
			}
			c = skipCompacted(c, t.held)
			rpc.Command = c
			if len(c.Entries) > 0 && !t.AcceptsEntries() {
				rpc.Respond(&raft.AppendEntriesResponse{}, errNoSpace)
				continue
			}
			if len(c.Entries) > 0 && min(c.LeaderCommitIndex, c.PrevLogEntry) > r.CommitIndex() {
				select {
				case t.calls <- raft.RPC{Command: noticeIn(c), RespChan: make(chan raft.RPCResponse, 1)}:
				default: // Raft is busy, so skip the early commit notice rather than delay the entries
				}
			}
		}
		select {
		case t.calls <- rpc:
		default:
			waiting.Go(func() { t.pass(rpc, end, r, patience) })
		}
	}
}

// admit rewrites a vote request so that its address includes the candidate's server ID, and so that hashicorp/raft
// v1.7.3 denies it only because of its term, its log or an earlier vote. The library would also deny it in two cases
// where this vote may be needed for a quorum:
//
//   - The candidate is not a voter in this server's configuration. That may be stale after a partition. Raft does not
//     need this check, because the candidate counts votes by its own configuration (Ongaro's thesis, 4.1).
//   - This server is a candidate and knows a leader, from a snapshot install or a lost election. The requester has already
//     won a pre-vote, so a quorum has given up on that leader.
func admit(c *raft.RequestVoteRequest, r Follower) *raft.RequestVoteRequest {
	named := *c
	named.Addr = slices.Concat(c.ID, []byte("@"), c.Addr)
	named.ID = nil // without an ID, Raft skips the check that the candidate is in its configuration
	named.LeadershipTransfer = c.LeadershipTransfer || r.State() == raft.Candidate
	return &named
}

// admitPre rewrites a pre-vote request so that a stale configuration does not cause a denial (see admit). The Raft library
// cannot skip that check for pre-votes, so the request borrows a known voter's ID. A server that knows a leader denies it.
func admitPre(c *raft.RequestPreVoteRequest, r Follower) *raft.RequestPreVoteRequest {
	named := *c
	for _, s := range r.GetConfiguration().Configuration().Servers {
		if s.Suffrage == raft.Voter {
			named.ID = []byte(s.ID)
		}
	}
	return &named
}

// pass blocks until Raft receives rpc. If a heartbeat waits longer than patience, pass tries to respond on Raft's
// behalf.
func (t *VoteTransport) pass(rpc raft.RPC, end <-chan struct{}, r Follower, patience time.Duration) {
	if m, ok := rpc.Command.(*raft.AppendEntriesRequest); ok && IsHeartbeat(m) {
		timer := time.NewTimer(patience)
		defer timer.Stop()
		select {
		case t.calls <- rpc:
			return
		case <-end:
			return
		case <-timer.C:
			if t.heartbeat(rpc, m, r) {
				return
			}
		}
	}
	select {
	case t.calls <- rpc:
	case <-end:
	}
}

// heartbeat responds to the current leader's heartbeat on behalf of a busy Raft, and reports whether it did. Raft
// handles messages on the goroutine that also writes entries and installs snapshots. If that outlasts the leader lease
// on several followers, the leader would step down, as would each successor, so a cluster with slow disks could not
// keep a leader.
//
// The response only confirms that this node follows the leader in its term. It does not change Raft's state, and no
// read or append relies on the lease.
func (t *VoteTransport) heartbeat(rpc raft.RPC, m *raft.AppendEntriesRequest, r Follower) bool {
	if _, leader := r.LeaderWithID(); string(leader) != string(m.ID) || r.CurrentTerm() != m.Term {
		return false
	}
	rpc.Respond(&raft.AppendEntriesResponse{RPCHeader: raft.RPCHeader{ProtocolVersion: m.ProtocolVersion}, Term: m.Term, Success: true}, nil)
	return true
}
