package rows

import (
	"context"
	"sync"
)

// After an erasure, the stored rows include many that no longer exist, until the projection is rebuilt. A listing in key order
// must step over them on every request. It therefore remembers which stale rows it has found to be absent, and at which positions.
// Only a new event of such a row can bring it back.

// absence is a range of positions, including both ends, at which a row does not exist.
type absence struct{ from, through uint64 }

// absenceCache holds at most one absence for each row of a staleRows.
type absenceCache struct {
	mu    sync.Mutex
	byKey map[string]absence // guarded by mu
}

func (c *absenceCache) get(key string) (known absence, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	known, ok = c.byKey[key]
	return known, ok
}

// put stores an absence, unless a later one is known.
func (c *absenceCache) put(key string, found absence) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byKey == nil {
		c.byKey = map[string]absence{}
	}
	if found.through >= c.byKey[key].through {
		c.byKey[key] = found
	}
}

// staleChanges holds what one read knows about the events that were appended after absences were cached.
type staleChanges struct {
	keys      map[string]bool // stale rows with an event after the position after, up to the reader's Moment
	after     uint64          // valid if keys is not nil
	allowance uint64          // how many more positions the read may scan
}

// positionsPerStaleRow is how many positions a read may scan for each cached absence that it needs. If more events have been
// appended, examining the rows again is about as fast, so the cost of a page does not depend on the age of the cache.
const positionsPerStaleRow = 2

// sharesAbsences reports whether the reader sees exactly the erasures to which the cached absences refer.
func (r *generationReader) sharesAbsences() bool {
	return r.view.Erasures.NewestPosition() == r.stale.through
}

// noteAbsent caches that a row, if it is stale, does not exist from a position up to the reader's Moment.
func (r *generationReader) noteAbsent(key string, from uint64) {
	if _, isStale := r.stale.firstErased(key); isStale && r.sharesAbsences() {
		r.stale.absences.put(key, absence{from, r.moment.position})
	}
}

// absentAmong returns those of the keys whose rows are stale and are known, without a replay, not to exist at the reader's
// Moment. The caller must have read stored rows, which fixes the position of that Moment.
func (r *generationReader) absentAmong(ctx context.Context, keys []string) (map[string]bool, error) {
	if r.stale == nil {
		return nil, nil
	}
	absent := make(map[string]bool, len(keys))
	var unknown []string
	for _, key := range keys {
		if _, isStale := r.stale.firstErased(key); !isStale {
			continue
		}
		isAbsent, err := r.isStillAbsent(ctx, key)
		switch {
		case err != nil:
			return nil, err
		case isAbsent:
			absent[key] = true
		default:
			unknown = append(unknown, key)
		}
	}
	if len(unknown) == 0 {
		return absent, nil
	}

	remaining, err := r.mayRemain(unknown)
	if err != nil {
		return nil, err
	}
	for _, key := range unknown {
		if !remaining[key] {
			absent[key] = true
			r.noteAbsent(key, 0)
		}
	}
	return absent, nil
}

// isStillAbsent reports whether the cached absence of a stale row includes the reader's Moment, or can be extended to it.
func (r *generationReader) isStillAbsent(ctx context.Context, key string) (bool, error) {
	known, ok := r.stale.absences.get(key)
	if !ok || !r.sharesAbsences() || r.moment.position < known.from {
		return false, nil
	}
	if r.moment.position <= known.through {
		return true, nil
	}

	changes := &r.staleChanges
	if changes.keys == nil {
		changes.keys = map[string]bool{}
		changes.after = r.moment.position
	}
	changes.allowance += positionsPerStaleRow
	if known.through < changes.after {
		unscanned := changes.after - known.through
		if unscanned > changes.allowance {
			return false, nil
		}
		_, err := r.eachStaleChange(ctx, known.through, changes.after, func(key string) { changes.keys[key] = true })
		if err != nil {
			return false, err
		}
		changes.allowance -= unscanned
		changes.after = known.through
	}
	if changes.keys[key] {
		return false, nil
	}
	r.noteAbsent(key, known.from)
	return true, nil
}
