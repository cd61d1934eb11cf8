package cluster

import (
	"context"
	"encoding/binary"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/clustertest"
	"cairn/cluster/wire"
)

// A leader that was cut off and replaced still thinks that it leads, until its lease ends. The
// others may have committed entries since. So it must not answer reads.
func TestReadIndex_DeposedLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemCluster(t, 3, nil)
		defer c.closeAll()
		old := c.leader()
		c.propose(old, "before")
		deposed := c.nodes[old]
		term := deposed.leadership.load().term
		if _, err := deposed.readLocal(t.Context()); err != nil {
			t.Fatalf("read index of the leader: %v", err)
		}

		c.hub.setCut(nodeID(old), true)
		if _, err := deposed.readLocal(t.Context()); !errors.Is(err, errNoQuorum) {
			t.Errorf("read index of a leader that was cut off: %v, want %v", err, errNoQuorum)
		}
		if !deposed.leads(term) {
			t.Fatal("it knows already that it is cut off: this test shows nothing")
		}
		c.nodes[old] = nil
		next := c.leader()
		c.propose(next, "after")
		c.hub.setCut(nodeID(old), false)
		if _, err := deposed.readLocal(t.Context()); err == nil {
			t.Error("a deposed leader answered a read")
		}
		c.nodes[old] = deposed
		if err := deposed.ReadIndex(context.Background()); err != nil {
			t.Fatalf("read index on the deposed leader, through the next one: %v", err)
		}
		if got := c.machines[old].events(); len(got) != 2 {
			t.Errorf("after a linearizable read it has %v", got)
		}
	})
}

// A leader whose own Raft still says that it leads is deposed if voters answer with a later term.
// Voters with an earlier term do not confirm it.
func TestReadIndex_OtherTermsAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemCluster(t, 3, nil)
		defer c.closeAll()
		l := c.leader()
		n := c.nodes[l]
		synctest.Wait()
		real, term := n.peers, n.leadership.load().term
		defer func() { n.peers = real }()
		for _, tt := range []struct {
			terms [2]uint64 // terms of the two other voters; 0 = no answer
			want  error
		}{
			{[2]uint64{term, term}, nil},
			{[2]uint64{term, 0}, nil},
			{[2]uint64{0, 0}, errNoQuorum},
			{[2]uint64{term - 1, term - 1}, errNoQuorum},
			{[2]uint64{term + 1, 0}, errDeposed},
			{[2]uint64{term + 1, term + 1}, errDeposed},
		} {
			n.peers = wire.NewClient(&fakePeers{answer: func(_ context.Context, _ string, id []byte) ([]byte, error) {
				answer := tt.terms[0]
				if string(id) == nodeID((l+1)%3) {
					answer = tt.terms[1]
				}
				if answer == 0 {
					return nil, errors.New("no answer")
				}
				return binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(nil, answer), 0), nil
			}})
			if err := n.confirmTerm(t.Context(), term); !errors.Is(err, tt.want) {
				t.Errorf("term %d, others at %v: %v, want %v", term, tt.terms, err, tt.want)
			}
			synctest.Wait()
		}
	})
}

// Non-voters don't count for the majority. Raft's own VerifyLeader counts them.
func TestReadIndex_NonVotersDoNotCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemCluster(t, 3, nil)
		defer c.closeAll()
		l := c.leader()
		n := c.nodes[l]
		a, b := (l+1)%3, (l+2)%3
		if err := n.raft.DemoteVoter(raft.ServerID(nodeID(a)), 0, 0).Error(); err != nil {
			t.Fatal(err)
		}
		term := n.leadership.load().term
		c.hub.setCut(nodeID(b), true)
		if err := n.confirmTerm(t.Context(), term); !errors.Is(err, errNoQuorum) && !errors.Is(err, errDeposed) {
			t.Errorf("one of two voters and a non-voter confirm the term: %v", err)
		}
		c.hub.setCut(nodeID(b), false)
	})
}

// Right after an election, a read on an idle cluster waits for the last command. It does not wait
// for the no-op and the barrier after it, which never reach a state machine.
func TestReadIndex_AfterElectionWithoutCommands(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemCluster(t, 3, nil)
		defer c.closeAll()
		c.propose(0, "one")
		for range 3 {
			old := c.leader()
			if err := c.nodes[old].Transfer(context.Background(), ""); err != nil {
				t.Fatalf("transfer: %v", err)
			}
			c.leader()
			for i, n := range c.nodes {
				ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
				if err := n.ReadIndex(ctx); err != nil {
					t.Fatalf("read index on %s: %v", nodeID(i), err)
				}
				cancel()
				if got := c.machines[i].events(); len(got) != 1 {
					t.Fatalf("%s has %v", nodeID(i), got)
				}
			}
		}
	})
}

// Reads that come while leadership is being confirmed share the next confirmation.
// The first reader can cancel its own round without affecting them.
func TestReadIndex_Batches(t *testing.T) {
	begun, ran := make(chan struct{}), uint64(0)
	r := newReadRounds(t.Context(), func(f func()) { go f() }, func(ctx context.Context) (uint64, error) {
		if ran++; ran == 1 {
			close(begun)
			<-ctx.Done()
		}
		return ran, ctx.Err()
	})
	ctx, cancel := context.WithCancel(t.Context())
	first := make(chan readRound)
	go func() {
		index, err := r.read(ctx)
		first <- readRound{index: index, err: err}
	}()
	<-begun
	second, third := r.join(), r.join()
	if second != third {
		t.Error("two readers that waited got two rounds")
	}
	cancel()
	if got := <-first; got.index != 1 || !errors.Is(got.err, context.Canceled) {
		t.Errorf("the cancelled reader got round %d, %v", got.index, got.err)
	}
	<-third.done
	if third.index != 2 || third.err != nil || ran != 2 {
		t.Errorf("the readers that came during round 1 got round %d, %v; %d ran", third.index, third.err, ran)
	}
}

func TestLastCommand(t *testing.T) {
	const (
		cmd  = raft.LogCommand
		noop = raft.LogNoop
		bar  = raft.LogBarrier
		conf = raft.LogConfiguration
	)
	store := clustertest.NewLog()
	types := []raft.LogType{conf, noop, cmd, cmd, noop, bar, conf, cmd, bar, bar} // entry types, starting at index 1
	for i, typ := range types {
		if err := store.StoreLog(&raft.Log{Index: uint64(i + 1), Type: typ}); err != nil {
			t.Fatal(err)
		}
	}
	applied := uint64(0)
	check := func(committed, want uint64) {
		t.Helper()
		if got, err := lastCommand(store, committed, func() (uint64, uint64) { return applied, 0 }); err != nil || got != want {
			t.Errorf("last command at or before %d: %d, %v; want %d", committed, got, err, want)
		}
	}
	check(2, 0)
	check(3, 3)
	check(7, 4)
	check(8, 8)
	check(10, 8)
	check(6, 4)
	// Entries that were compacted away count as applied.
	if err := store.DeleteRange(1, 8); err != nil {
		t.Fatal(err)
	}
	applied = 8
	check(10, 8)
	applied = 12 // a later command has been applied meanwhile
	check(10, 12)
	applied = 8
	check(10, 8)
}

// A copy of a peer has the same server ID, and may have the same term, but knows nothing about this cluster's commits.
func TestReadIndex_IgnoresCopies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemCluster(t, 3, nil)
		defer c.closeAll()
		c.propose(c.leader(), "before")
		for i, n := range c.nodes {
			for _, copies := range []bool{true, false} {
				n.members.(*fixedMembers).expectsOtherRuns.Store(copies)
				err := n.ReadIndex(t.Context())
				if failed := err != nil; failed != copies {
					t.Errorf("read on node %d returned %v, want an error: %t", i, err, copies)
				}
			}
		}
	})
}
