package wire

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// queuedTransport is a transport that receives the calls that a test creates.
type queuedTransport struct {
	Transport
	calls chan raft.RPC
	asked int // number of requests for votes
}

func (t *queuedTransport) Consumer() <-chan raft.RPC              { return t.calls }
func (t *queuedTransport) DecodePeer(b []byte) raft.ServerAddress { return raft.ServerAddress(b) }

func (t *queuedTransport) RequestVote(raft.ServerID, raft.ServerAddress, *raft.RequestVoteRequest, *raft.RequestVoteResponse) error {
	t.asked++
	return nil
}

func (t *queuedTransport) RequestPreVote(raft.ServerID, raft.ServerAddress, *raft.RequestPreVoteRequest, *raft.RequestPreVoteResponse) error {
	t.asked++
	return nil
}

type contacts struct {
	met        map[string]bool
	handshakes *int
}

func (c *contacts) HandshakeDone(server string) bool { return c.met[server] }
func (c *contacts) AcceptsLeader(server string) bool { return c.met[server] }
func (c *contacts) AcceptsEntries() bool             { return !c.met["full"] }
func (c *contacts) Handshake(string)                 { *c.handshakes++ }

// following is a stub for Raft's current leader and term.
type following struct {
	leader raft.ServerID
	term   uint64
}

func (f following) CurrentTerm() uint64                               { return f.term }
func (f following) CommitIndex() uint64                               { return 0 }
func (f following) State() raft.RaftState                             { return raft.Follower }
func (f following) GetConfiguration() raft.ConfigurationFuture        { return noServers{} }
func (f following) LeaderWithID() (raft.ServerAddress, raft.ServerID) { return "", f.leader }

type noServers struct{ raft.ConfigurationFuture }

func (noServers) Configuration() raft.Configuration { return raft.Configuration{} }

// While Raft is busy, the transport itself acknowledges heartbeats from the current leader in the current term. All other
// messages wait for Raft.
func TestVoteTransport_RaftIsBusy(t *testing.T) {
	under := &queuedTransport{calls: make(chan raft.RPC)}
	v := NewVoteTransport(under, &contacts{map[string]bool{"b~1": true, "c~1": true}, new(int)}, heldRange{}, nil)
	end, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		v.Guard(end, following{"b~1", 3}, time.Millisecond)
	}()
	beat := func(leader string, term uint64, change func(*raft.AppendEntriesRequest)) chan raft.RPCResponse {
		m := &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ID: []byte(leader)}, Term: term}
		if change != nil {
			change(m)
		}
		answer := make(chan raft.RPCResponse, 1)
		under.calls <- raft.RPC{Command: m, RespChan: answer}
		return answer
	}
	waiting := []chan raft.RPCResponse{
		beat("b~1", 4, nil), // only Raft may adopt a new term
		beat("c~1", 3, nil), // not the leader
		beat("b~1", 3, func(m *raft.AppendEntriesRequest) { m.PrevLogEntry = 1 }),
		beat("b~1", 3, func(m *raft.AppendEntriesRequest) { m.Entries = []*raft.Log{{Index: 1}} }),
	}
	for range 3 { // queued messages do not delay heartbeats
		r := <-beat("b~1", 3, nil)
		if got, ok := r.Response.(*raft.AppendEntriesResponse); r.Error != nil || !ok || !got.Success || got.Term != 3 {
			t.Errorf("a heartbeat was answered with %+v, %v", r.Response, r.Error)
		}
	}
	for range waiting {
		rpc := <-v.Consumer()
		rpc.Respond(nil, nil)
	}
	for i, answer := range waiting {
		if r := <-answer; r.Response != nil {
			t.Errorf("message %d was answered without Raft: %+v", i, r.Response)
		}
	}
	close(end)
	<-ended
}

// Servers without a handshake neither ask each other for votes nor give them. All other messages
// pass.
func TestVoteTransport(t *testing.T) {
	under := &queuedTransport{calls: make(chan raft.RPC)}
	met := map[string]bool{}
	handshakes, votes := 0, 0
	v := NewVoteTransport(under, &contacts{met, &handshakes}, heldRange{}, func(time.Duration) { votes++ })
	end, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		v.Guard(end, following{"b~1", 3}, time.Millisecond)
	}()
	from := raft.RPCHeader{ID: []byte("b~1"), Addr: []byte("host:1")}
	called := func(command any) chan raft.RPCResponse {
		answer := make(chan raft.RPCResponse, 1)
		under.calls <- raft.RPC{Command: command, RespChan: answer}
		return answer
	}
	ask := func() (errs [2]error) {
		errs[0] = v.RequestVote("b~1", "host:1", &raft.RequestVoteRequest{}, &raft.RequestVoteResponse{})
		errs[1] = v.RequestPreVote("b~1", "host:1", &raft.RequestPreVoteRequest{}, &raft.RequestPreVoteResponse{})
		return errs
	}
	for _, command := range []any{&raft.RequestVoteRequest{RPCHeader: from}, &raft.RequestPreVoteRequest{RPCHeader: from}} {
		if r := <-called(command); r.Error == nil {
			t.Errorf("%T was not refused", command)
		}
	}
	if errs := ask(); errs[0] == nil || errs[1] == nil || under.asked > 0 {
		t.Errorf("asked a server for a vote that it has not met: %v", errs)
	}
	if r := <-called(&raft.AppendEntriesRequest{RPCHeader: from}); r.Error == nil {
		t.Error("entries of a leader that is not followed passed")
	}
	_ = called(&raft.InstallSnapshotRequest{RPCHeader: from})
	if rpc := <-v.Consumer(); rpc.Command == nil {
		t.Error("everything else did not pass")
	}

	met["b~1"] = true
	_ = called(&raft.AppendEntriesRequest{RPCHeader: from})
	if rpc := <-v.Consumer(); rpc.Command == nil {
		t.Error("entries did not pass")
	}
	// A server with a full disk accepts no entries, but learns who leads.
	met["full"] = true
	if r := <-called(&raft.AppendEntriesRequest{RPCHeader: from, Entries: []*raft.Log{{Index: 1}}}); r.Error == nil {
		t.Error("a full disk was given entries")
	}
	_ = called(&raft.AppendEntriesRequest{RPCHeader: from})
	<-v.Consumer()
	_ = called(&raft.RequestPreVoteRequest{RPCHeader: from})
	<-v.Consumer()
	if errs := ask(); errs[0] != nil || errs[1] != nil || under.asked != 2 || handshakes != 4 || votes != 1 {
		t.Errorf("did not ask: %v", errs)
	}
	// The library identifies the candidate that it voted for by Addr, so servers at one address must get different values.
	noted := map[string]bool{}
	for _, id := range []string{"b~1", "b~2", "b~1"} {
		met[id] = true
		_ = called(&raft.RequestVoteRequest{RPCHeader: raft.RPCHeader{ID: []byte(id), Addr: []byte("host:1")}})
		rpc := <-v.Consumer()
		addr := rpc.Command.(*raft.RequestVoteRequest).Addr
		noted[string(addr)] = true
		if got := v.DecodePeer(addr); got != "host:1" {
			t.Errorf("the candidate is at %s", got)
		}
	}
	if len(noted) != 2 {
		t.Errorf("votes for two servers at one address are noted as %v", noted)
	}
	close(end)
	<-ended
}
