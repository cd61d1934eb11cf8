package cluster

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cairn/event"
)

func bigAppend(id string, bytes int) *event.Append {
	a := one(id)
	a.Events[0].Data = []byte(`"` + strings.Repeat("x", bytes) + `"`)
	return a
}

// A snapshot is taken after a number of bytes, and leaves as many bytes of entries in the log as
// the configuration says. A follower that was away for longer gets the snapshot.
func TestCompact_ByBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const appendBytes = 16 << 10
		c := newMemCluster(t, 3, func(_ int, cfg *Config) {
			cfg.SnapshotBytes, cfg.TrailingBytes = 1<<20, 2<<20 // a quarter of TrailingBytes is kept even if no follower needs it
		})
		defer c.closeAll()
		l := c.leader()
		away, other := (l+1)%3, (l+2)%3
		limit := func(i int) int64 { return c.nodes[i].log.Sizes.Limit.Load() }
		limits := [2]int64{limit(l), limit(other)}
		ctx := context.Background()
		const appends = 200 // 3 MiB
		for i := range appends {
			if i == 10 {
				c.hub.setCut(nodeID(away), true)
			}
			if _, err := c.nodes[l].Propose(ctx, bigAppend(fmt.Sprint(i), appendBytes)); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(2 * time.Second)
		n := c.nodes[l]
		// The kept entries are counted back from the end of the log, which has grown during the earlier snapshots.
		if err := n.Snapshot(ctx); err != nil {
			t.Fatal(err)
		}
		list, err := c.snaps[l].List()
		if err != nil || len(list) == 0 {
			t.Fatalf("no snapshot: %v", err)
		}
		first, _ := n.log.FirstIndex()
		last, _ := n.log.LastIndex()
		kept, behind := int64(last-first+1)*appendBytes, list[0].Index-first
		if kept > 2<<20 || behind > 32 {
			t.Errorf("the log keeps %d to %d, the snapshot ends at %d", first, last, list[0].Index)
		}
		if first == 1 {
			t.Fatal("nothing was dropped")
		}
		if behind < 8 {
			t.Errorf("only %d entries are kept behind the snapshot", behind)
		}
		if limits == [2]int64{limit(l), limit(other)} {
			t.Errorf("the next snapshots are due after %d bytes again: nodes would take theirs together", limits)
		}
		for _, at := range limits {
			if at < 3<<18 || at > 1<<20 {
				t.Errorf("a snapshot is due after %d bytes, want from three quarters of 1 MiB on", at)
			}
		}
		c.hub.setCut(nodeID(away), false)
		if err := c.nodes[away].ReadIndex(ctx); err != nil {
			t.Fatal(err)
		}
		if got := len(c.machines[away].events()); got != appends || c.machines[away].restores == 0 {
			t.Errorf("the one that was away has %d events after %d installs", got, c.machines[away].restores)
		}
	})
}

// A lagging follower receives entries instead of a snapshot, as long as those that it lacks fit in TrailingBytes. This also holds
// for entries larger than the granularity at which log sizes are tracked.
func TestCompact_KeepsWhatAFollowerLacks(t *testing.T) {
	for _, size := range []int{16 << 10, 300 << 10} {
		t.Run(fmt.Sprint(size), func(t *testing.T) { keepsWhatAFollowerLacks(t, size) })
	}
}

func keepsWhatAFollowerLacks(t *testing.T, size int) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemCluster(t, 3, func(_ int, cfg *Config) { cfg.SnapshotBytes, cfg.TrailingBytes = 1<<20, 8<<20 })
		defer c.closeAll()
		l := c.leader()
		behind := (l + 1) % 3
		appends := 10 + 4<<20/size
		c.book.lacked.Store(1) // the follower may lag even before it is cut off, because a quorum does not need it
		for i := range appends {
			if i == 10 {
				last, _ := c.nodes[behind].log.LastIndex()
				c.book.lacked.Store(last + 1)
				c.hub.setCut(nodeID(behind), true)
			}
			if _, err := c.nodes[l].Propose(t.Context(), bigAppend(fmt.Sprint(i), size)); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(2 * time.Second)
		if list, err := c.snaps[l].List(); err != nil || len(list) == 0 {
			t.Fatalf("no snapshot: %v", err)
		}
		c.hub.setCut(nodeID(behind), false)
		if err := c.nodes[behind].ReadIndex(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got := len(c.machines[behind].events()); got != appends || c.machines[behind].restores != 0 {
			t.Errorf("the one that was behind has %d events after %d installs", got, c.machines[behind].restores)
		}
	})
}

// A follower may have more entries than the snapshot that it gets, because its answers were lost.
// It continues from its own last entry.
func TestCompact_SnapshotBehindTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemCluster(t, 3, func(_ int, cfg *Config) {
			cfg.TrailingBytes = 1
		})
		defer c.closeAll()
		l := c.leader()
		behind := (l + 1) % 3
		c.hub.silence(nodeID(behind))
		c.propose(l, "1")
		if err := c.nodes[l].raft.Snapshot().Error(); err != nil {
			t.Fatal(err)
		}
		c.propose(l, "2")
		time.Sleep(time.Second)
		last, _ := c.nodes[l].log.LastIndex()
		if got, _ := c.nodes[behind].log.LastIndex(); got != last {
			t.Fatalf("the follower's log ends at %d, want %d", got, last)
		}
		if err := c.nodes[l].dropEntries(c.nodes[l].firstNeeded()); err != nil {
			t.Fatal(err)
		}
		list, _ := c.snaps[l].List()
		if first, _ := c.nodes[l].log.FirstIndex(); len(list) == 0 || first != list[0].Index {
			t.Errorf("the log begins at %d, want the last entry of the snapshot: %+v", first, list)
		}
		c.hub.silence("")
		c.propose(l, "3")
		if err := c.nodes[behind].ReadIndex(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got := c.machines[behind].events(); len(got) != 3 || c.machines[behind].restores != 0 {
			t.Errorf("it has %v after %d installs, want three events without an install", got, c.machines[behind].restores)
		}
	})
}

// A snapshot taken right after a start also has everything that the node had applied before.
func TestSnapshot_AfterAStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemCluster(t, 3, nil)
		defer c.closeAll()
		l := c.leader()
		i := (l + 1) % 3
		for _, id := range []string{"1", "2", "3"} {
			c.propose(l, id)
		}
		if err := c.nodes[i].ReadIndex(t.Context()); err != nil {
			t.Fatal(err)
		}
		c.stop(i)
		last, _ := c.machines[i].Applied()
		c.machines[i].tail = last
		c.start(i)
		if err := c.nodes[i].Snapshot(t.Context()); err != nil {
			t.Fatal(err)
		}
		if list, err := c.snaps[i].List(); err != nil || len(list) == 0 || list[0].Index < last {
			t.Errorf("snapshots %+v, %v; want one up to entry %d", list, err, last)
		}
	})
}
