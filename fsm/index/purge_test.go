package index

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/internal/watchdog"
)

// filesWith returns the store's files that contain text.
func filesWith(t *testing.T, fs vfs.FS, dir, text string) (found []string) {
	t.Helper()
	names, err := fs.List(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		f, err := fs.Open(fs.PathJoin(dir, name))
		if errors.Is(err, os.ErrNotExist) {
			continue // deleted since the listing
		}
		if err != nil {
			t.Fatal(err)
		}
		b, err := io.ReadAll(f)
		if err := errors.Join(err, f.Close()); err != nil {
			t.Fatal(err)
		}
		if bytes.Contains(b, []byte(text)) {
			found = append(found, name)
		}
	}
	return found
}

// purged opens a store whose rows contain the marker "Secretia", for a test to drop and purge.
func purged(t *testing.T, fs vfs.FS) (x *Index, commit func()) {
	t.Helper()
	x, _, err := Open(Options{FS: fs, Dir: "state"})
	if err != nil {
		t.Fatal(err)
	}
	position := uint64(0)
	commit = func() {
		t.Helper()
		position++
		x.AddAll(tagged(int(position), func(int) string { return "t" })[position-1:])
		x.Freeze()
		if err := x.Commit(Savepoint{Index: position, Position: position}); err != nil {
			t.Fatal(err)
		}
	}
	for part := range 3 {
		var pairs []Pair
		for i := range 100 {
			pairs = append(pairs, Pair{Key: fmt.Appendf(nil, "old/Secretia %d %03d", part, i), Value: []byte("row")})
		}
		pairs = append(pairs, Pair{Key: fmt.Appendf(nil, "new/%d", part), Value: []byte("row")})
		if err := x.WriteRows(pairs); err != nil {
			t.Fatal(err)
		}
		if err := dbOf(&x.store).Flush(); err != nil {
			t.Fatal(err)
		}
	}
	return x, commit
}

// After Purge the keys of dropped rows are in no file, nor in the MANIFEST, which names the
// first and last key of each table.
func TestPurge_NoFileHasTheKeys(t *testing.T) {
	fs := vfs.NewMem()
	x, commit := purged(t, fs)
	defer x.Close()
	if found := filesWith(t, fs, "state", "Secretia"); len(found) < 2 {
		t.Fatalf("the test tests nothing: %v", found)
	}
	if err := x.DropRows([]byte("old/")); err != nil {
		t.Fatal(err)
	}
	commit()
	if err := x.Purge(t.Context(), nil); err != nil {
		t.Fatal(err)
	}
	if found := filesWith(t, fs, "state", "Secretia"); len(found) > 0 {
		t.Errorf("still in %v", found)
	}
	if rows, _, _, err := x.Rows([]byte("new/"), nil, 10, nil); err != nil || len(rows) != 3 {
		t.Errorf("%d rows of others, %v", len(rows), err)
	}
}

// An older view keeps the files alive, so Purge must not report success while it is open.
func TestPurge_WaitsForReaders(t *testing.T) {
	fs := vfs.NewMem()
	x, commit := purged(t, fs)
	defer x.Close()
	commit()
	v := x.View(1)
	if err := x.DropRows([]byte("old/")); err != nil {
		t.Fatal(err)
	}
	commit()
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if err := x.Purge(ctx, nil); !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "older view of the index is still open") {
		t.Errorf("with a reader: %v", err)
	}
	v.Close()
	if err := x.Purge(t.Context(), nil); err != nil {
		t.Fatal(err)
	}
	if found := filesWith(t, fs, "state", "Secretia"); len(found) > 0 {
		t.Errorf("still in %v", found)
	}
}

// Pebble starts its own compactions once the dropped rows have no readers. Purge must not wait for the deletion of their output tables.
func TestPurge_ConcurrentCompactions(t *testing.T) {
	for range 40 {
		x, commit := purged(t, vfs.NewMem())
		commit()
		v := x.View(1)
		if err := x.DropRows([]byte("old/")); err != nil {
			t.Fatal(err)
		}
		commit()
		if err := errors.Join(dbOf(&x.store).Flush(), dbOf(&x.store).Compact(t.Context(), rowKey(nil, nil), []byte{prefixRow + 1}, false)); err != nil {
			t.Fatal(err)
		}
		v.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		err := x.Purge(ctx, nil)
		cancel()
		if err = errors.Join(err, x.Close()); err != nil {
			t.Fatal(err)
		}
	}
}

// interruptingFS calls interrupt whenever a compaction creates a table.
type interruptingFS struct {
	vfs.FS
	interrupt func()
}

func (fs *interruptingFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if category == compacting {
		fs.interrupt()
	}
	return fs.FS.Create(name, category)
}

// A purge that is interrupted does not leave its compaction running, because the next purge would have to wait for it.
func TestPurge_CancelsCompaction(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	returned := make(chan struct{})
	fs := &interruptingFS{vfs.NewMem(), func() {
		cancel()
		<-returned
	}}
	x, commit := purged(t, fs)
	defer x.Close()
	if err := x.WriteRows([]Pair{{Key: []byte("old/Secretia 1 001")}}); err != nil {
		t.Fatal(err)
	}
	commit()
	all := []KeyRange{KeysWithPrefix(nil)}
	err := x.Purge(ctx, all)
	close(returned)
	if !errors.Is(err, context.Canceled) {
		t.Fatalf("purge = %v, want it to be canceled", err)
	}
	if err := pollUntil(t.Context(), func() (bool, error) { return dbOf(&x.store).Metrics().Compact.NumInProgress == 0, nil }); err != nil {
		t.Fatal(err)
	}
	if got := dbOf(&x.store).Metrics().Compact.CancelledCount; got != 1 {
		t.Errorf("%d compactions were canceled, want 1", got)
	}

	if err := x.Purge(t.Context(), all); err != nil {
		t.Fatal(err)
	}
	if found := filesWith(t, fs, "state", "Secretia 1 001"); len(found) > 0 {
		t.Errorf("after the next purge, the row is still in %v", found)
	}
}

// endlessFS makes the first compaction after isArmed is set last until it is cancelled.
type endlessFS struct {
	vfs.FS
	x       *Index
	isArmed atomic.Bool
	began   chan struct{}
}

func (fs *endlessFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if category == compacting && fs.isArmed.CompareAndSwap(true, false) {
		j := fs.x.store.jobs.all()[0]
		close(fs.began)
		if err := pollUntil(context.Background(), func() (bool, error) { return j.cancelled.Load(), nil }); err != nil {
			return nil, err
		}
	}
	return fs.FS.Create(name, category)
}

// An urgent purge does not wait for a compaction of the events' index, whose duration grows with the log.
func TestPurge_OvertakesOtherCompaction(t *testing.T) {
	fs := &endlessFS{FS: vfs.NewMem(), began: make(chan struct{})}
	x, commit := purged(t, fs)
	defer x.Close()
	defer func() { cancelJobs(x.store.jobs.all()) }()
	if err := x.Purge(t.Context(), []KeyRange{KeysWithPrefix(nil)}); err != nil { // moves all rows to the last level
		t.Fatal(err)
	}
	fs.x = x
	fs.isArmed.Store(true)
	for isRunning := false; !isRunning; { // Pebble compacts once there are enough tables
		commit()
		select {
		case <-fs.began:
			isRunning = true
		case <-time.After(purgePollInterval):
		}
	}
	if len(x.store.jobs.withRows()) > 0 {
		t.Fatal("the running compaction has rows")
	}
	if err := x.WriteRows([]Pair{{Key: []byte("old/Secretia 1 001")}}); err != nil {
		t.Fatal(err)
	}
	commit()

	defer x.HurryWhile(func() bool { return true })()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := x.Purge(ctx, []KeyRange{KeysWithPrefix([]byte("old/"))}); err != nil {
		t.Fatal(err)
	}
	if found := filesWith(t, fs, "state", "Secretia 1 001"); len(found) > 0 {
		t.Errorf("the row is still in %v", found)
	}
}

// The tables that Purge writes to force compactions do not accumulate.
func TestPurge_TablesDoNotAccumulate(t *testing.T) {
	x, _ := purged(t, vfs.NewMem())
	defer x.Close()
	var most int64
	for range 30 {
		if err := x.Purge(t.Context(), []KeyRange{KeysWithPrefix(nil)}); err != nil {
			t.Fatal(err)
		}
		var tables int64
		for _, level := range dbOf(&x.store).Metrics().Levels {
			tables += level.TablesCount
		}
		most = max(most, tables)
	}
	if most > 10 {
		t.Errorf("there were up to %d tables", most)
	}
	t.Logf("up to %d tables", most)
}

func TestPurge_IgnoresHiddenFiles(t *testing.T) {
	fs := vfs.NewMem()
	x, _ := purged(t, fs)
	defer x.Close()
	for _, name := range []string{"state/._000004.sst", "state/._000002.log"} {
		f, err := fs.Create(name, vfs.WriteCategoryUnspecified)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
	}
	tables, others, err := x.store.listStaleFiles()
	if awaited := strings.Join(append(tables, others...), " "); err != nil || strings.Contains(awaited, "._") {
		t.Errorf("a purge would wait for the deletion of %s, %v", awaited, err)
	}
}

// Purge also removes an overwritten value that a compaction had moved to the last level before the next commit.
func TestPurge_OverwrittenInLastLevel(t *testing.T) {
	const secret = "Zq8#Wv3!Kx"
	key := []byte("new/1")
	for _, only := range []KeyRange{KeysWithPrefix([]byte("new/")), SingleKey(key)} {
		for _, next := range [][]byte{nil, []byte("refolded")} {
			fs := vfs.NewMem()
			x, commit := purged(t, fs)
			defer x.Close()
			for _, value := range [][]byte{[]byte(secret), next} {
				writeCompacted(t, x, Pair{key, value})
				commit()
			}
			if len(filesWith(t, fs, "state", secret)) == 0 {
				t.Fatal("no file has the value before the purge")
			}
			err := x.Purge(t.Context(), []KeyRange{only})
			if found := filesWith(t, fs, "state", secret); err != nil || len(found) > 0 {
				t.Errorf("only %q, replaced by %q: the value remains in %v, %v", only, next, found, err)
			}
		}
	}
}

// writeCompacted writes rows, and compacts them into the last level.
func writeCompacted(t *testing.T, x *Index, pairs ...Pair) {
	t.Helper()
	if err := errors.Join(x.WriteRows(pairs), dbOf(&x.store).Compact(t.Context(), []byte{prefixRow}, []byte{prefixRow + 1}, false)); err != nil {
		t.Fatal(err)
	}
}

// A purge of some keys leaves the other tables unchanged, unless rows have been dropped.
func TestPurge_OnlySomeKeys(t *testing.T) {
	fs := vfs.NewMem()
	x, commit := purged(t, fs)
	defer x.Close()
	const secret, other = "Zq8#Wv3!Kx", "Hj5%Tn7&Bc"
	key := []byte("a/" + secret)
	writeCompacted(t, x)
	writeCompacted(t, x, Pair{key, []byte(secret)})
	writeCompacted(t, x, Pair{[]byte("b/1"), []byte(other)})
	purge := func(text string, changing error) (others []string) {
		t.Helper()
		commit()
		err := errors.Join(changing, x.Purge(t.Context(), []KeyRange{SingleKey(key)}))
		if found := filesWith(t, fs, "state", text); err != nil || len(found) > 0 {
			t.Fatalf("%s remains in %v, %v", text, found, err)
		}
		return filesWith(t, fs, "state", other)
	}
	before := filesWith(t, fs, "state", other)
	if after := purge(secret, x.WriteRows([]Pair{{Key: key}})); len(after) != 1 || !slices.Contains(before, after[0]) {
		t.Errorf("an unrelated row has moved from %v to %v", before, after)
	}
	purge("Secretia", x.DropRows([]byte("old/")))
}

// One compaction may take hours, so it must show the erasure task that it is advancing.
func TestPurge_ReportsProgress(t *testing.T) {
	x, commit := purged(t, vfs.NewMem())
	commit()
	var notes atomic.Int64
	ctx := watchdog.With(t.Context(), func() { notes.Add(1) })
	if err := errors.Join(x.Purge(ctx, []KeyRange{KeysWithPrefix(nil)}), x.Close()); err != nil {
		t.Fatal(err)
	}
	if notes.Load() == 0 {
		t.Error("the purge reported no progress, want some for each write")
	}
}

// Whichever tables flushes, commits and compactions have left, a purge removes the keys of deleted rows and keeps all others.
// Half of the runs let projections share tables, as earlier releases did.
func TestPurge_AnyLayout(t *testing.T) {
	const owners = 3
	ownerPrefix := func(owner int) []byte { return []byte{0, 0, 0, 0, 0, 0, 0, byte(owner)} }
	for seed := range uint64(20) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 0))
			check := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			o := Options{FS: vfs.NewMem(), Dir: "state", CacheBytes: 1 << 20}
			if seed%2 == 0 {
				o.SeparateRows = func() []KeyRange { return []KeyRange{KeysWithPrefix(ownerPrefix(1))} }
			}
			x, _, err := Open(o)
			check(err)
			defer x.Close()
			defer x.HurryWhile(func() bool { return true })()

			var live, deleted [][]byte
			var ranges []KeyRange
			for range 150 {
				prefix := ownerPrefix(rng.IntN(owners))
				switch step := rng.IntN(20); {
				case step < 7:
					key := fmt.Appendf(prefix, "%c%016x", "er"[rng.IntN(2)], rng.Uint64())
					live = append(live, key)
					check(x.WriteRows([]Pair{{key, []byte("row")}}))
				case step < 11 && len(live) > 0:
					i := rng.IntN(len(live))
					check(x.WriteRows([]Pair{{Key: live[i]}}))
					deleted = append(deleted, live[i])
					ranges = append(ranges, SingleKey(live[i]))
					live = slices.Delete(live, i, i+1)
				case step < 12:
					check(x.DropRows(prefix))
					live = slices.DeleteFunc(live, func(key []byte) bool {
						if bytes.HasPrefix(key, prefix) {
							deleted = append(deleted, key)
						}
						return bytes.HasPrefix(key, prefix)
					})
				case step < 14:
					check(dbOf(&x.store).Flush())
				case step < 16:
					check(x.Commit(Savepoint{}))
				case step < 19:
					check(dbOf(&x.store).Compact(t.Context(), rowKey(nil, prefix), rowsEnd(prefix), false))
				default:
					check(errors.Join(x.Commit(Savepoint{}), x.Purge(t.Context(), ranges)))
					for _, key := range deleted {
						if found := filesWith(t, o.FS, "state", string(key[len(key)-12:])); len(found) > 0 {
							t.Fatalf("the deleted key %q remains in %v", key, found)
						}
					}
					deleted = nil
					ranges = nil
				}
			}
			if rows, _, _, err := x.Rows(nil, nil, 1000, nil); err != nil || len(rows) != len(live) {
				t.Errorf("got %d rows and error %v, want %d rows", len(rows), err, len(live))
			}
		})
	}
}

// The rows that Open recovers from the WAL do not share a table across projections, although those are not known yet.
func TestPurge_RecoveredRowsAreSeparate(t *testing.T) {
	o := Options{FS: vfs.NewMem(), Dir: "state"}
	x, _, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	rows := []Pair{{[]byte("00000001r"), []byte("row")}, {[]byte("00000003r"), []byte("row")}}
	if err := errors.Join(x.WriteRows(rows), x.Close()); err != nil {
		t.Fatal(err)
	}
	if x, _, err = Open(o); err != nil {
		t.Fatal(err)
	}
	defer x.Close()
	levels, err := dbOf(&x.store).SSTables()
	if got := len(slices.Concat(levels...)); got != len(rows) || err != nil {
		t.Errorf("got %d tables and error %v, want one for each of %d projections", got, err, len(rows))
	}
}
