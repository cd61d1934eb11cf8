package index

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"cairn/internal/testutil/sample"
	faults "cairn/jepsen-lite/damage"
)

func allSucceed(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

const syncedRows = 5

// syncedIndex creates an index in which most rows are flushed, and the last are only in a WAL.
func syncedIndex(t *testing.T) string {
	dir := t.TempDir()
	x, _, err := Open(Options{FS: vfs.Default, Dir: dir})
	allSucceed(t, err)
	// Disable compactions, because they delete their input tables. If the MANIFEST lost the record of one, Pebble would miss those
	// tables and fail by itself, so the tests would not exercise the index's own check.
	x.store.compactions.Unregister()
	for i := range syncedRows {
		allSucceed(t, x.WriteRows([]Pair{{Key: fmt.Append(nil, "00000001row-", i), Value: []byte("value")}}))
		if i < syncedRows-2 {
			allSucceed(t, dbOf(&x.store).Flush())
		}
	}
	allSucceed(t, x.Close())
	return dir
}

func expectSyncedRows(t *testing.T, x *Index) {
	t.Helper()
	for i := range syncedRows {
		if value, _, err := x.Row(fmt.Append(nil, "00000001row-", i)); string(value) != "value" {
			t.Errorf("row %d is %q, %v", i, value, err)
		}
	}
	allSucceed(t, x.Close())
}

// An index with a damaged MANIFEST or WAL must not open, because it could lack rows.
func TestSynced_Damage(t *testing.T) {
	intact, rng := syncedIndex(t), rand.New(rand.NewPCG(sample.Seed(t), 0))
	for i := range sample.Size(36, 360) {
		pattern, how := []string{"MANIFEST-*", "*.log", syncedFile}[i%3], faults.Kinds()[i/3%6]
		t.Run(fmt.Sprint(how, " ", pattern), func(t *testing.T) {
			dir := t.TempDir()
			allSucceed(t, os.CopyFS(dir, os.DirFS(intact)))
			paths, _ := filepath.Glob(filepath.Join(dir, pattern))
			allSucceed(t, how.File(slices.Max(paths), nil, rng))
			if x, _, err := Open(Options{FS: vfs.Default, Dir: dir}); err == nil {
				expectSyncedRows(t, x)
				if pattern != syncedFile {
					t.Error("the damage passed for a torn write")
				}
			}
		})
	}
}

// An earlier release deletes Pebble's log files without updating the watermark that records what was synced. That must not
// be mistaken for data loss.
func TestSynced_EarlierRelease(t *testing.T) {
	dir := syncedIndex(t)
	for range 2 { // with and without rows in the WAL
		db, err := pebble.Open(dir, &pebble.Options{Merger: headMerger})
		allSucceed(t, err)
		allSucceed(t, db.Close())
		for range 2 { // the second start would trust any outdated marker that the first one left
			x, _, err := Open(Options{FS: vfs.Default, Dir: dir})
			allSucceed(t, err)
			expectSyncedRows(t, x)
		}
	}
}

// A log that has lost its end is detected even if the watermark no longer covers that end.
func TestSynced_WatermarkLostToo(t *testing.T) {
	for _, c := range []struct {
		pattern string
		how     faults.Kind
	}{{"MANIFEST-*", faults.Delete}, {"MANIFEST-*", faults.Rollback}, {"*.log", faults.Delete}, {"*.log", faults.Rollback}} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			dir := syncedIndex(t)
			wals, _ := filepath.Glob(filepath.Join(dir, "*.log"))
			if markers, _ := filepath.Glob(filepath.Join(dir, syncedFile+"-*")); len(markers) != 1+len(wals) {
				t.Errorf("got the markers %q, want one for the MANIFEST and for each of %q", markers, wals)
			}
			early := syncedLogs{fs: vfs.Default, path: filepath.Join(dir, syncedFile)}
			allSucceed(t, os.Remove(early.path))
			if c.how == faults.Rollback {
				allSucceed(t, early.storeLocked(), early.close())
			}
			paths, _ := filepath.Glob(filepath.Join(dir, c.pattern))
			info, err := os.Stat(slices.Max(paths))
			allSucceed(t, err)
			allSucceed(t, os.Truncate(slices.Max(paths), info.Size()-20))
			if x, _, err := Open(Options{FS: vfs.Default, Dir: dir}); err == nil {
				t.Error("the damage passed for a torn write")
				expectSyncedRows(t, x)
			}
		})
	}
}

// The watermark and the markers must list only a MANIFEST whose directory entry survives a power failure.
func TestSynced_ManifestIsDurableFirst(t *testing.T) {
	var unsynced atomic.Bool
	var manifests atomic.Int32
	fs := errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		switch manifest := emptyPrefix(filepath.Base(op.Path)).Manifest; {
		case manifest && op.Kind == errorfs.OpCreate:
			manifests.Add(1)
			unsynced.Store(true)
		case op.Path == "state" && op.Kind == errorfs.OpFileSync:
			unsynced.Store(false)
		case manifest && op.Kind == errorfs.OpFileSync && unsynced.Load():
			t.Errorf("%s was synced before its directory", op.Path)
		}
		return nil
	}))
	x, _, err := Open(Options{FS: fs, Dir: "state"})
	allSucceed(t, err)
	allSucceed(t, x.Close())
	if manifests.Load() == 0 {
		t.Error("no MANIFEST was created")
	}
}
