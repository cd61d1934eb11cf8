package fsm

import (
	"errors"
	"fmt"

	"cairn/fsm/fold"
	"cairn/fsm/index"
	"cairn/fsm/projection"
	"cairn/internal/positions"
	eventlog "cairn/log"
)

// ErrDeleted is returned for a deleted event. It wraps eventlog.ErrNotFound.
var ErrDeleted = fmt.Errorf("the event was deleted: %w", eventlog.ErrNotFound)

// DeletedError reports that a client cannot resume reading a stream at a version. Either the stream it was reading has
// been deleted, or it would miss deleted events. The client must discard the state it derived from the stream.
type DeletedError struct {
	Stream string
	// First is the stream's first remaining version, or 0 if no event remains.
	First uint64
}

// Error implements error.
func (e *DeletedError) Error() string {
	if e.First == 0 {
		return fmt.Sprintf("stream %q was deleted and has no newer events", e.Stream)
	}
	return fmt.Sprintf("events of stream %q before version %d were deleted: start again from that version", e.Stream, e.First)
}

// CheckResumable returns a *DeletedError if deletions prevent a client from resuming a stream at fromVersion. Reading from
// version 1 is always possible.
func (v *View) CheckResumable(stream string, fromVersion uint64) error {
	// The view's index hides a set of positions from all reads. That is normally the deleted events, and nil if there are
	// none.
	hidden := v.index.Hidden()
	if hidden == nil || fromVersion <= 1 {
		return nil
	}
	nextPosition, exists, err := v.index.PositionOf(stream, fromVersion)
	if err != nil {
		return err
	}
	nextIsDeleted := exists && hidden.Has(nextPosition)
	if !nextIsDeleted {
		// The client misses no event, but its state is obsolete if the stream was deleted entirely after its last read.
		previousPosition, _, err := v.index.PositionOf(stream, fromVersion-1)
		if err != nil || !v.Deletions.EndsStream(previousPosition) {
			return err
		}
	}
	first, err := v.FirstVersion(stream)
	if err != nil {
		return err
	}
	return &DeletedError{Stream: stream, First: first}
}

// FirstVersion returns the first version of a stream that is not deleted, 0 if there is none.
func (v *View) FirstVersion(stream string) (uint64, error) {
	head, err := v.Head(stream)
	if err != nil || head.Version == 0 || v.index.Hidden() == nil {
		return min(head.Version, 1), err // no version is deleted, so the first is 1 unless the stream is empty
	}
	// Deleted versions come before all others, so a binary search finds the first remaining one.
	low, high := uint64(1), head.Version
	for low < high {
		middle := low + (high-low)/2
		position, _, err := v.index.PositionOf(stream, middle)
		if err != nil {
			return 0, err
		}
		if v.Deleted(position) {
			low = middle + 1
		} else {
			high = middle
		}
	}
	return low, nil
}

// Deleted reports whether the view leaves an event out because it is deleted.
func (v *View) Deleted(position uint64) bool { return v.index.Hidden().Has(position) }

// WithDeleted makes the view show deleted events, too. It changes v and returns it.
func (v *View) WithDeleted() *View {
	v.index.Hide(nil)
	return v
}

// SeenBy makes the view show the events that g, which is one build of a projection, processes. It hides only g.Unseen, the
// events that were deleted before g was defined. It modifies and returns v.
func (v *View) SeenBy(g *projection.Generation) *View {
	v.index.Hide(g.Unseen)
	return v
}

// Resolver returns the fold.Resolver for the view's removals. It skips events whose payloads are missing.
func (v *View) Resolver() fold.Resolver {
	return fold.Resolver{Removals: v.Removals, Extracts: v.image.index}
}

// CountUnseen returns how many matching events g lacks because they were deleted before it was defined. If g's stream
// prefix matches too many streams to count, the result is an upper bound: all events deleted by then.
func (v *View) CountUnseen(g *projection.Generation) (uint64, error) {
	if g.Unseen == nil {
		return 0, nil
	}
	defer v.index.Hide(v.index.Hidden()) // restore the current set on return
	filter := g.Filter()
	var counts [2]uint64 // the matching events with and without those in g.Unseen
	for i, hidden := range []*positions.Set{nil, g.Unseen} {
		v.index.Hide(hidden)
		count, err := v.index.Counts(&filter, []uint64{v.position})
		if errors.Is(err, index.ErrManyNames) {
			return g.Unseen.Len(), nil
		}
		if err != nil {
			return 0, err
		}
		counts[i] = count[0]
	}
	return counts[0] - counts[1], nil
}

// StreamEnded reports whether a stream was deleted entirely, not just truncated, at or after version, which must be a deleted version.
func (v *View) StreamEnded(stream string, version uint64) (bool, error) {
	end, err := v.StreamEnd(stream, version)
	return end > 0, err
}

// StreamEnd is like StreamEnded, but returns the position of the last event that this deletion covers, or 0.
func (v *View) StreamEnd(stream string, version uint64) (uint64, error) {
	// Show deleted events until this method returns, and search them for the last event of a fully deleted stream.
	hidden := v.Index().Hidden()
	v.Index().Hide(nil)
	defer v.Index().Hide(hidden)
	it := v.Index().Stream(stream, version, false /* backwards */)
	defer it.Close()
	for position, ok := it.Next(); ok && v.Deletions.Deleted(position); position, ok = it.Next() {
		if v.Deletions.EndsStream(position) {
			return position, nil
		}
	}
	return 0, it.Err()
}
