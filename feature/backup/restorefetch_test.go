package backup

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"cairn/event"
	"cairn/internal/testutil/crashfs"
	eventlog "cairn/log"
	"cairn/snapshot/datadir"
)

// newestBackup backs up a log at the newest cluster version, so that a restore reuses its segment files.
func newestBackup(t *testing.T, fs vfs.FS, n *source) (*Manifest, []record) {
	t.Helper()
	_, err := runBackup(fs, n)
	must(t, err)
	records, err := n.records()
	must(t, err)
	m, err := Read(fs, testDir)
	must(t, err)
	return m, records
}

// An interrupted restore reuses the files that it has fetched, unless they are corrupt or belong to another backup.
func TestRestore_Resumes(t *testing.T) {
	mem, n := crashfs.New(), newSourceAt(t, testLogID, event.ClusterVersionNewest)
	n.fill(t, 1, 120)
	m, records := newestBackup(t, mem, n)
	if len(m.Segments) < maxFilesAtOnce+2 { // the last download must start only after two others have finished
		t.Fatalf("%d segments are too few", len(m.Segments))
	}
	var mu sync.Mutex
	opened, broken := map[string]bool{}, m.Segments[len(m.Segments)-1].Name
	watched := func(fs vfs.FS) vfs.FS {
		return eventlog.Unpacked(errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
			mu.Lock()
			defer mu.Unlock()
			if name := fs.PathBase(op.Path); op.Kind == errorfs.OpOpen && strings.HasSuffix(name, ".seg") {
				if opened[name] = true; name == broken {
					return errDown
				}
			}
			return nil
		})))
	}
	if _, err := restoreTo(mem, testData, RestoreOptions{FromFS: watched(mem)}); !errors.As(err, new(*InterruptedError)) || !errors.Is(err, errDown) {
		t.Fatalf("got %v", err)
	}
	if _, err := openData(mem, testData); !errors.As(err, new(*datadir.RestoringError)) {
		t.Errorf("a node there: %v", err)
	}
	copied := testData + "/restoring/.copied/"
	kept, err := mem.List(copied)
	must(t, err)
	if len(kept) < 2 {
		t.Fatalf("it has kept %q", kept)
	}
	_, err = restoreTo(mem, testData, RestoreOptions{FromFS: watched(mem), Position: m.Position - 1})
	if left, _ := mem.List(copied); !errors.As(err, new(*InterruptedError)) || len(left) != len(kept) {
		t.Fatalf("a read failed in the search for the last event: %v; %d of %d files are left", err, len(left), len(kept))
	}
	broken = ""

	fs, damaged := clone(mem), kept[0]
	flip(t, fs, copied+damaged, 100)
	clear(opened)
	var plan Plan
	r, err := restoreTo(fs, testData, RestoreOptions{FromFS: watched(fs), Announce: func(p Plan) { plan = p }})
	must(t, err)
	checkRestored(t, fs, testData, records, r)
	for _, name := range kept {
		if opened[name] != (name == damaged) {
			t.Errorf("%s was fetched again: %t", name, opened[name])
		}
	}
	if _, err := fs.Stat(testData + "/restoring"); err == nil || plan.Kept == 0 || plan.Rewritten > 0 {
		t.Errorf("the plan was %+v, and the copies are left: %t", plan, err == nil)
	}

	fs, other := clone(mem), newSourceAt(t, otherLog, event.ClusterVersionNewest)
	other.fill(t, 1, 30)
	must(t, fs.RemoveAll(testDir))
	_, records = newestBackup(t, fs, other)
	r, err = restoreTo(fs, testData, RestoreOptions{})
	must(t, err)
	checkRestored(t, fs, testData, records, r)
}

// A restore that is cancelled, as by Ctrl-C, keeps its downloaded files for the next attempt.
func TestRestore_CancelledWhileCopying(t *testing.T) {
	fs, n := vfs.NewMem(), newSourceAt(t, testLogID, event.ClusterVersionNewest)
	n.fill(t, 1, 30)
	newestBackup(t, fs, n)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	o := testOptions(fs, testData, RestoreOptions{Progress: func(string, uint64, uint64) { cancel() }})
	if _, err := Restore(ctx, o); !errors.As(err, new(*InterruptedError)) || !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
	if kept, err := fs.List(testData + "/restoring/.copied"); len(kept) == 0 {
		t.Errorf("nothing is kept: %v", err)
	}
}

// A point-in-time restore truncates segments instead of rewriting events, even in the middle of an entry or a compressed segment.
func TestRestore_TruncatesSegments(t *testing.T) {
	fs, n := vfs.NewMem(), newSourceAt(t, testLogID, event.ClusterVersionNewest)
	n.fill(t, 1, 16)
	m, records := newestBackup(t, fs, n)
	check := func(o RestoreOptions, want uint64) {
		t.Helper()
		data := fmt.Sprint("/srv/", o.Position, o.Time.Unix())
		o.Announce = func(p Plan) {
			if p.Rewritten > 0 {
				t.Errorf("%s: events are written anew", data)
			}
		}
		r, err := restoreTo(fs, data, o)
		must(t, err)
		if r.Position != want {
			t.Errorf("%s: restored up to %d, want %d", data, r.Position, want)
		}
		checkRestored(t, fs, data, records, r)
	}
	end := m.Segments[0].Last // each entry has one append of three events and one of a single event
	for position, want := range map[uint64]uint64{1: 1, 4: 4, end - 1: end - 1, end: end, end + 1: end, end + 3: end + 3, end + 4: end + 4, m.Position - 1: m.Position - 1} {
		check(RestoreOptions{Position: position}, want)
	}
	for _, entry := range []int{2, int(end / 4), int(end/4) + 1, 15} {
		check(RestoreOptions{Time: entryTime(entry)}, uint64(4*entry+1))
	}
}

// An erasure after the restore point still applies. The events are rewritten only if it affects one of them.
func TestRestore_ErasedLater(t *testing.T) {
	fs, n := vfs.NewMem(), newSourceAt(t, testLogID, event.ClusterVersionNewest)
	n.fill(t, 1, 16)
	c, err := event.SystemCommand(event.StreamErasures, event.TypePayloadsErased, event.PayloadsErased{
		Erasure: event.NewID(), Reason: "test", Positions: []uint64{21}, Through: n.last(), History: event.History{Log: testLogID},
	})
	must(t, err)
	n.apply(t, testNow(), c)
	newestBackup(t, fs, n)
	for until, erased := range map[uint64]bool{20: false, 21: true} {
		var plan Plan
		data := fmt.Sprint("/srv/", until)
		_, err := restoreTo(fs, data, RestoreOptions{Position: until, Announce: func(p Plan) { plan = p }})
		must(t, err)
		restored, err := openData(fs, data)
		must(t, err)
		if got := restored.machine.Erasures().Erased(21); got != erased || plan.Rewritten > 0 != erased {
			t.Errorf("up to %d: erased is %t, with the plan %+v", until, got, plan)
		}
		must(t, restored.close())
	}
}
