package fsm_test

import (
	"testing"

	"cairn/fsm"
	"cairn/fsm/fold"
	. "cairn/fsm/fsmtest"
	"cairn/fsm/index"
)

// cacheAfter appends an event, waits for the projection "total" to apply it, and returns that projection's row cache.
func cacheAfter(t *testing.T, m *Node, l *Ledger, typ string) *fold.Cache {
	t.Helper()
	Decided(t, m, l.Add(Appended(Amount("c", typ, "1"))))
	for more := true; more; {
		var err error
		if more, _, err = m.Folds().Fold(); err != nil {
			t.Fatal(err)
		}
	}
	return m.Folds().Cache(m.Catalog().Newest("total").ID)
}

func TestFolds_CacheSurvivesUnrelatedEvents(t *testing.T) {
	m, l, _ := stalled(t)
	before := cacheAfter(t, m, l, "Deposited")
	cacheAfter(t, m, l, "Other")
	if cacheAfter(t, m, l, "Deposited") != before {
		t.Error("a valid cache was discarded")
	}
}

// discardedRows is a store that ignores writes, so a row that can be read back comes from the cache.
type discardedRows struct{ fold.Store }

func (discardedRows) WriteRows([]index.Pair) error { return nil }

// A batch that overfills the cache must evict rows at once, because there may be no further batch.
func TestFolds_CacheIsBoundedAfterBatch(t *testing.T) {
	m, l, _ := stalled(t)
	cache, keys := cacheAfter(t, m, l, "Deposited"), fold.KeysOf(m.Catalog().Newest("total"))
	cache.Store = discardedRows{cache.Store}
	if err := cache.WriteRows([]index.Pair{{Key: keys.Row("large"), Value: make([]byte, fsm.CacheBytes)}}); err != nil {
		t.Fatal(err)
	}
	cache = cacheAfter(t, m, l, "Withdrawn")
	for _, key := range []string{"large", "Withdrawn"} {
		if value, _, err := cache.Row(keys.Row(key)); err != nil || value != nil {
			t.Errorf("row %s: got %d cached bytes, %v; want none", key, len(value), err)
		}
	}
}
