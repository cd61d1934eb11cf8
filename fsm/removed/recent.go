package removed

// recentDeletions records which events the latest deletions deleted. Apply needs that for an append which requires that the
// events its client has read are unchanged.
//
// It is immutable. When the current list is full, it replaces the previous one, so memory is bounded and all nodes forget
// the same deletions at the same position.
type recentDeletions struct {
	current, previous *recentDeletion // linked lists, newest first
	currentSize       int // number of events in current, plus deletionOverhead for each deletion
	forgottenPosition uint64          // position of the newest deletion that is in neither list
}

// recentDeletion is one element of such a list.
type recentDeletion struct {
	position uint64 // position of the deletion event
	events   []uint64 // positions of the deleted events, ascending
	older    *recentDeletion
}

// These constants affect which appends are accepted, so changing them requires a new cluster version.
const (
	maxRecentListSize = 1 << 17 // size at which a list is full
	deletionOverhead  = 16      // size of a deletion in addition to its events
)

// with returns a copy of r that includes d.
func (r recentDeletions) with(d *Deletion) recentDeletions {
	if r.currentSize >= maxRecentListSize {
		if r.previous != nil {
			r.forgottenPosition = r.previous.position
		}
		r.previous = r.current
		r.current = nil
		r.currentSize = 0
	}
	r.current = &recentDeletion{d.position, d.events, r.current}
	r.currentSize += len(d.events) + deletionOverhead
	return r
}

// RemembersSince reports whether DeletedAfter is complete for a position. Once it is false, it is false for all later
// values of s.
func (s *Deletions) RemembersSince(position uint64) bool {
	return s == nil || position >= s.recent.forgottenPosition
}

// DeletedAfter returns the events that were deleted after a position, as one ascending list per deletion.
func (s *Deletions) DeletedAfter(position uint64) (lists [][]uint64) {
	if s == nil {
		return nil
	}
	for _, d := range [...]*recentDeletion{s.recent.current, s.recent.previous} {
		for ; d != nil && d.position > position; d = d.older {
			lists = append(lists, d.events)
		}
	}
	return lists
}

// ErasedAfter returns the events that were first erased after a position, as one ascending list per erasure event.
func (s *Erasures) ErasedAfter(position uint64) (lists [][]uint64) {
	if s.NewestPosition() <= position {
		return nil
	}
	for part := range s.PartsAfter(position) {
		lists = append(lists, part.newlyErased)
	}
	return lists
}
