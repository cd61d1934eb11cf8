package backup

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/feature/removal"
	"cairn/fsm"
	"cairn/internal/testutil/crashfs"
	eventlog "cairn/log"
	"cairn/snapshot"
)

// A restore reuses segments in their stored form, and needs disk space only for that size. It rewrites the events if additional
// erasures apply or a file is corrupt.
func TestRestore_KeepsFiles(t *testing.T) {
	mem := crashfs.New()
	n := newSourceAt(t, testLogID, event.ClusterVersionNewest)
	n.fill(t, 1, 30)
	_, err := runBackup(mem, n)
	must(t, err)
	records, err := n.records()
	must(t, err)
	m, err := Read(mem, testDir)
	must(t, err)
	first := m.Segments[0].Name
	stored, whole := int64(0), int64(0)
	for _, s := range m.Segments {
		st, err := mem.Stat(mem.PathJoin(testDir, logName, s.Name))
		must(t, err)
		stored, whole = stored+st.Size()+s.Size/4, whole+s.Size+s.Size/4
	}
	if stored >= whole {
		t.Fatal("no segment is packed")
	}
	for _, tt := range []struct {
		name  string
		o     RestoreOptions
		free  int64
		keeps bool
	}{
		{"everything", RestoreOptions{}, stored, true},
		{"a part", RestoreOptions{Position: m.Position - 1}, stored, true},
		{"with --erasures", RestoreOptions{Erasures: []event.Event{{Stream: event.StreamErasures, Type: event.TypeErasuresReleased}}}, whole, false},
	} {
		fs := clone(mem)
		fs.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: uint64(tt.free - 1), TotalBytes: 1 << 50})
		if _, err := restoreTo(fs, testData, tt.o); !errors.As(err, new(*snapshot.SpaceError)) {
			t.Errorf("%s, without room: %v", tt.name, err)
		}
		fs.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: uint64(tt.free), TotalBytes: 1 << 50})
		r, err := restoreTo(fs, testData, tt.o)
		must(t, err)
		checkRestored(t, fs, testData, records, r)
		has := readFile(t, fs, fs.PathJoin(testData, "logs/main/gen-000001/log", first))
		if got := bytes.Equal(has, readFile(t, fs, fs.PathJoin(testDir, logName, first))); got != tt.keeps {
			t.Errorf("%s: the file is the same: %v", tt.name, got)
		}
	}
	fs := clone(mem)
	flip(t, fs, fs.PathJoin(testDir, logName, first), 100)
	if _, err := restoreTo(fs, testData, RestoreOptions{}); err == nil || !strings.Contains(err.Error(), first) {
		t.Errorf("with a damaged file: %v", err)
	}
	if _, err := fs.Stat(testData); err == nil {
		t.Error("there is a node")
	}
}

// An archive may still contain deleted or erased payloads. A restore that reuses its segments must not serve them.
func TestRestore_FilesWithRemovedData(t *testing.T) {
	mem := vfs.NewMem()
	n := newSourceAt(t, testLogID, event.ClusterVersionNewest)
	n.fill(t, 1, 30)
	v := n.machine.View(0)
	erased, err := v.EventAt("order-2", 1)
	must(t, err)
	v.Close()
	own := func(stream, typ string, body any) {
		t.Helper()
		c, err := event.SystemCommand(stream, typ, body)
		must(t, err)
		if o := n.apply(t, testNow(), c)[0]; !o.OK() {
			t.Fatalf("%s: %+v", typ, o)
		}
	}
	own(event.StreamErasures, event.TypePayloadsErased, event.PayloadsErased{
		Erasure: event.NewID(), Reason: "test", Positions: []uint64{erased.Position}, Through: n.last(), History: event.History{Log: testLogID},
	})
	own(event.StreamErasures, event.TypeErasuresReleased, event.ErasuresReleased{Through: n.last()})
	plan, err := removal.PlanDeletion(t.Context(), n.machine, removal.DeleteTarget{Stream: "order-1"})
	must(t, err)
	deletions, err := plan.Commands(event.History{Log: testLogID}, "", "")
	must(t, err)
	n.apply(t, testNow(), deletions...)
	own(event.StreamDeletions, event.TypeDeletionsReleased, event.DeletionsReleased{Deletions: []uint64{n.last()}})
	_, err = runBackup(mem, n)
	must(t, err)
	m, err := Read(mem, testDir)
	must(t, err)
	first := m.Segments[0].Name // the backup has removed payloads from this segment, so put the original back
	must(t, writeFile(mem, mem.PathJoin(testDir, logName, first), readFile(t, n.fs, n.fs.PathJoin(n.gens.LogDir(), first))))

	_, err = restoreTo(mem, testData, RestoreOptions{})
	must(t, err)
	secret := []byte(`{"n":2,"text":"`)
	if !bytes.Contains(readFile(t, eventlog.Unpacked(mem), mem.PathJoin(testData, "logs/main/gen-000001/log", first)), secret) {
		t.Fatal("the file was not kept")
	}
	restored, err := openData(mem, testData)
	must(t, err)
	defer func() { must(t, restored.close()) }()
	v = restored.machine.View(0)
	defer v.Close()
	if e, err := v.Event(erased.Position); err != nil || !e.Erased || bytes.Contains(e.Data, []byte("text")) {
		t.Errorf("an erased event: %+v, %v", e, err)
	}
	if e, err := v.EventAt("order-1", 1); !errors.Is(err, fsm.ErrDeleted) {
		t.Errorf("a deleted event: %+v, %v", e, err)
	}
	positions, err := plan.Positions()
	must(t, err)
	v.WithDeleted()
	for _, p := range slices.Concat(positions, []uint64{erased.Position}) {
		if r, err := v.Record(p); err != nil || !r.Erased || len(r.Payload) > 0 {
			t.Errorf("position %d: %+v, %v", p, r, err)
		}
	}
	if through, _ := restored.machine.Storage().WipeTarget(); through <= restored.machine.Storage().WipedPosition() {
		t.Errorf("the node won't remove it: through %d, done up to %d", through, restored.machine.Storage().WipedPosition())
	}
}
