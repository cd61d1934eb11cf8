package snapshot

import (
	"errors"
	"fmt"
)

// ErrSuperseded is returned by a sink's Close if a newer snapshot was installed in the meantime.
var ErrSuperseded = errors.New("snapshot superseded by a newer one")

// ErrFailed is returned by every write operation after a failed sync. The state of the disk is unknown until the node
// restarts.
var ErrFailed = errors.New("snapshot store stopped after a failed sync")

// ErrNoIntactCopy is returned by Prepare if one of StoreOptions.Damaged could be neither downloaded nor merged.
var ErrNoIntactCopy = errors.New("no reachable node has supplied an intact copy")

// CorruptError reports that a file or stream has invalid contents. This package never silently skips or repairs
// corruption.
type CorruptError struct {
	File   string // file path, or a description of the data that was being decoded
	Reason string
}

func (e *CorruptError) Error() string { return fmt.Sprintf("%s is damaged: %s", e.File, e.Reason) }

// syncError marks an error after which memory and disk may disagree: a failed fsync, or a failed rename at a commit
// point. The store passes it to OnError and rejects all further changes.
type syncError struct{ err error }

func (e *syncError) Error() string { return e.err.Error() }
func (e *syncError) Unwrap() error { return e.err }

func isSyncError(err error) bool {
	var e *syncError
	return errors.As(err, &e)
}
