package rows

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"cairn/fsm/fold"
)

// When an event removes (ends) a row, the row's record is deleted, and a separate record keeps the range of positions in which it existed.
// Those records are sorted by the position of the removal. A current listing therefore reads none of them, and a historical listing reads
// only those of rows that were removed since.
//
// Until the store compacts them, deleted records cost a listing about 30 ns each: 1.4 ms for 50,000 removed rows.

// keySpan is a range of keys: those that have the prefix, are not less than from, and are less than to. An empty to means no limit.
type keySpan struct{ prefix, from, to string }

func (s *keySpan) has(key string) bool {
	beforeEnd := s.to == "" || key < s.to
	return strings.HasPrefix(key, s.prefix) && key >= s.from && beforeEnd
}

// firstOf returns up to limit of the sorted keys that are in the span.
func (s *keySpan) firstOf(sorted []string, limit int) []string {
	start, _ := slices.BinarySearch(sorted, max(s.from, s.prefix))
	end := start
	for end < min(len(sorted), start+limit) && s.has(sorted[end]) {
		end++
	}
	return sorted[start:end]
}

// trim sorts keys and removes duplicates. If more than limit remain, it drops the rest and ends the span before them.
func (s *keySpan) trim(keys []string, limit int) []string {
	slices.Sort(keys)
	keys = slices.Compact(keys)
	if len(keys) > limit {
		keys = keys[:limit]
		s.to = keys[limit-1] + "\x00"
	}
	return keys
}

// withEnded adds the rows in span that existed at the reader's Moment but have since been removed. It includes rows with
// erased events, because an erased event may have caused the removal. rows holds the current rows, which must be read first so
// that a concurrently removed row is not missed. It adds at most limit rows, and shortens span if there may be more.
func (r *generationReader) withEnded(ctx context.Context, rows []State, span *keySpan, limit int, ended *endedKeys) ([]State, error) {
	if err := ended.update(ctx, r, span, limit); err != nil {
		return nil, err
	}
	if ended.span.to != "" && span.has(ended.span.to) {
		span.to = ended.span.to
	}
	keys := span.trim(slices.Concat(span.firstOf(ended.keys, limit+1), r.stale.keysIn(span, limit+1)), limit)

	rows = slices.DeleteFunc(rows, func(s State) bool { return !span.has(s.Key) })
	byKey := func(s State, key string) int { return strings.Compare(s.Key, key) }
	keys = slices.DeleteFunc(keys, func(key string) bool {
		_, begunAgain := slices.BinarySearchFunc(rows, key, byKey)
		return begunAgain
	})
	if len(keys) == 0 {
		return rows, nil
	}

	absent, err := r.absentAmong(ctx, keys[:len(keys)-1]) // the last row is always returned, so that a page can end after it
	if err != nil {
		return nil, err
	}
	found, err := r.findAll(slices.DeleteFunc(keys, func(key string) bool { return absent[key] }))
	rows = append(rows, found...)
	slices.SortFunc(rows, func(a, b State) int { return strings.Compare(a.Key, b.Key) })
	return rows, err
}

// endedKeys holds the keys of rows that existed at the time being read and were removed later. It omits rows of deleted streams,
// which are unreadable. The batches of a page share it, so that they do not each read all removals.
type endedKeys struct {
	at       uint64          // position being read
	removals *fold.Lifetimes // the removals that have not been read yet
	span     keySpan         // keys is complete within this span
	keys     []string        // sorted
	capacity int             // limit for len(keys)
}

// update reads the removals since the last call. If the keys do not cover the beginning of span, it reads all removals again,
// and keeps more keys than before, but at least limit.
func (e *endedKeys) update(ctx context.Context, r *generationReader, span *keySpan, limit int) error {
	const growth = 8
	isUsedUp := e.span.to != "" && span.from >= e.span.to
	if e.removals == nil || isUsedUp || e.at != r.moment.position {
		*e = endedKeys{
			at:       r.moment.position,
			removals: r.stored.EndedAfter(r.moment.position),
			span:     keySpan{prefix: span.prefix},
			capacity: max(limit, min(growth*e.capacity, fewRows)),
		}
	}

	// Keys that the page has passed must not take the place of those that it still needs.
	e.span.from = span.from
	passed, _ := slices.BinarySearch(e.keys, span.from)
	e.keys = e.keys[passed:]

	isSorted := true
	for {
		endRead := r.beginRead()
		page, folded, err := e.removals.Next(positionsPage)
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		endRead(folded)
		for _, row := range page {
			if row.Begun <= e.at && e.span.has(row.Key) && !r.view.Deletions.IsDeletion(row.Ended) {
				e.keys = append(e.keys, row.Key)
				isSorted = false
			}
		}
		isLastPage := len(page) < positionsPage
		if !isSorted && (isLastPage || len(e.keys) >= 2*e.capacity) {
			e.keys = e.span.trim(e.keys, e.capacity)
			isSorted = true
		}
		if isLastPage {
			return nil
		}
	}
}
