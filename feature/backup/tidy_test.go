package backup

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/feature/removal"
	"cairn/fsm"
	"cairn/internal/testutil/crashfs"
	"cairn/internal/testutil/sample"
	eventlog "cairn/log"
	"cairn/snapshot"
)

// upgrade raises the cluster version to the newest one.
func (s *source) upgrade(t *testing.T) {
	t.Helper()
	c, err := event.SystemCommand(event.StreamLog, event.TypeClusterVersion, event.ClusterVersion{Version: event.ClusterVersionNewest})
	must(t, err)
	if o := s.apply(t, testNow(), c)[0]; !o.OK() {
		t.Fatalf("upgrade: %+v", o)
	}
}

// delete deletes streams and permits the physical removal of their payloads.
func (s *source) delete(t *testing.T, streams ...string) {
	t.Helper()
	var targets []removal.DeleteTarget
	for _, stream := range streams {
		targets = append(targets, removal.DeleteTarget{Stream: stream})
	}
	p, err := removal.PlanDeletion(t.Context(), s.machine, targets...)
	must(t, err)
	commands, err := p.Commands(event.History{Log: s.machine.LogID()}, "test", "")
	must(t, err)
	released := event.DeletionsReleased{}
	for _, c := range commands {
		o := s.apply(t, testNow(), c)[0]
		if !o.OK() {
			t.Fatalf("delete: %+v", o)
		}
		released.Deletions = append(released.Deletions, o.Last)
	}
	c, err := event.SystemCommand(event.StreamDeletions, event.TypeDeletionsReleased, released)
	must(t, err)
	if o := s.apply(t, testNow(), c)[0]; !o.OK() {
		t.Fatalf("release: %+v", o)
	}
}

// say appends an event with the marker text that tests later search the files for.
func (s *source) say(t *testing.T, stream string) (position uint64) {
	t.Helper()
	c := visit(int(s.index) + 5000)
	c.Append.Events[0].Stream, c.Append.Events[0].Data = stream, []byte(secret)
	return s.apply(t, testNow(), c)[0].First
}

// packed returns the number of compressed segments in a backup, and the stored size of all segments.
func packed(t *testing.T, fs vfs.FS) (count int, size int64) {
	t.Helper()
	m, err := Read(fs, testDir)
	must(t, err)
	for _, s := range m.Segments {
		st, err := vfs.Root(fs).Stat(fs.PathJoin(testDir, logName, s.Name))
		must(t, err)
		if size += st.Size(); st.Size() < s.Size {
			count++
		}
	}
	return count, size
}

// From cluster version 5, a backup compresses its segments and removes erased and deleted payloads. Before that version, it keeps
// the format that older releases can read.
func TestRun_Packs(t *testing.T) {
	fs, n := vfs.NewMem(), newSource(t, testLogID)
	n.fill(t, 1, 40)
	run := func(format int) *Summary {
		t.Helper()
		s, err := runBackup(fs, n)
		must(t, err)
		m, err := whole(fs, testDir)
		must(t, err)
		if m.Format != format || m.Position != n.last() {
			t.Fatalf("format %d up to %d, want %d up to %d", m.Format, m.Position, format, n.last())
		}
		return s
	}
	run(manifestFormat)
	if count, _ := packed(t, fs); count > 0 {
		t.Errorf("%d segments are packed before the cluster version allows that", count)
	}
	n.upgrade(t)
	for i := range 9 {
		n.say(t, fmt.Sprintf("talk-%d", i))
		n.fill(t, 1000+3*i, 1003+3*i)
	}
	s := run(packedFormat)
	count, before := packed(t, fs)
	if count < len(s.Segments)-2 {
		t.Errorf("%d of %d segments are packed", count, len(s.Segments))
	}
	if !hasSecretUnpacked(t, fs) {
		t.Fatal("the backup never had it")
	}
	n.delete(t, "talk-0", "talk-3", "talk-8")
	n.erase(t, []uint64{n.find(t, "talk-1"), n.find(t, "talk-2"), n.find(t, "talk-4"), n.find(t, "talk-5"), n.find(t, "talk-6"), n.find(t, "talk-7")})
	if s := run(packedFormat); s.Copied > 2 {
		t.Errorf("%d segments were copied again", s.Copied)
	}
	if hasSecretUnpacked(t, fs) {
		t.Error("the backup still has what is deleted or erased")
	}
	if _, after := packed(t, fs); after > before+4096 {
		t.Errorf("%d bytes, and %d before the deletion", after, before)
	}
	// A node sends its compressed segments without decompressing them.
	must(t, n.pack(t))
	must(t, fs.RemoveAll(testDir))
	n.sent()
	run(packedFormat)
	if _, pieces := n.sent(); !strings.Contains(strings.Join(pieces, " "), "packed") {
		t.Errorf("it asked for %q", pieces)
	}
	if hasSecretUnpacked(t, fs) {
		t.Error("a new backup has what is deleted or erased")
	}
	if r, err := restoreTo(fs, testData, RestoreOptions{}); err != nil || r.Position != n.last() {
		t.Errorf("restored %+v, %v", r, err)
	}
	must(t, checkDir(fs, testData))
}

// find returns the position of a stream's first event.
func (s *source) find(t *testing.T, stream string) uint64 {
	t.Helper()
	v := s.machine.View(0).WithDeleted()
	defer v.Close()
	c, err := v.Select(fsm.Selection{Filter: event.Filter{Stream: stream}})
	must(t, err)
	defer c.Close()
	if !c.Next() {
		t.Fatalf("stream %s has no event: %v", stream, c.Err())
	}
	return c.Event().Position
}

// pack compresses the node's sealed segments.
func (s *source) pack(t *testing.T) error {
	t.Helper()
	snap, err := s.machine.Snapshot()
	must(t, err)
	snap.Release()
	for {
		name, _, err := s.machine.Storage().Pack(t.Context(), nil)
		if name == "" || err != nil {
			return err
		}
	}
}

// hasSecretUnpacked reports whether the backup contains the marker text, also inside compressed segments.
func hasSecretUnpacked(t *testing.T, fs vfs.FS) bool {
	t.Helper()
	return hasSecret(t, eventlog.Unpacked(fs), testDir)
}

// A crash while a backup removes deleted data and compresses segments leaves it readable. The next backup finishes the removal.
func TestCrash_Tidy(t *testing.T) {
	sample.Long(t)
	mem, n := crashfs.New(), newSource(t, testLogID)
	must(t, snapshot.MakeDir(mem, "/mnt", 0o755))
	n.upgrade(t)
	for i := range 5 {
		n.say(t, fmt.Sprintf("talk-%d", i))
		n.fill(t, 1+3*i, 4+3*i)
	}
	_, err := runBackup(mem, n)
	must(t, err)
	n.delete(t, "talk-0", "talk-1", "talk-2")
	n.erase(t, []uint64{n.find(t, "talk-3"), n.find(t, "talk-4")})
	crashEverywhere(t, mem, percents, func(fs vfs.FS) {
		_, err := runBackup(fs, n)
		must(t, err)
	}, func(crashed *crashfs.MemFS, _ int, at string) {
		if _, err := whole(crashed, testDir); err != nil {
			t.Fatalf("%s: %v", at, err)
		}
		if _, err := runBackup(crashed, n); err != nil {
			t.Fatalf("%s: the next run: %v", at, err)
		}
		if m, err := whole(crashed, testDir); err != nil || m.Position != n.last() || hasSecretUnpacked(t, crashed) {
			t.Fatalf("%s: after the next run: %v, or it still has the data", at, errors.Join(err))
		}
	})
}
