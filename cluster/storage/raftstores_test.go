package storage

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/clustertest"
)

// After installing a snapshot, Raft removes its whole log. Entries after the snapshot are kept if
// they continue it. If a new leader replaces entries, they are really removed.
func TestRaftLogs_DeleteRange(t *testing.T) {
	for name, c := range map[string]struct {
		term        uint64 // term of the snapshot, which ends with entry 15
		servers     uint64 // index of the configuration change
		from, to    uint64 // range that is removed
		first, last uint64 // entries that are left
	}{
		"after an install":                  {2, 15, 1, 20, 15, 20},
		"after an install, of another term": {3, 15, 1, 20, 0, 0},
		"after an install, new servers":     {2, 17, 1, 20, 1, 20},
		"what nobody needs any more":        {2, 17, 1, 14, 15, 20},
		"what a new leader replaces":        {2, 19, 18, 20, 1, 17},
	} {
		snaps, store := raft.NewInmemSnapshotStore(), raft.NewInmemStore()
		sink, err := snaps.Create(1, 15, c.term, raft.Configuration{}, 1, nil)
		if err == nil {
			err = sink.Close()
		}
		if err != nil {
			t.Fatal(err)
		}
		fatal := &endings{}
		l := raftLogs{NewCache(store, 1<<20), snaps, &Stable{Under: store, Fatal: fatal}, func() uint64 { return 0 }, new(atomic.Uint64)}
		for i := uint64(1); i <= 20; i++ {
			e := &raft.Log{Index: i, Term: 2}
			if i == c.servers {
				e.Type = raft.LogConfiguration
			}
			if err := l.StoreLog(e); err != nil {
				t.Fatal(err)
			}
		}
		var want error
		if name == "after an install, new servers" {
			want = errUnreadServers
		}
		if err := l.DeleteRange(c.from, c.to); !errors.Is(err, want) || (len(fatal.errs()) > 0) != (want != nil) {
			t.Fatalf("%s: got %v and the fatal errors %v, want %v", name, err, fatal.errs(), want)
		}
		first, _ := l.FirstIndex()
		last, _ := l.LastIndex()
		if first != c.first || last != c.last {
			t.Errorf("%s: %d to %d are left, want %d to %d", name, first, last, c.first, c.last)
		}
		var e raft.Log
		hasPlaceholder := l.GetLog(20, &e) == nil && e.Term == 0
		if want := c.term != 2; hasPlaceholder != want {
			t.Errorf("%s: entry 20 is a placeholder: got %t, want %t", name, hasPlaceholder, want)
		}
	}
}

// Raft asks for the term of the entry before those that a follower lacks. If that is the last entry
// of the newest snapshot, the term is known and no snapshot must be sent.
func TestRaftLogs_EndOfTheSnapshot(t *testing.T) {
	snaps, store := raft.NewInmemSnapshotStore(), raft.NewInmemStore()
	l := raftLogs{NewCache(store, 1<<20), snaps, &Stable{Under: store, Fatal: &endings{}}, func() uint64 { return 0 }, new(atomic.Uint64)}
	if err := l.StoreLogs([]*raft.Log{{Index: 16, Term: 3, Type: raft.LogBarrier}}); err != nil {
		t.Fatal(err)
	}
	clustertest.TakeSnapshot(t, snaps, 15, 2, "")
	for index, term := range map[uint64]uint64{14: 0, 15: 2, 16: 3, 17: 0} {
		var got raft.Log
		err := l.GetLog(index, &got)
		if got.Term != term || term == 0 && err != raft.ErrLogNotFound || term > 0 && (err != nil || got.Index != index) {
			t.Errorf("entry %d: %+v, %v; want one of term %d", index, got, err, term)
		}
		if other := NewLog(raft.NewInmemStore(), &endings{}, time.Minute, uncounted); index == 15 && other.StoreLog(&got) == nil {
			t.Error("another node stores an entry of which only the term is known")
		}
	}
}

// The first List, which Raft calls at startup, reports a synthetic snapshot at the applied index. Later calls report the real
// snapshots.
func TestRaftSnapshots_FirstList(t *testing.T) {
	snaps := &RaftSnapshots{SnapshotStore: raft.NewInmemSnapshotStore()}
	clustertest.TakeSnapshot(t, snaps.SnapshotStore, 15, 2, "")
	snaps.applied.Store(&raft.SnapshotMeta{Index: 20})
	for _, want := range []uint64{20, 15, 15} {
		if list, err := snaps.List(); err != nil || len(list) != 1 || list[0].Index != want {
			t.Errorf("listed %v, %v; want one up to %d", list, err, want)
		}
	}
}

// Before an entry or snapshot of a newer term is stored, the term itself is. Raft does not always
// ensure that: a leader that was replaced may send entries of a later term.
func TestRaftStores_TermComesFirst(t *testing.T) {
	store := raft.NewInmemStore()
	stable := &Stable{Under: store, Fatal: &endings{}}
	snaps := &RaftSnapshots{SnapshotStore: raft.NewInmemSnapshotStore(), Stable: stable}
	logs := raftLogs{NewCache(store, 1<<20), snaps, stable, func() uint64 { return 0 }, new(atomic.Uint64)}
	known := func(want uint64) {
		t.Helper()
		if got, err := (&Stable{Under: store}).term(); err != nil || got != want {
			t.Errorf("the store knows term %d (%v), want %d", got, err, want)
		}
	}
	if err := logs.StoreLogs([]*raft.Log{{Index: 1, Term: 3}, {Index: 2, Term: 4}}); err != nil {
		t.Fatal(err)
	}
	known(4)
	if _, err := snaps.Create(1, 2, 6, raft.Configuration{}, 1, nil); err != nil {
		t.Fatal(err)
	}
	known(6)
	if err := stable.SetUint64(keyTerm, 8); err != nil {
		t.Fatal(err)
	}
	if err := logs.StoreLogs([]*raft.Log{{Index: 3, Term: 7}}); err != nil {
		t.Fatal(err)
	}
	known(8)
}

// A node exits instead of truncating entries that it has applied, even if a leader requests it.
func TestRaftLogs_KeepsWhatWasApplied(t *testing.T) {
	store, e := clustertest.NewLog(), &endings{}
	l := raftLogs{NewCache(store, 1<<20), raft.NewInmemSnapshotStore(), &Stable{Under: store, Fatal: e}, func() uint64 { return 7 }, new(atomic.Uint64)}
	for i := uint64(1); i <= 10; i++ {
		if err := l.Cache.StoreLog(&raft.Log{Index: i, Term: 1}); err != nil {
			t.Fatal(err)
		}
	}
	if err := l.DeleteRange(8, 10); err != nil || len(e.errs()) > 0 {
		t.Fatalf("what was never applied stays: %v", err)
	}
	for _, first := range []uint64{1, 7} {
		if err := l.DeleteRange(first, 7); !errors.Is(err, ErrDiverged) || len(e.errs()) == 0 {
			t.Errorf("removal from %d on: %v", first, err)
		}
	}
	if last, _ := store.LastIndex(); last != 7 {
		t.Errorf("the log ends at %d", last)
	}
}

// A snapshot installation on a slow disk does not delay shutdown.
func TestRaftSnapshots_AbortOnShutdown(t *testing.T) {
	ending := make(chan struct{})
	stable := &Stable{Under: raft.NewInmemStore(), Fatal: &endings{}}
	snaps := &RaftSnapshots{SnapshotStore: raft.NewInmemSnapshotStore(), Stable: stable, Ending: ending}
	to, err := snaps.Create(1, 2, 6, raft.Configuration{}, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	if n, err := to.Write(make([]byte, 3*sinkPiece+1)); n != 3*sinkPiece+1 || err != nil {
		t.Fatalf("wrote %d, %v", n, err)
	}
	close(ending)
	if n, err := to.Write([]byte("more")); n != 0 || !errors.Is(err, raft.ErrRaftShutdown) {
		t.Errorf("wrote %d, %v, to a node that ends", n, err)
	}
}

// After installing a snapshot, Raft deletes its log from the first index that it last saw. If entries were compacted meanwhile,
// that must not be mistaken for truncating applied entries.
func TestRaftLogs_DroppedWhileInstalling(t *testing.T) {
	store, e := clustertest.NewLog(), &endings{}
	snaps := raft.NewInmemSnapshotStore()
	to, err := snaps.Create(1, 12, 1, raft.Configuration{}, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := to.Close(); err != nil {
		t.Fatal(err)
	}
	l := raftLogs{NewCache(store, 1<<20), snaps, &Stable{Under: store, Fatal: e}, func() uint64 { return 12 }, new(atomic.Uint64)}
	for i := uint64(1); i <= 12; i++ {
		if err := l.Cache.StoreLog(&raft.Log{Index: i, Term: 1}); err != nil {
			t.Fatal(err)
		}
	}
	if err := l.Cache.DeleteRange(1, 5); err != nil {
		t.Fatal(err)
	}
	if err := l.DeleteRange(1, 12); err != nil || len(e.errs()) > 0 {
		t.Errorf("%v, ended by %v", err, e.errs())
	}
}
