package cluster

import (
	"context"
	"encoding/binary"
	"maps"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/wire"
)

// To confirm its term for a read, the leader asks only the nearest voters, cancels no call, and does not wait long for a
// voter that hangs.
func TestConfirmTerm_AsksFew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemCluster(t, 5, nil)
		defer c.closeAll()
		l := c.leader()
		n := c.nodes[l]
		time.Sleep(5 * askAllEvery) // wait out the read that each node makes at startup
		synctest.Wait()
		real, term := n.peers, n.leadership.load().term
		defer func() { n.peers = real }()
		other := func(i int) string { return nodeID((l + i) % 5) }

		var mu sync.Mutex
		takes := map[string]time.Duration{other(1): 9 * time.Millisecond, other(2): time.Millisecond, other(3): 8 * time.Millisecond, other(4): time.Millisecond}
		asked, cancelled := map[string]int{}, 0
		n.peers = wire.NewClient(&fakePeers{answer: func(ctx context.Context, _ string, id []byte) ([]byte, error) {
			mu.Lock()
			asked[string(id)]++
			d := takes[string(id)]
			mu.Unlock()
			select {
			case <-time.After(d):
				return binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(nil, term), 0), nil
			case <-ctx.Done():
				mu.Lock()
				defer mu.Unlock()
				cancelled++
				return nil, ctx.Err()
			}
		}})
		rounds := func(count int) (calls map[string]int, longest time.Duration) {
			for range count {
				begun := time.Now()
				if err := n.confirmTerm(t.Context(), term); err != nil {
					t.Fatal(err)
				}
				longest = max(longest, time.Since(begun))
			}
			synctest.Wait()
			mu.Lock()
			defer mu.Unlock()
			calls, asked = asked, map[string]int{}
			return calls, longest
		}
		set := func(id string, d time.Duration) {
			mu.Lock()
			defer mu.Unlock()
			takes[id] = d
		}

		calls, longest := rounds(100)
		if want := map[string]int{other(1): 1, other(2): 100, other(3): 1, other(4): 100}; !maps.Equal(calls, want) || longest != time.Millisecond {
			t.Errorf("calls %v, want %v; the longest round took %s", calls, want, longest)
		}
		mu.Lock()
		if cancelled > 0 {
			t.Errorf("%d calls were cancelled, and have lost their connections", cancelled)
		}
		mu.Unlock()

		set(other(2), time.Hour)
		calls, longest = rounds(50)
		if want := map[string]int{other(1): 1, other(2): 1, other(3): 50, other(4): 50}; !maps.Equal(calls, want) || longest > 20*time.Millisecond {
			t.Errorf("one hangs: calls %v, want %v; the longest round took %s", calls, want, longest)
		}

		set(other(2), time.Millisecond)
		time.Sleep(roundTimeout)
		if calls, _ = rounds(10); calls[other(2)] != 10 || calls[other(3)] != 1 {
			t.Errorf("it is back: calls %v", calls)
		}
	})
}

// A follower's ReadIndex request counts as its confirmation, if it is a voter in the leader's term and forms a quorum with the
// leader.
func TestConfirmedBy(t *testing.T) {
	for _, voters := range []int{3, 5} {
		synctest.Test(t, func(t *testing.T) {
			c := newMemCluster(t, voters, nil)
			defer c.closeAll()
			l := c.leader()
			c.propose(l, "one")
			time.Sleep(time.Second)
			n, follower := c.nodes[l], c.nodes[(l+1)%voters]
			term := n.leadership.load().term
			if got := n.confirmedBy(follower.ownTerm(), term); got != (voters == 3) {
				t.Errorf("two of %d voters are a majority: %t", voters, got)
			}
			claim := func(term uint64, id string) []byte { return append(binary.LittleEndian.AppendUint64(nil, term), id...) }
			for who, body := range map[string][]byte{
				"an older program":    nil,
				"a later term":        claim(term+1, follower.cfg.NodeID),
				"an earlier term":     claim(term-1, follower.cfg.NodeID),
				"the leader itself":   n.ownTerm(),
				"a server of no list": claim(term, "stranger"),
			} {
				if n.confirmedBy(body, term) {
					t.Errorf("%d voters: %s confirms the term", voters, who)
				}
			}
			if n.confirmedBy(claim(term+1, follower.cfg.NodeID), term+1) {
				t.Errorf("%d voters: a term is confirmed in which the node does not lead", voters)
			}
			if err := n.raft.DemoteVoter(raft.ServerID(follower.cfg.NodeID), 0, 0).Error(); err != nil {
				t.Fatal(err)
			}
			if n.confirmedBy(follower.ownTerm(), term) {
				t.Errorf("%d voters: a non-voter confirms the term", voters)
			}
		})
	}
}
