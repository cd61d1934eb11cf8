package rows

import (
	"cmp"
	"context"
	"slices"
	"strings"
)

// When a row ends, its record is deleted, so lists go only through rows that exist now. Another record keeps the positions between
// which the row existed. These records are sorted by the row's end. So a list of the present reads none of them, and a list as of
// an earlier position reads only those of rows that ended since.
//
// Deleted records cost lists about 30 ns each until the store has compacted them: 1.4 ms after 50,000 rows have ended.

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

// endedSince returns the first keys of a span whose rows existed at the reader's Moment and have ended since, sorted. It includes
// rows with erased events, because without these events they may not have ended. It leaves out rows of deleted streams, which can't
// be read any more.
func (r *generationReader) endedSince(ctx context.Context, span *keySpan, limit int) (keys []string, err error) {
	first := func() {
		slices.Sort(keys)
		if keys = slices.Compact(keys); len(keys) > limit {
			keys = keys[:limit]
			span.to = keys[limit-1] + "\x00"
		}
	}
	add := func(key string) {
		if !span.has(key) {
			return
		}
		if keys = append(keys, key); len(keys) >= 2*limit+positionsPage {
			first()
		}
	}
	for key := range r.stale.keys() {
		add(key)
	}
	at := r.moment.position
	for ended := r.stored.EndedAfter(at); ; {
		endRead := r.beginRead()
		page, folded, err := ended.Next(positionsPage)
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return nil, err
		}
		endRead(folded)
		for _, row := range page {
			if row.Begun <= at && !r.view.Deletions.IsDeletion(row.Ended) {
				add(row.Key)
			}
		}
		if len(page) < positionsPage {
			first()
			return keys, nil
		}
	}
}
