package cluster

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// A follower stops waiting for batches forwarded to a hung leader once another node leads. It must not stop earlier, because the
// old leader may still commit them.
func TestLeaderTracker_AbandonsFormerLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hangs := func(ctx context.Context, _ string, _ []byte) ([]byte, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		v := newLeaderTracker("self", func(raft.ServerID) *forwarder {
			f := newTestForwarder(hangs)
			f.timeout = time.Minute
			return f
		}, nil)
		leads := func(id raft.ServerID) {
			v.refresh(func() (raft.ServerAddress, raft.ServerID) { return raft.ServerAddress(id), id })
		}
		leads("a")
		f := v.load().forward
		sent := make(chan result, 1)
		begun := time.Now()
		go func() { sent <- f.queue.proposeAll(t.Context(), commands("x")...)[0] }()
		for _, id := range []raft.ServerID{"", "a", "", "a", ""} {
			time.Sleep(time.Second)
			leads(id)
		}
		time.Sleep(time.Second)
		select {
		case <-sent:
			t.Fatalf("given up after %s, while nobody else led", time.Since(begun))
		default:
		}
		leads("b")
		changed := time.Now()
		r := <-sent
		if took := time.Since(changed); took > time.Second || !isUnknown(r.err) {
			t.Errorf("after %s: %v", took, r.err)
		}
	})
}

// The time without a leader begins when the last leader was lost.
func TestLeaderTracker_Since(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begun := time.Now()
		v := newLeaderTracker("self", func(raft.ServerID) *forwarder { return newTestForwarder(nil) }, nil)
		for i, leader := range []raft.ServerID{"", "a", "a", "", ""} {
			time.Sleep(time.Second)
			v.refresh(func() (raft.ServerAddress, raft.ServerID) { return raft.ServerAddress(fmt.Sprint(i)), leader })
			if got, want := v.load().since.Sub(begun), []time.Duration{0, 2, 2, 4, 4}[i]*time.Second; got != want {
				t.Errorf("%d: %q since %s, want %s", i, leader, got, want)
			}
		}
		v.close()
	})
}

// Losing and regaining leadership counts as a new election.
func TestLeaderTracker_CountsElections(t *testing.T) {
	tr := newLeaderTracker("self", func(raft.ServerID) *forwarder { return newTestForwarder(nil) }, nil)
	leads := func(id raft.ServerID, addr raft.ServerAddress) uint64 {
		tr.refresh(func() (raft.ServerAddress, raft.ServerID) { return addr, id })
		return tr.load().won
	}
	for i, want := range []uint64{1, 1, 0, 2, 0, 3} {
		id := []raft.ServerID{"self", "self", "", "self", "other", "self"}[i]
		if got := leads(id, raft.ServerAddress(fmt.Sprint(i))); got != want {
			t.Errorf("%d: %q leads, election %d, want %d", i, id, got, want)
		}
	}
	tr.accept(7)
	if l := tr.load(); l.won != 3 || l.term != 7 {
		t.Errorf("a leader that accepts appends: %+v", l)
	}
}
