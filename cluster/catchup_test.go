package cluster

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cairn/internal/space"
)

const (
	catchUpAppend   = 64 << 10
	catchUpTrailing = 1 << 20
	catchUpLimit    = 16 << 20
)

// catchingUp is a cluster in which one follower needs a snapshot, while appends arrive at 640 KiB per second.
type catchingUp struct {
	*memCluster
	leader, behind int
	appends        int
	isSilent       bool         // the follower does not report its progress
	reported       uint64       // if not 0, what the follower reports as the first entry that it lacks
	free           atomic.Int64 // on each disk, whose reserve is 100
}

func newCatchingUp(t *testing.T, install time.Duration, snapshotBytes, trailingBytes int64) *catchingUp {
	c := &catchingUp{}
	c.free.Store(1000)
	c.memCluster = newMemCluster(t, 3, func(_ int, cfg *Config) {
		cfg.SnapshotBytes = snapshotBytes
		cfg.TrailingBytes = trailingBytes
		cfg.CatchUpBytes = catchUpLimit - trailingBytes
		cfg.Room = func() space.Room { return space.Room{Free: c.free.Load(), Reserve: 100} }
	})
	c.leader = c.memCluster.leader()
	c.behind = (c.leader + 1) % 3
	c.hub.setCut(nodeID(c.behind), true)
	c.report()
	c.isSilent = true
	c.appendFor(t, 4*time.Second)
	c.snapshot(t)
	c.isSilent = false
	c.hub.installDelay.Store(int64(install))
	c.hub.setCut(nodeID(c.behind), false)
	return c
}

// close waits for the install, which would delay the shutdown.
func (c *catchingUp) close() {
	c.hub.holdEntries("")
	time.Sleep(time.Duration(c.hub.installDelay.Swap(0)))
	c.closeAll()
}

// appendFor appends steadily. Like a real node, it reports the follower's progress and resumes the compaction periodically.
func (c *catchingUp) appendFor(t *testing.T, d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		if _, err := c.nodes[c.leader].Propose(t.Context(), bigAppend(fmt.Sprint(c.appends), catchUpAppend)); err != nil {
			t.Fatal(err)
		}
		c.appends++
		c.report()
		c.compact(t)
	}
}

func (c *catchingUp) report() {
	c.book.lacked.Store(c.nodes[(c.leader+2)%3].raft.LastIndex() + 1)
	if !c.isSilent {
		c.book.report.Store(&progressReport{cmp.Or(c.reported, c.nodes[c.behind].raft.LastIndex()+1), time.Now()})
	}
}

// forget calls Forget on the leader, as an erasure does.
func (c *catchingUp) forget(t *testing.T, index uint64) (done, needed bool) {
	done, needed, err := c.nodes[c.leader].Forget(t.Context(), index)
	if err != nil {
		t.Fatal(err)
	}
	return done, needed
}

func (c *catchingUp) snapshot(t *testing.T) {
	if err := c.nodes[c.leader].Snapshot(t.Context()); err != nil {
		t.Fatal(err)
	}
}

func (c *catchingUp) checkOneInstall(t *testing.T) {
	t.Helper()
	m := c.machines[c.behind]
	if got := len(m.events()); got != c.appends || m.restores != 1 {
		t.Errorf("the follower has %d events after %d installs, want %d after one", got, m.restores, c.appends)
	}
}

func (c *catchingUp) compact(t *testing.T) {
	if err := c.nodes[c.leader].ResumeCompaction(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// kept returns the size of the leader's log before its newest snapshot.
func (c *catchingUp) kept(t *testing.T) int64 {
	c.compact(t)
	n := c.nodes[c.leader]
	first, _ := n.log.FirstIndex()
	list, _ := n.snaps.List()
	return (int64(list[0].Index) - int64(first)) * catchUpAppend
}

// One install is enough although the cluster writes several times TrailingBytes during it, and the follower then receives no
// entries for longer than catchUpGrace. Afterwards the usual limit applies again.
func TestCatchUp_NeedsOneInstall(t *testing.T) {
	for _, snapshotBytes := range []int64{catchUpTrailing, 6 * catchUpTrailing} {
		synctest.Test(t, func(t *testing.T) {
			c := newCatchingUp(t, 4*time.Second, snapshotBytes, catchUpTrailing)
			defer c.close()
			c.appendFor(t, 3*time.Second)
			c.hub.holdEntries(nodeID(c.behind))
			c.appendFor(t, catchUpGrace+2*time.Second)
			c.snapshot(t)
			c.hub.holdEntries("")
			c.appendFor(t, catchUpGrace+2*time.Second)
			c.checkOneInstall(t)

			c.hub.holdEntries(nodeID(c.behind))
			c.appendFor(t, 5*time.Second)
			c.snapshot(t)
			if kept := c.kept(t); kept > catchUpTrailing {
				t.Errorf("the leader keeps %d bytes when the follower lags again, want at most %d", kept, catchUpTrailing)
			}
		})
	}
}

// One install is enough in any order of compactions and erasures, and with any TrailingBytes. The snapshot opens slowly, and the
// follower is at times too busy to report its progress or to receive entries.
func TestCatchUp_RandomHistories(t *testing.T) {
	for seed := range uint64(12) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { catchUpAtRandom(t, rand.New(rand.NewPCG(seed, 0))) })
		})
	}
}

func catchUpAtRandom(t *testing.T, rng *rand.Rand) {
	upTo := func(most time.Duration) time.Duration { return time.Duration(rng.Int64N(int64(most))) }
	opening, install := upTo(3*time.Second), upTo(4*time.Second)
	c := newCatchingUp(t, install, catchUpTrailing, []int64{1, catchUpAppend, catchUpTrailing}[rng.IntN(3)])
	defer c.close()
	c.snaps[c.leader].(*memSnapshots).openDelay.Store(int64(opening))
	time.Sleep(time.Second / 2) // until the leader has opened the snapshot
	c.hub.holdEntries(nodeID(c.behind))

	work := func(d time.Duration) {
		for end := time.Now().Add(d); time.Now().Before(end); {
			c.appendFor(t, 300*time.Millisecond)
			if rng.IntN(4) == 0 {
				c.forget(t, c.nodes[c.leader].raft.LastIndex())
			}
		}
	}
	c.isSilent = rng.IntN(2) == 0
	work(opening + install + upTo(catchUpGrace-time.Second))
	c.isSilent = false
	work(time.Second)
	c.isSilent = rng.IntN(2) == 0
	work(upTo(catchUpGrace - time.Second))
	c.hub.holdEntries("")
	time.Sleep(2 * catchUpGrace)
	c.checkOneInstall(t)
}

// An erasure waits for an install. If the follower dies afterwards, the erasure waits for no longer than catchUpGrace.
func TestCatchUp_DeadFollower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCatchingUp(t, 6*time.Second, catchUpTrailing, catchUpTrailing)
		defer c.close()
		c.isSilent = true
		c.appendFor(t, 4*time.Second)
		index := c.nodes[c.leader].raft.LastIndex()
		c.forget(t, index) // the first call takes a snapshot
		if done, needed := c.forget(t, index); done || !needed {
			t.Errorf("during the install, Forget returns done %v and needed %v, want it to report the entries as needed", done, needed)
		}
		c.hub.holdEntries(nodeID(c.behind))
		c.appendFor(t, 4*time.Second+catchUpGrace)
		if done, needed := c.forget(t, index); !done || needed {
			t.Errorf("with a dead follower, Forget returns done %v and needed %v, want it to be done", done, needed)
		}
	})
}

// Raft keeps trying to open a damaged snapshot, which must not make the leader keep its log.
func TestCatchUp_FailedOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemCluster(t, 1, nil)
		defer c.closeAll()
		n := c.nodes[c.leader()]
		if _, _, err := (installSnapshots{n.snaps, n}).Open("missing"); err == nil || n.installs.areActive() {
			t.Errorf("got the error %v and an active install %t, want an error and no install", err, n.installs.areActive())
		}
	})
}

// A follower that reports its progress, but has not installed the snapshot, cannot use the entries.
func TestCatchUp_UselessEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCatchingUp(t, time.Second, catchUpTrailing, catchUpTrailing)
		defer c.close()
		c.reported = 1
		c.appendFor(t, catchUpGrace+4*time.Second)
		if kept := c.kept(t); kept > catchUpTrailing {
			t.Errorf("the leader keeps %d bytes, want at most %d", kept, catchUpTrailing)
		}
	})
}

// An endless install does not fill the leader's disk.
func TestCatchUp_Limits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCatchingUp(t, 50*time.Second, catchUpTrailing, catchUpTrailing)
		defer c.close()
		c.appendFor(t, 40*time.Second)
		if kept := c.kept(t); kept < catchUpLimit/2 || kept > catchUpLimit {
			t.Errorf("the leader keeps %d bytes, want nearly %d", kept, catchUpLimit)
		}
		c.free.Store(200)
		if kept := c.kept(t); kept > catchUpTrailing {
			t.Errorf("the leader keeps %d bytes on a nearly full disk, want at most %d", kept, catchUpTrailing)
		}
	})
}
