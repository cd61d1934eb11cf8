package fsm_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/hashicorp/raft"
	"pgregory.net/rapid"

	"cairn/event"
	"cairn/fsm"
	. "cairn/fsm/fsmtest"
	"cairn/internal/testutil/crashfs"
	"cairn/internal/testutil/samefiles"
	"cairn/internal/testutil/sample"
)

func rng(t *rapid.T) *rand.Rand {
	return rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "crash seed"), 1))
}

// script returns a fixed history with several segment rotations and savepoints.
func script() ([]*raft.Log, *model) {
	mod := born()
	var entries []entry
	for i := range 24 {
		e := entry{time: int64(10 * i), appends: []event.Append{
			One(fmt.Sprintf("a-%d", i%5), "T", WithID(fmt.Sprint("id", i)), func(e *event.Event) { e.Tags = []string{"x"} }),
			One("b", "U"),
		}}
		mod.apply(e.time, e.appends)
		entries = append(entries, e)
	}
	return rafted(entries), mod
}

// runScript applies the script and waits for each durable checkpoint (savepoint). It passes each durable Raft index to the
// callback promise, and stops at the first error.
func runScript(fs vfs.FS, logs []*raft.Log, promise func(index uint64)) error {
	m, err := TryOpen(fs, func(o *fsm.Options) { o.SavepointEvents, o.OnFatal = 7, func(error) {} })
	if err != nil {
		return err
	}
	for _, l := range logs {
		if failed, ok := m.Apply(l).(error); ok {
			err = failed
			break
		}
		m.AwaitSavepoint()
		index, _ := m.Durable()
		promise(index)
	}
	err = errors.Join(err, m.Close())
	index, _ := m.Durable()
	promise(index)
	return err
}

// expectRecovery reopens the machine after a crash and replays the log. The savepoint must cover the promised index, and the
// final state must match the model.
func expectRecovery(t *testing.T, fs vfs.FS, logs []*raft.Log, promised uint64, mod *model) {
	t.Helper()
	m := OpenMachine(t, fs, func(o *fsm.Options) { o.SavepointEvents = 7 })
	defer m.Close()
	index, position := m.Durable()
	if index < promised {
		t.Fatalf("savepoint at index %d, but %d was durable", index, promised)
	}
	if applied, at := m.Applied(); applied != index || at != position {
		t.Fatalf("opened at index %d, position %d; the savepoint is at %d, %d", applied, at, index, position)
	}
	expectEvents(t, m, mod.events[:position])
	Outcomes(t, m, logs)
	expectEvents(t, m, mod.events)
}

// Crashes after each file operation, keeping part of the unsynced data.
func TestMachine_CrashPoints(t *testing.T) {
	logs, mod := script()
	run := func(fs vfs.FS, promise func(uint64)) error { return runScript(fs, logs, promise) }
	var c crash
	defer func() {
		if t.Failed() {
			t.Logf("after a crash at write %d, with %d%% of what was not synced", c.at, c.percent)
		}
	}()
	for _, c = range crashes(t, run, func(int) []int { return []int{0, 10, 50, 100} }) {
		if !sample.InPart(c.at) {
			continue
		}
		expectRecovery(t, c.fs, logs, c.promised, mod)
	}
}

var errCrash = errors.New("injected failure")

// Fails each file operation in turn. In every second run, all later operations fail too. Data that was reported as durable must survive.
func TestMachine_FailsEachOperation(t *testing.T) {
	logs, mod := script()
	total := countWrites(t, logs)
	stopped := 0
	var seen samefiles.Seen
	step := 1
	if testing.Short() {
		step = 7
	}
	for at := 1; at <= total; at += step {
		if !sample.InPart(at / 2) { // odd and even operations fail in different ways
			continue
		}
		mem := crashfs.New()
		var n atomic.Int64
		promised := uint64(0)
		err := runScript(errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind.ReadOrWrite() != errorfs.OpIsWrite {
				return nil
			}
			if now := n.Add(1); now == int64(at) || now > int64(at) && at%2 == 0 {
				return errCrash
			}
			return nil
		})), logs, func(index uint64) { promised = index })
		if err != nil {
			stopped++
		}
		// Simulate a process crash: all writes survive, and the locks are released.
		left := mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: rand.New(rand.NewPCG(uint64(at), 7))})
		if !seen.Again(t, left, promised) {
			expectRecovery(t, left, logs, promised, mod)
		}
	}
	if stopped == 0 {
		t.Error("no failure was noticed")
	}
}

func countWrites(t *testing.T, logs []*raft.Log) int {
	t.Helper()
	var n atomic.Int64
	err := runScript(errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind.ReadOrWrite() == errorfs.OpIsWrite {
			n.Add(1)
		}
		return nil
	})), logs, func(uint64) {})
	if err != nil {
		t.Fatal(err)
	}
	return int(n.Load())
}
