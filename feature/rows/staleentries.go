package rows

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/semaphore"

	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/fold"
)

// maxStalePrefixes limits the key prefixes for which a generation caches recomputed index entries.
const maxStalePrefixes = 16

// staleEntryCache holds the staleEntries of one generation. A page needs only the rows with its key prefix, so it neither
// recomputes those of other tenants nor waits for a page that does.
type staleEntryCache struct {
	mu       sync.Mutex
	prefixes []*staleEntries // guarded by mu
}

// entriesWithPrefix returns the cached index entries of the stale rows with a key prefix, or nil if there are no such rows.
func (s *staleRows) entriesWithPrefix(prefix string) *staleEntries {
	if s == nil {
		return nil
	}
	events := 0
	for _, key := range s.affected {
		if strings.HasPrefix(key, prefix) {
			events++
		}
	}
	if events == 0 {
		return nil
	}

	cache := s.entries
	cache.mu.Lock()
	defer cache.mu.Unlock()
	at := slices.IndexFunc(cache.prefixes, func(c *staleEntries) bool { return c.prefix == prefix })
	if at < 0 {
		if len(cache.prefixes) == maxStalePrefixes { // evict the entries that are cheapest to compute again
			slices.SortFunc(cache.prefixes, func(a, b *staleEntries) int { return cmp.Compare(b.erasedEvents, a.erasedEvents) })
			cache.prefixes = cache.prefixes[:maxStalePrefixes-1]
		}
		at = len(cache.prefixes)
		cache.prefixes = append(cache.prefixes, &staleEntries{prefix: prefix, lock: semaphore.NewWeighted(1), pending: map[string]bool{}})
	}
	cache.prefixes[at].erasedEvents = events
	return cache.prefixes[at]
}

// staleEntries caches the secondary index entries of rows that were recomputed without their erased events. A row is recomputed again only
// after another event or erasure has affected it, and a read that times out keeps its progress.
type staleEntries struct {
	prefix       string // key prefix of the rows; immutable
	erasedEvents int    // number of their erased events; guarded by staleEntryCache.mu

	lock    *semaphore.Weighted // guards the fields below
	sorted  []fold.Entry        // entries of all indexes; replaced, never modified
	pending map[string]bool     // keys of the rows to recompute
	erased  int                 // how many keys of staleRows.affected are already recomputed or pending
	at      uint64              // log position up to which changed rows are recomputed or pending
}

func compareEntries(a, b fold.Entry) int { return bytes.Compare(a.Sort, b.Sort) }

// invalidate marks the rows that may have changed between the last update and the position of r.
func (c *staleEntries) invalidate(ctx context.Context, r *generationReader) error {
	if c.erased > len(r.stale.affected) || r.view.Erasures.NewestPosition() < r.stale.through {
		return errHidden
	}
	if c.erased > 0 && c.at < r.moment.position {
		var err error
		c.at, err = r.eachStaleChange(ctx, c.at, r.moment.position, func(key string) {
			if strings.HasPrefix(key, c.prefix) {
				c.pending[key] = true
			}
		})
		if err != nil {
			return err
		}
	}

	for _, key := range r.stale.affected[c.erased:] {
		if strings.HasPrefix(key, c.prefix) {
			c.pending[key] = true
		}
	}
	c.erased = len(r.stale.affected)
	c.at = r.moment.position
	return nil
}

// eachStaleChange calls visit with the key of each stale row that an event in (after, through] may have changed. Even if it
// fails, it has visited the events up to the position reached.
func (r *generationReader) eachStaleChange(ctx context.Context, after, through uint64, visit func(key string)) (reached uint64, err error) {
	reached = after
	since := fsm.Selection{Filter: r.gen.Filter(), After: after, Before: through + 1}
	err = r.view.Each(ctx, since, func(e *event.Event) (bool, error) {
		reached = e.Position - 1
		folded, err := r.asFolded(e)
		if errors.Is(err, ErrDeletedPast) {
			return true, nil
		}
		if err != nil || folded == nil {
			return true, err
		}

		for _, key := range r.catalog.KeysOf(r.gen, folded) {
			if _, stale := r.stale.firstErased(key); stale {
				visit(key)
			}
		}
		return true, nil
	})
	return reached, err
}

// update recomputes the cached index entries that are out of date at the position that r reads.
func (c *staleEntries) update(ctx context.Context, r *generationReader) error {
	if err := c.invalidate(ctx, r); err != nil || len(c.pending) == 0 {
		return err
	}

	c.sorted = slices.DeleteFunc(slices.Clone(c.sorted), func(e fold.Entry) bool { return c.pending[e.Key] })
	defer func() { slices.SortFunc(c.sorted, compareEntries) }()
	pendingKeys := slices.Sorted(maps.Keys(c.pending))
	for keys := range slices.Chunk(pendingKeys, readTogether) {
		remaining, err := r.mayRemain(keys)
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		for _, key := range keys {
			if !remaining[key] {
				delete(c.pending, key)
			}
		}
		rows, err := r.findAll(slices.Sorted(maps.Keys(remaining)))
		if err != nil {
			return err
		}
		for _, s := range rows {
			entries, err := r.locate(ctx, &s, r.gen.Indexes()...)
			if err != nil {
				return err
			}
			c.sorted = append(c.sorted, entries...)
			delete(c.pending, s.Key)
		}
	}
	return nil
}

// mayRemain returns those of the stale rows that may have an event that is not erased. The others do not exist, which is
// the usual result of erasing a customer, and finding that out needs neither their states nor the log.
func (r *generationReader) mayRemain(keys []string) (map[string]bool, error) {
	isKept := func(position uint64) bool { return !r.view.Erasures.Erased(position) }
	if r.gen.ByStream() {
		return r.streamsWithEvents(keys, isKept)
	}

	// A stopped row does not record its later events. A concurrent refold may stop or resume a row, so check on both sides.
	failedBefore, errBefore := r.stored.Failures()
	remaining, err := r.stored.WithEvents(keys, isKept)
	failedAfter, errAfter := r.stored.Failures()
	if err := cmp.Or(errBefore, err, errAfter); err != nil {
		return nil, err
	}
	failures := append(failedBefore, failedAfter...)
	for _, key := range keys {
		isOfRow := func(f fold.Failure) bool { return f.Key == key }
		if len(failures) >= fold.MaxFailures || slices.ContainsFunc(failures, isOfRow) {
			remaining[key] = true
		}
	}
	return remaining, nil
}

// streamsWithEvents returns those of the streams that have an event that satisfies a condition.
func (r *generationReader) streamsWithEvents(streams []string, satisfies func(position uint64) bool) (map[string]bool, error) {
	found := map[string]bool{}
	for _, stream := range streams {
		events := r.view.Index().Stream(stream, 0, true /* backwards */)
		position, ok := events.Next()
		for ok && !satisfies(position) {
			position, ok = events.Next()
		}
		err := events.Err()
		events.Close()
		if err != nil {
			return nil, err
		}
		if ok {
			found[stream] = true
		}
	}
	return found, nil
}
