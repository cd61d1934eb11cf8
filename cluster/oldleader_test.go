package cluster

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"cairn/internal/testutil/eventually"
)

// A partitioned node receives a message that makes it record the leader but stay a candidate. Then the leader dies. The node
// lacks an entry, so it must vote for the third node.
func TestElection_AfterTheLastMessageOfALeader(t *testing.T) {
	for name, send := range map[string]func(*raft.InmemTransport, raft.ServerAddress, raft.RPCHeader, uint64) error{
		"snapshot": func(from *raft.InmemTransport, to raft.ServerAddress, h raft.RPCHeader, term uint64) error {
			m := &raft.InstallSnapshotRequest{RPCHeader: h, SnapshotVersion: 1, Term: term, LastLogIndex: 9, LastLogTerm: term, Size: 9, Configuration: raft.EncodeConfiguration(raft.Configuration{})}
			err := from.InstallSnapshot("", to, m, new(raft.InstallSnapshotResponse), strings.NewReader("torn"))
			if err == nil {
				t.Error("it has installed half a snapshot")
			}
			return nil
		},
		"transfer": func(from *raft.InmemTransport, to raft.ServerAddress, h raft.RPCHeader, term uint64) error {
			if err := from.TimeoutNow("", to, &raft.TimeoutNowRequest{RPCHeader: h}, new(raft.TimeoutNowResponse)); err != nil {
				return err
			}
			return from.AppendEntries("", to, &raft.AppendEntriesRequest{RPCHeader: h, Term: term}, new(raft.AppendEntriesResponse))
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newMemCluster(t, 3, nil)
				defer c.closeAll()
				l := c.leader()
				behind, next := (l+1)%3, (l+2)%3
				c.propose(l, "on all")
				c.hub.setCut(nodeID(behind), true)
				c.propose(l, "on two")
				late := c.nodes[behind]
				eventually.True(t, "a candidate", func() bool { return late.raft.State() == raft.Candidate })

				c.hub.kill(nodeID(l))
				_, dead := raft.NewInmemTransport(raft.ServerAddress(nodeID(l)))
				dead.Connect(raft.ServerAddress(nodeID(behind)), late.network.Transport().(*memTransport).InmemTransport)
				h := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(nodeID(l)), Addr: []byte(nodeID(l))}
				if err := send(dead, raft.ServerAddress(nodeID(behind)), h, late.raft.CurrentTerm()); err != nil {
					t.Fatal(err)
				}
				time.Sleep(time.Second)
				if late.Leaderless() == 0 {
					t.Error("it follows a leader that has been dead for a second")
				}
				c.stop(l)
				c.hub.setCut(nodeID(behind), false)
				if got := c.leader(); got != next {
					t.Errorf("%s leads", nodeID(got))
				}
			})
		})
	}
}
