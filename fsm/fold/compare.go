package fold

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"cairn/fsm/index"
	"cairn/fsm/projection"
)

const (
	// MaxRowDifferences limits how many differences are reported for a projection.
	MaxRowDifferences = 20
	// comparePairs is how many records are read together. A row has up to 64 KiB.
	comparePairs = 256
)

// kindOf returns the kind of a record, such as rowPrefix.
func kindOf(record *index.Pair) byte { return record.Key[prefixSize-1] }

// CompareGeneration compares a generation's stored records with those in a second index that was rebuilt from the log.
// It returns up to MaxRowDifferences differences, and ignores records that depend on events after position through.
// allowsOtherCadence is the result of MayHaveOtherCadence.
func CompareGeneration(
	ctx context.Context, g *projection.Generation, stored, rebuilt *index.Index, through uint64, allowsOtherCadence bool,
) (different []string, err error) {
	births, _, err := stored.Row(KeysOf(g).Births())
	if err != nil {
		return nil, err
	}

	// Compare only the records that reads depend on. Reads use row creation (birth) records only if every row has one.
	isCompared := func(kind byte) bool {
		if kind == birthPrefix {
			return births != nil
		}
		return kind != cursorPrefix && kind != unkeyedPrefix && kind != refoldedPrefix
	}

	var readErr error
	err = CompareRecords(ctx, stored, rebuilt, KeysOf(g), isCompared, func(actual, expected *index.Pair) bool {
		if allowsOtherCadence && differOnlyInCadence(actual, expected) {
			return true
		}
		var description string
		record := cmp.Or(actual, expected)
		if kindOf(record) == entryPrefix {
			description, readErr = entryDifference(KeysOf(g), stored, rebuilt, record)
		} else {
			description = difference(actual, expected, through)
		}
		// A row deleted after position through is no longer stored, and neither is its failure record.
		rowMissing := actual == nil && (kindOf(expected) == rowPrefix || kindOf(expected) == failurePrefix)
		rowsMayEnd := g.Ends() || g.ByStream()
		if description != "" && rowMissing && rowsMayEnd {
			key := string(expected.Key[prefixSize:])
			if kindOf(expected) == failurePrefix {
				key, _ = recordOf(expected)
			}
			var endedLater bool
			endedLater, readErr = endedAfter(stored, KeysOf(g), key, through)
			if endedLater {
				description = ""
			}
		}
		// When release 0.6 built rows without a deleted stream's payloads, it stored a row creation (birth) record even if
		// the row had never existed. Such a record does not affect reads.
		extraBirth := expected == nil && kindOf(actual) == birthPrefix
		if description != "" && extraBirth && g.ByStream() {
			var ended bool
			ended, readErr = endedAfter(stored, KeysOf(g), string(actual.Value), 0)
			if ended {
				description = ""
			}
		}
		if description != "" {
			different = append(different, fmt.Sprintf("projection %s: %s", g.Name, description))
		}
		return len(different) < MaxRowDifferences && readErr == nil
	})
	return different, cmp.Or(err, readErr)
}

// endedAfter reports whether a row that no longer exists was deleted after position.
func endedAfter(stored *index.Index, keys Keys, key string, position uint64) (bool, error) {
	pairs, _, _, err := stored.Rows(keys.OfRow(KeptPrefix, key), nil, 1, nil)
	if err != nil || len(pairs) == 0 {
		return false, err
	}
	endedAt := math.MaxUint64 - positionAtEnd(pairs[0].Key) // snapshot keys invert the position, so the newest comes first
	return endedAt > position, nil
}

// CompareRecords calls differ for each record that differs between a stored and a rebuilt index, until differ returns
// false. actual is the stored record and expected is the rebuilt one; either is nil if its index lacks the record. Only
// record kinds for which counts returns true are compared.
func CompareRecords(
	ctx context.Context, stored, rebuilt *index.Index, keys Keys,
	counts func(kind byte) bool, differ func(actual, expected *index.Pair) (more bool),
) error {
	got := recordWalk{index: stored, keys: keys, counts: counts}
	want := recordWalk{index: rebuilt, keys: keys, counts: counts}
	for ctx.Err() == nil {
		actual := got.at()
		expected := want.at()
		if actual == nil && expected == nil {
			break
		}

		// Both walks ascend, so the smaller of two different keys is missing from the other index.
		order := compareKeys(actual, expected)
		if order <= 0 {
			got.taken++
		} else {
			actual = nil
		}
		if order >= 0 {
			want.taken++
		} else {
			expected = nil
		}
		same := actual != nil && expected != nil && bytes.Equal(actual.Value, expected.Value)
		if !same && !differ(actual, expected) {
			break
		}
	}
	return errors.Join(got.err, want.err, ctx.Err())
}

// recordWalk reads the records of one generation in the order of their keys.
type recordWalk struct {
	index  *index.Index
	keys   Keys
	counts func(kind byte) bool
	pairs  []index.Pair
	taken  int // number of entries of pairs already consumed
	last   bool
	err    error
}

// at returns the next record, or nil at the end or after an error.
func (w *recordWalk) at() *index.Pair {
	for {
		for ; w.taken < len(w.pairs); w.taken++ {
			record := &w.pairs[w.taken]
			if w.counts(kindOf(record)) {
				return record
			}
		}
		if w.last || w.err != nil {
			return nil
		}
		var from []byte
		if len(w.pairs) > 0 {
			from = append(bytes.Clone(w.pairs[len(w.pairs)-1].Key), 0)
		}
		w.pairs, _, _, w.err = w.index.Rows(w.keys.All(), from, comparePairs, nil)
		w.taken = 0
		w.last = len(w.pairs) < comparePairs
	}
}

// compareKeys compares the keys of two records. One of them may be nil, which comes last.
func compareKeys(a, b *index.Pair) int {
	switch {
	case a == nil:
		return 1
	case b == nil:
		return -1
	}
	return bytes.Compare(a.Key, b.Key)
}

// difference describes how a stored record differs from the expected one. Either may be nil. It
// returns "" if the record depends on events after position through.
func difference(actual, expected *index.Pair, through uint64) string {
	record := cmp.Or(actual, expected)
	if kindOf(record) == rowPrefix {
		got, position := shownRow(actual)
		want, _ := shownRow(expected)
		if position > through {
			return ""
		}
		return fmt.Sprintf("row %q: the state has %s, but folding the log gives %s", record.Key[prefixSize:], got, want)
	}
	key, position := recordOf(record)
	if position > through {
		return ""
	}
	return fmt.Sprintf("row %q: its record for position %d differs from the result of folding the log", key, position)
}

// shownRow describes a row for a message, and returns the position of the last event that it depends on.
func shownRow(p *index.Pair) (text string, position uint64) {
	if p == nil {
		return "nothing", 0
	}
	row, err := projection.DecodeRow(p.Value)
	if err != nil {
		return "a malformed row", 0
	}
	const maxShown = 200
	text = string(row.State[:min(len(row.State), maxShown)])
	if len(row.State) > maxShown {
		text += "…"
	}
	if row.Failed != nil {
		return fmt.Sprintf("%s (events: %d, stopped at position %d)", text, row.Events, row.Failed.Position), row.Failed.Position
	}
	return fmt.Sprintf("%s (events: %d, the last at position %d)", text, row.Events, row.Last), row.Last
}

// recordOf returns the key of the row that a record belongs to, and the position in the record. The
// record must not be the row itself.
func recordOf(p *index.Pair) (key string, position uint64) {
	const positionBytes = 8
	kind := kindOf(p)
	rest := p.Key[prefixSize:]
	if len(rest) < positionBytes {
		return "", 0
	}

	switch kind {
	case failurePrefix:
		key, _, _ = decodeFailed(p.Value)
		return key, positionAfterKind(p.Key)
	case birthPrefix:
		return string(p.Value), positionAfterKind(p.Key)
	case endedPrefix:
		return string(rest[positionBytes:]), positionAfterKind(p.Key)
	}

	position = positionAtEnd(rest)
	if kind == KeptPrefix {
		position = math.MaxUint64 - position
	}
	_, keyStart := binary.Uvarint(rest) // the row key follows its length
	keyEnd := len(rest) - positionBytes
	if keyStart > 0 && keyStart <= keyEnd {
		key = string(rest[keyStart:keyEnd])
	}
	return key, position
}
