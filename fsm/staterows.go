package fsm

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
	eventlog "cairn/log"
)

const (
	// maxRowDifferences limits how many differences are reported for a projection.
	maxRowDifferences = 20
	// comparePairs is how many records are read together. A row has up to 64 KiB.
	comparePairs = 256
)

// CompareRows folds every projection again, and returns how the stored records differ from the
// result. Compare must have found no difference before. An error means that the comparison was not
// possible.
//
// Memory is limited. The new rows are stored in the directory scratch, which must not exist and is
// removed at the end. It takes as much disk space as the stored rows. After a crash, some rows may
// be folded beyond the savepoint. They are not compared, because the next start continues with
// them.
func (s *StateCheck) CompareRows(ctx context.Context, logDir, scratch string, progress func(stage string, done, total uint64)) (found []string, err error) {
	through := s.state.position
	log, err := eventlog.Open(eventlog.Options{FS: s.fs, Dir: logDir, Through: through})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, log.Close()) }()
	if err := s.state.load(s.index, log); err != nil {
		return nil, err
	}
	catalog := s.state.catalog
	groups := s.state.groups
	if len(catalog.Generations()) == 0 && len(groups.All()) == 0 && !groups.Timers() {
		return nil, nil
	}
	anew, _, err := index.Open(index.Options{FS: s.fs, Dir: scratch})
	if err != nil {
		return nil, errors.Join(err, s.fs.RemoveAll(scratch))
	}
	defer func() { err = errors.Join(err, anew.Close(), s.fs.RemoveAll(scratch)) }()
	for _, g := range catalog.Generations() {
		if catalog.HasErased(g) {
			continue // it may have folded payloads that are now erased
		}
		if g.ByStream() && s.state.deletions != nil && s.state.deletions.gone != nil {
			continue // likewise of rows that have ended
		}
		folded := through
		if g.Live == 0 || !g.Guarding() {
			cursor, err := storedCursor(s.index, g)
			if err != nil {
				return nil, err
			}
			folded = min(cursor, through)
		}
		reached := func(position uint64) { progress("folding projection "+g.Name, position, folded) }
		fold := batchFolder{catalog: catalog, g: g, store: anew, ended: ctx.Err, Removals: s.state.Removals, log: log, extracts: s.index}
		if err := fold.foldUpTo(log, folded, reached); err != nil {
			return nil, err
		}
		different, err := compareGeneration(ctx, g, s.index, anew, folded)
		if err != nil {
			return nil, err
		}
		found = append(found, different...)
	}
	different, err := s.compareWork(ctx, log, anew, progress)
	return append(found, different...), err
}

// compareGeneration compares the records of a generation in two indexes, and returns the
// differences. It ignores records that depend on events after position through.
func compareGeneration(ctx context.Context, g *projection.Generation, stored, anew *index.Index, through uint64) (different []string, err error) {
	births, _, err := stored.Row(keysOf(g).births())
	if err != nil {
		return nil, err
	}
	// These are the records on which reads of rows depend. Births are used only if every row has one.
	counts := func(kind byte) bool {
		return kind != cursorPrefix && kind != unkeyedPrefix && (kind != birthPrefix || births != nil)
	}
	var failed error
	err = compareRecords(ctx, stored, anew, keysOf(g), counts, func(has, should *index.Pair) bool {
		what := difference(has, should, through)
		if what != "" && has == nil && (g.Ends() || g.ByStream()) && (should.Key[8] == rowPrefix || should.Key[8] == failurePrefix) {
			key := string(should.Key[9:])
			if should.Key[8] == failurePrefix {
				key, _ = recordOf(should)
			}
			var later bool
			if later, failed = endedAfter(stored, keysOf(g), key, through); later {
				what = ""
			}
		}
		// Who builds rows without payloads notes one that may have been there before its stream was deleted.
		if what != "" && should == nil && g.ByStream() && has.Key[8] == birthPrefix {
			var ended bool
			if ended, failed = endedAfter(stored, keysOf(g), string(has.Value), 0); ended {
				what = ""
			}
		}
		if what != "" {
			different = append(different, fmt.Sprintf("projection %s: %s", g.Name, what))
		}
		return len(different) < maxRowDifferences && failed == nil
	})
	return different, cmp.Or(err, failed)
}

// endedAfter reports whether a row that does not exist has ended after a position.
func endedAfter(stored *index.Index, keys rowKeys, key string, position uint64) (bool, error) {
	pairs, _, _, err := stored.Rows(keys.ofRow(keptPrefix, key), nil, 1, nil)
	return err == nil && len(pairs) > 0 && math.MaxUint64-positionOf(pairs[0].Key) > position, err
}

// compareRecords calls differ for the records that two indexes don't have in common, until it returns
// false. One of the two records is nil if an index lacks it. counts chooses kinds of records.
func compareRecords(ctx context.Context, stored, anew *index.Index, keys rowKeys, counts func(kind byte) bool, differ func(has, should *index.Pair) (more bool)) error {
	got, want := recordWalk{index: stored, keys: keys, counts: counts}, recordWalk{index: anew, keys: keys, counts: counts}
	for ctx.Err() == nil {
		has, should := got.at(), want.at()
		if has == nil && should == nil {
			break
		}
		order := compareKeys(has, should)
		if order <= 0 {
			got.taken++
		} else {
			has = nil
		}
		if order >= 0 {
			want.taken++
		} else {
			should = nil
		}
		if (has == nil || should == nil || !bytes.Equal(has.Value, should.Value)) && !differ(has, should) {
			break
		}
	}
	return errors.Join(got.err, want.err, ctx.Err())
}

// recordWalk reads records whose keys begin alike, in the order of their keys.
type recordWalk struct {
	index  *index.Index
	keys   rowKeys
	counts func(kind byte) bool
	pairs  []index.Pair
	taken  int // of pairs
	last   bool
	err    error
}

// at returns the next record, or nil at the end or after an error.
func (w *recordWalk) at() *index.Pair {
	for {
		for ; w.taken < len(w.pairs); w.taken++ {
			if w.counts(w.pairs[w.taken].Key[8]) {
				return &w.pairs[w.taken]
			}
		}
		if w.last || w.err != nil {
			return nil
		}
		var from []byte
		if len(w.pairs) > 0 {
			from = append(bytes.Clone(w.pairs[len(w.pairs)-1].Key), 0)
		}
		w.pairs, _, _, w.err = w.index.Rows(w.keys.all(), from, comparePairs, nil)
		w.taken, w.last = 0, len(w.pairs) < comparePairs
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
func difference(has, should *index.Pair, through uint64) string {
	one := has
	if one == nil {
		one = should
	}
	if kind, rest := one.Key[8], one.Key[9:]; kind == rowPrefix {
		got, position := shownRow(has)
		want, _ := shownRow(should)
		if position > through {
			return ""
		}
		return fmt.Sprintf("row %q: the state has %s, but folding the log gives %s", rest, got, want)
	}
	key, position := recordOf(one)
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
	const most = 200
	text = string(row.State[:min(len(row.State), most)])
	if len(row.State) > most {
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
	kind, rest := p.Key[8], p.Key[9:]
	if len(rest) < 8 {
		return "", 0
	}
	switch kind {
	case failurePrefix:
		key, _, _ = decodeFailed(p.Value)
		return key, positionIn(p.Key)
	case birthPrefix:
		return string(p.Value), positionIn(p.Key)
	case endedPrefix:
		return string(rest[8:]), positionIn(p.Key)
	}
	if position = positionOf(rest); kind == keptPrefix {
		position = math.MaxUint64 - position
	}
	if _, w := binary.Uvarint(rest); w > 0 && w <= len(rest)-8 {
		key = string(rest[w : len(rest)-8])
	}
	return key, position
}
