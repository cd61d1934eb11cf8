package cluster

import (
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/clustertest"
	"cairn/cluster/health"
	"cairn/cluster/storage"
	"cairn/cluster/wire"
)

func newTestReplica() (*replica, *memMachine, *recorded) {
	m, f := newMachine(), newRecorded()
	log := storage.NewLog(clustertest.NewLog(), f.fatal, time.Minute, func(int, int64, time.Duration) {})
	return &replica{StateMachine: m, fatal: f.fatal, log: log, news: new(wire.News), commits: new(wire.Commits), stats: newMetrics(), timer: new(health.Stopwatch), changed: func() {}}, m, f
}

// An entry with a wrong checksum is not applied, and neither is any entry after it.
func TestReplica_Checks(t *testing.T) {
	r, m, f := newTestReplica()
	good := raft.Log{Index: 1, Term: 1, Type: raft.LogNoop, Data: []byte("x")}
	storage.SealEntry(&good)
	if r.ApplyBatch([]*raft.Log{&good}); m.applied != 1 {
		t.Fatal("a good entry was not applied")
	}
	bad := good
	bad.Data = []byte("y")
	responses := r.ApplyBatch([]*raft.Log{&good, &bad})
	for i, response := range responses {
		if err, ok := response.(error); !ok || !errors.Is(err, storage.ErrCheck) {
			t.Errorf("response %d: %v", i, response)
		}
	}
	if len(responses) != 2 || m.applied != 1 || len(f.errs()) != 1 {
		t.Errorf("%d responses, %d batches applied, fatal errors %v", len(responses), m.applied, f.errs())
	}
	r.Apply(&good)
	if m.applied != 1 {
		t.Error("an entry was applied after a fatal error")
	}
}

// A node that cannot apply an entry exits, because skipping it would make its state diverge.
func TestReplica_ApplyError(t *testing.T) {
	r, m, f := newTestReplica()
	m.onApply = func([]*raft.Log) error { return errors.New("unknown entry format") }
	l := raft.Log{Index: 9, Type: raft.LogCommand}
	storage.SealEntry(&l)
	r.Apply(&l)
	if errs := f.errs(); len(errs) != 1 || !strings.Contains(errs[0].Error(), "entry 9: unknown entry format") {
		t.Errorf("fatal errors %v", errs)
	}
	if err := r.Restore(io.NopCloser(strings.NewReader("{}"))); !errors.Is(err, errEnded) {
		t.Errorf("installs a snapshot after a fatal error: %v", err)
	}
	if _, err := r.Snapshot(); !errors.Is(err, errEnded) {
		t.Errorf("takes a snapshot that Raft thinks has entry 9: %v", err)
	}
}

// At startup, a node replays the entries that it had applied before it stopped, and only then starts Raft.
func TestReplay(t *testing.T) {
	r, m, f := newTestReplica()
	log := storage.NewLog(clustertest.NewLog(), f.fatal, time.Minute, func(int, int64, time.Duration) {})
	var logs []*raft.Log
	for i := uint64(5); i <= 100; i++ {
		logs = append(logs, &raft.Log{Index: i, Term: 1, Type: raft.LogNoop})
	}
	if err := log.StoreLogs(logs); err != nil {
		t.Fatal(err)
	}
	m.durable, m.tail = 10, 90
	var applied []uint64
	m.onApply = func(logs []*raft.Log) error {
		for _, l := range logs {
			applied = append(applied, l.Index)
		}
		return nil
	}
	n := &Node{sm: m, machine: r, cache: storage.NewCache(log, 1<<20), fatal: f.fatal, replayed: &raft.SnapshotMeta{Index: 89}}
	if err := n.replay(t.Context(), nil); err != nil {
		t.Fatal(err)
	}
	if len(applied) != 80 || applied[0] != 11 || applied[79] != 90 || !slices.IsSorted(applied) {
		t.Errorf("applied entries %v, want 11 to 90", applied)
	}

	// Raft would not pass on the missing entry, so the node must not start.
	n.cache = storage.NewCache(&faultyLog{LogStore: log, missing: 70}, 1<<20)
	if err := n.replay(t.Context(), nil); !errors.Is(err, raft.ErrLogNotFound) {
		t.Errorf("an entry can't be read: %v", err)
	}
	n.cache = storage.NewCache(log, 1<<20)
	m.onApply = func([]*raft.Log) error { return errors.New("no room") }
	if err := n.replay(t.Context(), nil); err == nil || len(f.errs()) != 1 {
		t.Errorf("an entry can't be applied: %v, fatal errors %v", err, f.errs())
	}
}

// faultyLog can't read one of its entries.
type faultyLog struct {
	raft.LogStore
	missing uint64
}

func (l *faultyLog) GetLog(index uint64, entry *raft.Log) error {
	if index == l.missing {
		return raft.ErrLogNotFound
	}
	return l.LogStore.GetLog(index, entry)
}
