package fsm_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/hashicorp/raft"
	"pgregory.net/rapid"

	"cairn/fsm"
	. "cairn/fsm/fsmtest"
	"cairn/internal/testutil/sample"
	"cairn/snapshot"
)

// copyDir copies a folder from one file system to another.
func copyDir(t Failer, from, to vfs.FS, source, target string) {
	t.Helper()
	if err := errors.Join(to.RemoveAll(target), to.MkdirAll(to.PathDir(target), 0o755)); err != nil {
		t.Fatalf("make room for %s: %v", target, err)
	}
	if ok, err := vfs.Clone(from, to, source, target); err != nil || !ok {
		t.Fatalf("copy %s: %v, %v", source, ok, err)
	}
}

// applyAll applies a Raft log to a new machine, and returns its files and a manifest of their position.
func applyAll(t Failer, logs []*raft.Log, edit func(*fsm.Options)) (*vfs.MemFS, *snapshot.Manifest) {
	t.Helper()
	fs := vfs.NewMem()
	m := OpenMachine(t, fs, edit)
	Outcomes(t, m, logs)
	if err := m.Close(); err != nil {
		t.Fatalf("close: %v", err)
	}
	index, position := m.Durable()
	return fs, &snapshot.Manifest{Version: 1, LogID: LogID, Index: index, Position: position}
}

// ahead copies another machine's log to m, and has m compute the state up to the manifest's position.
func ahead(t Failer, m *Node, from vfs.FS, man *snapshot.Manifest) (bool, error) {
	t.Helper()
	fs := m.FS
	copyDir(t, from, fs, MainGeneration+"/log", "incoming/log")
	if err := fs.RemoveAll("incoming/state"); err != nil {
		t.Fatalf("remove: %v", err)
	}
	return m.FoldToSnapshot(context.Background(), man, "incoming/log", "incoming/state")
}

// A lagging machine computes a snapshot's state from the fetched log, while it is idle or applying entries. A machine opened on
// the result must match one that applied every entry.
func TestFoldToSnapshot_MatchesApply(t *testing.T) {
	sample.Checks(t, 25)
	folds, refusals, beside := 0, 0, 0
	rapid.Check(t, func(t *rapid.T) {
		entries := anyEntries(t)
		logs := rafted(entries)
		logs = append(logs, memberRemoval(t, logs[len(logs)-1].Index+1, "node-8"))
		small := func(o *fsm.Options) { o.SavepointEvents = rapid.Uint64Range(1, 20).Draw(t, "savepoint every") }
		full, man := applyAll(t, logs, small)

		fs := vfs.NewMem()
		m := OpenMachine(t, fs, small)
		cut := rapid.IntRange(len(logs)/2, len(logs)).Draw(t, "entries that it has")
		Outcomes(t, m, logs[:cut])
		m.AwaitSavepoint()
		_, own := m.Durable()
		want := own > 0 && man.Position-own <= man.Position/fsm.FoldShare
		var applying sync.WaitGroup
		goesOn := rapid.Bool().Draw(t, "goes on")
		if goesOn {
			applying.Go(func() { m.ApplyBatch(logs[cut:]) })
		}
		folded, err := ahead(t, m, full, man)
		applying.Wait()
		if err != nil || want && !folded || !want && !goesOn && folded {
			t.Fatalf("from %d to %d: %v, %v", own, man.Position, folded, err)
		}
		if err := m.Close(); err != nil {
			t.Fatalf("close: %v", err)
		}
		if !folded {
			refusals++
			return
		}
		folds++
		if goesOn {
			beside++
		}

		// A second machine gets the fetched log and the state computed from it.
		other := vfs.NewMem()
		if err := OpenMachine(t, other, small).Close(); err != nil {
			t.Fatalf("close: %v", err)
		}
		copyDir(t, fs, other, "incoming/log", MainGeneration+"/log")
		copyDir(t, fs, other, "incoming/state", MainGeneration+"/state")
		if err := snapshot.WriteSavepoint(other, MainGeneration, man.Index, man.Position); err != nil {
			t.Fatalf("savepoint: %v", err)
		}
		applied, twin := OpenMachine(t, full, small), OpenMachine(t, other, small)
		if !twin.Removed("node-8") {
			t.Fatalf("a member's removal is lost")
		}
		more := rafted(append(slices.Clone(entries), anyEntries(t)...))[1:]
		for i, l := range more {
			l.Index = man.Index + uint64(i) + 1
		}
		expectSame(t, twin, applied, more)
		if err := errors.Join(applied.Close(), twin.Close()); err != nil {
			t.Fatalf("close: %v", err)
		}
	})
	t.Logf("%d folds, %d of them beside Apply, %d refusals", folds, beside, refusals)
}

func TestFoldToSnapshot_Rejects(t *testing.T) {
	logs, _ := script()
	full, man := applyAll(t, logs, nil)
	behind := func(t *testing.T, logs []*raft.Log) *Node {
		t.Helper()
		m := OpenMachine(t, vfs.NewMem(), nil)
		t.Cleanup(func() { _ = m.Close() })
		Outcomes(t, m, logs)
		if err := m.LastSavepoint(); err != nil {
			t.Fatal(err)
		}
		return m
	}
	refused := func(t *testing.T, m *Node, man *snapshot.Manifest) {
		t.Helper()
		if folded, err := ahead(t, m, full, man); folded || err != nil {
			t.Errorf("FoldToSnapshot = %v, %v", folded, err)
		}
		if _, err := m.FS.Stat("incoming/state"); err == nil {
			t.Error("it has left a state")
		}
	}
	t.Run("nothing yet", func(t *testing.T) { refused(t, behind(t, nil), man) })
	t.Run("too far behind", func(t *testing.T) { refused(t, behind(t, logs[:16]), man) })
	t.Run("beyond", func(t *testing.T) {
		refused(t, behind(t, logs), &snapshot.Manifest{Version: 1, LogID: LogID, Index: man.Index - 1, Position: man.Position - 2})
	})
	t.Run("another history", func(t *testing.T) {
		again, _ := script() // the same script with other event IDs
		refused(t, behind(t, append(slices.Clone(logs[:20]), again[20])), man)
	})
	t.Run("damage", func(t *testing.T) {
		m := behind(t, logs[:23])
		fs := vfs.NewMem()
		copyDir(t, full, fs, MainGeneration+"/log", MainGeneration+"/log")
		names := segmentNames(t, fs, MainGeneration+"/log")
		last := fs.PathJoin(MainGeneration+"/log", names[len(names)-1])
		f, err := fs.OpenReadWrite(last, vfs.WriteCategoryUnspecified)
		if err != nil {
			t.Fatal(err)
		}
		st, err := f.Stat()
		if err != nil {
			t.Fatal(err)
		}
		if _, err := f.WriteAt([]byte{0xff, 0xff}, st.Size()-20); err != nil {
			t.Fatal(err)
		}
		_ = f.Close()
		if folded, err := ahead(t, m, fs, man); folded || err == nil {
			t.Errorf("FoldToSnapshot = %v, %v", folded, err)
		}
		// Computing the state succeeds once the log is correct.
		if folded, err := ahead(t, m, full, man); !folded || err != nil {
			t.Errorf("FoldToSnapshot = %v, %v", folded, err)
		}
	})
	t.Run("can't write", func(t *testing.T) {
		disk := atomic.Bool{} // true while the disk is full
		m := OpenMachine(t, errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
			if disk.Load() && op.Kind == errorfs.OpFileWrite && strings.HasPrefix(op.Path, "incoming/state/") && strings.Contains(op.Path, "temporary.") {
				return syscall.ENOSPC
			}
			return nil
		})), func(o *fsm.Options) { o.OnFatal = func(err error) { t.Errorf("the machine ended: %v", err) } })
		t.Cleanup(func() { _ = m.Close() })
		Outcomes(t, m, logs[:23])
		if err := m.LastSavepoint(); err != nil {
			t.Fatal(err)
		}
		disk.Store(true)
		if folded, err := ahead(t, m, full, man); folded || err == nil {
			t.Errorf("FoldToSnapshot = %v, %v", folded, err)
		}
		disk.Store(false)
		refused(t, m, man) // the next install downloads the state instead
		Outcomes(t, m, logs[23:])
	})
}
