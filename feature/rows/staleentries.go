package rows

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"slices"

	"golang.org/x/sync/semaphore"

	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/fold"
)

// staleEntries caches the secondary index entries of rows that were recomputed without their erased events. A row is recomputed again only
// after another event or erasure has affected it, and a read that times out keeps its progress.
type staleEntries struct {
	lock    *semaphore.Weighted // guards the other fields
	sorted  []fold.Entry        // entries of all indexes; replaced, never modified
	pending map[string]bool     // keys of the rows to recompute
	erased  int                 // how many keys of staleRows.affected are already recomputed or pending
	at      uint64              // log position up to which changed rows are recomputed or pending
}

func compareEntries(a, b fold.Entry) int { return bytes.Compare(a.Sort, b.Sort) }

// invalidate marks the rows that may have changed between the last update and the position of r.
func (c *staleEntries) invalidate(ctx context.Context, r *generationReader) error {
	if c.erased > len(r.stale.affected) || r.view.Erasures.Newest() < r.stale.through {
		return errHidden
	}
	if c.erased > 0 && c.at < r.moment.position {
		since := fsm.Selection{Filter: r.gen.Filter(), After: c.at, Before: r.moment.position + 1}
		err := r.view.Each(ctx, since, func(e *event.Event) (bool, error) {
			c.at = e.Position - 1
			folded, err := r.asFolded(e)
			if errors.Is(err, ErrDeletedPast) {
				return true, nil
			}
			if err != nil || folded == nil {
				return true, err
			}

			for _, key := range r.catalog.KeysOf(r.gen, folded) {
				if _, stale := r.stale.firstErased(key); stale {
					c.pending[key] = true
				}
			}
			return true, nil
		})
		if err != nil {
			return err
		}
	}

	for _, key := range r.stale.affected[c.erased:] {
		c.pending[key] = true
	}
	c.erased = len(r.stale.affected)
	c.at = r.moment.position
	return nil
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
		rows, err := r.findAll(keys)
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
