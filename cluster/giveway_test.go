package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/clustertest"
	"cairn/cluster/storage"
	"cairn/event"
	"cairn/internal/space"
)

// impairedLog is a log store whose writes can be delayed, or refused for lack of space.
type impairedLog struct {
	clustertest.Log
	delay   atomic.Int64 // nanoseconds; lowering it also ends the write in progress
	full    atomic.Bool
	refused atomic.Int32
}

func (l *impairedLog) sync() {
	for begun := time.Now(); time.Since(begun) < time.Duration(l.delay.Load()); {
		time.Sleep(10 * time.Millisecond)
	}
}

func (l *impairedLog) StoreLogs(logs []*raft.Log) error {
	l.sync()
	if l.full.Load() {
		l.refused.Add(1)
		return fmt.Errorf("%w: quota", storage.ErrNoSpace)
	}
	return l.Log.StoreLogs(logs)
}

// faultyCluster is a cluster in virtual time whose disks and state machines can hang.
type faultyCluster struct {
	*memCluster
	timeout time.Duration
	logs    []*impairedLog
	holds   []chan struct{}
	output  lockedBuffer
}

// forEachFaultyCluster runs a test on ready clusters with the default heartbeat timeout and with a long one.
func forEachFaultyCluster(t *testing.T, size int, change func(*Config), test func(t *testing.T, c *faultyCluster)) {
	for _, timeout := range []time.Duration{DefaultHeartbeatTimeout, 6 * time.Second} {
		t.Run(fmt.Sprintf("%d nodes, %s", size, timeout), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				c := &faultyCluster{timeout: timeout, logs: make([]*impairedLog, size)}
				c.memCluster = newMemCluster(t, size, func(i int, cfg *Config) {
					c.logs[i] = &impairedLog{Log: cfg.Stores.Log.(clustertest.Log)}
					cfg.Stores.Log = c.logs[i]
					cfg.Stores.Probe = c.logs[i].sync
					cfg.HeartbeatTimeout = timeout
					cfg.CommitTimeout = 100 * time.Millisecond
					cfg.StallTimeout = time.Hour
					cfg.Logger = slog.New(slog.NewTextHandler(&c.output, nil))
					if change != nil {
						change(cfg)
					}
				})
				defer c.closeAll()
				defer c.heal()
				time.Sleep(3*timeout + rand.N(time.Second)) // the fault begins at any phase of the nodes' ticks
				test(t, c)
			})
		})
	}
}

func (c *faultyCluster) hangDisk(i int) { c.logs[i].delay.Store(int64(time.Hour)) }

func (c *faultyCluster) hangApply(i int) {
	hold := make(chan struct{})
	c.holds = append(c.holds, hold)
	c.machines[i].mu.Lock()
	defer c.machines[i].mu.Unlock()
	c.machines[i].hold = hold
}

func (c *faultyCluster) heal() {
	for _, l := range c.logs {
		l.delay.Store(0)
		l.full.Store(false)
	}
	for _, hold := range c.holds {
		close(hold)
	}
	c.holds = nil
}

func (c *faultyCluster) crash(i int) {
	c.hub.kill(nodeID(i))
	c.stop(i)
}

// serviceResumes appends through a node as a client would, and fails the test unless an append and a read succeed within limit.
func (c *faultyCluster) serviceResumes(via int, limit time.Duration) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), limit)
	defer cancel()
	for attempt := 0; ; attempt++ {
		_, err := c.nodes[via].Propose(ctx, one(fmt.Sprint("attempt ", attempt)))
		if err == nil {
			err = c.nodes[via].ReadIndex(ctx)
		}
		if err == nil {
			return
		}
		if ctx.Err() != nil {
			c.t.Fatalf("no service after %s: %v\n%s", limit, err, &c.output)
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// term returns the highest Raft term.
func (c *faultyCluster) term() (term uint64) {
	for _, n := range c.nodes {
		if n != nil {
			term = max(term, n.raft.CurrentTerm())
		}
	}
	return term
}

func (c *faultyCluster) expectOutput(want string) {
	c.t.Helper()
	if got := c.output.String(); !strings.Contains(got, want) {
		c.t.Errorf("want a log line with %q, got:\n%s", want, got)
	}
}

// giveWaySlack is what a failover may take beyond the heartbeat timeout: one tick, the follower's wait for the old leader's response,
// and the pause of a retry.
const giveWaySlack = DefaultHeartbeatTimeout/4 + abandonAfter + longestPause

// A leader whose disk or state machine hangs is replaced after one timeout, in one election that counts as unplanned.
func TestGiveWay_HungLeader(t *testing.T) {
	for reason, hang := range map[string]func(*faultyCluster, int){
		reasonSlowWrite: (*faultyCluster).hangDisk,
		reasonSlowApply: (*faultyCluster).hangApply,
	} {
		for _, size := range []int{3, 5} {
			forEachFaultyCluster(t, size, nil, func(t *testing.T, c *faultyCluster) {
				old, term := c.leader(), c.term()
				hang(c, old)
				c.serviceResumes((old+1)%size, c.timeout+giveWaySlack)
				c.expectOutput(`level=WARN msg="no longer leading" term=` + fmt.Sprint(term) + ` reason="` + reason)

				c.heal()
				next := c.leader()
				c.propose(old, "after the fault")
				if got := c.term(); got != term+1 {
					t.Errorf("the term rose from %d to %d, want one election", term, got)
				}
				if got := gathered(t, c.nodes[next].stats.unplannedElections)["cairn_unplanned_elections_total"]; got != 1 {
					t.Errorf("the successor counts %v unplanned elections, want 1", got)
				}
				if err := c.nodes[old].ReadIndex(t.Context()); err != nil {
					t.Fatal(err)
				}
				if got, want := c.machines[old].events(), c.machines[next].events(); !slices.Equal(got, want) {
					t.Errorf("the old leader has the events %v, want %v", got, want)
				}
			})
		}
	}
}

// The clients of a leader whose disk hangs get their errors as soon as another node can serve them.
func TestGiveWay_ReleasesOwnClients(t *testing.T) {
	forEachFaultyCluster(t, 3, nil, func(t *testing.T, c *faultyCluster) {
		old := c.leader()
		n := c.nodes[old]
		c.hangDisk(old)
		c.hub.deaf.Store(nodeID(old)) // the handshake that precedes a vote request waits for the disk
		ctx, cancel := context.WithTimeout(t.Context(), c.timeout+giveWaySlack+longestPause)
		defer cancel()
		var clients sync.WaitGroup
		clients.Go(func() {
			if _, err := n.Propose(ctx, one("sent")); !isUnknown(err) || ctx.Err() != nil {
				t.Errorf("the append in flight: got %v, want an unknown outcome before its deadline", err)
			}
			if err := n.ReadIndex(ctx); !errors.Is(err, errRaftBlocked) {
				t.Errorf("a later read: got %v, want %v", err, errRaftBlocked)
			}
		})
		synctest.Wait()
		if _, err := n.Propose(ctx, one("queued")); !errors.Is(err, errRaftBlocked) {
			t.Errorf("the queued append: got %v, want %v", err, errRaftBlocked)
		}
		clients.Wait()

		c.hub.deaf.Store("")
		c.heal()
		if got := c.machines[c.leader()].events(); !slices.Equal(got, []string{"sent"}) {
			t.Errorf("the log has %v, want only the append that was in flight", got)
		}
	})
}

// The only voter that can win an election is busy with an old entry. It passes leadership on, and keeps voting.
func TestGiveWay_WinnerIsBehind(t *testing.T) {
	forEachFaultyCluster(t, 3, nil, func(t *testing.T, c *faultyCluster) {
		old := c.leader()
		behind, current := (old+1)%3, (old+2)%3
		c.hangApply(behind)
		c.propose(old, "a long build")
		c.hub.setCut(nodeID(current), true)
		c.propose(old, "makes the longest log")
		term := c.term()
		c.crash(old)
		c.hub.setCut(nodeID(current), false)

		c.serviceResumes(current, c.nodes[current].cfg.raftTimeout()+c.timeout+giveWaySlack)
		c.expectOutput(reasonSlowApply)
		if got := c.term(); got != term+2 {
			t.Errorf("the term rose from %d to %d, want one election and one transfer", term, got)
		}
	})
}

// One of the other voters hangs on the same entry as the leader. It has the whole Raft log, but could not serve either.
func TestGiveWay_NotToVoterThatLacksTheEntry(t *testing.T) {
	for offset := 1; offset <= 2; offset++ { // in both orders, because the first of two equal logs is preferred
		forEachFaultyCluster(t, 3, nil, func(t *testing.T, c *faultyCluster) {
			old, term := c.leader(), c.term()
			hung, healthy := (old+offset)%3, (old+3-offset)%3
			c.hangApply(old)
			c.hangApply(hung)
			c.serviceResumes(healthy, c.timeout+giveWaySlack)
			if got := c.term(); got != term+1 {
				t.Errorf("the term rose from %d to %d, want one election", term, got)
			}
		})
	}
}

// The former leader's apply queue fills, but that delays no append while the other voters form a quorum.
func TestGiveWay_FullQueueOutsideQuorum(t *testing.T) {
	forEachFaultyCluster(t, 3, nil, func(t *testing.T, c *faultyCluster) {
		old := c.leader()
		c.hangApply(old)
		c.serviceResumes((old+1)%3, c.timeout+giveWaySlack)
		for range 300 { // the queue holds 128 batches
			c.serviceResumes((old+1)%3, giveWaySlack)
		}
	})
}

// A leader whose apply queue is full cannot step down, because Raft's main goroutine is blocked. It must neither keep its clients nor
// depose its successor.
func TestGiveWay_RaftIsBlocked(t *testing.T) {
	forEachFaultyCluster(t, 3, nil, func(t *testing.T, c *faultyCluster) {
		old, term := c.leader(), c.term()
		n := c.nodes[old]
		c.hangApply(old)
		command := event.EncodeCommand(nil, &event.Command{Kind: event.KindAppend, Append: *one("backlog")})
		for range 140 { // each is committed separately, and the queue holds 128 batches
			n.raft.Apply(event.EncodeEntry(nil, 1, [][]byte{command}), 0)
			synctest.Wait()
		}
		c.serviceResumes((old+1)%3, c.timeout+giveWaySlack)
		time.Sleep(5 * c.timeout)
		if got := n.raft.State(); got != raft.Leader {
			t.Fatalf("the old leader's Raft is a %s: this test shows nothing", got)
		}
		if err := n.ReadIndex(t.Context()); !errors.Is(err, ErrTimeout) || n.leadership.load().won != 0 {
			t.Errorf("a read at the old leader: got %v, want ErrTimeout from a node that no longer leads", err)
		}
		if got := c.term(); got != term+1 {
			t.Errorf("the term rose from %d to %d, want one election:\n%s", term, got, &c.output)
		}
		c.heal()
		time.Sleep(10 * c.timeout)
		c.propose(old, "after the fault")
		if got := strings.Count(c.output.String(), "no longer leading"); got != 1 {
			t.Errorf("got %d step-downs, want 1:\n%s", got, &c.output)
		}
	})
}

// A delay that follows the leadership does not make it rotate forever, but a lasting fault is still handled.
func TestGiveWay_StopsRotating(t *testing.T) {
	forEachFaultyCluster(t, 3, nil, func(t *testing.T, c *faultyCluster) {
		term := c.term()
		for range 5 {
			leader := c.leader()
			c.hangApply(leader)
			var client sync.WaitGroup
			client.Go(func() { _, _ = c.nodes[leader].Propose(t.Context(), one("delayed")) }) // its outcome may be unknown
			time.Sleep(c.timeout * 3 / 2)
			c.heal()
			client.Wait()
			time.Sleep(2 * c.timeout)
		}
		if got := c.term(); got != term+2 {
			t.Errorf("the term rose from %d to %d, want one election for each other voter", term, got)
		}
		leader := c.leader()
		c.hangApply(leader)
		c.serviceResumes((leader+1)%3, slownessFactor*c.timeout+giveWaySlack)
	})
}

// An operator, or a shutdown, can move leadership away from a winner that does not accept appends yet.
func TestTransfer_FromWinnerThatIsBehind(t *testing.T) {
	forEachFaultyCluster(t, 3, nil, func(t *testing.T, c *faultyCluster) {
		old := c.leader()
		behind := (old + 1) % 3
		c.hangApply(behind)
		c.propose(old, "a long build")
		if err := c.nodes[old].Transfer(t.Context(), nodeID(behind)); err != nil {
			t.Fatal(err)
		}
		if err := c.nodes[behind].giveUpLeadership(t.Context()); err != nil {
			t.Fatal(err)
		}
		c.serviceResumes(old, giveWaySlack)
	})
}

// A leader keeps its place if no other voter could serve, or if its fault is shorter than the timeout.
func TestGiveWay_NotWithoutGain(t *testing.T) {
	for name, fault := range map[string]func(c *faultyCluster, leader int){
		"all disks are slow": func(c *faultyCluster, _ int) {
			for _, l := range c.logs {
				l.delay.Store(int64(c.timeout * 3 / 2))
			}
		},
		"all state machines are slow": func(c *faultyCluster, _ int) {
			for i := range c.nodes {
				c.slowApplies(i, c.timeout*3/2)
			}
		},
		"its disk is twice as slow": func(c *faultyCluster, leader int) {
			for _, l := range c.logs {
				l.delay.Store(int64(c.timeout * 3 / 4))
			}
			c.logs[leader].delay.Store(int64(c.timeout * 3 / 2))
		},
		"a second disk hangs": func(c *faultyCluster, leader int) {
			c.hangDisk(leader)
			c.hangDisk((leader + 1) % 3)
		},
		"the quorum needs its disk": func(c *faultyCluster, leader int) {
			c.crash((leader + 1) % 3)
			c.hangDisk(leader)
		},
		"one write stalls briefly": func(c *faultyCluster, leader int) {
			c.hangDisk(leader)
			time.AfterFunc(c.timeout*95/100, func() { c.logs[leader].delay.Store(0) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			forEachFaultyCluster(t, 3, nil, func(t *testing.T, c *faultyCluster) {
				leader, term := c.leader(), c.term()
				fault(c, leader)
				ctx, cancel := context.WithTimeout(t.Context(), 5*c.timeout)
				defer cancel()
				for i := 0; ctx.Err() == nil; i++ {
					_, _ = c.nodes[leader].Propose(ctx, one(fmt.Sprint(i))) // some faults let no append finish
					time.Sleep(c.timeout / 10)
				}
				if got := c.term(); got != term {
					t.Errorf("the term rose from %d to %d:\n%s", term, got, &c.output)
				}
				for i := range c.nodes {
					c.slowApplies(i, 0)
				}
				time.Sleep(2 * c.timeout) // the last slow entry ends
			})
		})
	}
}

// Equal disks can batch the same entries differently, so the leader may begin its second write when the followers have finished.
func TestBacklog_CountsFromArrival(t *testing.T) {
	const timeoutTicks = 4
	var b backlog
	b.observe(0, 0, 1)
	for tick := 1; tick < 12; tick++ {
		written := uint64(tick / 6)
		b.observe(tick, written, 2)
		if tick >= 6 {
			b.peersReached(tick, 2)
		}
		if got := b.overdue(tick, timeoutTicks); got != 0 {
			t.Fatalf("entry %d is overdue at tick %d, want none", got, tick)
		}
	}
	if got := b.overdue(1+slownessFactor*5, timeoutTicks); got != 2 {
		t.Errorf("entry %d is overdue after a hung write, want 2", got)
	}
}

// If the target of a transfer falls silent after it was chosen, appends pause for one timeout.
func TestTransfer_TargetFallsSilent(t *testing.T) {
	forEachFaultyCluster(t, 3, nil, func(t *testing.T, c *faultyCluster) {
		leader, term := c.leader(), c.term()
		c.hub.losesElectionRequests.Store(true)
		var transferring sync.WaitGroup
		defer transferring.Wait()
		transferring.Go(func() {
			err := c.nodes[leader].Transfer(t.Context(), nodeID((leader+1)%3))
			if !errors.Is(err, ErrNotPossible) || !strings.Contains(err.Error(), "started no election") {
				t.Errorf("transfer: got %v, want a refusal that names the silent target", err)
			}
		})
		synctest.Wait()
		c.serviceResumes((leader+2)%3, c.timeout+giveWaySlack)
		if got := c.term(); got != term {
			t.Errorf("the term rose from %d to %d", term, got)
		}
	})
}

// Behind a proxy, the address of a dead leader refuses no connections, and its next process responds there without leading.
func TestFailover_RestartedLeaderBehindProxy(t *testing.T) {
	for _, keepsConnections := range []bool{false, true} {
		forEachFaultyCluster(t, 3, nil, func(t *testing.T, c *faultyCluster) {
			c.hub.proxied.Store(true)
			c.hub.keepsConnections.Store(keepsConnections)
			old := c.leader()
			c.propose(old, "before the crash")
			c.crash(old)
			c.hub.losesPreVotesOf.Store(nodeID(old)) // as if its log were too short to win again
			c.restart(old)

			limit := time.Second
			if keepsConnections { // only the silence shows the restart
				limit = c.timeout + giveWaySlack
			}
			c.serviceResumes((old+1)%3, limit)
		})
	}
}

// A leader whose write finds the disk full says so, and leaves the election to the voters that have space.
func TestDiskFull_LeaderDoesNotCampaign(t *testing.T) {
	withoutSpace := func(cfg *Config) { cfg.Room = func() space.Room { return space.Room{Reserve: 1} } }
	forEachFaultyCluster(t, 3, withoutSpace, func(t *testing.T, c *faultyCluster) {
		for range 3 {
			full, term := c.leader(), c.term()
			c.logs[full].full.Store(true)
			c.serviceResumes((full+1)%3, time.Second)
			c.expectOutput(fmt.Sprintf(`msg="no longer leading" term=%d reason="its disk is full"`, term))
			if got := c.term(); got != term+1 {
				t.Errorf("the term rose from %d to %d, want one election", term, got)
			}
			c.heal()
			time.Sleep(3 * c.timeout)
		}
	})
}
