package index

import "sync/atomic"

// counters holds totals since Open. Only commits and commitBytes are used outside tests.
type counters struct {
	commits, commitBytes atomic.Uint64

	terms  atomic.Uint64 // index terms written
	merges atomic.Uint64 // terms written as blind MERGE records
	reads  atomic.Uint64 // existing head records that were read and rewritten
	blocks atomic.Uint64 // posting blocks written
	merged atomic.Uint64 // existing blocks that were rewritten with more postings

	scanned atomic.Uint64 // records that scans of rows have read, including tombstones
}

// Stats holds the index's metrics.
type Stats struct {
	OverlayBytes int64
	FrozenBytes  int64 // memory of the overlay awaiting Commit, or 0
	OpenViews    int64

	// The following are totals since Open.
	Commits     uint64
	CommitBytes uint64 // bytes of sstables written by commits
	WriteStalls uint64 // writes that waited for a flush or a compaction
	Flushes     uint64 // memtables written to disk
	Compactions uint64

	DiskBytes      uint64 // size of the sstables, the WAL and obsolete files not yet deleted
	CacheBytes     int64
	CacheHits      int64
	CacheMisses    int64
	CompactionDebt uint64
}

// Stats returns the current metrics.
func (x *Index) Stats() Stats {
	s := Stats{
		OpenViews:   x.views.Load(),
		Commits:     x.counts.commits.Load(),
		CommitBytes: x.counts.commitBytes.Load(),
		WriteStalls: x.store.stalls.Load(),
	}
	x.open.RLock()
	defer x.open.RUnlock()
	x.mu.RLock()
	closed := x.closed
	s.OverlayBytes = x.active.size()
	if x.frozen != nil {
		s.FrozenBytes = x.frozen.size()
	}
	x.mu.RUnlock()
	if closed || x.store.failed() != nil { // after a failure Pebble may never release its locks
		return s
	}
	m := dbOf(&x.store).Metrics()
	s.DiskBytes = m.DiskSpaceUsage()
	s.CacheBytes = m.BlockCache.Size
	s.CacheHits = m.BlockCache.Hits
	s.CacheMisses = m.BlockCache.Misses
	s.Flushes = uint64(m.Flush.Count)
	s.Compactions = uint64(m.Compact.Count)
	s.CompactionDebt = m.Compact.EstimatedDebt
	return s
}
