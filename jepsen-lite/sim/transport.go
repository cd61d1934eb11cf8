package sim

import (
	"cmp"
	"io"
	"net"
	"os"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/wire"
	"cairn/jepsen-lite/mistakes"
	"cairn/jepsen-lite/partial"
)

// Timeouts of Raft's messages, as in the transport over TCP.
const (
	raftTimeout    = 10 * time.Second
	installTimeout = time.Minute
)

var _ wire.Dialer = (*endpoint)(nil)

// earlyAck reports whether the early-ack bug is active. It is reimplemented here, because its patch changes only the TCP transport.
var earlyAck = os.Getenv(mistakes.Variable) == "early-ack"

// transport is a run's raft.Transport.
type transport struct {
	end    *endpoint
	calls  chan raft.RPC
	behind sync.Map // of earlyAck: ids of nodes whose log lacks acknowledged entries
	// repeats has, by server ID, the function that delivers the last snapshot again; see network.repeatsSnapshot.
	repeats sync.Map
}

var _ raft.WithPreVote = (*transport)(nil)

func newTransport(e *endpoint) *transport { return &transport{end: e, calls: make(chan raft.RPC)} }

func (t *transport) Consumer() <-chan raft.RPC     { return t.calls }
func (t *transport) LocalAddr() raft.ServerAddress { return raftAddress(t.end.address) }

func (t *transport) EncodePeer(_ raft.ServerID, a raft.ServerAddress) []byte { return []byte(a) }
func (t *transport) DecodePeer(b []byte) raft.ServerAddress                  { return raft.ServerAddress(b) }

// SetHeartbeatHandler does nothing, as in the transport over TCP.
func (t *transport) SetHeartbeatHandler(func(raft.RPC)) {}

func raftAddress(address string) raft.ServerAddress {
	return raft.ServerAddress(net.JoinHostPort(address, strconv.Itoa(partial.RaftPort)))
}

func (t *transport) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if earlyAck && t.pretend(id, target, args, resp) {
		return nil
	}
	return call(t, id, target, copyEntries(args), resp, nil, raftTimeout)
}

func (t *transport) RequestVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	return call(t, id, target, args, resp, nil, raftTimeout)
}

func (t *transport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	return call(t, id, target, args, resp, nil, raftTimeout)
}

func (t *transport) TimeoutNow(id raft.ServerID, target raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	return call(t, id, target, args, resp, nil, raftTimeout)
}

// InstallSnapshot offers a snapshot and sends it, as the transport over TCP does.
func (t *transport) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	offer := t.end.options.Load().Offer
	isRepeated := t.end.net.repeatsSnapshot()
	if isRepeated {
		offer = nil
	}
	sent, data, err := wire.OfferSnapshot(offer, id, target, args, data)
	if err != nil {
		return err
	}
	if sent.Size != args.Size {
		t.end.net.prepared.Add(1)
	}
	s := &stream{from: data, end: t.end, isRepeated: isRepeated}
	defer s.close() // the receiver may still read after the sender has given up
	return call(t, id, target, sent, resp, s, installTimeout)
}

// pretend implements the mistake early-ack for this transport: it answers for a follower at once and sends
// the entries later.
func (t *transport) pretend(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) bool {
	if len(args.Entries) == 0 {
		return false
	}
	if _, behind := t.behind.LoadAndDelete(id); behind {
		return false
	}
	go func() {
		time.Sleep(100 * time.Millisecond)
		var answer raft.AppendEntriesResponse
		if err := call(t, id, target, copyEntries(args), &answer, nil, raftTimeout); err != nil || !answer.Success {
			t.behind.Store(id, true)
		}
	}()
	*resp = raft.AppendEntriesResponse{Term: args.Term, LastLog: args.Entries[len(args.Entries)-1].Index, Success: true}
	return true
}

// copyEntries makes a copy, so that nodes do not share memory that one of them changes.
func copyEntries(args *raft.AppendEntriesRequest) *raft.AppendEntriesRequest {
	c := *args
	c.Entries = make([]*raft.Log, len(args.Entries))
	for i, l := range args.Entries {
		c.Entries[i] = new(*l)
	}
	return &c
}

// call sends a message and waits for the response.
func call[T any](t *transport, id raft.ServerID, target raft.ServerAddress, args any, resp *T, data *stream, timeout time.Duration) error {
	return callInTurn(t, id, target, args, resp, data, timeout, nil)
}

// callInTurn is like call. Unless order is nil, the receiver handles the message only after its predecessor.
func callInTurn[T any](
	t *transport, id raft.ServerID, target raft.ServerAddress, args any, resp *T, data *stream, timeout time.Duration, order *turn,
) error {
	done, stop := after(timeout)
	defer stop()
	size := 0
	if request, ok := args.(*raft.AppendEntriesRequest); ok {
		for _, e := range request.Entries {
			size += len(e.Data)
		}
	}
	peer, err := t.end.request(done, string(target), string(id), "raft", size)
	if err != nil {
		return err
	}
	if order != nil {
		select {
		case <-order.previous:
		case <-order.broken:
			return errReset
		case <-done:
			return errTimeout
		}
	}
	fate := t.end.net.fateOfRaft(args, peer.address)
	if err := t.keepCopy(fate, peer.address, id, args, data); err != nil {
		return err
	}
	if data != nil && (fate == late || fate == responseLost) {
		peer.unanswered.Add(1)
	}
	if fate == late {
		return errReset
	}
	answer := make(chan raft.RPCResponse, 1)
	rpc := raft.RPC{Command: args, RespChan: answer}
	if data != nil {
		data.to = peer
		rpc.Reader = data
	}
	for inbox := peer.raft.calls; ; {
		select {
		case inbox <- rpc:
			inbox = nil // it is delivered, so only the response remains
		case r := <-answer:
			if order != nil {
				close(order.handled)
			}
			if fate == responseLost {
				return errReset
			}
			if err := cmp.Or(peer.respond(done, t.end, 0), r.Error); err != nil {
				return err
			}
			*resp = *r.Response.(*T)
			t.repeatSnapshot(id, args, r.Response)
			return nil
		case <-peer.dead:
			return errReset
		case <-t.end.shut:
			return errReset
		case <-done:
			return errTimeout
		}
	}
}

// after returns a channel that is closed after d, unless it is stopped before.
func after(d time.Duration) (done chan struct{}, stop func() bool) {
	done = make(chan struct{})
	return done, time.AfterFunc(d, func() { close(done) }).Stop
}

// stream is a snapshot that is being sent to another node.
type stream struct {
	isRepeated bool // see network.repeatsSnapshot

	end, to *endpoint
	mu      sync.Mutex
	from    io.Reader // under mu; nil after the sender has given up
}

func (s *stream) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.from = nil
}

// Read blocks while the link to the receiver is cut.
func (s *stream) Read(p []byte) (int, error) {
	n := s.end.net
	n.mu.Lock()
	broken := n.blocksLocked(way{s.end.address, s.to.address}, message{caller: s.end, size: len(p)}) || n.links[way{s.to.address, s.end.address}].cut
	n.mu.Unlock()
	if broken || s.end.killed() {
		return 0, errReset
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.from == nil {
		return 0, errReset
	}
	return s.from.Read(p)
}
