package fsmtest

import (
	"context"
	"math/rand/v2"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"
	"pgregory.net/rapid"

	"cairn/fsm"
	"cairn/fsm/fold"
	"cairn/internal/testutil/crashfs"
	eventlog "cairn/log"
	"cairn/snapshot"
)

// Replica is a machine that applies Raft entries in batches of random size. Between batches it may restart, crash or
// send a snapshot.
type Replica struct {
	Logs  []*raft.Log
	next  int // index in Logs of the next entry to apply
	Fs    *crashfs.MemFS
	M     *Node
	store *snapshot.Store

	Limits fold.ReplayLimits
}

// Open opens the machine. It continues with the first entry after its savepoint.
func (r *Replica) Open(t *rapid.T) {
	r.M = OpenMachine(t, eventlog.Unpacked(r.Fs), func(o *fsm.Options) {
		o.SavepointEvents = 4
		o.Replay = r.Limits
	})
	r.store = OpenStore(t, eventlog.Unpacked(r.Fs), r.M)
	durable, _ := r.M.Durable()
	r.next = slices.IndexFunc(r.Logs, func(e *raft.Log) bool { return e.Index > durable })
	if r.next < 0 {
		r.next = len(r.Logs)
	}
}

// Behind reports whether there are entries left to apply.
func (r *Replica) Behind() bool { return r.next < len(r.Logs) }

// AnyStep applies some entries, and may then restart the machine or have the other
// one install its snapshot.
func (r *Replica) AnyStep(t *rapid.T, other *Replica) {
	n := min(r.next+rapid.IntRange(1, 8).Draw(t, "entries"), len(r.Logs))
	Outcomes(t, r.M, r.Logs[r.next:n])
	r.next = n
	switch rapid.IntRange(0, 5).Draw(t, "then") {
	case 0, 1:
		r.stop(t)
		r.Open(t)
	case 2:
		if other.next < r.next {
			r.M.AwaitSavepoint()
			Take(t, r.M, r.store)
			Restore(t, r.store, other.store, other.M)
			other.next = r.next
		}
	}
}

// Check compares the state that the closed machine left on the disk with its log.
func (r *Replica) Check(t *rapid.T) {
	g := r.M.Images
	if found := CompareStateWith(t, eventlog.Unpacked(r.Fs), g.StateDir(), g.LogDir()); len(found) > 0 {
		t.Fatalf("left on the disk: %q", found)
	}
}

// stop randomly closes the machine, crashes it, or closes it and rebuilds its state.
func (r *Replica) stop(t *rapid.T) {
	how := rapid.SampledFrom([]string{"close", "crash", "rebuild"}).Draw(t, "how")
	if how == "crash" {
		_, durable := r.M.Durable()
		// Unsynced data may or may not survive the crash.
		seed := rapid.Uint64().Draw(t, "crash seed")
		unsynced := rapid.SampledFrom([]int{0, 50, 100}).Draw(t, "unsynced")
		crashed := r.Fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: unsynced, RNG: rand.New(rand.NewPCG(seed, 1))})
		_ = r.M.Close()
		r.Fs = crashed
		if durable > 0 {
			r.Check(t)
		}
		return
	}
	if err := r.M.Close(); err != nil {
		t.Fatalf("close: %v", err)
	}
	if index, position := r.M.Durable(); how == "rebuild" && position > 0 {
		g := r.M.Images
		if err := r.Fs.RemoveAll(g.StateDir()); err != nil {
			t.Fatalf("%v", err)
		}
		options := fsm.FoldOptions{
			FS: eventlog.Unpacked(r.Fs), LogDir: g.LogDir(), StateDir: g.StateDir(), Index: index, Position: position,
			SavepointBytes: 1 << 10, CacheBytes: 1 << 20,
		}
		if _, err := fsm.Fold(context.Background(), options); err != nil {
			t.Fatalf("rebuild: %v", err)
		}
	}
}

// StateOfFirst is the state directory of a machine that has not installed a snapshot.
const StateOfFirst = MainGeneration + "/state"
