package group

import (
	"errors"
	"slices"
	"testing"
	"time"

	"cairn/event"
)

// first returns the first delivery attempt for events of key "a".
func first(positions ...uint64) event.KeyLeased {
	return event.KeyLeased{Key: "a", Positions: positions, Attempt: 1}
}

// With on_failure "skip", a parked (dead-lettered) event does not block later events with its key. If an operator retries it, it
// is delivered separately.
func TestRules_Skip(t *testing.T) {
	n := newNode(t, `{"on_failure":"skip"}`)
	fence := n.handOut(first(2, 3))
	n.settle(event.SettleOK, event.Result{Key: "a", Position: 2, Fence: fence, Result: event.ResultPark})
	n.settle(event.SettleOK, event.Result{Key: "a", Position: 3, Fence: fence, Result: event.ResultDone})
	if !n.isOpen("a", 2) || n.isOpen("a", 3) || !slices.Equal(n.parked(), []uint64{2}) {
		t.Fatalf("want event 2 parked and event 3 settled; parked are %v", n.parked())
	}
	n.settle(event.SettleOK, event.Result{Position: 2, Result: event.ResultRedo})
	n.handOut(first(4)) // later events of the key are still delivered
	fence = n.handOut(event.KeyLeased{Key: "a", Alone: true, Positions: []uint64{2}, Attempt: 1})
	n.settle(event.SettleOK, event.Result{Key: "a", Position: 2, Fence: fence, Result: event.ResultDone})
	if n.isOpen("a", 2) || !n.isOpen("a", 4) || n.parked() != nil {
		t.Errorf("want event 2 settled and event 4 open; parked are %v", n.parked())
	}
}

// The leader drops a deleted event from a consumer group, so that it does not block later events with the same key. It
// must wait until the event's lease expires, because a worker may still be handling it.
func TestRules_Deleted(t *testing.T) {
	n := newNode(t, `{"lease":"10s"}`)
	k := first(2)
	k.More = true
	l := n.proposal(k)
	l.To = 5
	if !n.lease(l) {
		t.Fatal("nothing was handed out")
	}
	deleted := event.Result{Key: "a", Position: 2, Fence: n.position, Result: event.ResultDeleted}
	n.settle(event.LeaseLost, deleted)
	n.now += 10 * second
	n.settle(event.SettleOK, deleted)
	n.settle(event.AlreadySettled, deleted)
	n.settle(event.LeaseLost, event.Result{Key: "a", Position: 4, Result: event.ResultDeleted}) // dropping all remaining events requires the group's cursor position, 5
	n.settle(event.SettleOK, event.Result{Key: "a", Position: 5, Result: event.ResultDeleted})
	if len(n.records) != 1 {
		t.Errorf("want only the cursor left: %q", n.records)
	}
}

// The group records, per key, the last event that an earlier worker may have started, so that the next worker can be warned.
func TestRules_Begun(t *testing.T) {
	for name, test := range map[string]struct {
		result *event.Result // nil means that the lease expires
		want   uint64
	}{
		"lease ends":         {nil, 3},
		"failed":             {&event.Result{Key: "a", Position: 2, Result: event.ResultRetry}, 2},
		"given back unbegun": {&event.Result{Key: "a", Position: 2, Result: event.ResultRetry, Begun: new(false)}, 0},
	} {
		n := newNode(t, `{"lease":"10s"}`)
		fence := n.handOut(first(2, 3))
		if test.result != nil {
			test.result.Fence = fence
			n.settle(event.SettleOK, *test.result)
		}
		n.now += 10 * second
		n.handOut(event.KeyLeased{Key: "a", Positions: []uint64{2, 3}, Attempt: 2})
		if row, err := RowOf(n.records, n.group(), ID{Key: "a"}); err != nil || row.Begun != test.want {
			t.Errorf("%s: got %+v, %v, want begun up to %d", name, row, err, test.want)
		}
	}
}

// A proposed lease is rejected if the consumer group has changed since the leader chose the events. A new proposal is accepted
// unless the group is stopped.
func TestRules_GroupChangedMeanwhile(t *testing.T) {
	for name, test := range map[string]struct {
		change  func(n *node)
		stopped bool
	}{
		"paused":   {func(n *node) { n.mustDecide(event.TypeGroupPaused, event.GroupPaused{Name: "g", Paused: true}) }, true},
		"restored": {func(n *node) { n.mustDecide(event.TypeLogRestored, struct{}{}) }, true},
		"other match": {func(n *node) {
			n.mustDecide(event.TypeGroupDefined, event.GroupDefined{Name: "g", Definition: []byte(`{"match":{"types":["A"]}}`), NewMatch: true})
		}, false},
		"moved": {func(n *node) {
			n.mustDecide(event.TypeGroupPaused, event.GroupPaused{Name: "g", Paused: true, For: second})
			n.mustDecide(event.TypeGroupMoved, event.GroupMoved{Name: "g", After: 1, Paused: n.position})
		}, false},
	} {
		n := newNode(t, `{}`)
		before := n.proposal(first(2))
		test.change(n)
		if n.lease(before) {
			t.Errorf("%s: the old proposal counts", name)
		}
		if counts := n.lease(n.proposal(first(2))); counts == test.stopped {
			t.Errorf("%s: a new proposal counts: %t", name, counts)
		}
	}
}

// Moving a consumer group's position is accepted only during the pause that was started for that move, because otherwise workers
// may hold leases.
func TestRegistry_MoveNeedsItsPause(t *testing.T) {
	n := newNode(t, `{}`)
	n.mustDecide(event.TypeGroupPaused, event.GroupPaused{Name: "g", Paused: true, For: second})
	pause := n.position
	if err := n.decide(event.TypeGroupMoved, event.GroupMoved{Name: "g", Paused: pause - 1}); !errors.As(err, new(*event.Refusal)) {
		t.Errorf("in another pause: %v", err)
	}
	n.now += second
	if err := n.decide(event.TypeGroupMoved, event.GroupMoved{Name: "g", Paused: pause}); !errors.As(err, new(*event.Refusal)) {
		t.Errorf("after the pause: %v", err)
	}
	n.handOut(first(2))
}

func TestPause(t *testing.T) {
	for failures, want := range map[uint32]time.Duration{0: time.Second, 1: time.Second, 2: 2 * time.Second, 10: 512 * time.Second, 11: maxPause, 1000: maxPause} {
		if got := Pause(failures); got != want {
			t.Errorf("after %d failures: got %s, want %s", failures, got, want)
		}
	}
}
