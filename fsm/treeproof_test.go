package fsm_test

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/mod/sumdb/tlog"

	"cairn/event"
	"cairn/fsm"
	. "cairn/fsm/fsmtest"
	"cairn/internal/testutil/sample"
	eventlog "cairn/log"
)

// theirTree is the Merkle tree that golang.org/x/mod computes from a machine's records.
type theirTree struct{ hashes []tlog.Hash }

func (t *theirTree) ReadHashes(indexes []int64) ([]tlog.Hash, error) {
	found := make([]tlog.Hash, len(indexes))
	for i, at := range indexes {
		found[i] = t.hashes[at]
	}
	return found, nil
}

func (t *theirTree) add(tb testing.TB, n int64, header []byte) {
	tb.Helper()
	more, err := tlog.StoredHashes(n, header, t)
	if err != nil {
		tb.Fatal(err)
	}
	t.hashes = append(t.hashes, more...)
}

func (t *theirTree) root(tb testing.TB, size uint64) tlog.Hash {
	tb.Helper()
	root, err := tlog.TreeHash(int64(size), t)
	if err != nil {
		tb.Fatal(err)
	}
	return root
}

// manyEvents returns a history of n events, in appends of 500.
func manyEvents(n int) []entry {
	var entries []entry
	for n > 0 {
		var a event.Append
		for range min(n, 500) {
			a.Events = append(a.Events, One("many", "T").Events...)
		}
		n -= len(a.Events)
		entries = append(entries, entry{time: 1, appends: []event.Append{a}})
	}
	return entries
}

func asHashes(hashes [][]byte) []tlog.Hash {
	theirs := make([]tlog.Hash, len(hashes))
	for i, h := range hashes {
		theirs[i] = tlog.Hash(h)
	}
	return theirs
}

// Verifies roots and proofs with golang.org/x/mod. The tree is tall enough to have nodes that are hashed from records,
// stored by Apply, and cached in memory.
func TestView_Proofs(t *testing.T) {
	const events = 2<<fsm.UpperLevel + 700
	fs := vfs.NewMem()
	m := OpenMachine(t, fs, nil)
	Outcomes(t, m, rafted(manyEvents(events-1)))
	if err := m.Close(); err != nil { // after a restart, proofs are read from disk
		t.Fatal(err)
	}
	m = OpenMachine(t, fs, nil)
	defer m.Close()
	v := m.View(0)
	defer v.Close()
	theirs := &theirTree{}
	scan := m.RawLog().Scan(1)
	defer scan.Close()
	for n := int64(0); scan.Next(); n++ {
		theirs.add(t, n, scan.Header())
	}
	sizes := []uint64{1, 2, 255, 256, 257, 511, 512, 1 << fsm.UpperLevel, 1<<fsm.UpperLevel + 1, 2<<fsm.UpperLevel - 1, 2 << fsm.UpperLevel, events - 1, events}
	rng := rand.New(rand.NewPCG(sample.Seed(t), 0))
	for range 60 {
		sizes = append(sizes, 1+rng.Uint64N(events))
	}
	for _, size := range sizes {
		want := theirs.root(t, size)
		if root, err := v.Root(size); err != nil || !bytes.Equal(root, want[:]) {
			t.Fatalf("root of %d events is %x, %v; want %x", size, root, err, want)
		}
		position := 1 + rng.Uint64N(size)
		leaf, hashes, err := v.Inclusion(position, size)
		if err != nil {
			t.Fatalf("inclusion of %d in %d: %v", position, size, err)
		}
		if err := tlog.CheckRecord(asHashes(hashes), int64(size), want, int64(position-1), tlog.Hash(leaf)); err != nil {
			t.Errorf("inclusion of %d in %d: %v", position, size, err)
		}
		from := 1 + rng.Uint64N(size)
		if hashes, err = v.Consistency(from, size); err != nil {
			t.Fatalf("consistency of %d with %d: %v", from, size, err)
		}
		if err := tlog.CheckTree(asHashes(hashes), int64(size), want, int64(from), theirs.root(t, from)); err != nil {
			t.Errorf("consistency of %d with %d: %v", from, size, err)
		}
	}
}

func TestView_ProofsOutOfRange(t *testing.T) {
	m := OpenMachine(t, vfs.NewMem(), nil)
	defer m.Close()
	v := m.View(0)
	defer v.Close()
	if root, err := v.Root(0); err != nil || !bytes.Equal(root, m.TreeRoot()) {
		t.Errorf("root of no events is %x, %v", root, err)
	}
	_, root := v.Root(1)
	_, _, zero := v.Inclusion(0, 0)
	_, _, beyond := v.Inclusion(1, 0)
	_, consistency := v.Consistency(0, 1)
	_, subtrees := v.Subtrees(0, 0, 1)
	_, high := v.Subtrees(63, 1<<62, 1)
	for what, err := range map[string]error{"root": root, "position 0": zero, "inclusion": beyond, "consistency": consistency, "subtree": subtrees, "high subtree": high} {
		if !errors.Is(err, eventlog.ErrNotFound) {
			t.Errorf("%s beyond the end: %v", what, err)
		}
	}
}

// An event that was modified together with all checksums of its file is detected, because it no longer matches the Merkle hash
// that Apply stored.
func TestMachine_BlockChanged(t *testing.T) {
	var disks []vfs.FS
	history := manyEvents(999)
	for _, typ := range []string{"T", "U"} {
		history[0].appends[0].Events[299].Type = typ // position 301, because the log starts with its creation event
		fs := vfs.NewMem()
		m := OpenMachine(t, fs, nil)
		Outcomes(t, m, rafted(history))
		if err := m.Close(); err != nil {
			t.Fatal(err)
		}
		disks = append(disks, fs)
	}
	check := func(changed uint64) {
		t.Helper()
		m := OpenMachine(t, disks[0], nil)
		defer m.Close()
		for end := uint64(256); end <= 768; end += 256 {
			if got, err := m.BlockChanged(end); got != (end == changed) || err != nil {
				t.Errorf("up to %d: %t %v", end, got, err)
			}
		}
		if _, err := m.BlockChanged(1024); !errors.Is(err, eventlog.ErrNotFound) {
			t.Errorf("beyond the end: %v", err)
		}
	}
	check(0)
	copyDir(t, disks[1], disks[0], MainGeneration+"/log", MainGeneration+"/log")
	check(512)
}

// BenchmarkView measures proofs for random events and tree sizes in a log of a million events, after a restart.
func BenchmarkView(b *testing.B) {
	const events = 1 << 20
	fs := vfs.NewMem()
	m := OpenMachine(b, fs, nil)
	Outcomes(b, m, rafted(manyEvents(events-1)))
	if err := m.Close(); err != nil {
		b.Fatal(err)
	}
	m = OpenMachine(b, fs, nil)
	defer m.Close()
	v := m.View(0)
	defer v.Close()
	for name, prove := range map[string]func(size uint64) error{
		"root":        func(size uint64) error { _, err := v.Root(size); return err },
		"inclusion":   func(size uint64) error { _, _, err := v.Inclusion(1+rand.Uint64N(size), size); return err },
		"consistency": func(size uint64) error { _, err := v.Consistency(1+rand.Uint64N(size), size); return err },
	} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				if err := prove(events/2 + rand.Uint64N(events/2)); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// The first Merkle root computed after startup covers the whole log, so the view must not cache a node for every stored subtree.
func TestView_RootKeepsNoIntermediateNodes(t *testing.T) {
	const events = 8 << fsm.SubtreeLevel
	m := OpenMachine(t, vfs.NewMem(), nil)
	defer m.Close()
	Outcomes(t, m, rafted(manyEvents(events-1)))
	v := m.View(0)
	defer v.Close()
	if root, err := v.Root(events); err != nil || !bytes.Equal(root, m.TreeRoot()) {
		t.Fatalf("got root %x, %v; want %x", root, err, m.TreeRoot())
	}
	if got := v.TreeNodes(); got > 1 {
		t.Errorf("the view keeps %d nodes, want only the root", got)
	}
}
