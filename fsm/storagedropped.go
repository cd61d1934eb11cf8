package fsm

import "context"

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
	return img.index.CompactDropped(ctx)
}
