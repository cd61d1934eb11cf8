package storage

import (
	"errors"
	"slices"
	"testing"

	"github.com/hashicorp/raft"
)

// Each entry's checksum covers its predecessors, so a log rejects entries if its history differs from the leader's, even where
// indexes and terms match.
func TestLogStore_ChainedChecksums(t *testing.T) {
	open := func(chained bool) (*Log, *endings) {
		s, f := newTestLogStore(&faultyStore{InmemStore: raft.NewInmemStore()})
		s.chained = func() bool { return chained }
		return s, f
	}
	entries := func(from, to uint64, data string) (made []*raft.Log) {
		for i := from; i <= to; i++ {
			made = append(made, &raft.Log{Index: i, Term: 3, Type: raft.LogCommand, Data: []byte(data)})
		}
		return made
	}
	store := func(s *Log, logs []*raft.Log) error {
		t.Helper()
		sent := make([]*raft.Log, len(logs))
		for i, l := range logs {
			sent[i] = new(*l)
		}
		return s.StoreLogs(sent)
	}
	leader, _ := open(true)
	ours := entries(1, 9, "ours")
	if err := leader.StoreLogs(ours); err != nil {
		t.Fatal(err)
	}
	if sizes := []int{len(ours[0].Extensions), len(ours[8].Extensions)}; !slices.Equal(sizes, []int{checkSize, chainedSize}) {
		t.Errorf("checks of %d bytes", sizes)
	}
	reopened := NewLog(leader.under, &endings{}, 0, uncounted)
	if err := store(reopened, entries(10, 10, "after a start")); err != nil {
		t.Error(err)
	}
	for name, test := range map[string]struct {
		before  []*raft.Log // entries in addition to the first five
		drop    uint64      // first entry that is removed; 0 = none
		from    int         // first entry that is sent
		refused bool
	}{
		"the same":                     {entries(6, 6, "ours"), 0, 7, false},
		"another, of that term":        {entries(6, 6, "theirs"), 0, 7, true},
		"another before one":           {append(entries(6, 6, "theirs"), entries(7, 7, "ours")...), 0, 8, true},
		"another one, which is gone":   {entries(6, 6, "theirs"), 6, 6, false},
		"all are gone, for a snapshot": {entries(6, 6, "theirs"), 1, 7, false},
	} {
		s, f := open(true)
		if err := errors.Join(store(s, ours[:5]), s.StoreLogs(test.before)); err != nil {
			t.Fatal(err)
		}
		if test.drop > 0 {
			if err := s.DeleteRange(test.drop, 6); err != nil {
				t.Fatal(err)
			}
		}
		err := store(s, ours[test.from-1:])
		if errors.Is(err, ErrDiverged) != test.refused || len(f.errs()) > 0 != test.refused || !test.refused && err != nil {
			t.Errorf("%s: %v, ended by %v", name, err, f.errs())
		}
	}
	older, _ := open(false)
	theirs := entries(1, 3, "of an older program")
	if err := older.StoreLogs(theirs); err != nil || len(theirs[2].Extensions) != checkSize {
		t.Errorf("a check of %d bytes, %v", len(theirs[2].Extensions), err)
	}
	if err := errors.Join(store(older, entries(4, 4, "mixed")), store(older, entries(5, 5, "mixed"))); err != nil {
		t.Error(err)
	}
}
