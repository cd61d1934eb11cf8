package sim

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"cairn/internal/testutil/crashfs"
)

// Everything that the stores have accepted survives a loss of power at any time.
func TestDisk_StoresSurvive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		noDelay := func() { time.Sleep(time.Microsecond) }
		for fuse := int64(1); fuse < 400; fuse += 3 {
			mem := crashfs.New()
			var crashed *crashfs.MemFS
			d := newDisk(mem, noDelay, func() {
				crashed = mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50, RNG: rand.New(rand.NewPCG(uint64(fuse), 1))})
			})
			if err := mem.MkdirAll("data/raft/wal", 0o755); err != nil {
				t.Fatal(err)
			}
			syncAll(t, mem, "/", "data", "data/raft")
			d.fuse.Store(fuse)
			stores, release, err := raftStores{d}.Open("data")
			if err != nil {
				t.Fatal(err)
			}
			taken := uint64(0) // counts the stored entries and terms
			for i := uint64(1); i <= 300 && crashed == nil; i++ {
				if err := stores.Log.StoreLog(&raft.Log{Index: i, Data: fmt.Appendf(nil, "%300d", i)}); err != nil {
					t.Fatal(err)
				}
				if err := stores.Stable.SetUint64([]byte("term"), i); err != nil {
					t.Fatal(err)
				}
				if crashed == nil {
					taken = i
				}
			}
			if err := release(); err != nil {
				t.Fatal(err)
			}
			if crashed == nil {
				t.Fatalf("fuse of %d did not burn", fuse)
			}
			again, release, err := raftStores{newDisk(crashed, noDelay, nil)}.Open("data")
			if err != nil {
				t.Fatalf("fuse of %d: %v", fuse, err)
			}
			last, err := again.Log.LastIndex()
			term, termErr := again.Stable.GetUint64([]byte("term"))
			if err != nil || last < taken || last > taken+1 || taken > 0 && (termErr != nil || term < taken) {
				t.Errorf("fuse of %d: %d entries (%v) and term %d (%v) of %d", fuse, last, err, term, termErr, taken)
			}
			if err := again.Log.StoreLog(&raft.Log{Index: last + 1}); err != nil {
				t.Errorf("fuse of %d: write: %v", fuse, err)
			}
			if err := release(); err != nil {
				t.Fatal(err)
			}
		}
	})
}

// Cuts the power at each point while entries are written and compacted. All remaining entries survive, and the log accepts
// new ones. Every second compaction deletes all entries, as a snapshot install does.
func TestDisk_CompactionSurvives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		noDelay := func() { time.Sleep(time.Microsecond) }
		data := func(i uint64) string { return fmt.Sprintf("%300d", i) }
		compactions := 0
		for round := int64(3); ; round++ {
			fuse, unsynced := round/3, int(round%3*50)
			mem := crashfs.New()
			var crashed *crashfs.MemFS
			d := newDisk(mem, noDelay, func() {
				crashed = mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: unsynced, RNG: rand.New(rand.NewPCG(uint64(round), 1))})
			})
			if err := mem.MkdirAll("data/raft/wal", 0o755); err != nil {
				t.Fatal(err)
			}
			syncAll(t, mem, "/", "data", "data/raft")
			d.fuse.Store(fuse)
			stores, release, err := raftStores{d}.Open("data")
			if err != nil {
				t.Fatal(err)
			}
			taken, dropped, dropping := uint64(0), uint64(0), uint64(0) // highest index that is stored, compacted, and being compacted
			for i := uint64(1); i <= 120 && crashed == nil; i++ {
				if err := stores.Log.StoreLog(&raft.Log{Index: i, Data: []byte(data(i))}); err != nil {
					t.Fatal(err)
				}
				if crashed == nil {
					taken = i
				}
				if i%30 != 0 || crashed != nil {
					continue
				}
				if dropping = i; i%60 != 0 {
					dropping -= 10
				}
				if err := stores.Log.DeleteRange(dropped+1, dropping); err != nil {
					t.Fatal(err)
				}
				if crashed == nil {
					dropped = dropping
				}
			}
			if err := release(); err != nil {
				t.Fatal(err)
			}
			if crashed == nil {
				break // the run ended before the crash point
			}
			if dropping > dropped {
				compactions++
			}
			again, release, err := raftStores{newDisk(crashed, noDelay, nil)}.Open("data")
			if err != nil {
				t.Fatalf("fuse of %d: %v", fuse, err)
			}
			first, err := again.Log.FirstIndex()
			empty := first == 0 && dropping == taken
			if err != nil || !empty && (first > dropping+1 || first < dropped+1) {
				t.Errorf("fuse of %d: begins at %d (%v), %d were dropped and %d being dropped", fuse, first, err, dropped, dropping)
			}
			for i := dropping + 1; i <= taken; i++ {
				var l raft.Log
				if err := again.Log.GetLog(i, &l); err != nil || string(l.Data) != data(i) {
					t.Fatalf("fuse of %d: entry %d: %v, %q", fuse, i, err, l.Data)
				}
			}
			last, err := again.Log.LastIndex()
			if err != nil || !empty && (last < taken || last > taken+1) {
				t.Errorf("fuse of %d: ends at %d (%v), %d were taken", fuse, last, err, taken)
			}
			if err := again.Log.StoreLog(&raft.Log{Index: max(last, taken) + 1}); err != nil {
				t.Errorf("fuse of %d: write: %v", fuse, err)
			}
			if err := release(); err != nil {
				t.Fatal(err)
			}
		}
		if compactions < 3 {
			t.Errorf("power was lost in only %d compactions", compactions)
		}
	})
}

func syncAll(t *testing.T, fs *crashfs.MemFS, dirs ...string) {
	t.Helper()
	for _, name := range dirs {
		dir, err := fs.OpenDir(name)
		if err != nil {
			t.Fatal(err)
		}
		if err := dir.Sync(); err != nil {
			t.Fatal(err)
		}
	}
}
