package fsm

import "context"

// clusterVersionVirtualTables allows virtual sstables in the state, which the purge of an earlier release would not rewrite.
const clusterVersionVirtualTables = 13

// DropCount returns a number that increases whenever the records of an obsolete generation or consumer group have been deleted.
func (s *Storage) DropCount() uint64 { return s.folds.dropCount.Load() }

// DroppedBytes estimates the disk space that such records still take.
func (s *Storage) DroppedBytes() (uint64, error) {
	img, err := s.core.acquireImage()
	if err != nil {
		return 0, err
	}
	defer img.release()
	return img.index.DroppedBytes()
}

// CompactDropped removes those records from the state's files. A savepoint must have been taken since they were deleted. The
// space is free once no snapshot links to the old files.
func (s *Storage) CompactDropped(ctx context.Context) error {
	img, err := s.core.acquireImage()
	if err != nil {
		return err
	}
	defer img.release()
	if err := s.exciseDropped(ctx, img); err != nil {
		return err
	}
	return img.index.CompactDropped(ctx)
}

// exciseDropped must precede every purge of the index, whose compactions could otherwise fill the disk with copies of dropped records.
func (s *Storage) exciseDropped(ctx context.Context, img *image) error {
	current := s.core.published.get()
	if current.member.version < clusterVersionVirtualTables {
		return nil
	}
	return img.index.ExciseDropped(ctx, func(id uint64) bool {
		isShared := id == 0 // extracts and the index of timers
		return !isShared && id <= current.position && !current.catalog.HasOrigin(id) && !current.groups.Has(id)
	})
}
