package index

import (
	"context"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"
)

// DropRows only writes a range tombstone. Pebble frees the space when it compacts that tombstone, which on a quiet node may never
// happen. These methods let the caller do it at once.

// DroppedBytes estimates the disk space that CompactDropped would rewrite or free. It may read the properties of every table.
func (x *Index) DroppedBytes() (total uint64, err error) {
	x.open.RLock()
	defer x.open.RUnlock()
	if x.isClosed() {
		return 0, ErrClosed
	}
	db := dbOf(&x.store)
	err = x.store.guard(func() error {
		if x.store.hasUnflushedDrop.Swap(false) {
			if err := db.Flush(); err != nil {
				return err
			}
		}
		levels, err := (&tablePurge{store: &x.store}).tables(KeysWithPrefix(nil), pebble.WithProperties())
		for _, t := range slices.Concat(levels...) {
			if t.Properties.NumRangeDeletions == 0 {
				continue
			}
			r := rowsOfTable(&t)
			size, err := db.EstimateDiskUsage(r.first, r.end)
			if err != nil {
				return err
			}
			total += size
		}
		return err
	})
	if err != nil {
		return 0, fmt.Errorf("index: measure dropped rows: %w", err)
	}
	return total, nil
}

// CompactDropped removes the rows that DropRows has deleted from the tables. As for Purge, a Commit must have run since. Calls
// must not overlap.
func (x *Index) CompactDropped(ctx context.Context) error {
	x.open.RLock()
	defer x.open.RUnlock()
	if x.isClosed() {
		return ErrClosed
	}
	x.writes() // compactions are disabled until the first write
	x.store.isFreeingSpace.Store(true)
	defer x.store.isFreeingSpace.Store(false)
	x.store.purges.Add(1)
	defer x.store.purges.Add(-1)
	if err := x.store.purgeTables(ctx, nil); err != nil {
		return fmt.Errorf("index: compact dropped rows: %w", err)
	}
	return nil
}
