package index

import (
	"bytes"

	"github.com/cockroachdb/pebble/v2"
)

// ownerSize is the length of the prefix that the Pebble keys of one projection build or consumer group share: prefixRow and
// its ID. The next byte is the kind of the record.
const ownerSize = 1 + 8

// KeyRange is a range of row keys.
type KeyRange struct {
	first, end []byte // Pebble keys; end is exclusive
}

// SingleKey returns the range that contains only key.
func SingleKey(key []byte) KeyRange {
	first := rowKey(nil, key)
	return KeyRange{first, keyAfter(first)}
}

// KeysWithPrefix returns the range of all keys that have the prefix.
func KeysWithPrefix(prefix []byte) KeyRange { return KeyRange{rowKey(nil, prefix), rowsEnd(prefix)} }

// rowsOfTable returns the part of a table's key range that can contain rows.
func rowsOfTable(t *pebble.SSTableInfo) KeyRange {
	end := t.Largest.UserKey
	if !t.Largest.IsExclusiveSentinel() { // the end of a range tombstone is already exclusive
		end = keyAfter(end)
	}
	allRows := KeysWithPrefix(nil)
	return KeyRange{maxKey(t.Smallest.UserKey, allRows.first), minKey(end, allRows.end)}
}

func (r KeyRange) overlaps(other KeyRange) bool {
	return bytes.Compare(r.first, other.end) < 0 && bytes.Compare(other.first, r.end) < 0
}

// owner returns the prefix of the projection build in which r begins.
func (r KeyRange) owner() string { return string(r.first[:min(len(r.first), ownerSize)]) }

// tableEnd returns the key before which a table that begins at first must end, or nil if there is no such limit.
//
// A compaction rewrites every table that overlaps its input. One small table with rows of two projections would therefore
// make a purge rewrite all rows between them.
func (s *store) tableEnd(first []byte) (end []byte) {
	ranges := []KeyRange{KeysWithPrefix(nil)}
	if s.separateRows != nil {
		ranges = append(ranges, s.separateRows()...)
	}
	// Pebble flushes its WAL during Open, before the caller knows its projections. The WAL has no rows of consumer groups.
	if !s.isOpen.Load() && len(first) >= ownerSize && first[0] == prefixRow {
		ranges = append(ranges, KeysWithPrefix(first[1:ownerSize]))
	}
	for _, r := range ranges {
		for _, boundary := range [...][]byte{r.first, r.end} {
			isNearer := end == nil || bytes.Compare(boundary, end) < 0
			if isNearer && bytes.Compare(boundary, first) > 0 {
				end = boundary
			}
		}
	}
	return end
}
