package storage

import (
	"errors"
	"io"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/clustertest"
)

// newTestRaftLog returns a log with the entries from first to last, which are of term 2, after a snapshot that ends with base.
func newTestRaftLog(t *testing.T, base EntryID, first, last uint64) (*RaftLog, *endings) {
	t.Helper()
	store, fatal := clustertest.NewLog(), &endings{}
	l := newRaftLog(NewCache(store, 1<<20), &Stable{Under: clustertest.NewStable(), Fatal: fatal}, base, func() uint64 { return 0 })
	for index := first; 0 < index && index <= last; index++ {
		succeed(t, l.Cache.StoreLog(&raft.Log{Index: index, Term: 2}))
	}
	return l, fatal
}

func TestRaftLog_Holds(t *testing.T) {
	for name, c := range map[string]struct {
		base          EntryID
		first, last   uint64
		horizon       uint64
		held, notHeld []EntryID
	}{
		"an empty node":    {notHeld: []EntryID{{1, 1}}},
		"a complete log":   {EntryID{}, 1, 5, 0, []EntryID{{2, 1}, {2, 5}}, []EntryID{{1, 1}, {3, 5}, {2, 6}}},
		"a compacted log":  {EntryID{}, 3, 5, 3, []EntryID{{1, 1}, {2, 2}, {2, 3}}, []EntryID{{3, 2}, {1, 3}, {2, 6}}},
		"only a snapshot":  {EntryID{2, 4}, 0, 0, 4, []EntryID{{1, 3}, {2, 4}}, []EntryID{{3, 3}, {3, 4}, {2, 5}}},
		"after a snapshot": {EntryID{1, 4}, 5, 6, 4, []EntryID{{1, 3}, {1, 4}, {2, 6}}, []EntryID{{2, 3}, {2, 4}, {2, 7}}},
		"compacted since":  {EntryID{1, 4}, 8, 9, 8, []EntryID{{1, 4}, {2, 7}}, []EntryID{{3, 7}, {2, 10}}},
	} {
		l, _ := newTestRaftLog(t, c.base, c.first, c.last)
		if got, err := l.Horizon(); got != c.horizon || err != nil {
			t.Errorf("%s: got horizon %d and error %v, want %d", name, got, err, c.horizon)
		}
		for want, entries := range map[bool][]EntryID{true: c.held, false: c.notHeld} {
			for _, e := range entries {
				if got, err := l.Holds(e.Index, e.Term); got != want || err != nil {
					t.Errorf("%s: holds entry %+v: got %t and error %v, want %t", name, e, got, err, want)
				}
			}
		}
	}
}

// racingLog calls a function once, before the next read of an entry.
type racingLog struct {
	raft.LogStore
	beforeRead func() error
}

func (l *racingLog) GetLog(index uint64, entry *raft.Log) error {
	if before := l.beforeRead; before != nil {
		l.beforeRead = nil
		if err := before(); err != nil {
			return err
		}
	}
	return l.LogStore.GetLog(index, entry)
}

// Neither a concurrent compaction nor a failed read makes an entry look absent, which would let an install delete the log.
func TestRaftLog_HoldsDuringARead(t *testing.T) {
	l, _ := newTestRaftLog(t, EntryID{}, 1, 9)
	racing := &racingLog{LogStore: l.LogStore}
	l.Cache = NewCache(racing, 0)
	racing.beforeRead = func() error { return racing.DeleteRange(1, 7) }
	if held, err := l.Holds(5, 2); !held || err != nil {
		t.Errorf("holds an entry that is being compacted: got %t and error %v, want true", held, err)
	}
	racing.beforeRead = func() error { return io.ErrClosedPipe }
	if _, err := l.Holds(9, 2); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("holds an unreadable entry: got error %v, want that of the read", err)
	}
	l.base.Store(&EntryID{2, 9})
	racing.beforeRead = func() error { return io.ErrClosedPipe }
	if err := l.GetLog(9, new(raft.Log)); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("reading the snapshot's last entry: got error %v, want that of the read instead of a placeholder", err)
	}
}

// After an install, Raft still asks for the entries that it remembers, until it has stored others.
func TestRaftLog_Installed(t *testing.T) {
	l, fatal := newTestRaftLog(t, EntryID{}, 1, 20)
	const absent = 99
	wantTerms := func(when string, terms map[uint64]uint64) {
		t.Helper()
		for index, want := range terms {
			e := raft.Log{Term: absent}
			if err := l.GetLog(index, &e); e.Term != want || (err == raft.ErrLogNotFound) != (want == absent) {
				t.Errorf("%s: entry %d has term %d and error %v, want term %d", when, index, e.Term, err, want)
			}
		}
	}
	succeed(t, l.Installed(EntryID{3, 15}))
	wantTerms("after an install", map[uint64]uint64{0: absent, 14: absent, 15: 3, 16: 0, 20: 0, 21: absent})
	succeed(t, l.Installed(EntryID{3, 17}))
	wantTerms("after a second install", map[uint64]uint64{15: absent, 17: 3, 20: 0})

	var placeholder raft.Log
	succeed(t, l.GetLog(17, &placeholder))
	if other := NewLog(clustertest.NewLog(), &endings{}, time.Minute, uncounted); other.StoreLog(&placeholder) == nil {
		t.Error("another node stores an entry of which only the term is known")
	}
	if err := l.StoreLog(&raft.Log{Index: 17, Term: 3}); !errors.Is(err, errCovered) {
		t.Errorf("storing an entry that the snapshot covers: got %v, want %v", err, errCovered)
	}

	succeed(t, l.DeleteRange(18, 20), l.StoreLog(&raft.Log{Index: 18, Term: 4}))
	wantTerms("after a write", map[uint64]uint64{17: 3, 18: 4, 19: absent})
	if errs := fatal.errs(); len(errs) > 0 {
		t.Errorf("got the fatal errors %v, want none", errs)
	}
}

// A node exits instead of truncating entries that it has applied or installed, even if a leader requests it.
func TestRaftLog_KeepsWhatWasApplied(t *testing.T) {
	for name, c := range map[string]struct {
		base    EntryID
		applied uint64
	}{"applied": {applied: 7}, "in the snapshot": {base: EntryID{2, 7}}} {
		l, fatal := newTestRaftLog(t, c.base, 1, 10)
		l.applied = func() uint64 { return c.applied }
		if err := l.DeleteRange(8, 10); err != nil || len(fatal.errs()) > 0 {
			t.Fatalf("%s: truncating later entries: got %v, want no error", name, err)
		}
		for _, first := range []uint64{1, 7} {
			if err := l.DeleteRange(first, 7); !errors.Is(err, ErrDiverged) || len(fatal.errs()) == 0 {
				t.Errorf("%s: truncating from %d on: got %v, want a fatal ErrDiverged", name, first, err)
			}
		}
		if last, _ := l.LastIndex(); last != 7 {
			t.Errorf("%s: the log ends at %d, want 7", name, last)
		}
	}
}

// Before an entry or snapshot of a newer term is stored, the term itself is. Raft does not always
// ensure that: a leader that was replaced may send entries of a later term.
func TestRaftStores_TermComesFirst(t *testing.T) {
	logs, _ := newTestRaftLog(t, EntryID{}, 0, 0)
	snaps := &RaftSnapshots{SnapshotStore: raft.NewInmemSnapshotStore(), log: logs}
	known := func(want uint64) {
		t.Helper()
		if got, err := (&Stable{Under: logs.stable.Under}).term(); err != nil || got != want {
			t.Errorf("the store knows term %d (%v), want %d", got, err, want)
		}
	}
	succeed(t, logs.StoreLogs([]*raft.Log{{Index: 1, Term: 3}, {Index: 2, Term: 4}}))
	known(4)
	_, err := snaps.Create(1, 2, 6, raft.Configuration{}, 1, nil)
	succeed(t, err)
	known(6)
	succeed(t, logs.stable.SetUint64(keyTerm, 8), logs.StoreLogs([]*raft.Log{{Index: 3, Term: 7}}))
	known(8)
}
