package removal

import "cairn/client/api"

// Archive is the copy of the log stored outside the cluster. An erasure is complete only when it has reached the
// archive.
type Archive interface {
	// RequestWipe returns nil once the archive holds no payloads of the erasures up to position through. Otherwise it
	// starts wiping them in the background, and returns the reason to wait. The Eraser calls it after wiping the node's
	// local files, which are in the directory that image names.
	RequestWipe(through uint64, image string) error
	// ResetWipe discards the cached result of RequestWipe, so that the next call rescans the archive. Call it before
	// passing RequestWipe other arguments.
	ResetWipe()
	// ErasureStatus reports the archive's progress on the erasures up to position. wipeRecorded is true if the node has
	// already recorded them as complete.
	ErasureStatus(position uint64, wipeRecorded bool) *api.ErasureArchive
}

// noArchive is the no-op Archive used when archiving is not configured.
type noArchive struct{}

func (noArchive) RequestWipe(uint64, string) error               { return nil }
func (noArchive) ResetWipe()                                     {}
func (noArchive) ErasureStatus(uint64, bool) *api.ErasureArchive { return nil }
