package fsm_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/feature/rows"
	"cairn/fsm"
	"cairn/fsm/fold"
	. "cairn/fsm/fsmtest"
	"cairn/internal/space"
)

// A build pauses long before appends would stop, and a live projection only if it writes much to a full disk. Both resume
// without a further append, and the rows of a deleted projection are dropped without one.
func TestFolds_DiskSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const reserve = 100
		var free atomic.Int64
		m, l := OpenMachine(t, vfs.NewMem(), func(o *fsm.Options) {
			o.Room = func() space.Room {
				return space.Room{Free: free.Load(), Reserve: reserve, Full: free.Load() < reserve/2}
			}
		}), NewLedger(t)
		defer m.Close()
		expect := func(freeBytes int64, name string, wantPaused bool) {
			t.Helper()
			free.Store(freeBytes)
			time.Sleep(time.Minute)
			g := m.Catalog().Newest(name)
			isBehind := m.Folds().Folded(g.ID).Position < m.Position()
			if isPaused := m.Folds().IsPaused(g); isPaused != wantPaused || isBehind != wantPaused {
				t.Fatalf("with %d bytes free, %s is paused: %v, and behind: %v; want %v", freeBytes, name, isPaused, isBehind, wantPaused)
			}
		}
		free.Store(10 * reserve)
		Outcomes(t, m, l.Logs)
		Define(t, l, m, "live", TotalDefinition)
		Define(t, l, m, "copies", `{"match":{"category":"large"}}`)

		free.Store(reserve + 1)
		c, err := rows.DefineCommand(m.Machine, "build", []byte(TotalDefinition))
		if err != nil {
			t.Fatal(err)
		}
		Decided(t, m, l.Add(c))
		depositMany(t, l, m, 10)
		expect(reserve+1, "build", true)
		expect(1, "live", false)
		expect(2*reserve, "build", false)

		free.Store(1)
		depositMany(t, l, m, 3*fold.BatchEvents)
		expect(1, "live", false)
		for i := range 200 {
			large := One(fmt.Sprint("large-", i), "Stored", func(e *event.Event) { e.Data = fmt.Appendf(nil, `{"text":"%050000d"}`, 0) })
			Decided(t, m, l.Add(Appended(large)))
		}
		expect(1, "copies", true)
		expect(reserve/2, "copies", false)

		keys := fold.KeysOf(m.Catalog().Newest("build"))
		Decided(t, m, l.Add(SystemCommand(t, event.StreamProjections, event.TypeProjectionDeleted, event.ProjectionDeleted{Name: "build"})))
		time.Sleep(time.Minute)
		if left, _, _, err := m.RawIndex().Rows(keys.All(), nil, 1, nil); len(left) > 0 || err != nil || m.Storage().DropCount() != 1 {
			t.Errorf("a minute after its deletion, the projection has the records %q (%v), want none", left, err)
		}
	})
}
