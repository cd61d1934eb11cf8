package index

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"cairn/internal/watchdog"
)

// purgeSlackBytes is the number of bytes by which the compactions of single keys may exceed the size of the whole range.
const purgeSlackBytes = 64 << 20

// tablePurge removes old rows from Pebble's files (sstables) in a key range. Pebble arranges those tables in levels, and
// keeps the old versions of a deleted or overwritten row until a compaction merges them with the new one.
//
// A manual compaction brings all versions of a key into one table. It drops the old versions only if it rewrites that
// table, which it does not do if the table is already in the last level, or can simply be moved there.
type tablePurge struct {
	store    *store
	from, to []byte
	// The remaining fields describe the tables that existed when the purge began.
	maxSeqNum         uint64          // their highest sequence number
	hasOldVersions    map[uint64]bool // by file number: the table has tombstones, or old values that a snapshot has kept
	hasRangeTombstone bool            // one of them has a range tombstone, whose rows cannot be listed by key
}

// run removes the old versions of the rows in onlyKeys, or of all rows if it is nil. No snapshot may see them any more.
func (p *tablePurge) run(ctx context.Context, onlyKeys [][]byte) error {
	// One call of Compact may rewrite all rows, so its writes are the only sign of progress.
	p.store.onCompactionWrite.Store(new(func() { watchdog.NoteProgress(ctx) }))
	defer p.store.onCompactionWrite.Store(nil)
	if err := p.recordTables(ctx); err != nil {
		return err
	}
	// Try the cheap way first, and fall back to compacting the whole range.
	if onlyKeys != nil && !p.hasRangeTombstone {
		purged, err := p.compactKeys(ctx, onlyKeys)
		if purged || err != nil {
			return err
		}
	}

	// Tombstones at both ends make the compaction rewrite all tables between them. It must be repeated if an automatic
	// compaction has taken one of them first.
	db := dbOf(p.store)
	for ctx.Err() == nil {
		err := errors.Join(
			db.Delete(p.from, pebble.NoSync),
			db.Delete(p.to, pebble.NoSync),
			db.Compact(ctx, p.from, p.to, false /* parallelize */),
		)
		if err != nil {
			return err
		}
		_, hasOldVersions, err := p.inspect(p.from, p.to)
		if !hasOldVersions || err != nil {
			return err
		}
	}
	return ctx.Err()
}

// recordTables records the tables that may contain old rows.
func (p *tablePurge) recordTables(ctx context.Context) error {
	db := dbOf(p.store)
	if err := db.Flush(); err != nil {
		return err
	}

	// Wait for the running compaction, because it still keeps rows for snapshots that have been closed since it began.
	before := db.Metrics().Compact
	err := pollUntil(ctx, func() (bool, error) {
		now := db.Metrics().Compact
		oneFinished := now.Count-now.DeleteOnlyCount > before.Count-before.DeleteOnlyCount
		return now.NumInProgress == 0 || oneFinished, nil
	})
	if err != nil {
		return err
	}

	levels, err := db.SSTables(pebble.WithKeyRangeFilter(p.from, p.to), pebble.WithProperties())
	p.hasOldVersions = make(map[uint64]bool)
	for _, t := range slices.Concat(levels...) {
		p.maxSeqNum = max(p.maxSeqNum, uint64(t.LargestSeqNum))
		p.hasOldVersions[uint64(t.FileNum)] = t.Properties.NumDeletions > 0 || t.Properties.SnapshotPinnedKeys > 0
		p.hasRangeTombstone = p.hasRangeTombstone || t.Properties.NumRangeDeletions > 0
	}
	return err
}

// compactKeys compacts the tables that contain the given rows, and reports whether that has removed their old versions.
// It gives up when it has written more than a compaction of the whole range would.
func (p *tablePurge) compactKeys(ctx context.Context, keys [][]byte) (purged bool, err error) {
	db := dbOf(p.store)
	rangeBytes, err := db.EstimateDiskUsage(p.from, p.to)
	if err != nil {
		return false, err
	}

	bytesCompacted := func() uint64 { return db.Metrics().Total().TableBytesCompacted }
	byteLimit := bytesCompacted() + rangeBytes + purgeSlackBytes
	for _, key := range slices.SortedFunc(slices.Values(keys), bytes.Compare) {
		first := rowKey(nil, key)
		end := append(rowKey(nil, key), 0) // the smallest key after first
		aboveLastLevel, hasOldVersions, err := p.inspect(first, end)
		if aboveLastLevel {
			if err := db.Compact(ctx, first, end, false /* parallelize */); err != nil || bytesCompacted() > byteLimit {
				return false, err
			}
			_, hasOldVersions, err = p.inspect(first, end)
		}
		if hasOldVersions || err != nil {
			return false, err
		}
	}
	return true, nil
}

// inspect examines the tables in the key range [first, end). aboveLastLevel is true if one above the last level may have
// records from before the purge, so that a compaction would move them. hasOldVersions is true if one of the tables that had
// old versions still exists.
func (p *tablePurge) inspect(first, end []byte) (aboveLastLevel, hasOldVersions bool, err error) {
	levels, err := dbOf(p.store).SSTables(pebble.WithKeyRangeFilter(first, end))
	for i, level := range levels {
		isUpperLevel := i < len(levels)-1
		for _, t := range level {
			aboveLastLevel = aboveLastLevel || isUpperLevel && uint64(t.SmallestSeqNum) <= p.maxSeqNum
			hasOldVersions = hasOldVersions || p.hasOldVersions[uint64(t.FileNum)]
		}
	}
	return aboveLastLevel, hasOldVersions, err
}
