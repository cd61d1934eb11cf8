package index

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"
)

// DropRows only writes a range tombstone. Pebble frees the space when it compacts that tombstone, which on a quiet node may never
// happen. These methods let the caller do it at once.

// hasDroppedRows reports whether t has the tombstone of dropped rows, or is what ExciseDropped has left of a table.
func hasDroppedRows(t *pebble.SSTableInfo) bool {
	return t.Properties.NumRangeDeletions > 0 || t.Virtual
}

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
			if !hasDroppedRows(&t) {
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

// ExciseDropped removes the tables of dropped owners (see ownerSize) if the disk lacks the space to compact them. A compaction whose
// input lacks the tombstone copies the dropped rows, and Pebble prefers such compactions to those of a purge. An excision writes no
// table, and cancels them.
//
// isObsolete must return true only for IDs whose rows nobody writes any more. A table that also has other rows remains as a virtual
// sstable, whose file keeps the dropped rows until Purge or CompactDropped rewrites it.
func (x *Index) ExciseDropped(ctx context.Context, isObsolete func(id uint64) bool) error {
	x.open.RLock()
	defer x.open.RUnlock()
	if x.isClosed() {
		return ErrClosed
	}
	if err := x.store.exciseDropped(ctx, isObsolete); err != nil {
		return fmt.Errorf("index: excise dropped rows: %w", err)
	}
	return nil
}

func (s *store) exciseDropped(ctx context.Context, isObsolete func(id uint64) bool) error {
	owners, size, err := s.droppedOwners(isObsolete)
	if err != nil || len(owners) == 0 || s.spareBytes == nil || size <= s.spareBytes() {
		return err
	}
	// A running purge would mistake the renamed remainder of a table for a rewritten one.
	unlock, err := s.lockTables(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	s.ingesting.Lock() // to Pebble, an excision is an ingestion
	defer s.ingesting.Unlock()
	defer s.noteFlushed()
	return s.guard(func() error {
		if err := dbOf(s).Flush(); err != nil { // a crash must not keep the excision and lose earlier writes
			return err
		}
		for _, r := range owners {
			if err := dbOf(s).Excise(ctx, pebble.KeyRange{Start: r.first, End: r.end}); err != nil {
				return err
			}
		}
		return nil
	})
}

// droppedOwners returns the ranges of the obsolete owners that have tables but no rows, and the size of those tables.
func (s *store) droppedOwners(isObsolete func(id uint64) bool) (owners []KeyRange, size int64, err error) {
	allRows := KeysWithPrefix(nil)
	levels, err := (&tablePurge{store: s}).tables(allRows)
	if err != nil {
		return nil, 0, err
	}
	sizes := map[uint64]int64{} // by the owner in which a table begins
	var mixed []KeyRange        // tables of earlier releases that also have other records; streamTables needs these to stay whole
	for _, t := range slices.Concat(levels...) {
		r := rowsOfTable(&t)
		switch {
		case t.Smallest.UserKey[0] != prefixRow || bytes.Compare(t.Largest.UserKey, allRows.end) > 0:
			mixed = append(mixed, r)
		case len(r.first) >= ownerSize:
			sizes[binary.BigEndian.Uint64(r.first[1:])] += int64(t.Size)
		}
	}
	for id, tableBytes := range sizes {
		r := KeysWithPrefix(binary.BigEndian.AppendUint64(nil, id))
		if !isObsolete(id) || slices.ContainsFunc(mixed, r.overlaps) {
			continue
		}
		it, err := newKeyIterator(dbOf(s), &pebble.IterOptions{LowerBound: r.first, UpperBound: r.end})
		if err != nil {
			return nil, 0, err
		}
		hasRows := it.First() // readers may still need the rows of an obsolete owner
		if err := errors.Join(it.Error(), it.Close()); err != nil {
			return nil, 0, err
		}
		if !hasRows {
			owners = append(owners, r)
			size += tableBytes
		}
	}
	return owners, size, nil
}
