package cluster

import (
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/health"
)

func TestHealth_SlowLeaderStepsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var slow [3]atomic.Bool
		c := newMemCluster(t, 3, func(i int, cfg *Config) {
			cfg.Stores.Probe = func() {
				if slow[i].Load() {
					time.Sleep(time.Second)
				}
			}
		})
		defer c.closeAll()
		old := c.leader()
		sick := c.nodes[old]
		slow[old].Store(true)
		time.Sleep(7 * time.Second)
		next := c.leader()
		if next == old {
			t.Fatal("the slow node still leads")
		}
		term := c.nodes[next].raft.CurrentTerm()
		c.propose(next, "during the fault")
		if err := sick.Admit(t.Context()); !errors.Is(err, ErrTimeout) {
			t.Errorf("a client's request at the slow node: got %v, want ErrTimeout", err)
		}
		if err := c.nodes[next].Transfer(t.Context(), nodeID(old)); !errors.Is(err, ErrNotPossible) {
			t.Errorf("transfer to the slow node: got %v, want ErrNotPossible", err)
		}
		for i, n := range c.nodes {
			if err := n.Established(); (err != nil) != (n == sick) {
				t.Errorf("readiness of %s: %v", nodeID(i), err)
			}
			if got := gathered(t, memberCollector{n.members, n.health}); got["cairn_cluster_problems slow-disk"] != 1 {
				t.Errorf("metrics of %s: %v", nodeID(i), got)
			}
		}

		slow[old].Store(false)
		time.Sleep(6 * time.Second)
		if err := sick.Admit(t.Context()); err != nil {
			t.Errorf("a client's request after the fault: got %v, want no error", err)
		}
		c.propose(old, "after the fault")
		if got := sick.raft.CurrentTerm(); got != term {
			t.Errorf("the term rose from %d to %d", term, got)
		}
	})
}

// A follower that did not run for a while may still follow a leader that has resigned. It must not blame that node.
func TestHealth_BlamesOnlyActingLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var output lockedBuffer
		c := newMemCluster(t, 3, func(_ int, cfg *Config) { cfg.Logger = slog.New(slog.NewTextHandler(&output, nil)) })
		defer c.closeAll()
		time.Sleep(10 * time.Second) // the nodes exchange their reports
		old := c.leader()
		follower := c.nodes[(old+1)%3]
		whileLeading := follower.health.Diagnosis().Evidence
		if err := c.nodes[old].Transfer(t.Context(), nodeID((old+2)%3)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		afterResigning := follower.health.Diagnosis().Evidence

		for want, evidence := range []health.Evidence{afterResigning, whileLeading} {
			if err := c.nodes[c.leader()].Transfer(t.Context(), nodeID(old)); err != nil {
				t.Fatal(err)
			}
			time.Sleep(10 * time.Second)
			follower.diagnosed(&health.Diagnosis{}, &health.Diagnosis{Evidence: evidence, Unfit: []string{nodeID(old)}})
			if got := strings.Count(output.String(), "replacing the leader"); got != want {
				t.Errorf("the reports name the leader %s, and %s is unfit: got %d warnings, want %d", evidence.Leader(), nodeID(old), got, want)
			}
			time.Sleep(10 * time.Second)
		}
	})
}

// withDefaultTimeout lets a leader take up to a second for an entry without giving way.
func withDefaultTimeout(_ int, cfg *Config) { cfg.HeartbeatTimeout = DefaultHeartbeatTimeout }

// withPatientLeader lets a test block the leader's state machine for a few seconds without a transfer.
func withPatientLeader(_ int, cfg *Config) { cfg.HeartbeatTimeout = 3 * time.Second }

// slowApplies makes each of a node's next applies take d.
func (c *memCluster) slowApplies(i int, d time.Duration) {
	m := c.machines[i]
	m.mu.Lock()
	defer m.mu.Unlock()
	m.onApply = func([]*raft.Log) error {
		m.mu.Unlock() // virtual time stands still while a goroutine waits for a mutex
		defer m.mu.Lock()
		time.Sleep(d)
		return nil
	}
}

// trickle appends through a node a few times per second, for the duration d.
func (c *memCluster) trickle(i int, d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(300 * time.Millisecond) {
		_, _ = c.nodes[i].Propose(c.t.Context(), one(time.Now().String())) // it may fail when the leader changes
	}
}

func TestHealth_SlowLeaderDoesNotReturnWhileIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemCluster(t, 3, withDefaultTimeout)
		defer c.closeAll()
		old := c.leader()
		c.slowApplies(old, 200*time.Millisecond)
		c.trickle((old+1)%3, 10*time.Second)
		time.Sleep(time.Second)
		if err := c.nodes[old].raft.Snapshot().Error(); err != nil { // it is quick, but it is not an entry
			t.Fatal(err)
		}
		time.Sleep(90 * time.Second)
		next := c.leader()
		if err := c.nodes[next].Transfer(t.Context(), nodeID(old)); !errors.Is(err, ErrNotPossible) {
			t.Fatalf("transfer to the slow node: got %v, want ErrNotPossible", err)
		}
		for i, n := range c.nodes {
			if err, unfit := n.Established(), n.health.Unfit(nodeID(old)); err != nil || !unfit {
				t.Errorf("%s: readiness: %v; bars the slow node from elections: %t", nodeID(i), err, unfit)
			}
		}

		c.slowApplies(old, 0)
		c.propose(next, "quick")
		time.Sleep(5 * time.Second)
		if err := c.nodes[next].Transfer(t.Context(), nodeID(old)); err != nil {
			t.Errorf("transfer to the healed node: %v", err)
		}
	})
}

func TestHealth_SlowNodeStaysUnreadyAcrossPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemCluster(t, 3, nil)
		defer c.closeAll()
		l := c.leader()
		slow := (l + 1) % 3
		c.slowApplies(slow, 200*time.Millisecond)
		c.trickle(l, 8*time.Second)
		time.Sleep(2 * time.Second)
		for i := range 20 {
			if c.trickle(l, time.Millisecond); c.nodes[slow].Established() == nil {
				t.Fatalf("the slow node is ready %d appends after the pause", i+1)
			}
		}
	})
}

func TestHealth_SlowLeaderOfBareQuorum(t *testing.T) {
	const ms = time.Millisecond
	for name, s := range map[string]struct {
		leader, peer time.Duration
		moves        bool
	}{
		"slow":            {200 * ms, 0, true},
		"stalled":         {12 * time.Second, 0, true},
		"noise":           {70 * ms, 0, false},
		"equally slow":    {200 * ms, 200 * ms, false},
		"somewhat slower": {400 * ms, 50 * ms, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newMemCluster(t, 3, withDefaultTimeout)
				defer c.closeAll()
				old := c.leader()
				peer, down := (old+1)%3, (old+2)%3
				c.hub.kill(nodeID(down))
				c.stop(down)
				time.Sleep(6 * time.Second)
				want, term := old, c.nodes[old].raft.CurrentTerm()
				if s.moves {
					want, term = peer, term+1
				}
				c.slowApplies(old, s.leader)
				c.slowApplies(peer, s.peer)
				for _, d := range []time.Duration{10 * time.Second, 20 * time.Second} {
					c.trickle(peer, d)
					if got, now := c.leader(), c.nodes[peer].raft.CurrentTerm(); got != want || now != term {
						t.Errorf("%s leads in term %d, want %s in term %d", nodeID(got), now, nodeID(want), term)
					}
				}
				c.propose(peer, "needs both votes")
				c.slowApplies(old, 0)
				time.Sleep(s.leader)
			})
		})
	}
}

func TestTransfer_ReportsActualLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemCluster(t, 3, nil)
		defer c.closeAll()
		l := c.leader()
		n, leader, second, third := c.nodes[l], nodeID(l), nodeID((l+1)%3), nodeID((l+2)%3)
		timeout := errors.New("leadership transfer timeout")
		if err := n.transferOutcome(t.Context(), second, leader, timeout); err != nil {
			t.Errorf("the target leads although Raft timed out: got %v", err)
		}
		for want, err := range map[string]error{
			leader + " was elected instead": n.transferOutcome(t.Context(), second, third, nil),
			leader + " is still the leader": n.transferOutcome(t.Context(), leader, third, timeout),
		} {
			if !errors.Is(err, ErrNotPossible) || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		}
	})
}

// In virtual time, the followers of an unreachable leader give up on it after the heartbeat timeout, and not before.
func TestHealth_SilentLeaderIsReplacedPromptly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemCluster(t, 3, func(_ int, cfg *Config) { cfg.HeartbeatTimeout = 0 })
		defer c.closeAll()
		for range 10 {
			time.Sleep(10 * time.Second)
			old := c.leader()
			c.hub.setCut(nodeID(old), true)
			follower := c.nodes[(old+1)%3]
			time.Sleep(750 * time.Millisecond)
			early, _ := follower.Leader()
			time.Sleep(750 * time.Millisecond)
			if late, _ := follower.Leader(); early != nodeID(old) || late == early || late == "" {
				t.Errorf("%s was cut off: the leader is %q after 0.75 s, and %q after 1.5 s", nodeID(old), early, late)
			}
			c.hub.setCut(nodeID(old), false)
		}
	})
}

// A leader that shuts down hands over within the leader zone, unless the voter there does not respond.
func TestTransfer_PrefersLeaderZone(t *testing.T) {
	for _, cut := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := newMemCluster(t, 5, nil)
			defer c.closeAll()
			old := c.leader()
			preferred := (old + 4) % 5
			c.book.preferred.Store([]string{nodeID(preferred)})
			c.propose(preferred, "replicated")
			c.hub.setCut(nodeID(preferred), cut)
			n := c.nodes[old]
			if err := n.giveUpLeadership(t.Context()); err != nil {
				t.Fatal(err)
			}
			if got, _ := n.Leader(); (got == nodeID(preferred)) == cut {
				t.Errorf("%s leads; want %s: %t", got, nodeID(preferred), !cut)
			}
		})
	}
}
