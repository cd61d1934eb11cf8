package fsm_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/hashicorp/raft"
	"pgregory.net/rapid"

	"cairn/event"
	"cairn/fsm"
	. "cairn/fsm/fsmtest"
	"cairn/internal/testutil/crashfs"
	"cairn/internal/testutil/sample"
	eventlog "cairn/log"
	"cairn/snapshot"
)

// memberRemoval returns the entry that permanently removes a node.
func memberRemoval(t Failer, index uint64, node string) *raft.Log {
	c, err := event.SystemCommand(event.StreamMembers, event.TypeMemberRemoved, event.MemberRemoved{NodeID: node})
	if err != nil {
		t.Fatalf("%v", err)
	}
	c.Seed, c.Append.Events[0].ID = [16]byte{}, node
	return &raft.Log{Index: index, Term: 4, Data: event.EncodeEntry(nil, 200, [][]byte{event.EncodeCommand(nil, &c)})}
}

// expectSame compares the reads of two machines, and then their outcomes for further entries, which include retries.
func expectSame(t Failer, got, want *Node, more []*raft.Log) {
	t.Helper()
	if g, w := got.StateToSave(), want.StateToSave(); !reflect.DeepEqual(g, w) {
		t.Fatalf("state as of %d, %d\n%s, want %d, %d\n%s", g.Index, g.Position, g.Extra, w.Index, w.Position, w.Extra)
	}
	v, w := got.View(0), want.View(0)
	defer v.Close()
	defer w.Close()
	streams, err := v.Streams("", "", 100)
	wanted, err2 := w.Streams("", "", 100)
	if err != nil || err2 != nil || !slices.Equal(streams, wanted) {
		t.Fatalf("streams %v, %v; want %v, %v", streams, err, wanted, err2)
	}
	for _, s := range wanted {
		g, err := v.Head(s.Stream)
		h, err2 := w.Head(s.Stream)
		if err != nil || err2 != nil || g != h {
			t.Fatalf("head of %s is %+v, %v; want %+v, %v", s.Stream, g, err, h, err2)
		}
	}
	for i := range want.Position()>>fsm.SubtreeLevel + 1 {
		g, err := v.Index().GetAll([][]byte{fsm.SubtreeKey(i)})
		h, err2 := w.Index().GetAll([][]byte{fsm.SubtreeKey(i)})
		if err != nil || err2 != nil || !reflect.DeepEqual(g, h) {
			t.Fatalf("subtree %d is %x, %v; want %x, %v", i, g, err, h, err2)
		}
	}
	if g, w := Outcomes(t, got, more), Outcomes(t, want, more); !reflect.DeepEqual(g, w) {
		t.Fatalf("outcomes\n%+v, want\n%+v", g, w)
	}
	if g, w := got.TreeRoot(), want.TreeRoot(); !slices.Equal(g, w) {
		t.Fatalf("tree root %x, want %x", g, w)
	}
}

// Rebuilds the state from random logs, from scratch or from a partial rebuild, and substitutes it for the state that Apply produced.
func TestFold_MatchesApply(t *testing.T) {
	sample.Long(t)
	var resumed, retries, saved, subtrees int
	sample.Checks(t, 25)
	sample.CheckUntil(t, func(t *rapid.T) {
		entries := anyEntries(t)
		for i := range rapid.IntRange(0, 3).Draw(t, "big") { // enough events to complete Merkle subtrees
			var a event.Append
			for j := range 200 {
				a.Events = append(a.Events, event.Event{Stream: fmt.Sprintf("big-%d", j%7), Type: "B", ID: fmt.Sprintf("big %d %d", i, j), IDChosen: true})
			}
			entries = append(entries, entry{time: 90, appends: []event.Append{a}})
		}
		logs := rafted(entries)
		last := logs[len(logs)-1].Index
		logs = append(logs, memberRemoval(t, last+1, "node-8"), memberRemoval(t, last+2, "node-8"))
		fs := vfs.NewMem()
		small := func(o *fsm.Options) { o.SavepointEvents = rapid.Uint64Range(5, 100).Draw(t, "savepoint every") }
		applied := OpenMachine(t, fs, small)
		Outcomes(t, applied, logs)
		mod := born()
		ends := []uint64{1} // the last position of each frame; entry i ends at ends[i+1]
		for _, e := range entries {
			mod.apply(e.time, e.appends)
			ends = append(ends, uint64(len(mod.events)))
		}
		if err := applied.Close(); err != nil {
			t.Fatalf("close: %v", err)
		}
		index, position := applied.Durable()

		stateDir := "folded"
		if rapid.Bool().Draw(t, "in two steps") {
			resumed++
			i := rapid.IntRange(0, len(ends)-1).Draw(t, "first to")
			at := uint64(BirthIndex)
			if i > 0 {
				at = FirstIndex + uint64(i) - 1
			}
			if _, err := FoldInto(fs, stateDir, at, ends[i]); err != nil {
				t.Fatalf("fold to entry %d, position %d: %v", at, ends[i], err)
			}
		}
		folded, err := FoldInto(fs, stateDir, index, position)
		if err != nil || folded.LogID != LogID || folded.Version != 1 {
			t.Fatalf("fold: %+v, %v", folded, err)
		}
		again, err := FoldInto(fs, stateDir, index, position)
		if err != nil || again.Events != 0 {
			t.Fatalf("fold again: %+v, %v", again, err)
		}

		// A second machine gets a copy of the log and the rebuilt state.
		other := vfs.NewMem()
		twin := OpenMachine(t, other, small)
		if err := twin.Close(); err != nil {
			t.Fatalf("close: %v", err)
		}
		for from, to := range map[string]string{"logs/main/gen-000001/log": "logs/main/gen-000001/log", stateDir: "logs/main/gen-000001/state"} {
			if err := other.RemoveAll(to); err != nil {
				t.Fatalf("remove: %v", err)
			}
			if ok, err := vfs.Clone(fs, other, from, to); err != nil || !ok {
				t.Fatalf("clone: %v", err)
			}
		}
		if err := snapshot.WriteSavepoint(other, "logs/main/gen-000001", index, position); err != nil {
			t.Fatalf("savepoint: %v", err)
		}
		applied, twin = OpenMachine(t, fs, small), OpenMachine(t, other, small)
		if !twin.Removed("node-8") || twin.ClusterVersion() != 1 || twin.LogID() != LogID {
			t.Fatalf("removed %v, version %d, log %s", twin.Removed("node-8"), twin.ClusterVersion(), twin.LogID())
		}
		if rapid.Bool().Draw(t, "read") {
			want := append(mod.events, mustEvent(t, applied, uint64(len(mod.events)+1)))
			expectEvents(t, twin, want)
			expectFilters(t, twin, want)
		}
		more := rafted(append(slices.Clone(entries), anyEntries(t)...))[1:]
		for i, l := range more {
			l.Index = index + uint64(i) + 1
		}
		saved += int(position)
		subtrees += int(position >> fsm.SubtreeLevel)
		expectSame(t, twin, applied, more)
		for _, e := range entries {
			for _, a := range e.appends {
				if a.Events[0].IDChosen {
					retries++
				}
			}
		}
		if err := errors.Join(applied.Close(), twin.Close()); err != nil {
			t.Fatalf("close: %v", err)
		}
	}, func() bool { return min(resumed, retries, subtrees) > 0 })
	t.Logf("%d folds in two steps, %d retries, %d events, %d subtrees", resumed, retries, saved, subtrees)
	if resumed == 0 || retries == 0 || subtrees == 0 {
		t.Error("the test tested nothing")
	}
}

func mustEvent(t Failer, m *Node, position uint64) event.Event {
	e, err := m.RawLog().Read(position)
	if err != nil {
		t.Fatalf("read %d: %v", position, err)
	}
	return e
}

// closedScript applies the script, closes the machine and returns its files.
func closedScript(t *testing.T) (fs *vfs.MemFS, index, position uint64) {
	logs, _ := script()
	fs = vfs.NewMem()
	m := OpenMachine(t, fs, nil)
	Outcomes(t, m, logs)
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	index, position = m.Durable()
	return fs, index, position
}

func TestFold_Rejects(t *testing.T) {
	fs, index, position := closedScript(t)
	if _, err := FoldInto(fs, "beyond", index, position); err != nil {
		t.Fatal(err)
	}
	t.Run("a state that is beyond", func(t *testing.T) {
		if _, err := FoldInto(fs, "beyond", index-1, position-2); err == nil {
			t.Error("it was folded")
		}
	})
	t.Run("an entry beyond A", func(t *testing.T) {
		if _, err := FoldInto(fs, "new-1", index-1, position); err == nil {
			t.Error("it was folded")
		}
	})
	t.Run("a log that ends before P", func(t *testing.T) {
		var damage *eventlog.CorruptError
		if _, err := FoldInto(fs, "new-2", index+1, position+1); !errors.As(err, &damage) {
			t.Errorf("Fold = %v, want damage", err)
		}
	})
	t.Run("P inside a frame", func(t *testing.T) {
		if _, err := FoldInto(fs, "new-3", index, position-1); err == nil {
			t.Error("it was folded")
		}
	})
	t.Run("a log of another birth", func(t *testing.T) {
		other := vfs.NewMem()
		m := OpenMachine(t, other, nil)
		l := birth(SegmentSize + 1)
		Outcomes(t, m, []*raft.Log{l})
		if err := m.Close(); err != nil {
			t.Fatal(err)
		}
		if _, err := FoldInto(other, "state", BirthIndex, 1); err != nil {
			t.Fatal(err)
		}
		if ok, err := vfs.Clone(other, fs, "state", "foreign"); err != nil || !ok {
			t.Fatal(err)
		}
		if _, err := FoldInto(fs, "foreign", index, position); err == nil {
			t.Error("it was folded")
		}
	})
	for name, e := range map[string]event.Event{
		"an event of the cluster that it does not know": {Stream: "$later", Type: "thing"},
		"a newer cluster version":                       {Stream: event.StreamLog, Type: event.TypeClusterVersion, Data: fmt.Appendf(nil, `{"version":%d}`, fsm.SupportedVersion+1)},
		"a removal that is not JSON":                    {Stream: event.StreamMembers, Type: event.TypeMemberRemoved, Data: []byte("?")},
	} {
		t.Run(name, func(t *testing.T) {
			fs := vfs.NewMem()
			if _, err := FoldInto(fs, "state", 9, writeLog(t, fs, e)); err == nil {
				t.Error("it was folded")
			}
		})
	}
	t.Run("a log without a birth", func(t *testing.T) {
		fs := vfs.NewMem()
		l, err := eventlog.Open(eventlog.Options{FS: fs, Dir: "logs/main/gen-000001/log"})
		if err != nil {
			t.Fatal(err)
		}
		appendTo(t, l, 2, 1, event.Event{Stream: "a", Type: "T"})
		if _, err := FoldInto(fs, "state", 9, 1); err == nil {
			t.Error("it was folded")
		}
	})
	t.Run("cancelled", func(t *testing.T) {
		var a event.Append
		for range 2 * fsm.ProgressEvery {
			a.Events = append(a.Events, event.Event{Stream: "a", Type: "T", ID: event.NewID()})
		}
		fs := vfs.NewMem()
		m := OpenMachine(t, fs, nil)
		Outcomes(t, m, rafted([]entry{{time: 1, appends: []event.Append{a}}}))
		if err := m.Close(); err != nil {
			t.Fatal(err)
		}
		index, position := m.Durable()
		ctx, cancel := context.WithCancel(context.Background())
		o := fsm.FoldOptions{FS: fs, LogDir: "logs/main/gen-000001/log", StateDir: "new", Index: index, Position: position, Progress: func(uint64) { cancel() }}
		if _, err := fsm.Fold(ctx, o); !errors.Is(err, context.Canceled) {
			t.Errorf("Fold = %v, want that it was cancelled", err)
		}
	})
}

// writeLog writes a log with its creation event and one more event, and returns its end.
func writeLog(t *testing.T, fs vfs.FS, e event.Event) uint64 {
	t.Helper()
	l, err := eventlog.Open(eventlog.Options{FS: fs, Dir: "logs/main/gen-000001/log"})
	if err != nil {
		t.Fatal(err)
	}
	appendTo(t, l, 2, 1, born().events[0], e)
	return 2
}

// appendTo initializes an empty log, appends each event in its own entry, and closes the log.
func appendTo(t *testing.T, l *eventlog.Log, index, position uint64, events ...event.Event) {
	t.Helper()
	id, err := fsm.ToLogID(LogID)
	if err := errors.Join(err, l.Cut(), l.Create(id, SegmentSize)); err != nil {
		t.Fatal(err)
	}
	for i, e := range events {
		var b eventlog.FrameBuilder
		b.Reset(index+uint64(i), 1, position+uint64(i), 1)
		e.Position, e.Version, e.Time = position+uint64(i), 1, 1
		b.Add(&e, [16]byte{})
		if err := l.Append(&b); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(l.Sync(l.Last()), l.Close()); err != nil {
		t.Fatal(err)
	}
}

// Crashes before each file operation of a rebuild, keeping part of the unsynced data. A second rebuild resumes and reaches the same state.
func TestFold_ResumesAfterCrash(t *testing.T) {
	sample.Long(t)
	sampled := sample.OneIn(t, 5)
	logs, _ := script()
	mem := crashfs.New()
	m := OpenMachine(t, mem, nil)
	Outcomes(t, m, logs)
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	index, position := m.Durable()
	var mu sync.Mutex // the store removes files while others are written
	crashes, fresh, resumed := 0, 0, 0
	check := func(at string) {
		mu.Lock()
		defer mu.Unlock()
		for _, percent := range []int{0, 10, 50, 100} {
			if at != "the end" && !sampled() {
				continue
			}
			crashes++
			left := mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: percent, RNG: rand.New(rand.NewPCG(uint64(crashes), 5))})
			folded, err := FoldInto(left, "logs/main/gen-000001/state.new", index, position)
			if err != nil {
				t.Errorf("crash before %s, %d%% kept: %v", at, percent, err)
				return
			}
			if folded.Events == position {
				fresh++
			} else {
				resumed++
			}
			if found := compareState(t, left, "logs/main/gen-000001/state.new"); len(found) > 0 {
				t.Errorf("crash before %s, %d%% kept: %q", at, percent, found)
			}
		}
	}
	_, err := FoldInto(errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind.ReadOrWrite() == errorfs.OpIsWrite {
			check(fmt.Sprintf("kind %d on %s", op.Kind, op.Path))
		}
		return nil
	})), "logs/main/gen-000001/state.new", index, position)
	if err != nil {
		t.Fatal(err)
	}
	check("the end")
	t.Logf("%d crashes; %d folds began anew, %d went on", crashes, fresh, resumed)
	if fresh == 0 || resumed == 0 {
		t.Error("the test tested nothing")
	}
}
