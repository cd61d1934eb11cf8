package fsm

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"sync"

	"cairn/event"
	"cairn/fsm/fold"
	"cairn/fsm/index"
	"cairn/fsm/projection"
	"cairn/internal/watchdog"
	eventlog "cairn/log"
)

// maxPurgeKeys is the number of changed records, or of deleted rows, above which PurgeRows purges the affected projections as
// a whole.
const maxPurgeKeys = 10_000

// refoldedKeys remembers which records refolds have changed, so that PurgeRows rewrites only their tables. The keys are
// never stored, because they may be personal data.
type refoldedKeys struct {
	mu                 sync.Mutex
	erasureByKey       map[string]uint64 // by key: position of the newest erasure that changed the record
	incompletePosition uint64            // keys may be missing for the erasures up to this position
	purgedPosition     uint64            // PurgeRows has completed up to this position; RecordWiped may follow much later
}

// note must be called before a refold of g stores pairs.
func (r *refoldedKeys) note(g *projection.Generation, pairs []index.Pair) {
	if g.Refolds == 0 {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.erasureByKey)+len(pairs) > maxPurgeKeys {
		r.incompletePosition = max(r.incompletePosition, g.Refolds)
		return
	}
	cursor := fold.KeysOf(g).Cursor()
	for _, p := range pairs {
		if !bytes.Equal(p.Key, cursor) {
			r.erasureByKey[string(p.Key)] = g.Refolds
		}
	}
}

// notePurged records that the removals up to a position need no further purge.
func (r *refoldedKeys) notePurged(through uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.purgedPosition = through
	maps.DeleteFunc(r.erasureByKey, func(_ string, erasure uint64) bool { return erasure <= through })
}

func (r *refoldedKeys) purged() uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.purgedPosition
}

// pending returns the changed records that are not purged yet, with the value of incompletePosition.
func (r *refoldedKeys) pending() (ranges []index.KeyRange, incompletePosition uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for key := range r.erasureByKey {
		ranges = append(ranges, index.SingleKey([]byte(key)))
	}
	return ranges, r.incompletePosition
}

// projectionRanges returns the key range of each generation's records. It is index.Options.SeparateRows. Consumer groups share
// their tables, because there may be thousands, and their records contain no payload data.
func (c *core) projectionRanges() (ranges []index.KeyRange) {
	for _, g := range c.Catalog().Generations() {
		ranges = append(ranges, generationRange(g.Origin()))
	}
	return ranges
}

func generationRange(origin uint64) index.KeyRange {
	return index.KeysWithPrefix(fold.Keys{Generation: origin}.All())
}

// rangesToPurge returns the key ranges in which the unswept removals up to position through may have left old versions of
// records. The index itself finds those of dropped generations.
func (s *Storage) rangesToPurge(ctx context.Context, img *image, through uint64, scope RowScope) ([]index.KeyRange, error) {
	v := s.core.View(0)
	defer v.Close()
	catalog := s.core.Catalog()
	refolded, incompletePosition := img.refoldedKeys.pending()
	after := img.purgedPosition()
	plan := purgePlan{
		catalog: catalog, generations: catalog.Generations(), ranges: refolded,
		hasDeletedRows: map[uint64]bool{}, isWhole: map[uint64]bool{},
	}

	// A generation may have left the catalog since ObsoleteRowsDropped.
	obsolete, err := s.obsoleteGenerations(img, catalog, through)
	if err != nil {
		return nil, err
	}
	for _, id := range obsolete {
		plan.ranges = append(plan.ranges, generationRange(id))
	}

	lacksKeys := false
	for part := range v.Erasures.PartsAfter(after) {
		lacksKeys = lacksKeys || part.Position <= incompletePosition
		if part.Position > through {
			continue
		}
		if err := errors.Join(watchdog.Check(ctx), plan.addReducedExtracts(img.log, part.Position)); err != nil {
			return nil, err
		}
	}
	plan.addRefolds(after, lacksKeys)
	for _, position := range v.Erasures.PositionsBetween(after, through) {
		if !v.Deletions.Deleted(position) {
			continue
		}
		if err := errors.Join(watchdog.Check(ctx), plan.addErasedDeletedEvent(img.log, position)); err != nil {
			return nil, err
		}
	}

	if scope == ErasedRows {
		return plan.ranges, nil
	}
	err = img.eachUnpurgedDeletion(ctx, v, through, func(deletion *event.StreamsDeleted) error {
		for i := range deletion.Streams {
			plan.addDeletedStream(deletion.Streams[i].Stream)
		}
		return ctx.Err()
	})
	return plan.ranges, err
}

// purgePlan collects the key ranges of one purge.
type purgePlan struct {
	catalog        *projection.Catalog
	generations    []*projection.Generation
	ranges         []index.KeyRange
	deletedRows    int             // number of rows that addDeletedStream has added
	hasDeletedRows map[uint64]bool // by origin
	isWhole        map[uint64]bool // by origin: ranges covers all of the generation's records
}

func (p *purgePlan) addWhole(g *projection.Generation) {
	if !p.isWhole[g.Origin()] {
		p.isWhole[g.Origin()] = true
		p.ranges = append(p.ranges, generationRange(g.Origin()))
	}
}

func (p *purgePlan) addIndexes(g *projection.Generation) {
	if len(g.Indexes()) > 0 {
		p.ranges = append(p.ranges, fold.KeysOf(g).EntryRange())
	}
}

// addRefolds adds what refoldedKeys does not know about the refolds for the erasures after a position.
func (p *purgePlan) addRefolds(after uint64, lacksKeys bool) {
	for _, g := range p.generations {
		wasRefolded := g.SharesRecords() && p.catalog.Erased(g.Name) > after
		switch {
		case wasRefolded && lacksKeys:
			p.addWhole(g)
		case wasRefolded:
			p.addIndexes(g)
		}
	}
}

// addErasedDeletedEvent adds the records of an event that was both deleted and erased. A refold does not see those that the
// deletion has removed, and the deletion's own purge may come much later.
func (p *purgePlan) addErasedDeletedEvent(log *eventlog.Log, position uint64) error {
	p.ranges = append(p.ranges, fold.ExtractRange(position))
	e, err := log.Read(position)
	if errors.As(err, new(*eventlog.CorruptError)) { // the purge must not wait for a repair, so assume any stream
		for _, g := range p.generations {
			if g.ByStream() {
				p.addWhole(g)
			}
		}
		return nil
	}
	if err == nil {
		p.addDeletedStream(e.Stream)
	}
	return err
}

// addReducedExtracts adds the extracts whose larger predecessors the erasure at a position removes.
func (p *purgePlan) addReducedExtracts(log *eventlog.Log, position uint64) error {
	e, err := log.Read(position)
	if err != nil {
		return err
	}
	erasure, err := event.DecodeErasure(&e)
	if err != nil {
		return err
	}
	for _, reduced := range erasure.Reduced {
		p.ranges = append(p.ranges, fold.ExtractRange(reduced))
	}
	return nil
}

// addDeletedStream adds the rows that are keyed by a stream. Other rows keep the effects of deleted events.
func (p *purgePlan) addDeletedStream(stream string) {
	for _, g := range p.generations {
		filter := g.Filter()
		filter.Query = event.Query{} // the types and tags of the deleted events are not known here
		if !g.ByStream() || !filter.Matches(&event.Event{Stream: stream}) {
			continue
		}
		if p.deletedRows >= maxPurgeKeys {
			p.addWhole(g)
			continue
		}
		p.deletedRows++
		p.ranges = append(p.ranges, fold.KeysOf(g).StateRanges(stream)...)
		if !p.hasDeletedRows[g.Origin()] {
			p.hasDeletedRows[g.Origin()] = true
			p.ranges = append(p.ranges, fold.KeysOf(g).FailureRange())
			p.addIndexes(g)
		}
	}
}
