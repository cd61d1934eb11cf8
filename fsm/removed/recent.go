package removed

// recentDeletions records which events the latest deletions deleted. Apply needs that for an append which requires that the
// events its client has read are unchanged.
//
// It is immutable. When the current list is full, it replaces the previous one, so memory is bounded and all nodes forget
// the same deletions at the same position.
type recentDeletions struct {
	current, previous *recentDeletion // linked lists, newest first
	currentSize       int             // number of events in current, plus deletionOverhead for each deletion
	forgottenPosition uint64          // position of the newest deletion that is in neither list
}

// recentDeletion is one element of such a list.
type recentDeletion struct {
	position uint64   // position of the deletion event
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
