package index

import (
	"bytes"
	"context"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"cairn/internal/watchdog"
)

const (
	// maxCompactionsPerOwner is the number of compactions in one projection after which its remaining ranges are compacted
	// together. Each compaction also merges the rows that were written since the previous one, which may overlap many tables.
	maxCompactionsPerOwner = 4
	// fenceFillBytes exceeds the length of every name in a row's key, so no row has the key of a fence.
	fenceFillBytes = 1024
)

// tablePurge removes old rows from Pebble's files (sstables) in some key ranges. Pebble arranges those tables in levels, and
// keeps the old versions of a deleted or overwritten row until a compaction merges them with the new one.
//
// A manual compaction brings all versions of a key into one table of the last level. It drops the old versions only if it
// rewrites that table, which it does not do if the table is already there, or can simply be moved there. A second pass
// therefore rewrites those tables.
type tablePurge struct {
	store  *store
	ranges []KeyRange // recordTables sorts them
	// The remaining fields describe the tables that existed when the purge began.
	maxSeqNum uint64          // their highest sequence number
	existed   map[uint64]bool // by file number
}

// run removes the old versions of the rows in p.ranges, and all dropped rows. No snapshot may see them any more.
func (p *tablePurge) run(ctx context.Context) error {
	// One call of Compact may rewrite a whole projection, so its writes are the only sign of progress.
	p.store.onCompactionWrite.Store(new(func() { watchdog.NoteProgress(ctx) }))
	defer p.store.onCompactionWrite.Store(nil)
	if err := p.recordTables(ctx); err != nil {
		return err
	}
	if err := p.compactToLastLevel(ctx); err != nil {
		return err
	}
	return p.rewriteLastLevel(ctx)
}

// tables returns the tables that overlap r, by level.
func (p *tablePurge) tables(r KeyRange, options ...pebble.SSTablesOption) ([][]pebble.SSTableInfo, error) {
	return dbOf(p.store).SSTables(append(options, pebble.WithKeyRangeFilter(r.first, r.end))...)
}

// recordTables records the tables that may contain old rows, and adds the ranges that DropRows has deleted.
func (p *tablePurge) recordTables(ctx context.Context) error {
	db := dbOf(p.store)
	if err := db.Flush(); err != nil {
		return err
	}

	// Wait for the running compactions of rows, because they still keep rows for snapshots that have been closed since they began.
	running := p.store.jobs.withRows()
	if p.store.mayCancelJobs() {
		cancelJobs(running)
	}
	err := pollUntil(ctx, func() (bool, error) {
		return !slices.ContainsFunc(running, func(j *job) bool { return !j.ended.Load() }), p.store.failed()
	})
	if err != nil {
		return err
	}
	db.Metrics() // takes Pebble's lock, which a compaction holds from its end until its tables are listed

	levels, err := p.tables(KeysWithPrefix(nil), pebble.WithProperties())
	p.existed = make(map[uint64]bool)
	for _, t := range slices.Concat(levels...) {
		p.maxSeqNum = max(p.maxSeqNum, uint64(t.LargestSeqNum))
		p.existed[uint64(t.FileNum)] = true
		if hasDroppedRows(&t) {
			p.ranges = append(p.ranges, rowsOfTable(&t))
		}
	}
	slices.SortFunc(p.ranges, func(a, b KeyRange) int { return bytes.Compare(a.first, b.first) })
	return err
}

// compactToLastLevel compacts the ranges until only the last level has their records from before the purge.
func (p *tablePurge) compactToLastLevel(ctx context.Context) error {
	compactions := map[string]int{} // by owner
	remaining := p.ranges
	for ctx.Err() == nil {
		upper, err := p.upperTables()
		if err != nil {
			return err
		}
		next := slices.IndexFunc(remaining, func(r KeyRange) bool { return slices.ContainsFunc(upper, r.overlaps) })
		if next < 0 {
			return nil
		}
		remaining = remaining[next:]

		r := remaining[0]
		compactions[r.owner()]++
		if compactions[r.owner()] > maxCompactionsPerOwner {
			for i := 1; i < len(remaining) && remaining[i].owner() == r.owner(); i++ {
				r.end = maxKey(r.end, remaining[i].end)
			}
		}
		if err := p.compact(ctx, r); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// compact compacts a range. If ctx ends, it cancels the compaction, which Pebble would otherwise finish before any other.
func (p *tablePurge) compact(ctx context.Context, r KeyRange) error {
	err := dbOf(p.store).Compact(ctx, r.first, r.end, false /* parallelize */)
	if err != nil && ctx.Err() != nil {
		cancelJobs(p.store.jobs.withRows())
	}
	return err
}

// upperTables returns the key ranges of the tables above the last level that may have rows from before the purge.
func (p *tablePurge) upperTables() (ranges []KeyRange, err error) {
	levels, err := p.tables(KeysWithPrefix(nil))
	if err != nil {
		return nil, err
	}
	for _, t := range slices.Concat(levels[:len(levels)-1]...) {
		if uint64(t.SmallestSeqNum) <= p.maxSeqNum {
			ranges = append(ranges, rowsOfTable(&t))
		}
	}
	return ranges, nil
}

// rewriteLastLevel rewrites the tables of the last level that may still have old versions in the ranges.
func (p *tablePurge) rewriteLastLevel(ctx context.Context) error {
	levels, err := p.tables(KeysWithPrefix(nil), pebble.WithProperties())
	if err != nil {
		return err
	}
	for _, t := range levels[len(levels)-1] {
		hasOldVersions := t.Properties.NumDeletions > 0 || t.Properties.SnapshotPinnedKeys > 0 || t.Virtual
		// A compaction into the last level resets sequence numbers. A new table without that sign may have been moved there.
		wasRewritten := !p.existed[uint64(t.FileNum)] && t.SmallestSeqNum == 0
		if !hasOldVersions || wasRewritten || !slices.ContainsFunc(p.ranges, rowsOfTable(&t).overlaps) {
			continue
		}
		if err := p.rewrite(ctx, &t); err != nil {
			return err
		}
	}
	return nil
}

// rewrite makes Pebble replace a table of the last level, by compacting tombstones (fences) into it. That must be repeated
// if an automatic compaction has taken one of them first.
func (p *tablePurge) rewrite(ctx context.Context, t *pebble.SSTableInfo) error {
	db := dbOf(p.store)
	fences := fencesFor(rowsOfTable(t))
	for ctx.Err() == nil {
		levels, err := p.tables(rowsOfTable(t))
		exists := slices.ContainsFunc(slices.Concat(levels...), func(other pebble.SSTableInfo) bool { return other.FileNum == t.FileNum })
		if err != nil || !exists {
			return err
		}
		for _, fence := range fences {
			if err := db.Delete(fence, pebble.NoSync); err != nil {
				return err
			}
		}
		if err := p.compact(ctx, KeyRange{fences[0], keyAfter(fences[len(fences)-1])}); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// fencesFor returns one unused key within r, or else two that enclose r, in order. Each lies at the end of one kind of records. A
// closer key would have to repeat a part of r's bounds, which may be the very data that is being removed.
func fencesFor(r KeyRange) [][]byte {
	fill := bytes.Repeat([]byte{0xff}, fenceFillBytes)
	kindPrefix := make([]byte, ownerSize+1)
	copy(kindPrefix, r.first)
	after := slices.Concat(kindPrefix, fill)
	if bytes.Compare(after, r.end) < 0 {
		return [][]byte{after}
	}
	previousKind := bytes.TrimRight(kindPrefix, "\x00")
	previousKind[len(previousKind)-1]--
	return [][]byte{slices.Concat(previousKind, fill), after}
}
