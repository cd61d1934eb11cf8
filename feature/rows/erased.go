package rows

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/fold"
	"cairn/fsm/index"
	"cairn/fsm/projection"
	"cairn/fsm/removed"
)

// staleRowCache tracks stale rows: stored rows that depend on an event that has since been erased. Until the projection
// is rebuilt, reads recompute these rows without the erased events.
type staleRowCache struct {
	mu          sync.Mutex
	generations map[uint64]*staleGeneration // by ID; guarded by mu
}

// staleGeneration has its own lock, so that reading the erased events for one projection does not delay the others.
type staleGeneration struct {
	mu   sync.Mutex // held while rows is brought up to date
	rows atomic.Pointer[staleRows]

	sparedMu sync.Mutex
	spared   map[rowScope]uint64 // position up to which no erasure concerns a scope; guarded by sparedMu
}

// maxSparedScopes limits staleGeneration.spared.
const maxSparedScopes = 1024

// sparedThrough returns the position up to which no erasure is known to concern a scope, or 0.
func (generation *staleGeneration) sparedThrough(scope rowScope) uint64 {
	generation.sparedMu.Lock()
	defer generation.sparedMu.Unlock()
	return generation.spared[scope]
}

func (generation *staleGeneration) noteSpared(scope rowScope, through uint64) {
	generation.sparedMu.Lock()
	defer generation.sparedMu.Unlock()
	if generation.spared == nil || len(generation.spared) >= maxSparedScopes {
		generation.spared = map[rowScope]uint64{}
	}
	generation.spared[rowScope{strings.Clone(scope.key), strings.Clone(scope.prefix)}] = through
}

// of returns the cached state of g, and drops that of the generations that have left the catalog.
func (cache *staleRowCache) of(c *projection.Catalog, g *projection.Generation) *staleGeneration {
	cache.mu.Lock()
	defer cache.mu.Unlock()
	if cache.generations[g.ID] == nil {
		if cache.generations == nil {
			cache.generations = make(map[uint64]*staleGeneration)
		}
		maps.DeleteFunc(cache.generations, func(id uint64, _ *staleGeneration) bool { return !c.Has(id) })
		cache.generations[g.ID] = &staleGeneration{}
		cache.generations[g.ID].rows.Store(&staleRows{through: g.ID, first: map[string]uint64{}, entries: &staleEntryCache{}})
	}
	return cache.generations[g.ID]
}

// staleRows lists the rows of one generation that depend on erased events. A nil *staleRows is empty.
type staleRows struct {
	through  uint64            // the erasures up to this position are included
	readAt   uint64            // position that Apply had reached when the erased events had been read
	first    map[string]uint64 // position of the first erased event, by row key; immutable
	affected []string          // row keys of the erased events, in the order of the erasures; immutable
	entries  *staleEntryCache  // recomputed index entries of these rows; reused across erasures
	absences absenceCache

	sortOnce sync.Once
	sorted   []string // keys of first; set by sortOnce

	mu       sync.Mutex
	refolded map[readRow]projection.Row // states recomputed by earlier reads; guarded by mu
}

// readRow is the cache key of a recomputed row. Current and historical reads are cached separately.
type readRow struct {
	key  string
	past bool
}

const (
	// A recomputed state is cached if it required at least keepAfterEvents events or the read timed out. The next read
	// resumes from it, so retries eventually succeed even for a very long history. Each generation caches at most
	// maxRefolded states.
	keepAfterEvents = 1000
	maxRefolded     = 64
)

// forReader returns the rows of r's generation that still reflect erased events. It may return nil if r's scope has none.
//
// A node keeps erased payloads and their extracts only for the generations in the catalog, and stale rows look current without
// them. So forReader returns fsm.ErrSuperseded unless the generation was still in the catalog after they had been read.
func (cache *staleRowCache) forReader(ctx context.Context, r *generationReader) (*staleRows, error) {
	stale, err := cache.find(r)
	if stale == nil || err != nil {
		return nil, err
	}
	// Apply changes the extracts before it publishes the catalog of the same batch.
	if err := r.m.WaitPosition(ctx, stale.readAt); err != nil {
		return nil, err
	}
	if !r.m.Catalog().Has(r.gen.ID) {
		return nil, fsm.ErrSuperseded
	}
	return stale, nil
}

// find is forReader without the check of the catalog.
func (cache *staleRowCache) find(r *generationReader) (*staleRows, error) {
	if !r.catalog.HasErased(r.gen) {
		return nil, nil
	}
	generation := cache.of(r.catalog, r.gen)
	cached := generation.rows.Load()
	erasures := r.m.Erasures()
	if cached.through >= erasures.NewestPosition() {
		return cached, nil
	}

	unreadCount := 0
	for _, positions := range erasures.ErasedAfter(cached.through) {
		unreadCount += len(positions)
	}
	if isSpared, err := generation.isSpared(r, unreadCount*stepsPerErasedEvent); isSpared || err != nil {
		return nil, err
	}
	return generation.update(r.view, r.catalog, erasures, r.m.Deletions(), r.gen)
}

// stepsPerErasedEvent is a number of index steps that take less time than reading one erased event.
const stepsPerErasedEvent = 8

var errTooManySteps = errors.New("the index lookup takes too many steps")

// isSpared reports whether the index shows, within about maxSteps, that no row in r's scope depends on an erased event.
// Such a read need not wait until the erased events have been read. The index knows only rows that are keyed by stream.
func (generation *staleGeneration) isSpared(r *generationReader, maxSteps int) (bool, error) {
	if !r.gen.ByStream() || r.scope == (rowScope{}) {
		return false, nil
	}
	streams := event.Query{StreamPrefix: r.scope.prefix}
	if r.scope.key != "" {
		streams.Streams = []string{r.scope.key}
	}

	v := r.m.View(0).WithDeleted() // a view of its own, because the bound must not apply to the read
	defer v.Close()
	v.Index().Bound(func(steps int) error {
		maxSteps -= steps
		if maxSteps < 0 {
			return errTooManySteps
		}
		return nil
	})
	unchecked := v.Erasures.ErasedAfter(max(r.gen.ID, generation.sparedThrough(r.scope)))
	isAffected, err := v.Index().Intersects(streams, index.Events{Lists: unchecked})
	if errors.Is(err, errTooManySteps) {
		return false, nil
	}
	if isAffected || err != nil {
		return false, err
	}
	if r.scope.key == "" { // checking one stream is cheap, and many of them would evict the prefixes
		generation.noteSpared(r.scope, v.Erasures.NewestPosition())
	}
	return true, nil
}

// update reads the events that were erased since the last call, and returns all stale rows of g.
func (generation *staleGeneration) update(
	v *fsm.View, c *projection.Catalog, erasures *removed.Erasures, deletions *removed.Deletions, g *projection.Generation,
) (*staleRows, error) {
	generation.mu.Lock()
	defer generation.mu.Unlock()
	cached := generation.rows.Load()
	lastErasure := erasures.NewestPosition()
	if cached.through >= lastErasure {
		return cached, nil
	}

	updated := &staleRows{through: lastErasure, first: maps.Clone(cached.first), refolded: make(map[readRow]projection.Row)}
	updated.affected = cached.affected
	updated.entries = cached.entries
	for _, position := range erasures.PositionsBetween(cached.through, lastErasure) {
		e, err := v.Log().ReadStored(position)
		if err != nil {
			return nil, err
		}
		if !g.Matches(&e) || g.Unseen.Has(position) {
			continue
		}
		folded, err := fold.WithExtract(v.State(), deletions, g, &e)
		if err != nil {
			return nil, err
		}

		var keys []string
		switch {
		case !folded.Erased:
			keys = c.KeysOf(g, folded)
		case g.ByStream(): // the stream's deletion has wiped the payload, but the row's key is known: it is the stream name
			keys = []string{e.Stream}
		}
		updated.affected = append(updated.affected, keys...)
		for _, key := range keys {
			if updated.first[key] == 0 || position < updated.first[key] {
				updated.first[key] = position
			}
		}
	}

	var err error
	if _, updated.readAt, err = v.State().Values(); err != nil {
		return nil, err
	}
	generation.rows.Store(updated)
	return updated, nil
}

// firstErased returns the position of the first erased event of a row, if it has one.
func (s *staleRows) firstErased(key string) (first uint64, isStale bool) {
	if s == nil {
		return 0, false
	}
	first, isStale = s.first[key]
	return first, isStale
}

// keysIn returns, sorted, up to limit keys in span of rows that still reflect erased events. The caller must not modify them.
func (s *staleRows) keysIn(span *keySpan, limit int) []string {
	if s == nil {
		return nil
	}
	s.sortOnce.Do(func() { s.sorted = slices.Sorted(maps.Keys(s.first)) })
	return span.firstOf(s.sorted, limit)
}

// computed returns the latest cached recomputation of a row at or before position through, or the zero Row.
func (s *staleRows) computed(key string, through uint64) (row projection.Row) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, past := range []bool{false, true} {
		cached := s.refolded[readRow{key, past}]
		if cached.Last <= through && cached.Last > row.Last {
			row = cached
		}
	}
	return row
}

// keep caches a recomputed row if it was expensive to compute or is incomplete.
func (s *staleRows) keep(cacheKey readRow, row projection.Row, events uint64, complete bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	known, cached := s.refolded[cacheKey]
	cheap := complete && events < keepAfterEvents && !cached
	notNewer := !cacheKey.past && row.Last <= known.Last
	if cheap || notNewer || row.Failed != nil {
		return
	}
	if !cached && len(s.refolded) >= maxRefolded {
		clear(s.refolded)
	}
	s.refolded[cacheKey] = row
}
