package cluster

import (
	"cmp"
	"fmt"
	"math"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cairn/internal/space"
)

const (
	catchUpAppend   = 64 << 10
	catchUpTrailing = 1 << 20
	silent          = math.MaxUint64 // the report of a follower that does not count as live
)

// catchingUp is a cluster in which one follower needs a snapshot, while appends arrive at 640 KiB per second.
type catchingUp struct {
	*memCluster
	leader, behind int
	appends        int
	reported       uint64       // if not 0, what the follower reports as the first entry that it lacks
	free           atomic.Int64 // on each disk, whose reserve is 100
}

func newCatchingUp(t *testing.T, install time.Duration, snapshotBytes int64) *catchingUp {
	c := &catchingUp{}
	c.free.Store(1000)
	c.memCluster = newMemCluster(t, 3, func(_ int, cfg *Config) {
		cfg.SnapshotBytes = snapshotBytes
		cfg.TrailingBytes = catchUpTrailing
		cfg.Room = func() space.Room { return space.Room{Free: c.free.Load(), Reserve: 100} }
	})
	c.leader = c.memCluster.leader()
	c.behind = (c.leader + 1) % 3
	c.hub.setCut(nodeID(c.behind), true)
	c.reported = silent
	c.appendFor(t, 4*time.Second)
	c.snapshot(t)
	c.reported = 0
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
		other := c.nodes[(c.leader+2)%3].raft.LastIndex() + 1
		c.book.lacked.Store(min(other, cmp.Or(c.reported, c.nodes[c.behind].raft.LastIndex()+1)))
		c.compact(t)
	}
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
			c := newCatchingUp(t, 4*time.Second, snapshotBytes)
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

// A follower may be too busy to report its progress. Neither an erasure during its install nor a compaction soon after it drops
// its entries.
func TestCatchUp_SilentFollower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCatchingUp(t, 6*time.Second, catchUpTrailing)
		defer c.close()
		c.reported = silent
		c.appendFor(t, 4*time.Second)
		n := c.nodes[c.leader]
		index := n.raft.LastIndex()
		if _, _, err := n.Forget(t.Context(), index); err != nil { // the first call takes a snapshot
			t.Fatal(err)
		}
		if done, needed, err := n.Forget(t.Context(), index); done || !needed || err != nil {
			t.Errorf("during the install, Forget returns done %v, needed %v and %v, want it to report the entries as needed", done, needed, err)
		}
		c.hub.holdEntries(nodeID(c.behind))
		c.appendFor(t, 6*time.Second)
		c.reported = 0
		c.hub.holdEntries("")
		c.appendFor(t, 7*time.Second)
		c.checkOneInstall(t)
	})
}

// A follower that reports its progress, but has not installed the snapshot, cannot use the entries.
func TestCatchUp_UselessEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCatchingUp(t, time.Second, catchUpTrailing)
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
		c := newCatchingUp(t, 50*time.Second, catchUpTrailing)
		defer c.close()
		c.appendFor(t, 40*time.Second)
		const limit = catchUpFactor * catchUpTrailing
		if kept := c.kept(t); kept < limit/2 || kept > limit {
			t.Errorf("the leader keeps %d bytes, want nearly %d", kept, limit)
		}
		c.free.Store(200)
		if kept := c.kept(t); kept > catchUpTrailing {
			t.Errorf("the leader keeps %d bytes on a nearly full disk, want at most %d", kept, catchUpTrailing)
		}
	})
}
