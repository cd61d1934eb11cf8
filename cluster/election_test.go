package cluster

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"cairn/internal/space"
)

// forEachTimeout runs a test in virtual time, on clusters with the default heartbeat timeout and with a long one.
func forEachTimeout(t *testing.T, size int, test func(t *testing.T, c *memCluster, timeout time.Duration)) {
	for _, timeout := range []time.Duration{DefaultHeartbeatTimeout, 10 * time.Second} {
		t.Run(fmt.Sprintf("%d nodes, %s", size, timeout), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				c := newMemCluster(t, size, func(_ int, cfg *Config) {
					cfg.HeartbeatTimeout = timeout
					cfg.CommitTimeout = timeout / 5 // as over TCP, idle followers get little but heartbeats
				})
				defer c.closeAll()
				for _, n := range c.nodes { // a node that has no log yet would delay appends until the leader's next message
					for n.Ready() != nil {
						time.Sleep(10 * time.Millisecond)
					}
				}
				test(t, c, timeout)
			})
		})
	}
}

// restart starts a node that has crashed.
func (c *memCluster) restart(i int) {
	c.hub.setCut(nodeID(i), false)
	c.start(i)
}

// A stall that is shorter than the heartbeat timeout delays an append until it ends, and causes no election.
func TestStall_CostsOnlyItsLength(t *testing.T) {
	forEachTimeout(t, 3, func(t *testing.T, c *memCluster, timeout time.Duration) {
		l := c.leader()
		term := c.nodes[l].raft.CurrentTerm()
		for i, percent := range []time.Duration{60, 80, 80, 80, 95} {
			time.Sleep(7 * timeout) // a node that stalls more often is replaced as slow
			stall := timeout * percent / 100
			c.hub.stall(nodeID(l), stall)
			begun := time.Now()
			c.propose((l+i)%3, fmt.Sprint(i))
			if took := time.Since(begun); took < stall || took > stall+10*time.Millisecond {
				t.Errorf("an append took %s during a stall of %s", took, stall)
			}
		}
		if got := c.nodes[c.leader()].raft.CurrentTerm(); got != term {
			t.Errorf("the term rose from %d to %d", term, got)
		}
	})
}

// A leader whose process dies is replaced in under a second, and a restarted node is soon current, whatever the heartbeat timeout.
func TestFailover_KilledLeader(t *testing.T) {
	for _, size := range []int{3, 5} {
		forEachTimeout(t, size, func(t *testing.T, c *memCluster, _ time.Duration) {
			for i := range 3 {
				c.propose(0, fmt.Sprint("before ", i))
				time.Sleep(time.Second)
				l := c.leader()
				dead := c.nodes[l]
				c.nodes[l] = nil
				c.hub.kill(nodeID(l))
				begun := time.Now()
				c.propose((l+1)%size, fmt.Sprint("after ", i))
				if took := time.Since(begun); took > 800*time.Millisecond { // two missing heartbeats, jitter, and the pauses of two retries
					t.Errorf("the next append took %s, want at most 800ms", took)
				}

				c.nodes[l] = dead
				c.stop(l)
				time.Sleep(5 * time.Second) // Raft's backoff would grow meanwhile
				// Without a new entry, Raft would repeat a failed request only after CommitTimeout, which is long in these tests.
				c.propose((l+1)%size, fmt.Sprint("meanwhile ", i))
				c.restart(l)
				begun = time.Now()
				if err := c.nodes[l].ReadIndex(t.Context()); err != nil || time.Since(begun) > 500*time.Millisecond {
					t.Errorf("a read at the restarted node: %v after %s, want success within 500ms", err, time.Since(begun))
				}
			}
		})
	}
}

// After a restart of all nodes, the first election does not wait for a long heartbeat timeout.
func TestElection_AfterRestart(t *testing.T) {
	for _, size := range []int{1, 3} {
		forEachTimeout(t, size, func(t *testing.T, c *memCluster, _ time.Duration) {
			for i := range size {
				c.hub.kill(nodeID(i))
				c.stop(i)
			}
			for i := range size {
				c.restart(i)
			}
			begun := time.Now()
			c.propose(0, "after")
			if took := time.Since(begun); took < time.Second || took > 2100*time.Millisecond {
				t.Errorf("the first append took %s, want one to two seconds of waiting for heartbeats", took)
			}
		})
	}
}

// Only one of the survivors of a crash starts an election, even if their pre-votes overlap.
func TestElection_OverlappingPreVotes(t *testing.T) {
	forEachTimeout(t, 3, func(t *testing.T, c *memCluster, _ time.Duration) {
		c.hub.voteDelay.Store(int64(100 * time.Millisecond))
		for range 8 {
			l := c.leader()
			time.Sleep(time.Second)
			term := c.nodes[l].raft.CurrentTerm()
			c.hub.kill(nodeID(l))
			dead := c.nodes[l]
			c.nodes[l] = nil
			if got := c.nodes[c.leader()].raft.CurrentTerm(); got != term+1 {
				t.Errorf("the term rose from %d to %d, want one election", term, got)
			}
			c.nodes[l] = dead
			c.stop(l)
			c.restart(l)
		}
	})
}

// Two candidates that split the votes retry long before Raft's election timeout.
func TestElection_SplitVote(t *testing.T) {
	forEachTimeout(t, 3, func(t *testing.T, c *memCluster, _ time.Duration) {
		l := c.leader()
		time.Sleep(time.Second)
		survivors := []int{(l + 1) % 3, (l + 2) % 3}
		c.hub.kill(nodeID(l))
		for _, i := range survivors { // each votes for itself, and its request is lost
			c.hub.setCut(nodeID(i), true)
		}
		for _, i := range survivors {
			n := c.nodes[i]
			n.forgetLeader(t.Context(), n.leadership.load(), n.raft.LastContact())
			n.voteTransport.StartElection(t.Context(), n.raft, raft.ServerID(n.cfg.NodeID), n.raft.CurrentTerm())
		}
		synctest.Wait()
		for _, i := range survivors {
			if got := c.nodes[i].raft.State(); got != raft.Candidate {
				t.Fatalf("%s is a %s, want a candidate", nodeID(i), got)
			}
			c.hub.setCut(nodeID(i), false)
		}
		begun := time.Now()
		c.propose(survivors[0], "after")
		if took := time.Since(begun); took > 1200*time.Millisecond {
			t.Errorf("the next append took %s, want at most 1.2s", took)
		}
	})
}

// loseElection lets one of three nodes lose an election, so that it is a candidate that follows the winner.
func loseElection(t *testing.T, c *memCluster) (loser, winner, third int) {
	t.Helper()
	l := c.leader()
	loser, winner = (l+1)%3, (l+2)%3
	n := c.nodes[loser]
	time.Sleep(time.Second)
	c.hub.setCut(nodeID(loser), true)
	n.forgetLeader(t.Context(), n.leadership.load(), n.raft.LastContact())
	n.voteTransport.StartElection(t.Context(), n.raft, raft.ServerID(n.cfg.NodeID), n.raft.CurrentTerm())
	if err := c.nodes[l].Transfer(t.Context(), nodeID(winner)); err != nil {
		t.Fatal(err)
	}
	c.hub.setCut(nodeID(loser), false)
	// The cut may have dropped the winner's first entry. Without an append, Raft would resend it only after the commit timeout.
	c.propose(winner, "after")
	synctest.Wait()
	if c.leader() != winner || n.raft.State() != raft.Candidate {
		t.Fatalf("the loser is a %s: this test shows nothing", n.raft.State())
	}
	return loser, winner, l
}

// Giving up on a leader is no contact with it.
func TestLeaderSilence_GrowsWithoutLeader(t *testing.T) {
	forEachTimeout(t, 3, func(t *testing.T, c *memCluster, timeout time.Duration) {
		l := c.leader()
		time.Sleep(time.Second)
		follower := c.nodes[(l+1)%3]
		if got := follower.voteTransport.LeaderSilence(); got >= timeout {
			t.Errorf("the silence of a healthy leader is %s, want less than %s", got, timeout)
		}
		c.hub.kill(nodeID(l))
		c.hub.kill(nodeID((l + 2) % 3))
		time.Sleep(3 * timeout)
		if got := follower.voteTransport.LeaderSilence(); got < 3*timeout {
			t.Errorf("the silence of a dead leader is %s, want at least %s", got, 3*timeout)
		}
	})
}

// The loser of an election follows the winner and can receive leadership, although Raft leaves it a candidate.
func TestTransfer_ToCandidate(t *testing.T) {
	forEachTimeout(t, 3, func(t *testing.T, c *memCluster, _ time.Duration) {
		loser, winner, _ := loseElection(t, c)
		begun := time.Now()
		if err := c.nodes[winner].Transfer(t.Context(), nodeID(loser)); err != nil || time.Since(begun) > pickTimeout {
			t.Errorf("transfer to the loser: %v after %s", err, time.Since(begun))
		}
	})
}

// A follower that wrongly gives up on its leader starts no election, because the others deny its pre-vote.
func TestElection_NeedsPreVote(t *testing.T) {
	forEachTimeout(t, 3, func(t *testing.T, c *memCluster, _ time.Duration) {
		l := c.leader()
		n := c.nodes[(l+1)%3]
		term := n.raft.CurrentTerm()
		c.hub.freeze(n.cfg.NodeID) // it receives no heartbeats, but reaches the others
		time.Sleep(time.Second / 2)
		if !n.forgetLeader(t.Context(), n.leadership.load(), n.raft.LastContact()) {
			t.Error("the follower kept its leader")
		}
		time.Sleep(3 * time.Second)
		c.hub.thaw(n.cfg.NodeID)
		if got := c.nodes[c.leader()].raft.CurrentTerm(); got != term {
			t.Errorf("the term rose from %d to %d", term, got)
		}
	})
}

// Raft leaves the loser of an election a candidate. It must still deny pre-votes while it follows the winner.
func TestElection_LoserDefendsWinner(t *testing.T) {
	forEachTimeout(t, 3, func(t *testing.T, c *memCluster, _ time.Duration) {
		loser, _, third := loseElection(t, c)
		n, rival := c.nodes[loser], c.nodes[third]
		request, err := rival.voteTransport.PreVoteRequest(raft.ServerID(rival.cfg.NodeID), rival.raft.CurrentTerm(), rival.raft.Stats())
		if err != nil {
			t.Fatal(err)
		}
		var response raft.RequestPreVoteResponse
		err = rival.voteTransport.RequestPreVote(raft.ServerID(n.cfg.NodeID), n.voteTransport.LocalAddr(), request, &response)
		if err != nil || response.Granted {
			t.Errorf("pre-vote = %+v, %v; want a denial", response, err)
		}
	})
}

// Raft does not check the suffrage of a server that is told to start an election.
func TestElection_NonVoterNeverCampaigns(t *testing.T) {
	forEachTimeout(t, 5, func(t *testing.T, c *memCluster, _ time.Duration) {
		l := c.leader()
		time.Sleep(time.Second)
		spare := c.nodes[(l+1)%5]
		if err := c.nodes[l].raft.DemoteVoter(raft.ServerID(spare.cfg.NodeID), 0, 0).Error(); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		c.hub.kill(nodeID(l))
		for i, n := range c.nodes {
			if i != l {
				n.forgetLeader(t.Context(), n.leadership.load(), n.raft.LastContact())
			}
		}
		spare.campaign(t.Context(), spare.leadership.load(), spare.raft.CurrentTerm())
		if got := spare.raft.State(); got != raft.Follower {
			t.Errorf("the non-voter is a %s, want a follower", got)
		}
	})
}

// The last node of a cluster that is being stopped may lead, and have an entry that can never commit.
func TestClose_LeaderWithoutQuorum(t *testing.T) {
	forEachTimeout(t, 3, func(t *testing.T, c *memCluster, _ time.Duration) {
		l := c.leader()
		time.Sleep(time.Second)
		for _, follower := range []int{(l + 1) % 3, (l + 2) % 3} {
			c.hub.kill(nodeID(follower))
		}
		leader := c.nodes[l]
		var proposing sync.WaitGroup
		proposing.Go(func() {
			if out, err := leader.Propose(t.Context(), one("lost")); err == nil {
				t.Errorf("an append without a quorum returned %+v, want an error", out)
			}
		})
		synctest.Wait()
		begun := time.Now()
		c.stop(l)
		if took := time.Since(begun); took > 2*time.Second {
			t.Errorf("closing took %s, want at most 2s", took)
		}
		proposing.Wait()
	})
}

// lockedBuffer collects the log output of a cluster.
type lockedBuffer struct {
	mu     sync.Mutex
	buffer bytes.Buffer
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buffer.Write(p)
}

func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buffer.String()
}

// A leader logs why it steps down. Its successor counts the election, unless it was a transfer.
func TestStepDown_Reasons(t *testing.T) {
	for name, s := range map[string]struct {
		cause     func(t *testing.T, c *memCluster, leader int)
		level     string
		reason    string
		elections float64
	}{
		"transfer": {func(t *testing.T, c *memCluster, l int) {
			if err := c.nodes[l].Transfer(t.Context(), ""); err != nil {
				t.Error(err)
			}
		}, "INFO", "it transferred leadership", 0},
		"full disk": {func(t *testing.T, c *memCluster, l int) {
			if err := c.nodes[l].giveUpLeadership(t.Context()); err != nil {
				t.Error(err)
			}
		}, "WARN", "its disk is full", 0},
		"partition": {func(_ *testing.T, c *memCluster, l int) { c.hub.setCut(nodeID(l), true) }, "WARN", "it lost its quorum: no response from node-", 1},
		"stall below its own timeout": {func(t *testing.T, c *memCluster, l int) {
			c.nodes[l].stalls.expect(time.Now().Add(-DefaultHeartbeatTimeout), time.Minute)
			n := c.nodes[(l+1)%3]
			n.forgetLeader(t.Context(), n.leadership.load(), n.raft.LastContact())
			n.voteTransport.StartElection(t.Context(), n.raft, raft.ServerID(n.cfg.NodeID), n.raft.CurrentTerm())
		}, "WARN", "its process did not run", 1},
		"later term": {func(t *testing.T, c *memCluster, l int) {
			n := c.nodes[(l+1)%3]
			n.forgetLeader(t.Context(), n.leadership.load(), n.raft.LastContact())
			n.voteTransport.StartElection(t.Context(), n.raft, raft.ServerID(n.cfg.NodeID), n.raft.CurrentTerm())
		}, "WARN", "another voter started an election", 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var output lockedBuffer
				c := newMemCluster(t, 3, func(_ int, cfg *Config) {
					cfg.HeartbeatTimeout = DefaultHeartbeatTimeout
					if name == "stall below its own timeout" {
						cfg.HeartbeatTimeout *= 5
					}
					cfg.Room = func() space.Room { return space.Room{Full: name == "full disk"} }
					cfg.Logger = slog.New(slog.NewTextHandler(&output, nil))
				})
				defer c.closeAll()
				elections := func() (sum float64) {
					for _, n := range c.nodes {
						sum += gathered(t, n.stats.unplannedElections)["cairn_unplanned_elections_total"]
					}
					return sum
				}
				l := c.leader()
				time.Sleep(time.Second)
				before := elections()
				want := fmt.Sprintf(`level=%s msg="no longer leading" term=%d reason="%s`, s.level, c.nodes[l].raft.CurrentTerm(), s.reason)
				s.cause(t, c, l)
				time.Sleep(2 * time.Second)
				if got := output.String(); !strings.Contains(got, want) || strings.Count(got, "no longer leading") != 1 {
					t.Errorf("want one line with %s, got:\n%s", want, got)
				}
				if got := elections() - before; got != s.elections {
					t.Errorf("%v unplanned elections, want %v", got, s.elections)
				}
			})
		})
	}
}

func TestStallMeter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const interval, memory = time.Second, 5 * time.Second
		var m stallMeter
		expect := func(when string, want time.Duration) {
			t.Helper()
			if got := m.longest(memory); got != want {
				t.Errorf("%s: the longest stall is %s, want %s", when, got, want)
			}
		}
		expect("before the first tick", 0)
		m.expect(time.Now().Add(interval), memory)
		time.Sleep(interval + 2*time.Second)
		expect("before the late tick", 2*time.Second)
		for i := range 6 {
			expect(fmt.Sprintf("%d ticks later", i), 2*time.Second)
			m.expect(time.Now().Add(interval), memory)
			time.Sleep(interval)
		}
		expect("much later", 0)
	})
}
