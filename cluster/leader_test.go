package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/wire"
)

// Appends continue while leadership is transferred again and again. Each one is accepted exactly
// once, whichever node it was sent to, and none ends with an unknown outcome.
func TestTransfer_LosesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemCluster(t, 3, nil)
		defer c.closeAll()
		ctx, stop := context.WithCancel(context.Background())
		var clients sync.WaitGroup
		accepted := make([][]string, 6)
		for k := range accepted {
			clients.Go(func() {
				for i := 0; ctx.Err() == nil; i++ {
					id := fmt.Sprintf("%d-%d", k, i)
					out, err := c.nodes[k%3].Propose(context.Background(), one(id))
					if err != nil || !out.OK() {
						t.Errorf("%s: %+v, %v", id, out, err)
						return
					}
					accepted[k] = append(accepted[k], id)
					time.Sleep(3 * time.Millisecond)
				}
			})
		}
		for range 4 {
			old := c.leader()
			to := (old + 1) % 3
			asked := c.nodes[(old+2)%3] // any node can be asked for a transfer
			if err := asked.Transfer(ctx, nodeID(to)); err != nil {
				t.Fatalf("transfer to %s: %v", nodeID(to), err)
			}
			if got := c.leader(); got != to {
				t.Errorf("%s leads, want %s", nodeID(got), nodeID(to))
			}
			time.Sleep(50 * time.Millisecond)
		}
		stop()
		clients.Wait()
		if err := c.nodes[0].ReadIndex(context.Background()); err != nil {
			t.Fatal(err)
		}
		got, want := c.machines[0].events(), slices.Concat(accepted...)
		slices.Sort(got)
		slices.Sort(want)
		if !slices.Equal(got, want) {
			t.Errorf("%d events for %d appends", len(got), len(want))
		}
		if c.machines[0].births != 1 {
			t.Errorf("the log was born %d times", c.machines[0].births)
		}
	})
}

// A leader that stops does not transfer leadership to a dead node.
func TestTransfer_PicksLiveNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for dead := range 2 {
			c := newMemCluster(t, 3, nil)
			c.propose(0, "x")
			time.Sleep(time.Second) // now all nodes have all entries
			l := c.leader()
			gone, lives := (l+1+dead)%3, (l+2-dead)%3
			c.hub.setCut(nodeID(gone), true)
			if err := c.nodes[l].Transfer(context.Background(), ""); err != nil {
				t.Errorf("transfer with %s gone: %v", nodeID(gone), err)
			}
			if !c.nodes[lives].leadership.load().accepts() {
				time.Sleep(50 * time.Millisecond)
			}
			if v := c.nodes[lives].leadership.load(); !v.accepts() {
				t.Errorf("%s does not lead: %+v", nodeID(lives), v)
			}
			c.hub.setCut(nodeID(gone), false)
			c.closeAll()
		}
	})
}

// A transfer to a node that does not answer fails, and the leader accepts appends meanwhile.
func TestTransfer_DeadTarget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemCluster(t, 3, nil)
		defer c.closeAll()
		l := c.leader()
		dead := (l + 1) % 3
		c.hub.setCut(nodeID(dead), true)
		for range 3 {
			begun := time.Now()
			err := c.nodes[l].Transfer(context.Background(), nodeID(dead))
			namesTarget := errors.Is(err, wire.ErrNotPossible) && strings.Contains(err.Error(), "did not respond")
			if !namesTarget || time.Since(begun) > pickTimeout || !c.nodes[l].leadership.load().accepts() {
				t.Errorf("transfer to a dead node: %v after %s", err, time.Since(begun))
			}
			c.propose(l, "still leading")
		}
	})
}

func TestTransfer_UnknownTarget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemCluster(t, 3, nil)
		defer c.closeAll()
		l := c.leader()
		for i := range c.nodes {
			if err := c.nodes[i].Transfer(context.Background(), "nobody"); !errors.Is(err, wire.ErrUnknownMember) {
				t.Errorf("transfer to nobody, asked of %s: %v", nodeID(i), err)
			}
			// A transfer to the current leader succeeds at once.
			if err := c.nodes[i].Transfer(context.Background(), nodeID(l)); err != nil {
				t.Errorf("transfer to the leader, asked of %s: %v", nodeID(i), err)
			}
			if got := c.leader(); got != l {
				t.Fatalf("%s leads, want %s", nodeID(got), nodeID(l))
			}
		}
		c.propose(l, "still leading")
	})
}

func TestTransfer_SingleNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemCluster(t, 1, nil)
		defer c.closeAll()
		if err := c.nodes[c.leader()].Transfer(context.Background(), ""); !errors.Is(err, wire.ErrLastVoter) {
			t.Errorf("transfer on a node that is alone: %v", err)
		}
	})
}

// A transfer to a voter that lacks entries is refused however often it is repeated, and the leader continues. If the voter has
// lacked them for seconds, appends do not even pause.
func TestTransfer_LaggingTarget(t *testing.T) {
	for _, lag := range []time.Duration{0, 3 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			c := newMemCluster(t, 3, nil)
			defer c.closeAll()
			l := c.leader()
			lagging := nodeID((l + 1) % 3)
			time.Sleep(time.Second)
			c.hub.holdEntries(lagging)
			release := sync.OnceFunc(func() { c.hub.holdEntries("") })
			defer release()
			c.propose(l, "withheld")
			time.Sleep(lag)
			for i := range 3 {
				before := c.nodes[l].leadership.load()
				begun := time.Now()
				err := c.nodes[(l+i)%3].Transfer(t.Context(), lagging)
				if !errors.Is(err, ErrNotPossible) || !strings.Contains(err.Error(), lagging+" cannot lead yet: it lacks ") {
					t.Fatalf("transfer %d with a lag of %s: got %v, want a refusal that names the lag", i, lag, err)
				}
				if took := time.Since(begun); took > pickTimeout {
					t.Errorf("the refusal took %s, want at most %s", took, pickTimeout)
				}
				if lag > 0 && c.nodes[l].leadership.load() != before {
					t.Error("appends paused for a transfer that could not succeed")
				}
				c.propose(l, fmt.Sprint("after refusal ", i))
			}
			release()
			if err := c.nodes[l].Transfer(t.Context(), lagging); err != nil {
				t.Errorf("transfer to the voter that catches up: %v", err)
			}
		})
	}
}

// A new leader accepts no appends before it has applied everything that was committed before it
// led. Otherwise its checks and reads would use old state.
func TestLead_WaitsForTheBarrier(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemCluster(t, 3, nil)
		defer c.closeAll()
		old := c.leader()
		next := (old + 1) % 3
		hold := make(chan struct{})
		c.machines[next].mu.Lock()
		c.machines[next].hold = hold
		c.machines[next].mu.Unlock()
		c.propose(old, "x")
		time.Sleep(100 * time.Millisecond) // the next leader has the entry, but does not apply it
		if err := c.nodes[old].Transfer(context.Background(), nodeID(next)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(100 * time.Millisecond) // it gives way after the heartbeat timeout
		if c.nodes[next].raft.State() != raft.Leader {
			t.Fatal("it does not lead")
		}
		if c.nodes[next].leadership.load().accepts() {
			t.Error("takes appends before it has applied what was committed")
		}
		close(hold)
		if got := c.leader(); got != next {
			t.Errorf("%s leads", nodeID(got))
		}
	})
}

// waitFuture never waits longer than its context, whatever Raft does.
func TestWaitFuture(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &Node{}
		n.ending, n.end = context.WithCancel(context.Background())
		f := &fakeFuture{done: make(chan struct{})}
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		if err := n.waitFuture(ctx, func() raft.Future { return f }); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("%v", err)
		}
		if n.futures.Load() != 1 {
			t.Error("the goroutine that waits is not counted")
		}
		close(f.done)
		synctest.Wait()
		if n.futures.Load() != 0 {
			t.Error("the goroutine that waited is still counted")
		}
		n.end()
		err := n.waitFuture(context.Background(), func() raft.Future { t.Error("asked for while closing"); return f })
		if !errors.Is(err, wire.ErrClosed) {
			t.Errorf("while closing: %v", err)
		}
	})
}

// Only one transfer runs at a time. A second one waits until the first has ended or its own context
// ends.
func TestTransfer_WaitsForAnotherWithinItsTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemCluster(t, 3, nil)
		defer c.closeAll()
		leader := c.nodes[c.leader()]
		if !leader.transfers.TryAcquire(1) {
			t.Fatal("a transfer is in progress")
		}
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		if err := leader.Transfer(ctx, ""); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("beside another transfer: %v", err)
		}
		leader.transfers.Release(1)
		if err := leader.Transfer(context.Background(), ""); err != nil {
			t.Errorf("after it: %v", err)
		}
	})
}
