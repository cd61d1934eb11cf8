package fold

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"

	"cairn/fsm/index"
	"cairn/fsm/projection"
	"cairn/internal/parallel"
)

// RowTable holds a range of the rows of a generation as of a past position, in memory. If they exceed its size limit, it gives up
// those with the highest keys. It is immutable once Replay.Fill has returned.
type RowTable struct {
	prefix, from string
	maxBytes     int
	isBuild      bool // the rows are those that a build would store, which skips the events without a payload

	mu     sync.Mutex        // guards the fields below while a window folds rows
	before string            // exclusive upper bound of the keys, or "" if there is none
	rows   map[string][]byte // by row key
	bytes  int

	unkeyed []projection.Failure // see Unkeyed
}

// errNoPayload stops a row of a RowTable that lacks one of its events, so that Find does not return it.
var errNoPayload = errors.New("no payload")

// NewRowTable returns an empty table for the rows whose keys have a prefix and are greater than after.
func NewRowTable(prefix, after string, maxBytes int) *RowTable {
	return &RowTable{prefix: prefix, from: after + "\x00", maxBytes: maxBytes, rows: map[string][]byte{}}
}

// NewBuildTable returns an empty table for the rows that a build would store, from a key on.
func NewBuildTable(from string, maxBytes int) *RowTable {
	return &RowTable{from: max(from, "\x00"), maxBytes: maxBytes, isBuild: true, rows: map[string][]byte{}}
}

// Keys returns the sorted keys of the rows, and the exclusive upper bound of the table's range, or "" if it has none.
func (t *RowTable) Keys() (keys []string, before string) {
	return slices.Sorted(maps.Keys(t.rows)), t.before
}

// Len returns the number of rows.
func (t *RowTable) Len() int { return len(t.rows) }

// Unkeyed returns the failures without a row that a build would store, in log order.
func (t *RowTable) Unkeyed() []projection.Failure { return t.unkeyed }

func (t *RowTable) addUnkeyed(position uint64, cause error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	at, isKnown := slices.BinarySearchFunc(t.unkeyed, position, func(f projection.Failure, p uint64) int { return cmp.Compare(f.Position, p) })
	if !isKnown && at < maxUnkeyed {
		t.unkeyed = slices.Insert(t.unkeyed[:min(len(t.unkeyed), maxUnkeyed-1)], at, projection.Failure{Position: position, Reason: cause.Error()})
	}
}

// Covers reports whether a key is in the table's range.
func (t *RowTable) Covers(key string) bool {
	return key >= t.from && strings.HasPrefix(key, t.prefix) && (t.before == "" || key < t.before)
}

// Find returns a row, or the zero Row if the table lacks it. ok is true if the row exists and has received all of its events.
func (t *RowTable) Find(key string) (row projection.Row, ok bool) {
	row, err := projection.DecodeRow(t.rows[key]) // fails if there is none
	return row, err == nil && row.Failed == nil
}

// Row implements Source.
func (t *RowTable) Row(key []byte) (value []byte, position uint64, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.rows[string(key[prefixSize:])], 0, nil
}

// set stores a record if it is a row.
func (t *RowTable) set(p index.Pair) error {
	if p.Key[kindOffset] != rowPrefix {
		return nil
	}
	key := string(p.Key[prefixSize:])
	t.mu.Lock()
	defer t.mu.Unlock()
	t.deleteLocked(key)
	if p.Value != nil && t.Covers(key) {
		t.rows[key] = p.Value
		t.bytes += len(key) + len(p.Value) + cacheOverhead
	}
	if t.bytes > t.maxBytes {
		for _, key := range slices.Backward(slices.Sorted(maps.Keys(t.rows))) {
			t.deleteLocked(key)
			t.before = key
			if t.bytes <= t.maxBytes/4*3 {
				break
			}
		}
	}
	return nil
}

func (t *RowTable) deleteLocked(key string) {
	if value, ok := t.rows[key]; ok {
		t.bytes -= len(key) + len(value) + cacheOverhead
		delete(t.rows, key)
	}
}

// Fill computes the tables of all targets as of position through. It writes no files.
func (r *Replay) Fill(through uint64) error {
	for r.Folded() < through {
		w := r.newWindow(through, nil)
		w.limits.WindowBytes = w.limits.MemoryBytes
		if err := w.scan(); err != nil {
			return err
		}
		workers := w.limits.Workers
		err := parallel.Each(len(r.Targets)*workers, workers, func(_, section int) error {
			table := r.Targets[section/workers].Table
			return w.foldSection(section, table, table.set)
		})
		if err != nil {
			return err
		}
		w.advanceTargets()
	}
	return nil
}
