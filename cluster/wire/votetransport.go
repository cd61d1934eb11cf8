package wire

import (
	"bytes"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// VoteTransport is Raft's transport with these restrictions: votes only after a handshake between
// the two servers (cluster/membership/handshake.go), entries only of leaders that have made one,
// and entries only while there is disk space.
//
// It also makes votes name the candidate's server id. The library stores by address whom it has
// voted for, and a server with an empty disk may later appear at the same address. So what the
// library takes for a candidate's address begins with the server id.
//
// And it removes two reasons for which the library refuses votes, because they could leave a cluster
// without a leader for ever (admit).
type VoteTransport struct {
	Transport
	Contacts
	calls chan raft.RPC
	voted func(took time.Duration)
}

// Contacts is what the membership knows about other servers.
type Contacts interface {
	// HandshakeDone reports whether this server and another one may exchange votes.
	HandshakeDone(server string) bool
	// Handshake makes a handshake before a server is asked for its vote. This is how a virtual
	// machine that was rolled back together with its memory learns of it.
	Handshake(server string)
	// AcceptsLeader reports whether this server may accept entries of a leader.
	AcceptsLeader(leader string) bool
	// AcceptsEntries reports whether this server has disk space for entries.
	AcceptsEntries() bool
}

// NewVoteTransport returns a VoteTransport. Raft gets calls only while Guard runs. voted is called with
// the time that a server took to answer a request for its vote.
func NewVoteTransport(t Transport, known Contacts, voted func(took time.Duration)) *VoteTransport {
	return &VoteTransport{Transport: t, Contacts: known, calls: make(chan raft.RPC), voted: voted}
}

// errNoHandshake says that there are no votes and no entries yet.
var errNoHandshake = errors.New("no handshake between the two nodes since one of them started: no votes and no entries yet")

// errNoSpace means that this server accepts no entries.
var errNoSpace = errors.New("no entries now: the disk is full")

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

// Follower is what Guard must know of Raft. Its methods don't wait for Raft's main goroutine.
type Follower interface {
	CurrentTerm() uint64
	CommitIndex() uint64
	State() raft.RaftState
	LeaderWithID() (raft.ServerAddress, raft.ServerID)
	GetConfiguration() raft.ConfigurationFuture
}

// Guard passes the calls of other nodes on until end is closed, but refuses votes and entries that
// are not allowed. It tells Raft of a commit before the entries that came with it (noticeIn).
// patience is how long a heartbeat may wait for Raft (heartbeat).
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
			rpc.Command = t.admitPre(c, r)
		case *raft.AppendEntriesRequest:
			if !t.AcceptsLeader(string(c.ID)) {
				rpc.Respond(&raft.AppendEntriesResponse{}, errNoHandshake)
				continue
			}
			if len(c.Entries) > 0 && !t.AcceptsEntries() {
				rpc.Respond(&raft.AppendEntriesResponse{}, errNoSpace)
				continue
			}
			if len(c.Entries) > 0 && min(c.LeaderCommitIndex, c.PrevLogEntry) > r.CommitIndex() {
				select {
				case t.calls <- raft.RPC{Command: noticeIn(c), RespChan: make(chan raft.RPCResponse, 1)}:
				default: // Raft is busy, and the entries must not wait longer for it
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

// admit returns a request for a vote that names the candidate's server id, and that the library
// (v1.7.3) refuses only because of its term, its log or a vote for another server. The library also
// refuses it in two cases where the vote may be the one that is missing for a majority:
//
//   - The candidate is no voter in this server's list. But if this server was cut off, the list is old,
//     and the candidate may have become a voter since. Raft does not need this check: the candidate
//     counts the votes by its own list (Ongaro's thesis, 4.1).
//   - This server knows a leader. A follower forgets a silent leader, but a candidate does not. It gets
//     to know one by a snapshot, or if it was just asked to take over leadership.
func admit(c *raft.RequestVoteRequest, r Follower) *raft.RequestVoteRequest {
	named := *c
	named.Addr = slices.Concat(c.ID, []byte("@"), c.Addr)
	named.ID = nil // without it the library does not look at the list
	named.LeadershipTransfer = c.LeadershipTransfer || r.State() == raft.Candidate
	return &named
}

// admitPre does the same with the question whether this server would vote. Here the library always
// looks for the candidate in the list, and knows no exception but the leader itself.
func (t *VoteTransport) admitPre(c *raft.RequestPreVoteRequest, r Follower) *raft.RequestPreVoteRequest {
	named := *c
	for _, s := range r.GetConfiguration().Configuration().Servers {
		if s.Suffrage == raft.Voter {
			named.ID = []byte(s.ID)
		}
	}
	if addr, leader := r.LeaderWithID(); leader != "" && r.State() == raft.Candidate {
		named.Addr = t.EncodePeer(leader, addr)
	}
	return &named
}

// pass waits until Raft takes a call.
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

// heartbeat answers a heartbeat of the current leader in place of Raft, which is busy. Raft handles
// messages on the goroutine that also writes entries and installs snapshots. If that takes longer
// than the leader's lease on several followers, the leader would step down, and so would the next
// one: on a slow disk no node could lead.
//
// The answer says only that this node follows the leader in its term. Raft's state does not change,
// and no read or append relies on the lease.
func (t *VoteTransport) heartbeat(rpc raft.RPC, m *raft.AppendEntriesRequest, r Follower) bool {
	if _, leader := r.LeaderWithID(); string(leader) != string(m.ID) || r.CurrentTerm() != m.Term {
		return false
	}
	rpc.Respond(&raft.AppendEntriesResponse{RPCHeader: raft.RPCHeader{ProtocolVersion: m.ProtocolVersion}, Term: m.Term, Success: true}, nil)
	return true
}
