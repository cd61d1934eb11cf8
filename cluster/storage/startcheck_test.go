package storage

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/clustertest"
)

// diskState describes the disk that a node finds when it starts.
type diskState struct {
	term     uint64
	first    uint64   // index of the first entry
	terms    []uint64 // Raft term of each entry
	snapshot uint64   // index of the snapshot; 0 = none
	snapTerm uint64
	durable  uint64
	tail     uint64
	held     uint64 // command index of the snapshot, if the store can tell
}

// indexedSnapshots is a snapshot store that knows the command index.
type indexedSnapshots struct {
	raft.SnapshotStore
	index uint64
}

func (s indexedSnapshots) CommandIndex(string) (uint64, error) { return s.index, nil }

// memStores returns stores with this log, and with the terms and votes in stable.
func memStores(t *testing.T, log raft.LogStore, stable raft.StableStore) *Stores {
	t.Helper()
	e := &endings{}
	t.Cleanup(func() {
		if errs := e.errs(); len(errs) > 0 {
			t.Errorf("the stores gave the node up: %v", errs)
		}
	})
	s, err := Open(Options{
		Log: log, Stable: stable, StallTimeout: time.Minute, CacheBytes: 1 << 20,
		Fatal: e, Stored: uncounted, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// build returns stores with this state.
func (d diskState) build(t *testing.T) (*Stores, *diskMachine, Snapshots) {
	t.Helper()
	stable := clustertest.NewStable()
	s := memStores(t, clustertest.NewLog(), stable)
	if d.term > 0 {
		if err := stable.SetUint64(keyTerm, d.term); err != nil {
			t.Fatal(err)
		}
	}
	for i, term := range d.terms {
		l := raft.Log{Index: d.first + uint64(i), Term: term, Type: raft.LogCommand, Data: []byte(fmt.Sprint(i))}
		if err := s.Log.StoreLog(&l); err != nil {
			t.Fatal(err)
		}
	}
	s.Log.Sizes.reset()
	snaps := indexedSnapshots{raft.NewInmemSnapshotStore(), d.held}
	if d.snapshot > 0 {
		clustertest.TakeSnapshot(t, snaps, d.snapshot, d.snapTerm, fmt.Sprintf(`{"Index":%d}`, d.held))
	}
	return s, &diskMachine{durable: d.durable, tail: d.tail}, snaps
}

func terms(from, n int, term uint64) (list []uint64) {
	for range n {
		list = append(list, term)
	}
	return list
}

func TestPrepare(t *testing.T) {
	ok := terms(1, 10, 2) // entries 1 to 10 of term 2
	tests := []struct {
		name     string
		disk     diskState
		refuse   string // part of the error; "" = the node may start
		restored bool
		emptied  bool
		applied  uint64 // index up to which entries count as already applied
	}{
		{name: "fresh", disk: diskState{}},
		{name: "log only", disk: diskState{term: 2, first: 1, terms: ok}},
		{name: "state within the log", disk: diskState{term: 2, first: 1, terms: ok, durable: 7, tail: 10}},
		{name: "term lost beside a log", disk: diskState{first: 1, terms: ok}, refuse: "has no term"},
		{name: "term lost beside a snapshot", disk: diskState{snapshot: 5, snapTerm: 1, held: 5, durable: 5}, refuse: "has no term"},
		{name: "term lost beside a state", disk: diskState{durable: 3}, refuse: "has no term"},
		{name: "term behind the log", disk: diskState{term: 1, first: 1, terms: ok}, refuse: "its log at 2"},
		{name: "term behind the snapshot", disk: diskState{term: 1, snapshot: 5, snapTerm: 2, held: 5, durable: 5}, refuse: "a snapshot is of term 2"},
		{name: "log shorter than the savepoint", disk: diskState{term: 2, first: 1, terms: ok, durable: 11}, refuse: "the event log has index 11"},
		{name: "log shorter than the event log", disk: diskState{term: 2, first: 1, terms: ok, durable: 7, tail: 12}, refuse: "the event log has index 12"},
		{name: "log lost, snapshot older", disk: diskState{term: 2, snapshot: 6, snapTerm: 2, held: 6, durable: 8}, refuse: "the event log has index 8"},
		{name: "log lost, nothing after the snapshot", disk: diskState{term: 2, snapshot: 8, snapTerm: 2, held: 8, durable: 8}},
		{name: "gap between snapshot and log", disk: diskState{term: 2, first: 7, terms: ok, snapshot: 5, snapTerm: 2, held: 5, durable: 5}, refuse: "begins at index 7"},
		{name: "log without its beginning", disk: diskState{term: 2, first: 7, terms: ok}, refuse: "begins at index 7"},
		{name: "log right after the snapshot", disk: diskState{term: 2, first: 6, terms: ok, snapshot: 5, snapTerm: 2, held: 5, durable: 5}},
		{name: "log around the snapshot", disk: diskState{term: 2, first: 1, terms: ok, snapshot: 5, snapTerm: 2, held: 5, durable: 5}},
		{name: "state ahead of the snapshot", disk: diskState{term: 2, first: 1, terms: ok, snapshot: 5, snapTerm: 2, held: 5, durable: 8}, applied: 7},
		{name: "state one command ahead of the snapshot", disk: diskState{term: 2, first: 1, terms: ok, snapshot: 5, snapTerm: 2, held: 5, durable: 6}},
		{name: "event log ahead of the snapshot", disk: diskState{term: 2, first: 1, terms: ok, snapshot: 5, snapTerm: 2, held: 5, durable: 5, tail: 9}, applied: 8},
		{name: "event log ahead of a snapshot that is ahead of the state", disk: diskState{term: 2, first: 1, terms: ok, snapshot: 7, snapTerm: 2, held: 7, durable: 5, tail: 9}, restored: true, applied: 8},
		{name: "snapshot ahead of the state", disk: diskState{term: 2, first: 1, terms: ok, snapshot: 9, snapTerm: 2, held: 9, durable: 4}, restored: true},
		{name: "only Raft's own entries after the state", disk: diskState{term: 2, first: 1, terms: ok, snapshot: 9, snapTerm: 2, held: 4, durable: 4}},
		{name: "log ends before the snapshot", disk: diskState{term: 2, first: 1, terms: ok, snapshot: 15, snapTerm: 2, held: 14, durable: 14}, emptied: true},
		{name: "log of another term at the snapshot", disk: diskState{term: 3, first: 1, terms: ok, snapshot: 9, snapTerm: 3, held: 9, durable: 9}, emptied: true},
		{name: "both", disk: diskState{term: 3, first: 1, terms: ok, snapshot: 15, snapTerm: 3, held: 15, durable: 9}, restored: true, emptied: true},
	}
	for _, tt := range tests {
		s, m, snaps := tt.disk.build(t)
		applied, err := s.Prepare(m, snaps)
		if tt.refuse != "" {
			var start *StartError
			if !errors.As(err, &start) || !strings.Contains(err.Error(), tt.refuse) || start.Remedy == "" {
				t.Errorf("%s: %v, want %q and what to do", tt.name, err, tt.refuse)
			}
			if m.cut || m.restores > 0 {
				t.Errorf("%s: refused, but touched the data", tt.name)
			}
			if last, _ := s.Log.LastIndex(); len(tt.disk.terms) > 0 && last == 0 {
				t.Errorf("%s: refused, but emptied the log", tt.name)
			}
			continue
		}
		if err != nil {
			t.Errorf("%s: %v", tt.name, err)
			continue
		}
		if !m.cut {
			t.Errorf("%s: the event log was not cut", tt.name)
		}
		if got := m.restores == 1; got != tt.restored {
			t.Errorf("%s: snapshots installed %d", tt.name, m.restores)
		}
		if applied == nil {
			applied = &raft.SnapshotMeta{}
		}
		if applied.Index != tt.applied {
			t.Errorf("%s: Raft is told of entries up to %d, want %d", tt.name, applied.Index, tt.applied)
		}
		last, _ := s.Log.LastIndex()
		if got := len(tt.disk.terms) > 0 && last == 0; got != tt.emptied {
			t.Errorf("%s: the log ends at %d", tt.name, last)
		}
	}
}

// At startup, Raft gets the configuration as of the last entry that the state machine has applied.
func TestPrepare_AppliedServers(t *testing.T) {
	s, m, snaps := diskState{term: 1, durable: 5, tail: 7}.build(t)
	servers := func(index uint64) raft.Configuration {
		return raft.Configuration{Servers: []raft.Server{{ID: raft.ServerID(fmt.Sprint("server-", index))}}}
	}
	for i := uint64(1); i <= 10; i++ {
		l := raft.Log{Index: i, Term: 1, Type: raft.LogNoop}
		if i == 1 || i == 6 || i == 9 {
			l.Type, l.Data = raft.LogConfiguration, raft.EncodeConfiguration(servers(i))
		}
		if err := s.Log.StoreLog(&l); err != nil {
			t.Fatal(err)
		}
	}
	got, err := s.Prepare(m, snaps)
	if err != nil {
		t.Fatal(err)
	}
	want := &raft.SnapshotMeta{Index: 6, Term: 1, Configuration: servers(6), ConfigurationIndex: 6}
	if got == nil {
		t.Fatal("Raft is told of nothing")
	}
	if got.Version = 0; !reflect.DeepEqual(got, want) {
		t.Errorf("Raft is told of %+v, want %+v", got, want)
	}
}

// If a damaged entry is still needed, the node stops with a message, and Raft does not panic. If a
// snapshot covers the entry, it is removed.
func TestPrepare_DamagedEntry(t *testing.T) {
	for damaged := uint64(1); damaged <= 10; damaged++ {
		mem := &faultyStore{InmemStore: raft.NewInmemStore()}
		disk := diskState{term: 1, first: 1, terms: terms(1, 10, 1), snapshot: 6, snapTerm: 1, held: 6, durable: 6}
		filled, m, snaps := disk.build(t)
		s := memStores(t, mem, filled.stable.Under)
		for i := range uint64(10) {
			if err := s.Log.StoreLog(&raft.Log{Index: i + 1, Term: 1, Data: []byte("x")}); err != nil {
				t.Fatal(err)
			}
		}
		mem.damage = func(l *raft.Log) {
			if l.Index == damaged {
				l.Data[0] ^= 1
			}
		}
		_, err := s.Prepare(m, snaps)
		if damaged > 6 {
			if start := (*StartError)(nil); !errors.As(err, &start) || !strings.Contains(err.Error(), fmt.Sprintf("entry %d", damaged)) {
				t.Errorf("entry %d is damaged: %v", damaged, err)
			}
			continue
		}
		if err != nil {
			t.Errorf("entry %d, which a snapshot covers, is damaged: %v", damaged, err)
		}
		if first, _ := mem.FirstIndex(); first != damaged+1 {
			t.Errorf("entry %d is damaged: the log begins at %d", damaged, first)
		}
	}
}

// A snapshot only lists the segments. While one of them is damaged, the Raft log may have the last copy of its events.
func TestPrepare_KeepsLogWithLastCopy(t *testing.T) {
	errDamaged := errors.New("a segment is damaged")
	for name, disk := range map[string]diskState{
		"log ends before the snapshot":        {term: 2, first: 3, terms: terms(1, 8, 2), snapshot: 15, snapTerm: 2, held: 14, durable: 14},
		"log of another term at the snapshot": {term: 3, first: 3, terms: terms(1, 8, 2), snapshot: 9, snapTerm: 3, held: 9, durable: 9},
	} {
		s, m, snaps := disk.build(t)
		s.options.DamagedSince = func(first uint64) error {
			if first != 3 {
				t.Errorf("%s: the segments were checked from index %d, want 3", name, first)
			}
			return errDamaged
		}
		if _, err := s.Prepare(m, snaps); !errors.Is(err, errDamaged) {
			t.Errorf("%s: Prepare returned %v, want %v", name, err, errDamaged)
		}
		if last, err := s.Log.LastIndex(); last != 10 || err != nil {
			t.Errorf("%s: the log ends at %d with error %v, want it to end at 10 as before", name, last, err)
		}
	}
}

// diskMachine is what the stores see of the state machine's disk.
type diskMachine struct {
	durable, tail uint64
	cut           bool
	restores      int
}

func (m *diskMachine) Durable() (index, position uint64) { return m.durable, m.durable }
func (m *diskMachine) TailIndex() uint64                 { return m.tail }

func (m *diskMachine) Cut() error {
	m.cut = true
	return nil
}

func (m *diskMachine) Restore(source io.ReadCloser) error {
	m.restores++
	var held struct{ Index uint64 }
	if err := errors.Join(json.NewDecoder(source).Decode(&held), source.Close()); err != nil {
		return err
	}
	if held.Index < m.durable {
		return fmt.Errorf("the snapshot is as of index %d, but the machine has index %d", held.Index, m.durable)
	}
	m.durable = held.Index
	return nil
}

// Entries that were applied before a restart are protected from truncation, even before they have been replayed.
func TestPrepare_KeepsWhatWasApplied(t *testing.T) {
	s, m, snaps := diskState{term: 1, first: 1, terms: terms(1, 10, 1), durable: 5, tail: 7}.build(t)
	fatal := &endings{}
	s.stable.Fatal = fatal
	if _, err := s.Prepare(m, snaps); err != nil {
		t.Fatal(err)
	}
	logs, _, _ := s.ForRaft(snaps, nil, func() uint64 { return m.durable })
	if err := logs.DeleteRange(8, 10); err != nil {
		t.Errorf("what was never applied stays: %v", err)
	}
	if err := logs.DeleteRange(7, 7); !errors.Is(err, ErrDiverged) || len(fatal.errs()) == 0 {
		t.Errorf("the last entry that was applied is removed: %v", err)
	}
}
