package cluster

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// A voter that missed a server's promotion must still vote for it, because the quorum may need that vote.
func TestElection_OfANewVoter(t *testing.T) {
	for name, change := range map[string]func(r *raft.Raft, id raft.ServerID) raft.IndexFuture{
		"non-voter": func(r *raft.Raft, id raft.ServerID) raft.IndexFuture { return r.DemoteVoter(id, 0, 0) },
		"unknown":   func(r *raft.Raft, id raft.ServerID) raft.IndexFuture { return r.RemoveServer(id, 0, 0) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newMemCluster(t, 4, nil)
				defer c.closeAll()
				l := c.leader()
				behind, lost, next := (l+1)%4, (l+2)%4, (l+3)%4
				r, id := c.nodes[l].raft.Raft, raft.ServerID(nodeID(next))
				done := func(f raft.Future) {
					t.Helper()
					if err := f.Error(); err != nil {
						t.Fatal(err)
					}
				}
				done(change(r, id))
				time.Sleep(time.Second)
				c.hub.setCut(nodeID(behind), true)
				promoted := r.AddVoter(id, raft.ServerAddress(id), 0, 0)
				done(r.Barrier(0)) // see membership.awaitChange for why another entry may be needed
				done(promoted)
				done(r.RemoveServer(raft.ServerID(nodeID(lost)), 0, 0))
				time.Sleep(time.Second)
				c.hub.kill(nodeID(lost))
				c.hub.kill(nodeID(l))
				c.stop(lost)
				c.stop(l)
				time.Sleep(time.Second)
				c.hub.setCut(nodeID(behind), false)
				if got := c.leader(); got != next {
					t.Errorf("%s leads", nodeID(got))
				}
			})
		})
	}
}
