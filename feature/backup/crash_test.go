package backup

import (
	"errors"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/internal/testutil/crashfs"
	"cairn/internal/testutil/sample"
	"cairn/snapshot"
	"cairn/snapshot/datadir"
)

var percents = []int{0, 10, 50, 100}

// oldBackup returns a durable backup and its source node, which has since received more events.
func oldBackup(t *testing.T) (*crashfs.MemFS, *source, Manifest) {
	t.Helper()
	mem, n := crashfs.New(), newSource(t, testLogID)
	must(t, snapshot.MakeDir(mem, "/mnt", 0o755))
	n.fill(t, 1, 8)
	s, err := runBackup(mem, n)
	must(t, err)
	n.fill(t, 8, 18)
	return mem, n, s.Manifest
}

// A backup run is atomic: a crash leaves either the previous backup, if any, or the new one. The next run succeeds.
func TestCrash_Run(t *testing.T) {
	for _, first := range []bool{true, false} {
		mem, n, old := oldBackup(t)
		if first {
			mem = crashfs.New()
		}
		done, seenOld, seenNew := false, false, false
		crashEverywhere(t, mem, percents, func(fs vfs.FS) {
			_, err := runBackup(fs, n)
			must(t, err)
			done = true
		}, func(crashed *crashfs.MemFS, _ int, at string) {
			m, err := whole(crashed, testDir)
			switch {
			case err == nil && m.Position == n.last():
				seenNew = true
			case done:
				t.Fatalf("%s: the new backup is not reachable: %+v, %v", at, m, err)
			case first && errors.Is(err, ErrNone), !first && err == nil && m.Position == old.Position && slices.Equal(m.Segments, old.Segments):
				seenOld = true
			default:
				t.Fatalf("%s: %+v, %v", at, m, err)
			}
			if _, err := runBackup(crashed, n); err != nil {
				t.Fatalf("%s: the next run: %v", at, err)
			}
			again := crashed.CrashClone(vfs.CrashCloneCfg{})
			if m, err := whole(again, testDir); err != nil || m.Position != n.last() {
				t.Fatalf("%s: after the next run: %+v, %v", at, m, err)
			}
		})
		if !seenOld || !seenNew {
			t.Errorf("seen the one before: %v, the new one: %v", seenOld, seenNew)
		}
	}
}

// If any single operation fails, the run returns an error or completes. The previous or the new backup is intact, and the next
// run succeeds.
func TestError_Run(t *testing.T) {
	sample.Long(t)
	mem, n, old := oldBackup(t)
	failEverywhere(t, mem, func(fs vfs.FS, below *crashfs.MemFS, at string) error {
		_, err := runBackup(fs, n)
		m, werr := whole(below, testDir)
		if werr != nil || m.Position != n.last() && (err == nil || m.Position != old.Position) {
			t.Fatalf("%s: run says %v, the directory holds %+v, %v", at, err, m, werr)
		}
		if _, err := runBackup(below, n); err != nil {
			t.Fatalf("%s: the next run: %v", at, err)
		}
		if m, err := whole(below, testDir); err != nil || m.Position != n.last() {
			t.Fatalf("%s: after the next run: %+v, %v", at, m, err)
		}
		return err
	})
}

// tellRestored reports whether the restored data directory exists. It returns an error if it exists but is incomplete or corrupt.
func tellRestored(fs vfs.FS, position uint64) (there bool, err error) {
	err = checkDir(fs, testData)
	var restoring *datadir.RestoringError
	if errors.Is(err, datadir.ErrMissing) || errors.As(err, &restoring) {
		return false, nil
	}
	if err != nil {
		return true, err
	}
	n, err := openData(fs, testData)
	if err != nil {
		return true, err
	}
	if n.last() != position+1 {
		err = errors.New("it has not all events")
	}
	return true, errors.Join(err, n.close())
}

func smallBackup(t *testing.T) (*crashfs.MemFS, uint64) {
	t.Helper()
	mem, n := crashfs.New(), newSource(t, testLogID)
	must(t, snapshot.MakeDir(mem, "/srv", 0o755))
	n.fill(t, 1, 8)
	_, err := runBackup(mem, n)
	must(t, err)
	return mem, n.last()
}

// A crash during a restore leaves either a complete data directory or a state from which the restore can be repeated.
func TestCrash_Restore(t *testing.T) {
	mem, position := smallBackup(t)
	done, absent, present := false, false, false
	crashEverywhere(t, mem, percents, func(fs vfs.FS) {
		_, err := restoreTo(fs, testData, RestoreOptions{})
		must(t, err)
		done = true
	}, func(crashed *crashfs.MemFS, percent int, at string) {
		there, err := tellRestored(crashed, position)
		if err != nil || done && !there {
			t.Fatalf("%s: there: %v, %v", at, there, err)
		}
		if there {
			present = true
			return
		}
		absent = true
		if percent != 50 { // retrying at one percentage is enough
			return
		}
		if _, err := restoreTo(crashed, testData, RestoreOptions{}); err != nil {
			t.Fatalf("%s: again: %v", at, err)
		}
		if there, err := tellRestored(crashed.CrashClone(vfs.CrashCloneCfg{}), position); !there || err != nil {
			t.Fatalf("%s: again: there: %v, %v", at, there, err)
		}
	})
	if !absent || !present {
		t.Errorf("seen without the directory: %v, with it: %v", absent, present)
	}
}
