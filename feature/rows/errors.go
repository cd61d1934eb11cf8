package rows

import (
	"errors"
	"fmt"
)

var (
	// ErrNoProjection indicates that no projection has the given name.
	ErrNoProjection = errors.New("no such projection")
	// ErrNoRow indicates that the row or stream did not exist at the requested Moment.
	ErrNoRow = errors.New("no such row at that moment")
	// ErrNotByStream is returned for a read at a stream version if the projection is not keyed by stream.
	ErrNotByStream = errors.New("the rows of this projection are not streams, so they have no versions: give a position or a time")
	// ErrByStream is returned when listing a row's events if the projection is keyed by stream. The caller should read
	// that stream instead.
	ErrByStream = errors.New("the rows of this projection are streams: read the stream")
	// ErrRowsReplaced indicates that this node installed a snapshot while a row's events were being read.
	ErrRowsReplaced = errors.New("this node installed a snapshot during the read: read again")
	// ErrErasedRow indicates that a read timed out while recomputing a row without its erased events, before the
	// projection was rebuilt. The next read resumes the computation.
	ErrErasedRow = errors.New(
		"events of a row were erased, and it is being computed again without them, which takes time: try again")
	// ErrPaused indicates that a read timed out while this node lacked the disk space to update the projection.
	ErrPaused = errors.New("the projection is paused until this node has more free disk space: free some, or use another node")
	// ErrTooManyEvents indicates that a stream has too many events to merge on demand.
	ErrTooManyEvents = fmt.Errorf(
		"the stream has more than %d events up to then: define a projection, which stores the state", maxReplay)
	// ErrStateTooLarge indicates that the merged data of a stream's events exceeds the size limit.
	ErrStateTooLarge = errors.New(
		"the merged data of the stream's events is larger than 1 MiB: define a projection that stores only what you need")
)

// ErrDeletedPast indicates that a row existed at the requested Moment, but cannot be read because its stream was later
// deleted.
var ErrDeletedPast = errors.New("the stream of this row was deleted after that moment, so its earlier states are gone")
