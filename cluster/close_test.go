package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/clustertest"
	"cairn/cluster/wire"
)

// A leader that stops first transfers leadership. Appends through the other nodes continue without
// an election, and those through the stopping node still get their results.
func TestClose_HandsOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// With this timeout no election takes less than 100 ms.
		c := newMemCluster(t, 3, func(_ int, cfg *Config) { cfg.HeartbeatTimeout = 400 * time.Millisecond })
		defer c.closeAll()
		l := c.leader()
		f := (l + 1) % 3
		closed := make(chan struct{})
		leaving := c.nodes[l]
		c.nodes[l] = nil
		begun := time.Now()
		go func() {
			defer close(closed)
			if err := leaving.Close(context.Background()); err != nil {
				t.Errorf("close: %v", err)
			}
		}()
		longest := time.Duration(0)
		for i := 0; time.Since(begun) < time.Second; i++ {
			sent := time.Now()
			if _, err := c.nodes[f].Propose(context.Background(), one(fmt.Sprint(i))); err != nil {
				t.Fatalf("append %d: %v", i, err)
			}
			longest = max(longest, time.Since(sent))
			time.Sleep(time.Millisecond)
		}
		if longest >= 100*time.Millisecond {
			t.Errorf("an append took %s while the leader stopped", longest)
		}
		<-closed
		if _, err := leaving.Propose(context.Background(), one("late")); !errors.Is(err, wire.ErrClosed) {
			t.Errorf("propose on a closed node: %v", err)
		}
		if err := leaving.ReadIndex(context.Background()); !errors.Is(err, wire.ErrClosed) {
			t.Errorf("read index on a closed node: %v", err)
		}
		if err := leaving.Ready(); !errors.Is(err, wire.ErrClosed) {
			t.Errorf("a closed node: %v", err)
		}
		if err := leaving.Close(context.Background()); err != nil {
			t.Errorf("closed again: %v", err)
		}
	})
}

// Without a majority Close does not hang. Callers that wait learn that the outcome is unknown or
// that nothing was written.
func TestClose_WithoutMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemCluster(t, 3, nil)
		defer c.closeAll()
		l := c.leader()
		for i := range c.nodes {
			if i != l {
				c.hub.setCut(nodeID(i), true)
			}
		}
		n := c.nodes[l]
		c.nodes[l] = nil
		result := make(chan error)
		go func() {
			_, err := n.Propose(context.Background(), one("x"))
			result <- err
		}()
		begun := time.Now()
		if err := n.Close(context.Background()); err != nil {
			t.Errorf("close: %v", err)
		}
		if took := time.Since(begun); took > 8*time.Second {
			t.Errorf("close took %s", took)
		}
		if err := <-result; err == nil {
			t.Error("an append without a majority was accepted")
		}
		// An append that waits for a leader fails at once and was not written.
		f := (l + 1) % 3
		n, c.nodes[f] = c.nodes[f], nil
		time.Sleep(time.Second)
		go func() {
			_, err := n.Propose(context.Background(), one("y"))
			result <- err
		}()
		synctest.Wait()
		go func() {
			if err := n.Close(context.Background()); err != nil {
				t.Errorf("close: %v", err)
			}
		}()
		if err := <-result; !errors.Is(err, wire.ErrClosed) {
			t.Errorf("an append that waited for a leader while the node closed: %v", err)
		}
	})
}

// hangingLog is a log on a disk that can hang.
type hangingLog struct {
	clustertest.Log
	hangs atomic.Pointer[chan struct{}] // closed when the disk works again
}

func (l *hangingLog) StoreLogs(logs []*raft.Log) error {
	if hangs := l.hangs.Load(); hangs != nil {
		<-*hangs
	}
	return l.Log.StoreLogs(logs)
}

// A leader that shuts down while its disk hangs still closes its network connections.
func TestClose_DiskHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		logs := make([]*hangingLog, 3)
		c := newMemCluster(t, 3, func(i int, cfg *Config) {
			logs[i] = &hangingLog{Log: cfg.Stores.Log.(clustertest.Log)}
			cfg.Stores.Log = logs[i]
			cfg.StallTimeout = time.Hour
		})
		defer c.closeAll()
		l := c.leader()
		for i := range c.nodes {
			if i != l {
				c.hub.setCut(nodeID(i), true) // no other node can take over
			}
		}
		disk := make(chan struct{})
		logs[l].hangs.Store(&disk)
		n := c.nodes[l]
		c.nodes[l] = nil
		n.raft.Apply([]byte("x"), 0)
		synctest.Wait()
		closed := make(chan struct{})
		go func() {
			defer close(closed)
			_ = n.Close(context.Background())
		}()
		time.Sleep(time.Minute)
		c.hub.mu.Lock()
		_, there := c.hub.nodes[nodeID(l)]
		c.hub.mu.Unlock()
		if there {
			t.Error("it still takes part after a minute")
		}
		close(disk)
		<-closed
	})
}

// After the leader has died, the next append through another node succeeds once there is a new
// leader. Nothing that was acknowledged is lost.
func TestFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemCluster(t, 3, func(_ int, cfg *Config) { cfg.HeartbeatTimeout = 400 * time.Millisecond })
		defer c.closeAll()
		for i := range 20 {
			c.propose(i%3, fmt.Sprint(i))
		}
		l := c.leader()
		dead := c.nodes[l]
		c.hub.setCut(nodeID(l), true)
		begun := time.Now()
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		out, err := c.nodes[(l+1)%3].Propose(ctx, one("after"))
		if err != nil || !out.OK() {
			t.Fatalf("%+v, %v", out, err)
		}
		t.Logf("the next append succeeded after %s", time.Since(begun))
		for i := range c.nodes {
			if i == l {
				continue
			}
			if err := c.nodes[i].ReadIndex(ctx); err != nil {
				t.Fatal(err)
			}
			if got := len(c.machines[i].events()); got != 21 {
				t.Errorf("%s has %d events", nodeID(i), got)
			}
		}
		// The partitioned leader cannot serve linearizable reads until it reconnects.
		short, cancel := context.WithTimeout(context.Background(), 500*time.Millisecond)
		defer cancel()
		if err := dead.ReadIndex(short); !errors.Is(err, wire.ErrNoLeader) && !errors.Is(err, wire.ErrTimeout) {
			t.Errorf("read index on the one that was cut off: %v", err)
		}
		c.hub.setCut(nodeID(l), false)
		if err := dead.ReadIndex(ctx); err != nil {
			t.Errorf("read index when it is back: %v", err)
		}
	})
}

// Followers elect early only if the leader's address refuses connections. A partitioned leader is merely silent, so they wait for
// the normal timeout.
func TestFailover_CutOffLeaderIsNotDead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemCluster(t, 3, nil)
		defer c.closeAll()
		l := c.leader()
		time.Sleep(time.Second)
		v := c.nodes[(l+1)%3].leadership.load()
		c.hub.setCut(nodeID(l), true)
		if c.nodes[(l+1)%3].awaitLeaderGone(context.Background(), v) != "" {
			t.Error("a leader that can't be reached is taken for dead")
		}
		c.hub.setCut(nodeID(l), false)
	})
}

func TestPropose_NoLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemCluster(t, 3, nil)
		defer c.closeAll()
		l := c.leader()
		for i := range c.nodes {
			c.hub.setCut(nodeID(i), true)
		}
		time.Sleep(2 * time.Second)
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		begun := time.Now()
		_, err := c.nodes[l].Propose(ctx, one("x"))
		if !errors.Is(err, wire.ErrNoLeader) || time.Since(begun) != time.Second {
			t.Errorf("after %s: %v", time.Since(begun), err)
		}
		if unknown := (*wire.UnknownError)(nil); errors.As(err, &unknown) {
			t.Errorf("the outcome of what was never sent is unknown: %v", err)
		}
		if err := c.nodes[l].Ready(); !errors.Is(err, wire.ErrNoLeader) {
			t.Errorf("a node without a leader: %v", err)
		}
	})
}

func TestPropose_Overloaded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemCluster(t, 3, nil)
		defer c.closeAll()
		l := c.leader()
		c.machines[l].mu.Lock()
		c.machines[l].busy = true
		c.machines[l].mu.Unlock()
		for i := range c.nodes {
			if _, err := c.nodes[i].Propose(context.Background(), one("x")); !errors.Is(err, wire.ErrOverloaded) {
				t.Errorf("through %s: %v", nodeID(i), err)
			}
		}
	})
}
