package rows

import (
	"cmp"
	"context"
	"slices"
	"strings"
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

// withEnded adds the rows in span that existed at the reader's Moment but have since been removed. rows holds the
// current rows, which must be read first so that a concurrently removed row is not missed. If more than limit rows were
// removed, it shortens span.
func (r *generationReader) withEnded(ctx context.Context, rows []State, span *keySpan, limit int) ([]State, error) {
	keys, err := r.endedSince(ctx, span, limit)
	if err != nil || len(keys) == 0 {
		return rows, err
	}

	rows = slices.DeleteFunc(rows, func(s State) bool { return !span.has(s.Key) })
	byKey := func(s State, key string) int { return strings.Compare(s.Key, key) }
	keys = slices.DeleteFunc(keys, func(key string) bool {
		_, begunAgain := slices.BinarySearchFunc(rows, key, byKey)
		return begunAgain
	})
	ended, err := r.findAll(keys)
	rows = append(rows, ended...)
	slices.SortFunc(rows, func(a, b State) int { return strings.Compare(a.Key, b.Key) })
	return rows, err
}

// endedSince returns, sorted, the first keys in span whose rows existed at the time being read and were removed later. It includes rows
// with erased events, because an erased event may have caused the removal. It omits rows of deleted streams, which are unreadable.
func (r *generationReader) endedSince(ctx context.Context, span *keySpan, limit int) (keys []string, err error) {
	sortAndTrim := func() {
		slices.Sort(keys)
		keys = slices.Compact(keys)
		if len(keys) > limit {
			keys = keys[:limit]
			span.to = keys[limit-1] + "\x00"
		}
	}
	add := func(key string) {
		if !span.has(key) {
			return
		}
		keys = append(keys, key)
		if len(keys) >= 2*limit+positionsPage {
			sortAndTrim()
		}
	}

	for key := range r.stale.keys() {
		add(key)
	}
	at := r.moment.position
	ended := r.stored.EndedAfter(at)
	for {
		endRead := r.beginRead()
		page, folded, err := ended.Next(positionsPage)
		err = cmp.Or(err, ctx.Err())
		if err != nil {
			return nil, err
		}
		endRead(folded)
		for _, row := range page {
			if row.Begun <= at && !r.view.Deletions.IsDeletion(row.Ended) {
				add(row.Key)
			}
		}
		if len(page) < positionsPage {
			sortAndTrim()
			return keys, nil
		}
	}
}
