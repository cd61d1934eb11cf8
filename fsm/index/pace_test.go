package index

import (
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestPacedFile_Throttles(t *testing.T) {
	const pieces, work = 100, time.Millisecond
	for _, test := range []struct {
		above, waiting int64
		urgent         bool
		want           time.Duration
	}{
		{0, 0, false, (1 + restShare) * pieces * work},
		{hurryAt, 0, false, pieces * work},
		{0, 1, false, pieces * work},
		{0, 0, true, pieces * work},
	} {
		synctest.Test(t, func(t *testing.T) {
			mem, stop := vfs.NewMem(), make(chan struct{})
			f, err := mem.Create("table", compacting)
			if err != nil {
				t.Fatal(err)
			}
			x := &Index{store: store{stop: stop}}
			defer x.HurryWhile(func() bool { return test.urgent })()
			s := &x.store
			s.above.Store(test.above)
			s.waiting.Store(test.waiting)
			begun, paced := time.Now(), s.paced(f, "table")
			for range pieces {
				time.Sleep(work)
				if n, err := paced.Write([]byte("records")); n != 7 || err != nil {
					t.Fatal(n, err)
				}
			}
			if took := time.Since(begun); took < test.want-2*leastRest || took > test.want {
				t.Errorf("with %d tables above each other and %d who wait %s of work took %s, want %s", test.above, test.waiting, pieces*work, took, test.want)
			}
			close(stop)
			if _, err := paced.Write([]byte("more")); !errors.Is(err, pebble.ErrCancelledCompaction) {
				t.Errorf("at a stop: %v", err)
			}
		})
	}
}

// slowCompactions blocks compaction writes until stop is closed.
type slowCompactions struct {
	vfs.FS
	begun chan struct{}
	once  *sync.Once
	stop  <-chan struct{}
	wrote *atomic.Int64 // number of write calls
}

type slowTable struct {
	vfs.File
	fs slowCompactions
}

func (fs slowCompactions) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := fs.FS.Create(name, category)
	if err == nil && category == compacting {
		f = slowTable{f, fs}
	}
	return f, err
}

func (f slowTable) Write(p []byte) (int, error) {
	f.fs.once.Do(func() { close(f.fs.begun) })
	<-f.fs.stop
	f.fs.wrote.Add(1)
	return f.File.Write(p)
}

// Close aborts a running compaction without losing data.
func TestClose_AbortsCompaction(t *testing.T) {
	mem, stop := vfs.NewMem(), make(chan struct{})
	slow := slowCompactions{mem, make(chan struct{}), new(sync.Once), stop, new(atomic.Int64)}
	x, _, err := Open(Options{FS: slow, Dir: "state", OnError: func(err error) { t.Error(err) }})
	if err != nil {
		t.Fatal(err)
	}
	const streams = 1000
	var h history
	for range l0Threshold {
		h.add(x, 0, streams)
		x.Freeze()
		if err := x.Commit(Savepoint{Index: h.position, Position: h.position}); err != nil {
			t.Fatal(err)
		}
	}
	<-slow.begun
	var closing sync.WaitGroup
	closing.Go(func() { <-x.stop; close(stop) })
	if err := x.Close(); err != nil {
		t.Fatal(err)
	}
	closing.Wait()
	if n := slow.wrote.Load(); n != 1 {
		t.Errorf("a compaction wrote %d times after the stop, want once, when it was written to already", n)
	}
	if x, _, err = Open(Options{FS: mem, Dir: "state"}); err != nil {
		t.Fatal(err)
	}
	defer x.Close()
	for stream, want := range h.versions {
		if v, err := x.Version(stream); err != nil || v != want {
			t.Fatalf("%s is at %d, %v; want %d", stream, v, err, want)
		}
	}
}

// Pebble stalls writes when level 0 has too many tables, until a compaction runs. A caller can reach that limit with WriteRows alone.
// If only Commit allowed compactions to start, that caller would wait forever, so WriteRows must allow them too.
func TestWriteRows_LetsCompactionsBegin(t *testing.T) {
	lim := defaultLimits
	lim.memTable = 64 << 10
	x, _, err := open(Options{FS: vfs.NewMem(), Dir: "state", LoadVersions: true}, lim)
	if err != nil {
		t.Fatal(err)
	}
	defer x.Close()
	value := make([]byte, 20<<10)
	for range 4 * l0StopWrites {
		if err := x.WriteRows([]Pair{{[]byte("cursor"), value}}); err != nil {
			t.Fatal(err)
		}
	}
	select {
	case <-x.store.compacted:
	case <-time.After(time.Minute):
		t.Error("nothing was compacted")
	}
}

// A compaction never uses more than the spare disk space, unless writes or a purge depend on it.
func TestCompaction_AwaitsSpace(t *testing.T) {
	const inputBytes = 4 * spaceCheckBytes
	for name, test := range map[string]struct {
		resolve func(s *store, spare *atomic.Int64)
		want    error
	}{
		"space is freed":                       {func(_ *store, spare *atomic.Int64) { spare.Store(inputBytes) }, nil},
		"a write stalls":                       {func(s *store, _ *atomic.Int64) { s.stalled() }, nil},
		"a write stalls during CompactDropped": {func(s *store, _ *atomic.Int64) { s.stalled(); s.isFreeingSpace.Store(true) }, nil},
		"level 0 is deep":                      {func(s *store, _ *atomic.Int64) { s.above.Store(l0StopWrites / 2) }, nil},
		"a purge begins":                       {func(s *store, _ *atomic.Int64) { s.purges.Add(1) }, pebble.ErrCancelledCompaction},
		"dropped rows are compacted":           {func(s *store, _ *atomic.Int64) { s.isFreeingSpace.Store(true) }, errNoSpace},
	} {
		synctest.Test(t, func(t *testing.T) {
			var spare atomic.Int64
			spare.Store(inputBytes - 1)
			s := &store{spareBytes: spare.Load}
			result := make(chan error, 1)
			go func() { result <- s.awaitSpace(&job{inputBytes: inputBytes, isDeferrable: true}, 100) }()
			synctest.Wait()
			if len(result) > 0 {
				t.Fatal("the compaction has not waited, although its output may not fit")
			}
			test.resolve(s, &spare)
			if got := <-result; !errors.Is(got, test.want) {
				t.Errorf("after %s, the write returns %v, want %v", name, got, test.want)
			}
		})
	}

	spare := int64(inputBytes)
	s, j := &store{spareBytes: func() int64 { return spare }}, &job{inputBytes: inputBytes}
	if s.awaitSpace(j, spaceCheckBytes) != nil {
		t.Fatal("a compaction that fits was cancelled")
	}
	spare = spaceCheckBytes
	if s.awaitSpace(j, spaceCheckBytes) == nil {
		t.Error("a compaction continues, although other files have taken the space for its output")
	}
}

// Pebble repeats a failed compaction at once if it has forgotten the failure. In virtual time it always has, because its clock is
// negative there. A loop without a pause would stop that time, and with it the whole simulation.
func TestCompactDropped_PausesAfterFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const maxChecks = 200
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		var isFull atomic.Bool
		var checks atomic.Int64
		x, _, err := Open(Options{FS: vfs.NewMem(), Dir: "state", SpareBytes: func() int64 {
			if isFull.Load() && checks.Add(1) < maxChecks {
				return 0
			}
			return 1 << 30
		}})
		check(err)
		defer x.Close()
		writeTable := func() {
			check(x.WriteRows([]Pair{{[]byte("cursor"), []byte("value")}}))
			check(dbOf(&x.store).Flush())
		}
		writeTable()
		check(dbOf(&x.store).Compact(t.Context(), rowKey(nil, nil), rowsEnd(nil), false))
		isFull.Store(true)
		for range l0Threshold {
			writeTable()
		}

		// Keep the state of CompactDropped for a second, as a long compaction would.
		x.store.isFreeingSpace.Store(true)
		time.Sleep(time.Second)
		x.store.isFreeingSpace.Store(false)
		if got := checks.Load(); got < 2 || got >= maxChecks {
			t.Errorf("the compaction checked the disk space %d times in a second, want about one check per pause", got)
		}
	})
}
