package fsm_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/feature/removal"
	"cairn/feature/rows"
	"cairn/fsm"
	"cairn/fsm/fold"
	. "cairn/fsm/fsmtest"
	"cairn/internal/space"
)

// Amounts of free space, in bytes.
const (
	diskReserve = 1 << 30
	diskAmple   = 10 * diskReserve
	diskTight   = diskReserve + diskReserve/4
	diskAtLimit = diskReserve + 1 // appends are about to stop
	diskFull    = 1
)

// copiesDefinition keeps a copy of the events of appendLarge.
const copiesDefinition = `{"match":{"category":"large"}}`

// diskScript is a machine whose free disk space the test sets.
type diskScript struct {
	t    *testing.T
	m    *Node
	l    *Ledger
	free atomic.Int64
}

func runDiskScript(t *testing.T, script func(*testing.T, *diskScript)) {
	synctest.Test(t, func(t *testing.T) {
		s := &diskScript{t: t, l: NewLedger(t)}
		s.free.Store(diskAmple)
		s.m = OpenMachine(t, vfs.NewMem(), func(o *fsm.Options) {
			o.Room = func() space.Room {
				free := s.free.Load()
				return space.Room{Free: free, Reserve: diskReserve, Full: free < diskReserve/2}
			}
		})
		defer s.m.Close()
		Outcomes(t, s.m, s.l.Logs)
		script(t, s)
	})
}

// appendLarge appends events whose copies exceed what a small projection may write.
func (s *diskScript) appendLarge() { s.appendCopies(200) }

// appendCopies appends events of 50 kB.
func (s *diskScript) appendCopies(count int) {
	for i := range count {
		Decided(s.t, s.m, s.l.Add(Appended(largeAppend(i))))
	}
}

func largeBurst(count int) (burst event.Append) {
	for i := range count {
		burst.Events = append(burst.Events, largeAppend(i).Events...)
	}
	return burst
}

func largeAppend(i int) event.Append {
	return One(fmt.Sprint("large-", i), "Stored", func(e *event.Event) { e.Data = fmt.Appendf(nil, `{"text":"%050000d"}`, 0) })
}

// build defines a projection without activating it.
func (s *diskScript) build(freeBytes int64, name, definition string) {
	s.t.Helper()
	s.free.Store(freeBytes)
	s.accept(rows.DefineCommand(s.m.Machine, name, []byte(definition)))
}

func (s *diskScript) accept(c event.Command, err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
	if o := Decided(s.t, s.m, s.l.Add(c)); !o.OK() {
		s.t.Fatalf("the outcome is %+v, want success", o)
	}
}

func (s *diskScript) expect(freeBytes int64, name string, wantPaused bool) {
	s.t.Helper()
	s.free.Store(freeBytes)
	time.Sleep(time.Minute)
	g := s.m.Catalog().Newest(name)
	isBehind := s.m.Folds().Folded(g.ID).Position < s.m.Position()
	if isPaused := s.m.Folds().IsPaused(g); isPaused != wantPaused || isBehind != wantPaused {
		s.t.Fatalf("with %d bytes free, %s is paused: %v, and behind: %v; want %v", freeBytes, name, isPaused, isBehind, wantPaused)
	}
}

// Only a large build pauses, long before appends would stop. It resumes without a further append, and the rows of a deleted
// projection are dropped without one.
func TestFolds_DiskSpace(t *testing.T) {
	runDiskScript(t, func(t *testing.T, s *diskScript) {
		s.appendLarge()
		depositMany(t, s.l, s.m, 10)
		s.build(diskTight, "small", TotalDefinition)
		s.build(diskTight, "build", copiesDefinition)
		s.expect(diskTight, "small", false)
		s.expect(diskTight, "build", true)
		s.expect(diskAmple, "build", false)

		keys := fold.KeysOf(s.m.Catalog().Newest("build"))
		s.accept(event.SystemCommand(event.StreamProjections, event.TypeProjectionDeleted, event.ProjectionDeleted{Name: "build"}))
		time.Sleep(time.Minute)
		if left, _, _, err := s.m.RawIndex().Rows(keys.All(), nil, 1, nil); len(left) > 0 || err != nil || s.m.Storage().DropCount() != 1 {
			t.Errorf("a minute after its deletion, the projection has the records %q (%v), want none", left, err)
		}
	})
}

// A full rebuild for an erasure may use the reserve. Like an active projection that is behind, it pauses only on a full disk.
func TestFolds_DiskSpaceForErasure(t *testing.T) {
	runDiskScript(t, func(t *testing.T, s *diskScript) {
		Define(t, s.l, s.m, "copies", copiesDefinition)
		s.appendLarge()
		s.accept(Erasing(t, s.m, s.m.Position()), nil)
		s.free.Store(diskFull)
		s.accept(rows.RedefineCommand(s.m.Machine, s.m.Catalog().Newest("copies")))
		s.expect(diskFull, "copies", true)
		s.expect(diskReserve-1, "copies", false)
	})
}

// A paused build resumes when the purge of deleted rows waits for it, but leaves the reserve.
func TestFolds_DiskSpaceForDeletion(t *testing.T) {
	runDiskScript(t, func(t *testing.T, s *diskScript) {
		s.appendLarge()
		s.build(diskTight, "copies", copiesDefinition)
		Deleted(t, s.l, s.m, removal.DeleteTarget{Stream: "large-0"})
		if !PermitDeletionWipes(t, s.l, s.m, func() {}) {
			t.Fatal("the deletion has no wipe permit")
		}
		expectPurge := func(wantDone bool) {
			t.Helper()
			if done, err := s.m.Storage().DropDeletedRowHistory(t.Context(), s.m.Position(), fsm.AllRows); done != wantDone || err != nil {
				t.Fatalf("the history of the deleted row is dropped: %v (%v), want %v", done, err, wantDone)
			}
		}
		s.expect(diskTight, "copies", true)
		s.free.Store(diskAtLimit)
		expectPurge(false)
		s.expect(diskAtLimit, "copies", true)
		s.expect(diskTight, "copies", false)
		expectPurge(true)
	})
}

// An erasure also waits for the first build of a projection, but no reads do, so that build leaves the reserve.
func TestFolds_DiskSpaceForErasureInFirstBuild(t *testing.T) {
	runDiskScript(t, func(t *testing.T, s *diskScript) {
		s.appendLarge()
		last := s.m.Position()
		s.build(diskAtLimit, "copies", copiesDefinition)
		s.expect(diskAtLimit, "copies", true)
		s.accept(Erasing(t, s.m, last), nil)
		s.expect(diskAtLimit, "copies", true)
		s.expect(diskTight, "copies", false)
	})
}

// Builds share one overdraft, which the deletion of a build returns.
func TestFolds_DiskSpaceOfManyBuilds(t *testing.T) {
	runDiskScript(t, func(t *testing.T, s *diskScript) {
		s.appendCopies(60)
		s.build(diskTight, "first", copiesDefinition)
		s.expect(diskTight, "first", false)
		s.build(diskTight, "second", copiesDefinition)
		s.expect(diskTight, "second", true)
		s.accept(event.SystemCommand(event.StreamProjections, event.TypeProjectionDeleted, event.ProjectionDeleted{Name: "first"}))
		s.expect(diskTight, "second", false)
	})
}

// A batch that would take the disk from above the limit to below it is not written.
func TestFolds_DiskSpaceForLargeBatch(t *testing.T) {
	runDiskScript(t, func(t *testing.T, s *diskScript) {
		const justAboveFull = diskReserve/2 + 1
		s.free.Store(justAboveFull)
		Define(t, s.l, s.m, "active", copiesDefinition)
		Decided(t, s.m, s.l.Add(Appended(largeBurst(100))))
		s.expect(justAboveFull, "active", true)
		s.expect(diskReserve-1, "active", false)
	})
}

// An active projection and a finished build may use the reserve. On a full disk they pause, unless they write little.
func TestFolds_DiskSpaceWhenCaughtUp(t *testing.T) {
	runDiskScript(t, func(t *testing.T, s *diskScript) {
		Define(t, s.l, s.m, "active", copiesDefinition)
		s.build(diskAmple, "finished", copiesDefinition)
		s.expect(diskAmple, "finished", false)
		Define(t, s.l, s.m, "small", TotalDefinition)
		appendBursts := func(freeBytes int64) {
			s.free.Store(freeBytes)
			for range 10 {
				Decided(t, s.m, s.l.Add(Appended(largeBurst(20))))
				depositMany(t, s.l, s.m, 1)
				synctest.Wait()
			}
		}
		appendBursts(diskReserve - 1)
		s.expect(diskReserve-1, "active", false)
		s.expect(diskReserve-1, "finished", false)
		appendBursts(diskFull)
		s.expect(diskFull, "active", true)
		s.expect(diskFull, "finished", true)
		s.expect(diskFull, "small", false)
		s.expect(diskReserve-1, "active", false)
	})
}
