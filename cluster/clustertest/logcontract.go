package clustertest

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/hashicorp/raft"
)

// CheckLogStore tests that a log store follows the rules of storage.WAL. Each call of open must return a new, empty
// store, and close it when the test ends.
func CheckLogStore(t *testing.T, open func(*testing.T) raft.LogStore) {
	for _, c := range logContract {
		t.Run(c.rule, func(t *testing.T) { c.check(&checkedLog{t: t, store: open(t)}) })
	}
}

var logContract = []struct {
	rule  string
	check func(l *checkedLog)
}{
	{"it tells Raft that it allows no gaps", func(l *checkedLog) {
		if s, ok := l.store.(raft.MonotonicLogStore); !ok || !s.IsMonotonic() {
			l.t.Error("the store is not monotonic, so Raft would keep its old entries after an install")
		}
	}},
	{"an empty log starts at any index", func(l *checkedLog) {
		l.expect("at first")
		for _, first := range []uint64{7, 2, 12, 1} {
			l.add(first, first+1)
			l.remove(first, first+1)
		}
	}},
	{"an empty batch changes nothing", func(l *checkedLog) {
		l.add()
		l.add(3, 4)
		l.add()
	}},
	{"an entry must follow the last one", func(l *checkedLog) {
		l.add(3, 4, 5)
		for _, index := range []uint64{2, 3, 5, 7} {
			l.refuse(index)
			if l.store.StoreLog(l.entries(index)[0]) == nil {
				l.t.Fatalf("StoreLog accepted entry %d after entry 5, want an error", index)
			}
			l.expect("after a rejected entry")
		}
		l.add(6)
	}},
	{"a batch with a gap is rejected as a whole", func(l *checkedLog) {
		l.refuse(3, 5)
		l.add(2)
		l.refuse(3, 5)
		l.refuse(3, 3)
		l.add(3, 4)
	}},
	{"entries are deleted at either end only, and can then be replaced", func(l *checkedLog) {
		l.remove(0, 9)
		for from := uint64(2); from <= 7; from++ {
			for to := uint64(2); to <= 7; to++ {
				l.add(3, 4, 5, 6)
				if makesHole := 3 < from && from <= to && to < 6; !makesHole {
					l.remove(from, to)
				} else if l.store.DeleteRange(from, to) == nil {
					l.t.Fatalf("entries %d to %d of 3 to 6 were deleted, want an error", from, to)
				}
				if n := len(l.want); n > 0 {
					l.add(l.want[n-1].Index + 1)
				}
				l.remove(1, 9)
			}
		}
	}},
	{"entries share no memory with the caller", func(l *checkedLog) {
		l.add(1)
		l.want = append(l.want, l.entries(2)...)
		written, read := l.entries(2)[0], new(raft.Log)
		if err := l.store.StoreLog(written); err != nil {
			l.t.Fatalf("store entry 2: %v", err)
		}
		if err := l.store.GetLog(1, read); err != nil {
			l.t.Fatalf("read entry 1: %v", err)
		}
		for _, entry := range []*raft.Log{written, read} {
			entry.Term++
			clear(entry.Data)
			clear(entry.Extensions)
		}
		l.expect("after the caller has changed its entries")
	}},
}

// highestChecked is above every index that logContract stores.
const highestChecked = 15

// checkedLog compares a store with a slice after each operation.
type checkedLog struct {
	t     *testing.T
	store raft.LogStore
	want  []*raft.Log
	term  uint64 // rises with each batch, so that an entry differs from the one that it replaces
}

func (l *checkedLog) entries(indexes ...uint64) []*raft.Log {
	var batch []*raft.Log
	for _, index := range indexes {
		batch = append(batch, &raft.Log{
			Index: index, Term: l.term, Type: raft.LogType(index % 2),
			Data: fmt.Appendf(nil, "data %d of term %d", index, l.term), Extensions: fmt.Appendf(nil, "extension %d", index),
		})
	}
	return batch
}

// add stores a batch that the store must accept.
func (l *checkedLog) add(indexes ...uint64) {
	l.t.Helper()
	l.term++
	if err := l.store.StoreLogs(l.entries(indexes...)); err != nil {
		l.t.Fatalf("store entries %v: %v", indexes, err)
	}
	l.want = append(l.want, l.entries(indexes...)...)
	l.expect(fmt.Sprintf("after storing entries %v", indexes))
}

// refuse stores a batch that the store must reject.
func (l *checkedLog) refuse(indexes ...uint64) {
	l.t.Helper()
	l.term++
	if l.store.StoreLogs(l.entries(indexes...)) == nil {
		l.t.Fatalf("entries %v were stored, want an error", indexes)
	}
	l.expect(fmt.Sprintf("after rejecting entries %v", indexes))
}

// remove deletes a range that leaves no hole.
func (l *checkedLog) remove(from, to uint64) {
	l.t.Helper()
	if err := l.store.DeleteRange(from, to); err != nil {
		l.t.Fatalf("delete entries %d to %d: %v", from, to, err)
	}
	var kept []*raft.Log
	for _, entry := range l.want {
		if entry.Index < from || entry.Index > to {
			kept = append(kept, entry)
		}
	}
	l.want = kept
	l.expect(fmt.Sprintf("after deleting entries %d to %d", from, to))
}

func (l *checkedLog) expect(when string) {
	l.t.Helper()
	var first, last uint64
	if n := len(l.want); n > 0 {
		first, last = l.want[0].Index, l.want[n-1].Index
	}
	if got, err := l.store.FirstIndex(); got != first || err != nil {
		l.t.Fatalf("%s: got first index %d and error %v, want %d", when, got, err, first)
	}
	if got, err := l.store.LastIndex(); got != last || err != nil {
		l.t.Fatalf("%s: got last index %d and error %v, want %d", when, got, err, last)
	}
	for index := range uint64(highestChecked) {
		var got raft.Log
		err := l.store.GetLog(index, &got)
		if stored := index > 0 && first <= index && index <= last; stored {
			if want := l.want[index-first]; err != nil || !sameEntry(&got, want) {
				l.t.Fatalf("%s: got entry %+v and error %v, want %+v", when, got, err, want)
			}
		} else if err != raft.ErrLogNotFound { // Raft compares with ==, and sends no snapshot after a wrapped error
			l.t.Fatalf("%s: reading the missing entry %d returned %v, want raft.ErrLogNotFound itself", when, index, err)
		}
	}
}

func sameEntry(a, b *raft.Log) bool {
	sameHeader := a.Index == b.Index && a.Term == b.Term && a.Type == b.Type
	return sameHeader && bytes.Equal(a.Data, b.Data) && bytes.Equal(a.Extensions, b.Extensions)
}
