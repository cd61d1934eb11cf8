package removal

import "cairn/client/api"

// Archive is the copy of the log stored outside the cluster. An erasure is complete only when it has reached the
// archive.
type Archive interface {
	// RequestWipe returns nil once the archive holds no payloads of the erasures up to position through. Otherwise it
	// requests their removal. The Eraser calls it after wiping the node's local files; image identifies that set of
	// files.
	RequestWipe(through uint64, image string) error
	// ResetWipe discards the cached result of Erased, so that it rescans the archive. Call it before passing Erased other arguments.
	ResetWipe()
	// ErasureStatus reports the archive's progress on the erasures up to position. noted is true if the node has already
	// recorded them as complete.
	ErasureStatus(position uint64, noted bool) *api.ErasureArchive
}

// noArchive is the no-op Archive used when archiving is not configured.
type noArchive struct{}

func (noArchive) RequestWipe(uint64, string) error               { return nil }
func (noArchive) ResetWipe()                                     {}
func (noArchive) ErasureStatus(uint64, bool) *api.ErasureArchive { return nil }
