package cluster

import (
	"bytes"
	"fmt"
	"math"
	"slices"

	"github.com/hashicorp/raft"

	"cairn/cluster/storage"
	"cairn/cluster/wire"
)

// scriptedLeader stands for the other four voters of the follower model. It replicates by the rules of the Raft library, through
// the real wire.LeaderTransport. The other voters always form a quorum, so it commits without the follower.
type scriptedLeader struct {
	*modelRun
	link      wire.Transport
	transport *wire.LeaderTransport

	term       uint64
	log        []*raft.Log   // log[i] has index i; compacted entries stay for the checks
	formerLogs [][]*raft.Log // the logs of earlier leaders, which other voters may still have
	commit     uint64
	snapshot   uint64 // the index of its snapshot
	first      uint64 // the first entry that is not compacted
	next       uint64 // the next entry for the follower
	promised   uint64 // the follower has acknowledged log up to here, even if the response was lost
}

const modelFollowerID = "follower"

var modelLeaderHeader = raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("a"), Addr: []byte("a")}

func newScriptedLeader(r *modelRun, link wire.Transport) *scriptedLeader {
	l := &scriptedLeader{modelRun: r, link: link, term: 1, log: []*raft.Log{{}}, first: 1, commit: 1}
	l.add(raft.LogConfiguration)
	l.elect()
	return l
}

func (l *scriptedLeader) last() uint64 { return uint64(len(l.log) - 1) }

// add appends an entry. Each configuration has another non-voter, so that no two are equal.
func (l *scriptedLeader) add(kind raft.LogType) {
	e := &raft.Log{Index: l.last() + 1, Term: l.term, Type: kind, Data: make([]byte, 100)}
	if kind == raft.LogConfiguration {
		servers := []raft.Server{{ID: raft.ServerID(fmt.Sprintf("spare-%d-%d", e.Index, e.Term)), Address: "spare", Suffrage: raft.Nonvoter}}
		for _, id := range []string{modelFollowerID, "a", "b", "c", "d"} {
			servers = append(servers, raft.Server{ID: raft.ServerID(id), Address: raft.ServerAddress(id)})
		}
		e.Data = raft.EncodeConfiguration(raft.Configuration{Servers: servers})
	}
	storage.SealEntry(e)
	l.log = append(slices.Clip(l.log), e) // formerLogs may share the array
}

// latest returns the last entry of a kind up to an index, or one with index 0.
func (l *scriptedLeader) latest(kind raft.LogType, upTo uint64) *raft.Log {
	for upTo > 0 && l.log[upTo].Type != kind {
		upTo--
	}
	return l.log[upTo]
}

// propose appends commands, or a configuration if Raft permits one.
func (l *scriptedLeader) propose() {
	mayReconfigure := l.log[l.commit].Term == l.term && l.latest(raft.LogConfiguration, l.last()).Index <= l.commit
	if mayReconfigure && l.oneIn(4) {
		l.add(raft.LogConfiguration)
		l.note("the leader changes the servers in entry %d", l.last())
		return
	}
	for range l.between(1, 3) {
		l.add(raft.LogCommand)
	}
	l.note("the leader appends up to entry %d", l.last())
}

func (l *scriptedLeader) advanceCommit() {
	if to := l.between(l.commit, l.last()); to > l.commit && l.log[to].Term == l.term {
		l.commit = to
		l.note("the leader commits entry %d", to)
	}
}

// elect replaces the leader. The new one has all committed entries, and a part of what any earlier leader had after them.
func (l *scriptedLeader) elect() {
	previous := l.log
	l.formerLogs = slices.DeleteFunc(append(l.formerLogs, previous), func(log []*raft.Log) bool {
		return uint64(len(log)) <= l.commit || log[l.commit] != previous[l.commit]
	})
	inherited := anyOf(l.modelRun, l.formerLogs...)
	l.log = inherited[:l.between(l.commit+1, uint64(len(inherited)))]
	for l.promised > l.last() || l.log[l.promised] != previous[l.promised] {
		l.promised--
	}

	l.term++
	l.next = l.last() + 1
	l.add(raft.LogNoop)
	l.transport = &wire.LeaderTransport{
		Transport:  l.link,
		RoundTrips: new(wire.RoundTrips),
		Written:    func() uint64 { return math.MaxUint64 },
		Replicates: func(raft.ServerID) bool { return false }, // so that a failed request returns at once
	}
	l.note("the leader of term %d begins with entry %d", l.term, l.last())
}

// compact takes a snapshot, and keeps up to two of the entries that it covers.
func (l *scriptedLeader) compact() {
	if l.commit == l.snapshot {
		return
	}
	l.snapshot = l.between(l.snapshot+1, l.commit)
	l.first = max(l.first, l.snapshot+1-l.between(0, min(2, l.snapshot)))
	l.note("the leader takes snapshot %d, and keeps the entries from %d", l.snapshot, l.first)
}

// replicate sends the next request, as the library's replicateTo does.
func (l *scriptedLeader) replicate() {
	prev := l.next - 1
	knowsPrevTerm := prev == 0 || prev == l.snapshot || prev >= l.first
	if l.next < l.first || !knowsPrevTerm {
		l.sendSnapshot()
		return
	}
	request := &raft.AppendEntriesRequest{
		RPCHeader: modelLeaderHeader, Term: l.term, PrevLogEntry: prev, PrevLogTerm: l.log[prev].Term, LeaderCommitIndex: l.commit,
		Entries: l.log[l.next : min(prev+l.between(1, 12), l.last())+1],
	}
	var response raft.AppendEntriesResponse
	switch err := l.transport.AppendEntries(modelFollowerID, modelFollowerID, request, &response); {
	case err != nil:
	case response.Success:
		l.next += uint64(len(request.Entries))
	default:
		l.next = max(min(l.next-1, response.LastLog+1), 1)
	}
}

func (l *scriptedLeader) sendSnapshot() {
	servers := l.latest(raft.LogConfiguration, l.snapshot)
	stream := memState{Index: l.latest(raft.LogCommand, l.snapshot).Index, LogID: "log"}.encode()
	request := &raft.InstallSnapshotRequest{
		RPCHeader: modelLeaderHeader, SnapshotVersion: 1, Term: l.term, LastLogIndex: l.snapshot, LastLogTerm: l.log[l.snapshot].Term,
		Configuration: servers.Data, ConfigurationIndex: servers.Index, Size: int64(len(stream)),
	}
	var response raft.InstallSnapshotResponse
	err := l.transport.InstallSnapshot(modelFollowerID, modelFollowerID, request, &response, bytes.NewReader(stream))
	if err == nil && response.Success {
		l.next = l.snapshot + 1
	}
}
