package fsm_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/feature/rows"
	"cairn/fsm"
	"cairn/fsm/fold"
	. "cairn/fsm/fsmtest"
	"cairn/fsm/index"
	"cairn/fsm/projection"
	"cairn/internal/testutil/eventually"
)

// heldSpills pauses every replay once it has created its temporary file.
type heldSpills struct {
	vfs.FS
	created, resumed chan struct{}
	once             sync.Once
}

func (fs *heldSpills) OpenReadWrite(name string, category vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	file, err := fs.FS.OpenReadWrite(name, category, opts...)
	if strings.Contains(name, "temporary.") {
		fs.once.Do(func() { close(fs.created) })
		<-fs.resumed
	}
	return file, err
}

func depositMany(t *testing.T, l *Ledger, m *Node, count int) {
	var a event.Append
	for i := range count {
		a.Events = append(a.Events, Amount(fmt.Sprint("a-", i%10), "Deposited", "1").Events...)
	}
	if o := Decided(t, m, l.Add(Appended(a))); !o.OK() {
		t.Fatalf("append: %+v", o)
	}
}

func startBuild(t *testing.T, l *Ledger, m *Node, name, definition string) *projection.Generation {
	c, err := rows.DefineCommand(m.Machine, name, []byte(definition))
	if err != nil {
		t.Fatal(err)
	}
	Decided(t, m, l.Add(c))
	return m.Catalog().Newest(name)
}

// heldBuild returns a machine with the live projection "total", and a build that waits in the middle of its window.
func heldBuild(t *testing.T) (m *Node, l *Ledger, g *projection.Generation, resume func()) {
	fs := &heldSpills{FS: vfs.NewMem(), created: make(chan struct{}), resumed: make(chan struct{})}
	l = NewLedger(t)
	m = OpenMachine(t, fs, func(o *fsm.Options) {
		o.Replay = fold.ReplayLimits{Workers: 1, ChunkPositions: 10, MemoryBytes: 1 << 10}
	})
	resume = sync.OnceFunc(func() { close(fs.resumed) })
	t.Cleanup(func() {
		resume()
		_ = m.Close()
	})
	Outcomes(t, m, l.Logs)
	Define(t, l, m, "total", TotalDefinition)
	depositMany(t, l, m, 500)
	g = startBuild(t, l, m, "held", guardedTotal)
	<-fs.created
	return m, l, g, resume
}

func TestWindow_DelaysNoOtherProjection(t *testing.T) {
	m, l, _, _ := heldBuild(t)
	startBuild(t, l, m, "second", TotalDefinition)
	for n := 1500; n < fold.BatchWindow+1000; n += 1000 {
		depositMany(t, l, m, 1000)
		ExpectState(t, m, "total", "Deposited", rows.Moment{}, fmt.Sprintf(`{"last":1,"n":%d,"sum":%[1]d}`, n))
	}
	later := startBuild(t, l, m, "later", MergedDefinition)
	eventually.True(t, "a build with few events has finished", func() bool { return m.Folds().Reached(later.ID) == m.Position() })
}

func TestWindow_ReportsProgress(t *testing.T) {
	m, _, held, _ := heldBuild(t)
	if s := m.Folds().Folded(held.ID); s.Position != 0 || s.Progress() <= 0 || s.Progress() >= 1 || s.Rate <= 0 || s.TimeLeft <= 0 {
		t.Errorf("status = %+v, want no stored position, but a share, a rate and the time left", s)
	}
}

// An erasure is not complete while a temporary file may hold its data.
func TestWindow_HoldsUpWipe(t *testing.T) {
	m, l, held, resume := heldBuild(t)
	erasure := Decided(t, m, l.Add(Erasing(t, m, held.ID-500))).First
	if done, err := m.Storage().ObsoleteRowsDropped(erasure); done || err != nil {
		t.Errorf("ready to purge = %v, %v beside the files %q, want false", done, err, temporaryFiles(t, m.FS, StateOfFirst))
	}
	resume()
	eventually.True(t, "the window has ended", func() bool {
		done, err := m.Storage().ObsoleteRowsDropped(erasure)
		return done && err == nil
	})
	if left := temporaryFiles(t, m.FS, StateOfFirst); len(left) > 0 {
		t.Errorf("got the files %q, want none", left)
	}
}

func TestWindow_YieldsToTakeOver(t *testing.T) {
	m, l, held, resume := heldBuild(t)
	depositMany(t, l, m, 5)
	activation := l.Add(Enforced(t, m, "held"))
	applied := make(chan any, 1)
	go func() { applied <- m.Apply(activation) }()
	eventually.True(t, "the window is cancelled", m.Folds().HasCancelledWindow)
	resume()
	<-applied
	expectRecords(t, m.RawIndex(), held, referenceRecords(t, m, held, m.Position()))
}

// Pending builds share one window, and so do live projections that are far behind, as after a restore.
func TestWindow_IsShared(t *testing.T) {
	m, l, _ := stalled(t)
	Define(t, l, m, "other", TotalDefinition)
	for m.Position() <= fold.BatchWindow+100 {
		depositMany(t, l, m, 1000)
	}
	for _, name := range []string{"p", "q", "r"} {
		startBuild(t, l, m, name, TotalDefinition)
	}
	f := m.Folds()
	f.ResetTurns()
	for more := true; more; {
		var err error
		if more, _, err = f.Fold(); err != nil {
			t.Fatal(err)
		}
	}
	if got := f.Turns(); got != 2 {
		t.Errorf("got %d turns, want one for the builds and one for the live projections", got)
	}
	for _, name := range []string{"total", "r"} {
		g := m.Catalog().Newest(name)
		expectRecords(t, m.RawIndex(), g, referenceRecords(t, m, g, m.Position()))
	}
}

// Repeated interruptions, such as steady erasures, must not keep the other generations of a window from advancing.
func TestWindow_AdvancesAfterInterruption(t *testing.T) {
	m, l, _ := stalled(t)
	for m.Position() <= 2*fold.BatchWindow {
		depositMany(t, l, m, 1000)
	}
	f, g := m.Folds(), m.Catalog().Newest("total")
	before := f.Reached(g.ID)
	if err := f.InterruptWindow(g); err != nil {
		t.Fatal(err)
	}
	if _, _, err := f.Fold(); err != nil || f.Reached(g.ID) != before+2000 {
		t.Errorf("reached position %d, %v; want a batch of two appends after %d", f.Reached(g.ID), err, before)
	}
}

// nearlyFull reports that a disk has little space.
type nearlyFull struct{ vfs.FS }

func (nearlyFull) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{AvailBytes: 4 << 20}, nil
}

// Small events can produce large rows, which a window notices only after its scan.
func TestWindow_ShrinksToFitDisk(t *testing.T) {
	m, l, _ := stalled(t)
	depositMany(t, l, m, 1000)
	depositMany(t, l, m, 1000)
	g := startBuild(t, l, m, "wide", `{"key":"string(event.position)","init":{"text":"`+strings.Repeat("x", 500)+`"},"when":{"*":"{}"}}`)
	x, _, err := index.Open(index.Options{FS: nearlyFull{vfs.NewMem()}, Dir: "state", CacheBytes: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer x.Close()
	all := []*projection.Generation{g}
	replay := fold.Replay{Catalog: m.Catalog(), Open: m.ChunksOf(all), Limits: fold.ReplayLimits{MemoryBytes: 64 << 10}, Stop: t.Context().Err}
	windows := 0
	if err := replay.CatchUp(x, all, m.Position(), func(uint64) { windows++ }); err != nil || windows < 2 {
		t.Errorf("got %d windows, %v; want several", windows, err)
	}
	expectRecords(t, x, g, referenceRecords(t, m, g, m.Position()))
}

// Slow rules show only after the scan. A build must still store its rows regularly, so that a restart loses little.
func TestWindow_ShrinksForSlowRules(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, l, _ := stalled(t)
		for range 4 {
			depositMany(t, l, m, 1000)
		}
		all := []*projection.Generation{startBuild(t, l, m, "slow", TotalDefinition)}
		isScanning := false
		replay := fold.Replay{Catalog: m.Catalog(), Limits: fold.ReplayLimits{Workers: 1}}
		replay.Open = func(after, through uint64) (*fold.Chunk, error) {
			isScanning = true
			return m.ChunksOf(all)(after, through)
		}
		replay.Progress = func(uint64) { isScanning = false } // the log is one chunk
		replay.Stop = func() error {
			if !isScanning {
				time.Sleep(20 * time.Millisecond)
			}
			return nil
		}
		lastStored := time.Now()
		err := replay.CatchUp(m.RawIndex(), all, m.Position(), func(uint64) {
			if gap := time.Since(lastStored); gap > 30*time.Second {
				t.Errorf("no rows were stored for %v of virtual time, want about 20 s", gap)
			}
			lastStored = time.Now()
		})
		if err != nil {
			t.Fatal(err)
		}
	})
}

// With slow rules, the scan takes almost none of a window's time, so it must not count as half of the work.
func TestWindow_ProgressFollowsTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const windows, events, scanTime, ruleTime = 3, 1000, 10 * time.Microsecond, time.Millisecond
		m, l, _ := stalled(t)
		from := m.Position()
		for range windows {
			depositMany(t, l, m, events)
		}
		all := []*projection.Generation{startBuild(t, l, m, "slow", TotalDefinition)}
		replay := fold.Replay{Catalog: m.Catalog(), Targets: []fold.Target{{Generation: all[0], Folded: from}}, Limits: fold.ReplayLimits{Workers: 1}}
		var stepTime time.Duration
		replay.Open = func(after, through uint64) (*fold.Chunk, error) {
			stepTime = scanTime
			return m.ChunksOf(all)(after, through)
		}
		replay.Stop = func() error {
			time.Sleep(stepTime)
			return nil
		}
		var shares []float64 // of each window, when its scan has ended
		replay.Progress = func(position uint64) {
			stepTime = ruleTime // a window is one chunk
			shares = append(shares, float64(position-replay.Folded())/events)
		}
		for range windows {
			if err := replay.Window(m.RawIndex(), replay.Folded()+events); err != nil {
				t.Fatal(err)
			}
		}
		if len(shares) != windows || shares[0] > 0.1 || slices.Max(shares[1:]) > 0.02 {
			t.Errorf("the scans counted as %v of their windows, want at most 0.1 for the first, and about 0.01 from then on", shares)
		}
	})
}

// The targets of a window are folded in turn, so the speed of one says nothing about the others.
func TestWindow_JudgesEachTargetsSpeed(t *testing.T) {
	const events, targets = 2000, 8
	for name, test := range map[string]struct {
		slowFrom, slowTo int           // the range of slow targets
		each             time.Duration // the time that each of them needs
		wantScans        int
	}{
		"the first is slow, but fits":    {0, 1, 10 * time.Second, 1},
		"the last is too slow":           {targets - 1, targets, 50 * time.Second, 2},
		"each fits, but not all of them": {0, targets, 20 * time.Second, 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			m, l, _ := stalled(t)
			depositMany(t, l, m, events/2)
			depositMany(t, l, m, events/2)
			replay := fold.Replay{Limits: fold.ReplayLimits{Workers: 1}}
			var all []*projection.Generation
			for i := range targets {
				all = append(all, startBuild(t, l, m, fmt.Sprint("p", i), TotalDefinition))
				replay.Targets = append(replay.Targets, fold.Target{Generation: all[i]})
			}
			replay.Catalog = m.Catalog()
			scans, steps := 0, 0
			replay.Open = func(after, through uint64) (*fold.Chunk, error) {
				scans++ // the log is one chunk
				return m.ChunksOf(all)(after, through)
			}
			replay.Stop = func() error {
				steps++
				target := steps/events - 1 // the scan comes first
				if test.slowFrom <= target && target < test.slowTo {
					time.Sleep(test.each / events)
				}
				return nil
			}
			if err := replay.Window(m.RawIndex(), m.Position()); err != nil || scans != test.wantScans {
				t.Errorf("%s: got %d scans, %v; want %d", name, scans, err, test.wantScans)
			}
		})
	}
}
