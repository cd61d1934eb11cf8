package offline

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"cairn/event"
	eventlog "cairn/log"
	"cairn/snapshot"
)

// empty empties the files whose names end with one of the suffixes.
func empty(t *testing.T, fs vfs.FS, suffixes ...string) {
	t.Helper()
	for _, path := range filesBelow(t, fs, testDir) {
		if slices.ContainsFunc(suffixes, func(suffix string) bool { return strings.HasSuffix(path, suffix) }) {
			must(t, writeFile(fs, path, ""))
		}
	}
}

// destroy zeroes the ID in the header of the event that entry(i) appends to order-i.
func destroy(t *testing.T, fs vfs.FS, i int) {
	t.Helper()
	id := fmt.Append(nil, "made ", i)
	names, _ := stored(t, fs)
	for _, name := range names {
		b := readFile(t, fs, testSegments+name)
		if at := bytes.Index(b, id); at >= 0 {
			clear(b[at : at+len(id)])
			must(t, writeFile(fs, testSegments+name, string(b)))
			return
		}
	}
	t.Fatalf("no segment has %s", id)
}

var smallFiles = []string{"/node.json", "/CURRENT", "/SAVEPOINT", "/META", "/MANIFEST"}

func TestRepairMetadata(t *testing.T) {
	fs := vfs.NewMem()
	madeNode(t, fs)
	empty(t, fs, snapshot.CopySuffix) // the first call renews the copies
	var repaired []string
	report := func(path, _ string) { repaired = append(repaired, path) }
	must(t, RepairMetadata(fs, testDir, report))
	want := map[string][]byte{}
	for _, path := range filesBelow(t, fs, testDir) {
		want[path] = readFile(t, fs, path)
	}
	empty(t, fs, smallFiles...)
	must(t, RepairMetadata(fs, testDir, report))
	if len(repaired) != len(smallFiles) {
		t.Errorf("repaired %q, want %q", repaired, smallFiles)
	}
	for path, contents := range want {
		if got := readFile(t, fs, path); !bytes.Equal(got, contents) {
			t.Errorf("%s = %q, want %q", path, got, contents)
		}
	}
}

// A start deletes all images but the current one, so CURRENT must not be guessed.
func TestRepairMetadata_WithoutSnapshots(t *testing.T) {
	for images, want := range map[int][]string{1: {"snapshots", "CURRENT"}, 2: {"snapshots"}} {
		fs := vfs.NewMem()
		madeNode(t, fs)
		must(t, fs.RemoveAll(testDir+"/raft/snapshots"))
		must(t, fs.MkdirAll(fmt.Sprintf("%s/logs/main/gen-%06d", testDir, images), 0o700))
		empty(t, fs, "/CURRENT")
		var got []string
		must(t, RepairMetadata(fs, testDir, func(path, _ string) { got = append(got, fs.PathBase(path)) }))
		if !slices.Equal(got, want) {
			t.Errorf("with %d images: repaired %q, want %q", images, got, want)
		}
	}
}

// Salvage needs only the segments, writes nothing to the directory, and loses only the destroyed event.
func TestSalvage_OnlySegments(t *testing.T) {
	s := newSurvivor(t, 0)
	mem := clone(s.base, 100, 1)
	for _, path := range filesBelow(t, mem, testDir) {
		if !strings.HasSuffix(path, ".seg") {
			must(t, mem.Remove(path))
		}
	}
	flip(t, mem, testSegments+eventlog.SegmentName(1), 500)
	destroy(t, mem, 25)
	fs := errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind.ReadOrWrite() == errorfs.OpIsWrite && strings.HasPrefix(op.Path, testDir+"/logs") {
			return syscall.EROFS
		}
		return nil
	}))
	want := slices.DeleteFunc(s.before, func(e event.Event) bool { return e.ID == "made 25" })
	if got := read(t, fs, event.Filter{}); !reflect.DeepEqual(got, want) {
		t.Errorf("read %d events, want %d", len(got), len(want))
	}
}

// A recovery loses nothing as long as each event is intact in a segment or in Raft's log.
func TestRecover_Damaged(t *testing.T) {
	s := newSurvivor(t, event.ClusterVersionRecovery)
	first := testSegments + eventlog.SegmentName(1)
	for name, spoil := range map[string]func(vfs.FS, *memoryRaft){
		"small files": func(fs vfs.FS, _ *memoryRaft) { empty(t, fs, smallFiles...) },
		"small files and their copies": func(fs vfs.FS, _ *memoryRaft) {
			empty(t, fs, "/CURRENT", "/SAVEPOINT", "/META", "/META.copy")
		},
		"the state":                 func(fs vfs.FS, _ *memoryRaft) { must(t, fs.RemoveAll(testState)) },
		"applied entries":           func(_ vfs.FS, r *memoryRaft) { r.logs = r.logs[testApplied-10:] },
		"a frame that has an entry": func(fs vfs.FS, _ *memoryRaft) { destroy(t, fs, 25) },
		"a bit":                     func(fs vfs.FS, _ *memoryRaft) { flip(t, fs, first, 500) },
		"a footer": func(fs vfs.FS, _ *memoryRaft) {
			b := readFile(t, fs, first)
			must(t, writeFile(fs, first, string(b[:len(b)-50])))
		},
	} {
		fs := clone(s.base, 100, 1)
		o := s.options(fs)
		spoil(fs, o.Raft.(*memoryRaft))
		r, err := BeginRecovery(t.Context(), o)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		done, err := r.Finish(t.Context())
		must(t, errors.Join(err, r.Close()))
		if c := checkNode(t, fs); len(c.Findings) > 0 || done.Incomplete() {
			t.Errorf("%s: findings %+v and gaps %v, want none", name, c.Findings, done.Gaps)
		}
		if recovered, err := s.judge(fs); !recovered || err != nil {
			t.Errorf("%s: recovered = %t, %v, want true", name, recovered, err)
		}
	}
}

// The recovered log ends before a gap, and the later events can still be exported.
func TestRecover_Gap(t *testing.T) {
	s := newSurvivor(t, event.ClusterVersionRecovery)
	fs := clone(s.base, 100, 1)
	destroy(t, fs, 7) // Raft's log begins later
	lost := uint64(1 + slices.IndexFunc(s.before, func(e event.Event) bool { return e.ID == "made 7" }))
	_, done, err := s.recover(fs)
	must(t, err)
	applied := uint64(len(s.before))
	if want := []Gap{{lost, lost}, {First: applied + 1}}; !slices.Equal(done.Gaps, want) || done.Position != lost-3 {
		t.Errorf("position %d and gaps %v, want %d and %v", done.Position, done.Gaps, lost-3, want)
	}
	if !slices.ContainsFunc(done.undecided, func(e event.Event) bool { return e.ID == fmt.Sprint("made ", testStored-1) }) {
		t.Errorf("undecided = %v, want the events of the last entry", done.undecided)
	}
	kept, err := Salvage(t.Context(), fs, done.Kept, nil)
	must(t, err)
	defer kept.Close()
	if got := kept.Position + kept.Remnants; got != applied-1 {
		t.Errorf("%s has %d events, want %d", done.Kept, got, applied-1)
	}
}

func TestRecover_GapFilledFromArchive(t *testing.T) {
	s := newSurvivor(t, event.ClusterVersionRecovery)
	fs := clone(s.base, 100, 1)
	destroy(t, fs, 7)
	r, err := BeginRecovery(t.Context(), s.options(fs))
	must(t, err)
	must(t, r.Extend(t.Context(), archived(t, clone(s.base, 100, 1))))
	done, err := r.Finish(t.Context())
	must(t, errors.Join(err, r.Close()))
	if recovered, err := s.judge(fs); !recovered || err != nil || done.Incomplete() {
		t.Errorf("recovered = %t, %v with gaps %v, want true without gaps", recovered, err, done.Gaps)
	}
}
