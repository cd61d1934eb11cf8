package fsm_test

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"cairn/event"
	"cairn/feature/removal"
	"cairn/fsm"
	. "cairn/fsm/fsmtest"
	"cairn/fsm/removed"
	"cairn/internal/testutil/sample"
	"cairn/snapshot"
)

// deletionState describes everything that a restart derives from deletions.
func deletionState(m *Node) string {
	var b strings.Builder
	d := m.Deletions()
	fmt.Fprintln(&b, m.SystemVersions(), d.NewestPosition(), d.LastPermitPosition(), d.DeletedAfter(0))
	for p := range m.Position() + 1 {
		stream := fmt.Sprint("s-", p)
		fmt.Fprintln(&b, p, d.Deleted(p), d.IsWipeable(p), d.EndsStream(p), d.IsPermitted(p), d.NewestPositionOf(stream), d.MayInclude(stream), m.Catalog().RedefinedAfter("p0", p))
	}
	for _, g := range m.Catalog().Generations() {
		fmt.Fprintln(&b, g.ID, g.Unseen.Members())
	}
	return b.String()
}

// A checkpoint file caches which events are deleted, so that a restart need not replay every deletion. A restart must reach
// the same state from the latest checkpoint, from any earlier one, and from a corrupt one.
func TestDeletions_RestartFromCheckpoint(t *testing.T) {
	for seed := range uint64(sample.Size(3, 6)) {
		rng, fs, l := rand.New(rand.NewPCG(seed, 0)), vfs.NewMem(), NewLedger(t)
		m := OpenMachine(t, fs, nil)
		Outcomes(t, m, l.Logs)
		path, checkpoints := fs.PathJoin(m.Images.Dir(), "DELETIONS"), [][]byte{[]byte("corrupt")}
		for step := range 60 {
			stream := fmt.Sprint("s-", rng.IntN(5))
			Decided(t, m, l.Add(Appended(One(stream, "Said"))))
			switch choice := rng.IntN(6); {
			case choice < 2 || step == 0:
				Deleted(t, l, m, removal.DeleteTarget{Stream: stream})
			case choice == 2:
				PermitDeletionWipes(t, l, m, func() {})
			case choice == 3:
				Define(t, l, m, fmt.Sprint("p", rng.IntN(2)), fmt.Sprintf(`{"match":{"category":"s"},"when":{"*":"{'n': %d}"},"indexes":{"i%d":["n"]}}`, rng.IntN(2), step))
			case choice == 4:
				want := deletionState(m)
				if err := m.Close(); err != nil {
					t.Fatal(err)
				}
				checkpoints = append(checkpoints, readCheckpoint(t, fs, path))
				if err := snapshot.ReplaceFile(fs, path, checkpoints[rng.IntN(len(checkpoints))]); err != nil {
					t.Fatal(err)
				}
				if m = OpenMachine(t, fs, nil); deletionState(m) != want {
					t.Fatalf("seed %d, step %d: got\n%swant\n%s", seed, step, deletionState(m), want)
				}
			}
		}
		if err := m.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// From cluster version 10, an installed, rebuilt or recovered state has a checkpoint of its deletions.
func TestDeletions_CheckpointTravels(t *testing.T) {
	for version, want := range map[uint32]bool{event.ClusterVersionSnapshotDeletions - 1: false, event.ClusterVersionSnapshotDeletions: true} {
		fs, l := vfs.NewMem(), NewLedgerAt(t, version)
		m := OpenMachine(t, fs, nil)
		Outcomes(t, m, l.Logs)
		Decided(t, m, l.Add(Appended(One("s-1", "Said"))))
		Deleted(t, l, m, removal.DeleteTarget{Stream: "s-1"})
		expect := func(about string, fs vfs.FS, dir string, want bool) {
			t.Helper()
			path := fs.PathJoin(dir, "DELETIONS")
			_, err := fs.Stat(path)
			got := err == nil && removed.DecodeCheckpoint(readCheckpoint(t, fs, path), m.LogID()).Deletions != nil
			if got != want {
				t.Errorf("version %d: %s has a usable checkpoint: %t, want %t", version, about, got, want)
			}
		}
		store, otherFS := OpenStore(t, fs, m), vfs.NewMem()
		Take(t, m, store)
		other := OpenMachine(t, otherFS, nil)
		Restore(t, store, OpenStore(t, otherFS, other), other)
		expect("the installed state", otherFS, other.Images.StateDir(), want)
		if got, want := deletionState(other), deletionState(m); got != want {
			t.Errorf("version %d: installed\n%swant\n%s", version, got, want)
		}
		Decided(t, other, l.Add(Appended(One("s-2", "Said"))))
		if err := other.Close(); err != nil {
			t.Fatal(err)
		}
		expect("the image, which writes one after a replay,", otherFS, other.Images.Dir(), !want)

		index, position := m.Applied()
		if _, err := FoldInto(fs, "rebuilt", index, position); err != nil {
			t.Fatal(err)
		}
		expect("the rebuilt state", fs, "rebuilt", want)

		parting := event.LogRestored{LogID: event.NewID(), From: m.LogID(), Position: position, Recovered: true}
		if err := errors.Join(m.Recover(&raft.Log{Index: index + 1, Term: 2}, 0, parting), m.Close()); err != nil {
			t.Fatal(err)
		}
		manifest, err := fsm.Describe(fs, m.Images)
		if err != nil {
			t.Fatal(err)
		}
		expect("the recovered snapshot", fs, fs.PathJoin(m.Images.Dir(), manifest.State), want)
	}
}

func readCheckpoint(t *testing.T, fs vfs.FS, path string) []byte {
	f, err := fs.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	b, err := io.ReadAll(f)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// BenchmarkRestart opens and closes a store of 300,000 streams: without deletions, after all streams were deleted, and
// without the checkpoint of those deletions.
func BenchmarkRestart(b *testing.B) {
	const batches, each = 300, event.MaxDeletedStreams
	fs, l := vfs.NewMem(), NewLedger(b)
	m := OpenMachine(b, fs, nil)
	Outcomes(b, m, l.Logs)
	measure := func(name string) {
		b.Run(name, func(b *testing.B) {
			defer ReportCPU(b)()
			for b.Loop() {
				_ = OpenMachine(b, fs, nil).Close()
			}
		})
	}
	targets := make([][]removal.DeleteTarget, batches)
	for batch := range batches {
		var a event.Append
		for i := range each {
			stream := fmt.Sprint("s-", batch*each+i)
			a.Events, targets[batch] = append(a.Events, One(stream, "Said").Events...), append(targets[batch], removal.DeleteTarget{Stream: stream})
		}
		Decided(b, m, l.Add(Appended(a)))
	}
	_ = m.Close()
	measure("no deletions")
	m = OpenMachine(b, fs, nil)
	for _, some := range targets {
		Decided(b, m, l.Add(Deleting(b, m, some...)...))
	}
	PermitDeletionWipes(b, l, m, func() {})
	_ = m.Close()
	measure("deletions")
	if err := fs.Remove(fs.PathJoin(m.Images.Dir(), "DELETIONS")); err != nil {
		b.Fatal(err)
	}
	measure("deletions without checkpoint")
}
