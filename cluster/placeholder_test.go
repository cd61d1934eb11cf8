package cluster

import (
	"math"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"cairn/cluster/wire"
)

// sentEntries is a transport that records the last request.
type sentEntries struct {
	wire.Transport
	request *raft.AppendEntriesRequest
}

func (s *sentEntries) AppendEntries(_ raft.ServerID, _ raft.ServerAddress, args *raft.AppendEntriesRequest, _ *raft.AppendEntriesResponse) error {
	s.request = args
	return nil
}

// A compaction can overtake a leader that is reading entries for a request. It then reads a placeholder for the last entry of
// the snapshot from which it started, for which a follower would exit because of the checksum.
func TestLeader_SendsNoPlaceholder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemCluster(t, 1, nil)
		defer c.closeAll()
		snapshot := func() uint64 {
			c.propose(c.leader(), "event")
			if err := c.nodes[0].raft.Snapshot().Error(); err != nil {
				t.Fatal(err)
			}
			return c.nodes[0].raft.LastIndex()
		}
		base := snapshot()
		c.stop(0)
		c.start(0)
		snapshot()

		n := c.nodes[0]
		log, entries := n.leaderTransport.Log, []*raft.Log{{}, {}}
		for i, err := range []error{log.GetLog(base-1, entries[0]), n.dropEntries(math.MaxUint64), log.GetLog(base, entries[1])} {
			if err != nil {
				t.Fatalf("step %d: %v", i, err)
			}
		}
		sent := &sentEntries{}
		transport := &wire.LeaderTransport{
			Transport: sent, Written: n.log.Written, RoundTrips: &n.distance, IsPlaceholder: n.leaderTransport.IsPlaceholder,
		}
		request := &raft.AppendEntriesRequest{PrevLogEntry: base - 2, Entries: entries, LeaderCommitIndex: base}
		if err := transport.AppendEntries("follower", "follower", request, new(raft.AppendEntriesResponse)); err != nil {
			t.Fatal(err)
		}
		if got := sent.request; len(got.Entries) != 1 || got.LeaderCommitIndex != base-1 {
			t.Errorf("the leader sent %d entries and commit index %d, want only entry %d", len(got.Entries), got.LeaderCommitIndex, base-1)
		}
	})
}
