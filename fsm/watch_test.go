package fsm_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"cairn/event"
	"cairn/fsm"
	. "cairn/fsm/fsmtest"
	"cairn/internal/testutil/sample"
)

func hasEnded(w *fsm.Watch) bool {
	select {
	case <-w.Done():
		return true
	default:
		return false
	}
}

func TestWatch_EndsOnlyForItsTopic(t *testing.T) {
	m, l := OpenMachine(t, vfs.NewMem(), nil), NewLedger(t)
	defer m.Close()
	Outcomes(t, m, l.Logs)
	Define(t, l, m, "account", AccountDefinition)
	Define(t, l, m, "merged", MergedDefinition)
	batch := func(events int, streams ...string) func() {
		return func() {
			var entries []*raft.Log
			for _, stream := range streams {
				entries = append(entries, l.Add(Appended(event.Append{Events: slices.Repeat(Amount(stream, "Deposited", "1").Events, events)})))
			}
			Outcomes(t, m, entries)
		}
	}
	topics, all := [4]fsm.Topic{{Projection: "account"}, {Projection: "merged"}, {Group: "g"}, {}}, [4]bool{true, true, true, true}
	for _, step := range []struct {
		name string
		do   func()
		want [4]bool
	}{
		{"an unrelated event", batch(1, "c-1"), [4]bool{}},
		{"a guarded row", batch(1, "a-1"), [4]bool{0: true}},
		{"the middle of a batch", batch(1, "c-1", "b-1", "c-1"), [4]bool{1: true}},
		{"a very large batch", batch(512, slices.Repeat([]string{"c-1"}, fsm.MaxWatched/512+1)...), all},
		{"an unrelated event after it", batch(1, "c-1"), [4]bool{}},
		{"a redefinition", func() { Define(t, l, m, "merged", `{"match":{"category":"d"}}`) }, all},
		{"the old definition's event", batch(1, "b-1"), [4]bool{}},
		{"the new definition's event", batch(1, "d-1"), [4]bool{1: true}},
		{"shutdown", func() { m.Close() }, all},
		{"after shutdown", func() {}, all},
	} {
		var watches []*fsm.Watch
		for _, topic := range topics {
			watches = append(watches, m.Watch(topic))
		}
		before := m.Position()
		step.do()
		for i, w := range watches {
			if ended := hasEnded(w); ended != step.want[i] || ended && w.Quiet() > before || !ended && w.Quiet() != m.Position() {
				t.Errorf("%s, positions %d to %d: %+v has ended: %v, quiet up to %d", step.name, before, m.Position(), topics[i], ended, w.Quiet())
			}
		}
	}
}

// Every change to a consumer group's leases notifies its watchers. Moving the group relies on this to wait until no event is
// leased.
func TestWatch_Group(t *testing.T) {
	w := NewGroupModel(t, rand.New(rand.NewPCG(sample.Seed(t), 0)))
	defer w.M.Close()
	changes, ignored := 0, 0
	for range 1000 {
		own, other := w.M.Watch(fsm.Topic{Group: "mailer"}), w.M.Watch(fsm.Topic{Group: "other"})
		before := Records(t, w.M, w.Group())
		if w.Step(false); slices.Equal(before, Records(t, w.M, w.Group())) {
			continue
		}
		if changes++; !hasEnded(own) {
			t.Fatalf("the group changed at position %d, but its watch continues", w.M.Position())
		}
		if !hasEnded(other) {
			ignored++
		}
	}
	if ignored <= changes/2 {
		t.Errorf("another group's watch ignored only %d of %d changes", ignored, changes)
	}
}

// pendingWait is a call of WaitIndex, WaitPosition or WaitFolded. want returns its result according to the model.
type pendingWait struct {
	cancel func()
	result chan error
	want   func() (done bool, err error)
}

func startAnyWait(ctx context.Context, rng *rand.Rand, m *Node) pendingWait {
	ctx, cancel := context.WithCancel(ctx)
	index, position := m.Applied()
	index, position = index+rng.Uint64N(12), position+rng.Uint64N(12)
	kind := []string{"index", "position", "account", "merged"}[rng.IntN(4)]
	g, _ := m.Catalog().Find(kind)
	result := make(chan error, 1)
	go func() {
		switch kind {
		case "index":
			result <- m.WaitIndex(ctx, index)
		case "position":
			result <- m.WaitPosition(ctx, position)
		default:
			result <- m.Folds().WaitFolded(ctx, g, position)
		}
	}()
	return pendingWait{cancel, result, func() (bool, error) {
		switch applied, _ := m.Applied(); {
		case ctx.Err() != nil:
			return true, ctx.Err()
		case m.Err() != nil:
			return true, fsm.ErrClosed
		case kind == "index":
			return applied >= index, nil
		case g != nil && !fsm.InForce(m.Catalog(), g):
			return true, fsm.ErrSuperseded
		}
		return m.Position() >= position, nil
	}}
}

// Each wait returns as soon as its target is reached or unreachable, and not earlier.
func TestWaits_Model(t *testing.T) {
	rng := rand.New(rand.NewPCG(sample.Seed(t), 0))
	synctest.Test(t, func(t *testing.T) {
		leader, m, l := OpenMachine(t, vfs.NewMem(), nil), OpenMachine(t, vfs.NewMem(), nil), NewLedger(t)
		defer leader.Close()
		defer m.Close()
		from, to := OpenStore(t, leader.FS, leader), OpenStore(t, m.FS, m)
		Outcomes(t, leader, l.Logs)
		define := func(name string) {
			Decided(t, leader, l.Add(SystemCommand(t, event.StreamProjections, event.TypeProjectionDeleted, event.ProjectionDeleted{Name: name})))
			Define(t, l, leader, name, map[string]string{"account": AccountDefinition, "merged": MergedDefinition}[name])
		}
		define("account")
		define("merged")
		Outcomes(t, m, l.Logs)
		var waits []pendingWait
		check := func() {
			synctest.Wait()
			waits = slices.DeleteFunc(waits, func(w pendingWait) bool {
				done, want := w.want()
				if done != (len(w.result) == 1) {
					t.Fatalf("at position %d a wait has returned: %v; the model has %v, %v", m.Position(), !done, done, want)
				}
				if done {
					if got := <-w.result; !errors.Is(got, want) {
						t.Fatalf("a wait returned %v, want %v", got, want)
					}
				}
				return done
			})
		}
		for range sample.Size(150, 1500) {
			waits = append(waits, startAnyWait(t.Context(), rng, m), startAnyWait(t.Context(), rng, m))
			if check(); len(waits) > 0 && rng.IntN(4) == 0 {
				waits[rng.IntN(len(waits))].cancel()
				check()
			}
			if rng.IntN(12) == 0 {
				define([]string{"account", "merged"}[rng.IntN(2)])
			}
			for range 1 + rng.IntN(2) {
				Decided(t, leader, l.Add(Appended(Amount([]string{"a-1", "b-1", "c-1"}[rng.IntN(3)], "Deposited", "1"))))
			}
			if rng.IntN(20) == 0 {
				Take(t, leader, from)
				Restore(t, from, to, m)
			} else {
				Outcomes(t, m, l.Logs)
			}
			check()
		}
		for _, w := range waits {
			w.cancel()
		}
		if check(); m.Waiters() > 0 || m.Folds().IsAwaited() {
			t.Error("cancelled waits are still registered")
		}
		for range 20 {
			waits = append(waits, startAnyWait(t.Context(), rng, m))
		}
		check()
		m.Close()
		check()
	})
}
