package fsm

import (
	"context"
	"errors"
	"slices"

	eventlog "cairn/log"
)

// Pack packs the first sealed segment that the newest savepoint covers and that may be worth it: see
// eventlog.Log.Pack. It returns the name of the segment, "" if there is none, and how many bytes that freed.
func (m *Machine) Pack(ctx context.Context, pace eventlog.Pace) (name string, freed int64, err error) {
	return m.packFirst(ctx, pace, (*eventlog.Log).Unpacked)
}

// Repack is Pack for a segment that has the large blocks of an earlier cluster version. It takes the newest one, because
// that is read most. Its file grows by up to a third, so Repack does nothing unless a quarter of the log's size is spare.
func (m *Machine) Repack(ctx context.Context, pace eventlog.Pace, spare int64) (name string, freed int64, err error) {
	return m.packFirst(ctx, pace, func(log *eventlog.Log, through uint64) []string {
		if s := log.Stats(); spare < (s.Bytes-s.Saved)/4 {
			return nil
		}
		names := log.Outdated(through)
		slices.Reverse(names)
		return names
	})
}

func (m *Machine) packFirst(ctx context.Context, pace eventlog.Pace, of func(*eventlog.Log, uint64) []string) (name string, freed int64, err error) {
	img, err := m.acquireImage()
	if err != nil {
		return "", 0, err
	}
	defer img.release()
	_, position := m.Durable()
	names := of(img.log, position)
	if len(names) == 0 {
		return "", 0, nil
	}
	freed, err = img.log.Pack(ctx, names[0], pace)
	switch {
	case errors.Is(err, eventlog.ErrInterrupted):
		err = nil // the next call packs it
	case err != nil && img.log.Poisoned():
		err = m.fail(err)
	}
	return names[0], freed, err
}

// Packed returns how many bytes packing has freed, and how many segments Pack and Repack have yet to look at.
func (m *Machine) Packed() (saved int64, left int) {
	img, err := m.acquireImage()
	if err != nil {
		return 0, 0
	}
	defer img.release()
	_, position := m.Durable()
	return img.log.Stats().Saved, len(img.log.Unpacked(position)) + len(img.log.Outdated(position))
}
