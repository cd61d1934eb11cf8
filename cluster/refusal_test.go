package cluster

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"cairn/cluster/wire"
	"cairn/event"
)

// refuseUntilDeletion makes Precheck reject the append "again" until the event "deletion" is applied. This simulates a query
// condition whose only conflict is then deleted.
func refuseUntilDeletion(c *memCluster) {
	for _, m := range c.machines {
		m.precheck = func(a *event.Append) (uint64, *event.Outcome, error) {
			if a.Events[0].ID != "again" || slices.Contains(m.events(), "deletion") {
				return 0, nil, nil
			}
			return 0, &event.Outcome{Code: event.ConditionFailed, Conflict: &event.Conflict{Kind: event.NoMatch, Position: 2}}, nil
		}
	}
}

// forwardTo gives a node a batch of appends as a follower does, and returns the results.
func forwardTo(t *testing.T, n *Node, ids ...string) []result {
	var batch []*proposal
	for _, id := range ids {
		batch = append(batch, &proposal{command: event.EncodeCommand(nil, &event.Command{Kind: event.KindAppend, Append: *one(id)})})
	}
	response, err := n.serveForward(t.Context(), encodeForward(batch))
	if err != nil {
		t.Errorf("the batch as a whole: %v", err)
	}
	results, err := decodeForwarded(response, len(ids))
	if err != nil {
		t.Errorf("the response: %v", err)
		return make([]result, len(ids))
	}
	return results
}

// deposeUnnoticed returns a node that believes it leads, while the others have elected another one and
// committed the deletion. The node stays cut off.
func deposeUnnoticed(t *testing.T) (c *memCluster, old int) {
	const slow = 0 // this node has a long leader lease, as if its process were paused
	c = newMemCluster(t, 3, func(i int, cfg *Config) {
		if i == slow {
			cfg.HeartbeatTimeout = 5 * time.Second
		}
	})
	refuseUntilDeletion(c)
	if err := c.nodes[c.leader()].Transfer(t.Context(), nodeID(slow)); err != nil {
		t.Fatal(err)
	}
	deposed := c.nodes[slow]
	if err := deposed.ReadIndex(t.Context()); err != nil {
		t.Fatal(err)
	}
	c.hub.setCut(nodeID(slow), true)
	c.nodes[slow] = nil
	c.propose(c.leader(), "deletion")
	c.nodes[slow] = deposed
	if !deposed.leadership.load().accepts() {
		t.Fatal("it knows already that it is deposed: this test shows nothing")
	}
	return c, slow
}

func TestRefusal_DeposedLeader(t *testing.T) {
	t.Run("cut off", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			c, old := deposeUnnoticed(t)
			defer c.closeAll()
			if out, err := c.nodes[old].Propose(t.Context(), one("again")); !errors.Is(err, wire.ErrNoLeader) || isUnknown(err) {
				t.Errorf("got %+v, %v, want %v", out, err, wire.ErrNoLeader)
			}
		})
	})
	t.Run("connected again", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			c, old := deposeUnnoticed(t)
			defer c.closeAll()
			time.AfterFunc(time.Millisecond, func() { c.hub.setCut(nodeID(old), false) })
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			if out, err := c.nodes[old].Propose(ctx, one("again")); err != nil || !out.OK() {
				t.Errorf("got %+v, %v, want it accepted", out, err)
			}
		})
	})
	t.Run("forwarded", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			c, old := deposeUnnoticed(t)
			defer c.closeAll()
			if got := forwardTo(t, c.nodes[old], "again")[0]; !errors.As(got.err, new(*retryError)) {
				t.Errorf("got %+v, want the follower to try again", got)
			}
		})
	})
}

// A follower may apply a deletion, and show it to a client, before the leader does. The leader must not then reject an append
// because of a deleted event.
func TestRefusal_LeaderHasNotApplied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemCluster(t, 3, withPatientLeader)
		defer c.closeAll()
		refuseUntilDeletion(c)
		l := c.leader()
		m, follower := c.machines[l], (l+1)%3
		hold := make(chan struct{})
		m.mu.Lock()
		m.hold = hold
		m.mu.Unlock()
		go c.propose(l, "deletion")
		time.Sleep(time.Second)

		outcomes := make(chan event.Outcome, 2)
		for _, i := range []int{l, follower} {
			go func() {
				out, err := c.nodes[i].Propose(t.Context(), one("again"))
				if err != nil {
					t.Errorf("through %s: %v", nodeID(i), err)
				}
				outcomes <- out
			}()
		}
		time.Sleep(time.Second)
		if got := c.machines[follower].events(); !slices.Equal(got, []string{"deletion"}) {
			t.Errorf("while the leader is behind, a follower has %v", got)
		}
		close(hold)
		for range 2 {
			if out := <-outcomes; !out.OK() {
				t.Errorf("refused after the deletion: %+v", out.Conflict)
			}
		}
	})
}

// Before it rejects an append, the leader confirms that its state is current. The other appends of a forwarded batch do not wait
// for that.
func TestRefusal_DelaysNoOtherAppend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemCluster(t, 3, nil)
		defer c.closeAll()
		l := c.leader()
		m, checks := c.machines[l], 0
		m.precheck = func(a *event.Append) (uint64, *event.Outcome, error) {
			if a.Events[0].ID == "other" {
				return 0, nil, nil
			}
			if checks++; checks == 2 {
				time.Sleep(time.Second)
				if !slices.Contains(m.events(), "other") {
					t.Error("the other append waits for the refusal")
				}
			}
			return 0, &event.Outcome{Code: event.Refused}, nil
		}
		got := forwardTo(t, c.nodes[l], "refused", "other")
		if checks != 2 || got[0].outcome.Code != event.Refused || got[1].err != nil || !got[1].outcome.OK() {
			t.Errorf("after %d checks: %+v", checks, got)
		}
	})
}

// Only an append that the leader rejects before proposing it (Precheck) needs a ReadIndex round. Outcomes from Apply need none.
func TestRefusal_ReadRounds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemCluster(t, 3, nil)
		defer c.closeAll()
		refuseUntilDeletion(c)
		l := c.leader()
		time.Sleep(time.Second) // wait out the ReadIndex round that each node makes at startup
		counted := prometheus.NewRegistry()
		counted.MustRegister(c.nodes[l].stats.readRounds)
		rounds := func() float64 {
			families, err := counted.Gather()
			if err != nil {
				t.Fatal(err)
			}
			return families[0].GetMetric()[0].GetCounter().GetValue()
		}
		before := rounds()
		for i, n := range c.nodes {
			c.propose(i, nodeID(i))
			if out, err := n.Propose(t.Context(), one(conflicting)); err != nil || out.Code != event.ConditionFailed {
				t.Errorf("a conflict through %s: %+v, %v", nodeID(i), out, err)
			}
		}
		if got := rounds() - before; got != 0 {
			t.Errorf("%v rounds for what Apply has decided", got)
		}
		for _, got := range forwardTo(t, c.nodes[l], "again", "again", "again") {
			if got.err != nil || got.outcome.Code != event.ConditionFailed {
				t.Errorf("a refusal that holds: %+v", got)
			}
		}
		if got := rounds() - before; got != 1 {
			t.Errorf("%v rounds for the refusals of one batch", got)
		}
	})
}
