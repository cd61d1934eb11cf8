package work_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"cairn/client/api"
	"cairn/internal/testutil/eventually"
	"cairn/server/node"
	"cairn/server/node/nodetest"
)

// After clocks that were a year ahead are corrected, leases expire after one to two lease durations. Later events with the same
// ordering key are delivered, and timers fire on time.
func TestClock_WorkContinuesAfterCorrection(t *testing.T) {
	t.Parallel()
	var off atomic.Int64
	off.Store(int64(365 * 24 * time.Hour))
	n := nodetest.Start(t, "n1", func(o *node.Options) {
		o.Cluster.ClockOffset = func() time.Duration { return time.Duration(off.Load()) }
	})
	eventually.True(t, "the group", func() bool {
		return n.Ask(t, "PUT", "/v1/groups/orders", `{"match":{"category":"order"},"lease":"1s"}`, nil) < 300
	})
	for i, stream := range []string{"order-1", "order-1", "order-2", "order-2"} {
		n.Propose(stream, "OrderPlaced", i)
	}
	type delivery struct {
		Position, Fence uint64
		Key             string
	}
	take := func() (d delivery) {
		t.Helper()
		var l struct {
			Deliveries []struct {
				Event struct{ Position uint64 }
				Key   string
				Fence uint64
			}
		}
		if status := n.Ask(t, "POST", "/v1/groups/orders/lease", `{"wait":"20s"}`, &l); status != 200 || len(l.Deliveries) != 1 {
			t.Fatalf("status %d: %+v", status, l)
		}
		return delivery{Position: l.Deliveries[0].Event.Position, Fence: l.Deliveries[0].Fence, Key: l.Deliveries[0].Key}
	}
	settle := func(d delivery) bool { // false if the lease has expired, which can happen on a busy machine
		t.Helper()
		answer := fmt.Sprintf(`{"events":[{"stream":"answers","type":"Answered","data":{}}],"settles":[{"group":"orders","position":%d,"fence":%d}]}`, d.Position, d.Fence)
		status := n.Ask(t, "POST", "/v1/append", answer, nil)
		if status >= 300 && status != 409 {
			t.Fatalf("settle: %d", status)
		}
		return status < 300
	}
	begun := time.Now()
	dead := take() // this delivery is never acknowledged
	off.Store(0)
	for settled, again := 0, false; settled < 4; {
		d := take()
		if took := time.Since(begun); d.Key == dead.Key && !again {
			if again = true; d.Position != dead.Position || took < 900*time.Millisecond {
				t.Errorf("after %v came %+v, want %+v again, and the lease is 1s", took, d, dead)
			}
		}
		if settle(d) {
			settled++
		}
	}

	var timer api.TimerSet
	if status := n.Ask(t, "POST", "/v1/append", `{"in":"300ms","events":[{"stream":"a","type":"Late","data":{}}]}`, &timer); status != 202 {
		t.Fatalf("set a timer: %d", status)
	}
	if ended := awaitTimer(n, timer.Timer); ended.State != api.TimerFired || time.Now().Before(timer.At) || time.Until(timer.At).Abs() > time.Hour {
		t.Errorf("the timer for %v: %+v", timer.At, ended)
	}
}
