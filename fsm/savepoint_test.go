package fsm_test

import (
	"errors"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"cairn/event"
	"cairn/fsm"
	. "cairn/fsm/fsmtest"
)

// A snapshot that is requested while a local checkpoint (savepoint) is being written runs next, even under continuous load.
func TestSnapshot_NotStarvedBySavepoints(t *testing.T) {
	written := make(chan struct{})
	m := OpenMachine(t, vfs.NewMem(), func(o *fsm.Options) {
		o.SavepointEvents = 10
		o.RaiseVersion = func(uint32) error { <-written; return nil }
	})
	defer m.Close()
	var entries []entry
	for i := range 60 {
		entries = append(entries, entry{time: int64(i), appends: []event.Append{One("a", "T")}})
	}
	logs := rafted(entries)
	Outcomes(t, m, logs[:15])
	first := m.SavepointDone()
	if _, err := m.Snapshot(); !errors.Is(err, fsm.ErrSavepointBusy) {
		t.Fatalf("while a savepoint is written: %v", err)
	}
	Outcomes(t, m, logs[15:24])
	close(written)
	<-first
	Outcomes(t, m, logs[24:25])
	if m.SavepointDone() != first {
		t.Fatal("another savepoint came before it")
	}
	s, err := m.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	s.Release()
	if _, err := m.Snapshot(); err != nil { // savepoints resume after the snapshot
		t.Fatal(err)
	}
	before := m.SavepointDone()
	<-before
	Outcomes(t, m, logs[25:])
	if m.SavepointDone() == before {
		t.Error("no savepoint came after it")
	}
}

// A stop with nothing to save writes nothing, so it also succeeds on a full disk.
func TestMachine_StopsOnFullDisk(t *testing.T) {
	mem := vfs.NewMem()
	m := OpenMachine(t, mem, nil)
	var entries []entry
	for i := range 40 {
		entries = append(entries, entry{time: int64(i), appends: []event.Append{One("a", "T")}})
	}
	Outcomes(t, m, rafted(entries))
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	var refused atomic.Int32
	m = OpenMachine(t, errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if !strings.Contains(op.Path, "/log/") || op.Kind != errorfs.OpCreate {
			return nil
		}
		refused.Add(1)
		return syscall.ENOSPC
	})), nil)
	if err := m.Close(); err != nil || refused.Load() > 0 {
		t.Errorf("stopped with %v after %d files found no room", err, refused.Load())
	}
}
