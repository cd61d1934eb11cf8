package eventlog

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/uuid"

	"cairn/event"
)

var nextID = LogID{0xca, 0x1e, 0x4d, 15: 8}

// parting returns the frame with a LogRestored event that follows before and starts a new log ID.
func parting(t testing.TB, before *testFrame, r event.LogRestored) testFrame {
	t.Helper()
	data, err := json.Marshal(r)
	if err != nil {
		t.Fatal(err)
	}
	at := before.events[len(before.events)-1]
	return testFrame{index: before.index + 1, term: before.term + 1, events: []event.Event{{
		Position: at.Position + 1, Version: 2, Time: at.Time, Stream: event.StreamLog, Type: event.TypeLogRestored, ID: "parting", AppendSize: 1, Data: data,
	}}}
}

// succeeded returns the files and events of a 40-frame log whose ID changes after frame 20.
func succeeded(t testing.TB, r event.LogRestored) (vfs.FS, []event.Event) {
	t.Helper()
	frames := testScript(2, 40, 3)
	part := parting(t, &frames[19], r)
	for i := range frames[20:] {
		f := &frames[20+i]
		f.index, f.term = f.index+1, f.term+2
		for j := range f.events {
			f.events[j].Position++
		}
	}
	fs := vfs.NewMem()
	l := createTest(t, fs, 1500, frames[:20])
	if err := l.Succeed(nextID); err != nil {
		t.Fatal(err)
	}
	after := append([]testFrame{part}, frames[20:]...)
	appendFrames(t, l, after)
	closeTest(t, l)
	return fs, slices.Concat(allEvents(frames[:20]), allEvents(after))
}

// A restore gives a log a new ID, but keeps its segments. The LogRestored event must name both the old and the new ID.
func TestSucceed(t *testing.T) {
	said := event.LogRestored{LogID: uuid.UUID(nextID).String(), From: uuid.UUID(testID).String(), Position: 9, Recovered: true}
	fs, events := succeeded(t, said)
	last := uint64(len(events))
	l := openTest(t, fs, last)
	if id, size, _ := l.Identity(); id != nextID || size != 1500 {
		t.Errorf("it is log %x with segments of %d bytes", id, size)
	}
	checkLog(t, l, events)
	closeTest(t, l)
	if found, whole := checkAll(t, files(t, fs), last); len(found) > 0 || len(whole) < 5 {
		t.Errorf("%d whole segments, found %v", len(whole), found)
	}

	for what, wrong := range map[string]event.LogRestored{
		"from another log": {LogID: said.LogID, From: said.LogID},
		"to another log":   {LogID: said.From, From: said.From},
	} {
		fs, events := succeeded(t, wrong)
		_, err := Open(Options{FS: fs, Dir: "log", Through: uint64(len(events)), Flush: -1})
		found, _ := checkAll(t, files(t, fs), uint64(len(events)))
		if !isCorrupt(err) || !strings.Contains(err.Error(), "differs from the previous segment") || len(found) == 0 {
			t.Errorf("%s: Open says %v, Check found %v", what, err, found)
		}
	}
}

// Relabel produces the same bytes as writing the segment under the new log ID.
func TestRelabel(t *testing.T) {
	frames := testScript(2, 40, 3)
	fs := placeFiles(t, testFiles(t, 1500, frames))
	theirs := vfs.NewMem()
	l := openTest(t, theirs, 0)
	if err := l.Create(nextID, 1500); err != nil {
		t.Fatal(err)
	}
	appendFrames(t, l, frames)
	closeTest(t, l)
	want := files(t, theirs)
	names := slices.Sorted(maps.Keys(want))
	for _, name := range names[:len(names)-1] {
		if err := Relabel(fs, "log/"+name, "copy", nextID); err != nil {
			t.Fatal(err)
		}
		if got := readFile(t, fs, "copy"); string(got) != string(want[name]) {
			t.Errorf("%s has other bytes", name)
		}
	}
	damaged := files(t, fs)[names[1]]
	damaged[len(damaged)/2] ^= 1
	writeFile(t, fs, "log/"+names[1], damaged)
	for _, name := range names[1:] { // includes the last segment, which is not sealed
		if err := Relabel(fs, "log/"+name, "copy", nextID); (err == nil) != (name != names[1] && name != names[len(names)-1]) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// OpenApplied reads past the last durable checkpoint, up to the first missing or torn data.
func TestOpenApplied(t *testing.T) {
	s := newScene(t)
	last := s.frames[len(s.frames)-1].last()
	torn := s.frames[slices.IndexFunc(s.frames, func(f testFrame) bool { return f.last() > s.end(1) })]
	for what, c := range map[string]struct {
		spoil func(all map[string][]byte)
		want  uint64
	}{
		"whole":             {func(map[string][]byte) {}, last},
		"a file is missing": {func(all map[string][]byte) { delete(all, s.names[2]) }, s.end(1)},
		"a frame is torn":   {func(all map[string][]byte) { all[s.names[2]][segmentHeaderSize+5] ^= 1 }, torn.events[0].Position - 1},
		"a footer is torn":  {func(all map[string][]byte) { b := all[s.names[2]]; b[len(b)-3] ^= 1 }, s.end(2)},
		"two footers are":   {func(all map[string][]byte) { zeroEnd(all[s.names[1]]); zeroEnd(all[s.names[3]]) }, s.end(1)},
	} {
		for _, savepoint := range []uint64{0, s.inside(0), s.end(0)} {
			all := maps.Clone(s.all)
			for name, b := range all {
				all[name] = slices.Clone(b)
			}
			c.spoil(all)
			l, err := OpenApplied(Options{FS: placeFiles(t, all), Dir: "log", Through: savepoint, Flush: -1})
			if err != nil {
				t.Fatalf("%s, savepoint %d: %v", what, savepoint, err)
			}
			if l.Last() != c.want {
				t.Errorf("%s, savepoint %d: it ends at %d, want %d", what, savepoint, l.Last(), c.want)
			}
			checkLog(t, l, allEvents(s.frames)[:l.Last()])
			closeTest(t, l)
		}
	}
	delete(s.all, s.names[0])
	if _, err := OpenApplied(Options{FS: placeFiles(t, s.all), Dir: "log", Through: s.end(0), Flush: -1}); !isCorrupt(err) {
		t.Errorf("a file before the savepoint is missing: %v", err)
	}
}

func zeroEnd(b []byte) { clear(b[len(b)-trailerSize:]) }
