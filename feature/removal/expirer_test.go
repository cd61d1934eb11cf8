package removal_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"cairn/feature/removal"
	"cairn/internal/testutil/eventually"
	"cairn/server/node"
	"cairn/server/node/nodetest"
)

// expire sets the expiry rule of a category.
func expire(w *nodetest.Node, category string, after time.Duration) {
	w.T.Helper()
	c, err := removal.ExpiryCommand(category, after)
	if err != nil {
		w.T.Fatal(err)
	}
	eventually.Succeeds(w.T, func() error {
		out, err := w.Cluster().ProposeSystem(w.T.Context(), c)
		if err == nil && !out.OK() {
			err = fmt.Errorf("%+v", out)
		}
		return err
	})
}

// The leader deletes expired streams, and a new leader continues to do so.
func TestExpirer(t *testing.T) {
	t.Parallel()
	first := nodetest.Start(t, "n1", nil)
	eventually.True(t, "it to lead", func() bool { return first.Cluster().Ready() == nil })
	second := nodetest.Start(t, "n2", nil, first.Gossip)
	third := nodetest.Start(t, "n3", nil, first.Gossip)
	all := []*nodetest.Node{first, second, third}
	for _, n := range all {
		eventually.True(t, "the others", func() bool { return n.Cluster().Ready() == nil })
	}
	expire(second, "session", time.Second) // a follower forwards the command
	left := func(n *nodetest.Node, stream string) bool {
		v := n.Machine().View(0)
		defer v.Close()
		version, err := v.Version(stream)
		if err != nil {
			t.Fatal(err)
		}
		return version > 0
	}
	ends := func(stream string) {
		t.Helper()
		for _, n := range all {
			eventually.True(t, "the end of "+stream, func() bool { return !left(n, stream) })
		}
	}
	first.Propose("session-1", "Said", 1)
	first.Propose("order-1", "Placed", 1)
	ends("session-1")
	eventually.True(t, "another leader", func() bool { return first.Cluster().Transfer(t.Context(), "") == nil })
	second.Propose("session-2", "Said", 1)
	ends("session-2")
	if !left(third, "order-1") {
		t.Error("another stream ended, too")
	}
}

// A node that starts with its clock far ahead logs a warning and deletes nothing.
func TestExpirer_WrongClock(t *testing.T) {
	t.Parallel()
	var off atomic.Int64
	n := nodetest.Start(t, "n1", func(o *node.Options) {
		o.Cluster.ClockOffset = func() time.Duration { return time.Duration(off.Load()) }
	})
	eventually.True(t, "it to lead", func() bool { return n.Cluster().Ready() == nil })
	n.Propose("session-1", "Said", 1)
	expire(n, "session", 30*24*time.Hour)
	eventually.True(t, "its clock in the log", func() bool { return !n.Machine().Expiry().MustNote(time.Now().UnixNano(), 0) })
	for range 2 { // at the second start, the log already has events with the wrong time
		n.Stop()
		off.Store(int64(365 * 24 * time.Hour))
		n.Log.Clear()
		n.Start()
		eventually.True(t, "it to notice", func() bool {
			return n.Log.Count("the clock is far ahead of the last time in the log: expiry ignores the jump until nodes have run with the new time for a day") > 0
		})
		n.Propose("session-2", "Said", 1)
	}
	if n.AwaitIdle(); n.Machine().Deletions() != nil {
		t.Error("a wrong clock has ended streams")
	}
}
