package fsm_test

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/fsm"
	. "cairn/fsm/fsmtest"
	eventlog "cairn/log"
	"cairn/snapshot"
)

func TestMachine_InstallsSnapshotOfAnother(t *testing.T) {
	logs, mod := script()
	fs1, fs2 := vfs.NewMem(), vfs.NewMem()
	small := func(o *fsm.Options) { o.SavepointEvents = 7 }
	m1, m2 := OpenMachine(t, fs1, small), OpenMachine(t, fs2, small)
	s1, s2 := OpenStore(t, fs1, m1), OpenStore(t, fs2, m2)
	Outcomes(t, m1, logs[:18])
	Outcomes(t, m2, logs[:6])
	m1.AwaitSavepoint()
	Take(t, m1, s1)

	before := m2.View(0) // must stay readable while a snapshot replaces its files
	Restore(t, s1, s2, m2)
	expectEvents(t, m2, mod.events[:1+2*17])
	if e, err := before.Event(3); err != nil || e.Position != 3 {
		t.Errorf("an open view after the install: %+v, %v", e, err)
	}
	// A second install must not delete the view's files either.
	Outcomes(t, m1, logs[18:20])
	m1.AwaitSavepoint()
	Take(t, m1, s1)
	Restore(t, s1, s2, m2)
	if e, err := before.Event(2); err != nil || e.Position != 2 {
		t.Errorf("an open view after the second install: %+v, %v", e, err)
	}
	before.Close()

	// Both machines continue, and the one that installed a snapshot can serve snapshots itself.
	Outcomes(t, m1, logs[20:])
	Outcomes(t, m2, logs[10:])
	expectEvents(t, m2, mod.events)
	expectFilters(t, m2, mod.events)
	if got, want := logBytes(t, fs2, m2), logBytes(t, fs1, m1); got != want {
		t.Errorf("log\n%s, want\n%s", got, want)
	}
	m2.AwaitSavepoint()
	Take(t, m2, s2)
	fs3 := vfs.NewMem()
	m3 := OpenMachine(t, fs3, small)
	Restore(t, s2, OpenStore(t, fs3, m3), m3)
	expectEvents(t, m3, mod.events)
	for _, m := range []*Node{m1, m2, m3} {
		if err := m.Close(); err != nil {
			t.Error(err)
		}
	}
	again := OpenMachine(t, fs2, small)
	defer again.Close()
	expectEvents(t, again, mod.events)
}

func TestMachine_DropsCheckpointOfUnusedSnapshot(t *testing.T) {
	logs, _ := script()
	fs := vfs.NewMem()
	m := OpenMachine(t, fs, nil)
	defer m.Close()
	Outcomes(t, m, logs)
	snap, err := m.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	m.AwaitSavepoint()
	index, _ := m.Applied()
	dir := fs.PathJoin(m.Images.Dir(), snapshot.StateName(index))
	if _, err := fs.Stat(dir); err != nil {
		t.Fatalf("no checkpoint: %v", err)
	}
	snap.Release()
	if _, err := fs.Stat(dir); err == nil {
		t.Error("the checkpoint is still there")
	}
}

// A snapshot can be requested before any new entry is applied.
func TestMachine_SnapshotAfterOpen(t *testing.T) {
	logs, _ := script()
	fs := vfs.NewMem()
	m := OpenMachine(t, fs, nil)
	Outcomes(t, m, logs)
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	m = OpenMachine(t, fs, nil)
	defer m.Close()
	if _, err := m.Snapshot(); err != nil {
		t.Error(err)
	}
}

func TestMachine_RejectsOlderSnapshot(t *testing.T) {
	logs, _ := script()
	fs1, fs2 := vfs.NewMem(), vfs.NewMem()
	var fatal error
	m1, m2 := OpenMachine(t, fs1, nil), OpenMachine(t, fs2, func(o *fsm.Options) { o.OnFatal = func(err error) { fatal = err } })
	defer m1.Close()
	defer m2.Close()
	s1, s2 := OpenStore(t, fs1, m1), OpenStore(t, fs2, m2)
	Outcomes(t, m1, logs[:8])
	Outcomes(t, m2, logs)
	Take(t, m1, s1)
	if err := m2.Restore(Send(t, s1, s2)); err == nil || fatal == nil {
		t.Errorf("Restore = %v, fatal = %v; want the node to stop", err, fatal)
	}
}

// If a snapshot lacks events that the node has applied, the cluster has lost data.
func TestMachine_RejectsSnapshotMissingAppliedEvents(t *testing.T) {
	logs, _ := script()
	fs1, fs2 := vfs.NewMem(), vfs.NewMem()
	var fatal error
	m1, m2 := OpenMachine(t, fs1, nil), OpenMachine(t, fs2, func(o *fsm.Options) { o.OnFatal = func(err error) { fatal = err } })
	defer m1.Close()
	defer m2.Close()
	s1, s2 := OpenStore(t, fs1, m1), OpenStore(t, fs2, m2)
	Outcomes(t, m1, logs)
	Outcomes(t, m2, rafted([]entry{{time: 0, appends: []event.Append{One("a-0", "T", WithID("lost"))}}}))
	Take(t, m1, s1)
	if err := m2.Restore(Send(t, s1, s2)); err == nil || fatal == nil || !strings.Contains(err.Error(), "continues without the event at position 2") {
		t.Errorf("Restore = %v, fatal = %v; want the node to stop", err, fatal)
	}
	v := m2.View(0)
	defer v.Close()
	if e, err := v.Event(2); err != nil || e.ID != "lost" {
		t.Errorf("it has %+v, %v", e, err)
	}
}

// Damage in the last event does not let a snapshot replace the intact events before it.
func TestMachine_RejectsSnapshotMissingReadableEvents(t *testing.T) {
	logs, _ := script()
	fs1, fs2 := vfs.NewMem(), vfs.NewMem()
	m1, m2 := OpenMachine(t, fs1, nil), OpenMachine(t, fs2, func(o *fsm.Options) { o.OnFatal = func(error) {} })
	defer m1.Close()
	defer m2.Close()
	s1, s2 := OpenStore(t, fs1, m1), OpenStore(t, fs2, m2)
	Outcomes(t, m1, logs)
	Outcomes(t, m2, rafted([]entry{{time: 0, appends: []event.Append{One("a-0", "T", WithID("lost")), One("a-0", "T", WithID("unreadable"))}}}))
	Take(t, m1, s1)

	f, err := fs2.OpenReadWrite(fs2.PathJoin(MainGeneration, "log", eventlog.SegmentName(1)), vfs.WriteCategoryUnspecified)
	if err != nil {
		t.Fatal(err)
	}
	content, err := io.ReadAll(f)
	if err == nil {
		_, err = f.WriteAt([]byte("overwrite"), int64(bytes.Index(content, []byte("unreadable"))))
	}
	if err := errors.Join(err, f.Close()); err != nil {
		t.Fatal(err)
	}

	err = m2.Restore(Send(t, s1, s2))
	if lost, ok := errors.AsType[*fsm.LostEventError](err); !ok || lost.Position != 2 {
		t.Errorf("Restore = %v, want an error about the event at position 2", err)
	}
}

// If the state directory is missing after a savepoint, the node must not start with an empty state.
func TestMachine_LostStateIsRejected(t *testing.T) {
	logs, _ := script()
	fs := vfs.NewMem()
	m := OpenMachine(t, fs, nil)
	Outcomes(t, m, logs)
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	if err := fs.RemoveAll("logs/main/gen-000001/state"); err != nil {
		t.Fatal(err)
	}
	if m, err := TryOpen(fs, nil); err == nil {
		t.Errorf("opened at %v", fmtApplied(m))
	}
}

func fmtApplied(m *Node) (at [2]uint64) {
	at[0], at[1] = m.Applied()
	return at
}
