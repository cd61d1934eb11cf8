package fsm

import (
	"context"
	"errors"
	"slices"

	eventlog "cairn/log"
)

// Pack compresses the oldest eligible sealed segment that the latest savepoint covers; see eventlog.Log.Pack. It
// returns the segment's name, or "" if there is none, and the number of bytes freed.
func (s *Storage) Pack(ctx context.Context, pace eventlog.Pace) (name string, freed int64, err error) {
	return s.packFirst(ctx, pace, (*eventlog.Log).Unpacked)
}

// Repack recompresses a segment that still uses the large blocks of an earlier cluster version. It picks the newest
// such segment, because recent events are read most. The file grows by up to a third, so Repack does nothing unless the
// free space (spare) is at least a quarter of the log's size.
func (s *Storage) Repack(ctx context.Context, pace eventlog.Pace, spare int64) (name string, freed int64, err error) {
	return s.packFirst(ctx, pace, func(log *eventlog.Log, through uint64) []string {
		if stats := log.Stats(); spare < (stats.Bytes-stats.Saved)/4 {
			return nil
		}
		names := log.Outdated(through)
		slices.Reverse(names)
		return names
	})
}

func (s *Storage) packFirst(
	ctx context.Context,
	pace eventlog.Pace,
	of func(*eventlog.Log, uint64) []string,
) (name string, freed int64, err error) {
	img, err := s.core.acquireImage()
	if err != nil {
		return "", 0, err
	}
	defer img.release()
	_, position := s.core.Durable()
	names := of(img.log, position)
	if len(names) == 0 {
		return "", 0, nil
	}
	freed, err = img.log.Pack(ctx, names[0], pace)
	switch {
	case errors.Is(err, eventlog.ErrInterrupted):
		err = nil // the next call retries this segment
	case err != nil && img.log.Poisoned():
		err = s.core.fail(err)
	}
	return names[0], freed, err
}

// Packed returns the bytes saved by compression, and the number of segments that Pack and Repack have yet to process.
func (s *Storage) Packed() (saved int64, left int) {
	img, err := s.core.acquireImage()
	if err != nil {
		return 0, 0
	}
	defer img.release()
	_, position := s.core.Durable()
	return img.log.Stats().Saved, len(img.log.Unpacked(position)) + len(img.log.Outdated(position))
}
