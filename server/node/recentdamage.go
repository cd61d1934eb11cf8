package node

import (
	"slices"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/fsm"
)

// recentDamage finds damage in the segments whose events the Raft log still has, before a compaction drops that copy.
type recentDamage struct {
	storage *fsm.Storage
	fs      vfs.FS
	// lastSealed is the name of the last segment that was sealed at startup. Startup does not read sealed segments, and
	// what an earlier run knew about their damage was not stored.
	lastSealed string
	verified   atomic.Bool
}

func newRecentDamage(storage *fsm.Storage, fs vfs.FS) *recentDamage {
	d := &recentDamage{storage: storage, fs: fs}
	if sealed := storage.DurableSegments(); len(sealed) > 0 {
		d.lastSealed = sealed[len(sealed)-1].Name
	}
	return d
}

// since implements cluster.Config.DamagedSince. The first call reads about as many bytes as the Raft log had at startup.
func (d *recentDamage) since(index uint64) bool {
	recent := d.storage.SegmentsSince(index)
	if !d.verified.Load() {
		for _, name := range recent {
			if name <= d.lastSealed { // names sort by position
				_ = d.storage.VerifySegment(d.fs, name) // damage is added to Suspects, and the scrubber reports other errors
			}
		}
		d.verified.Store(true)
	}
	return slices.ContainsFunc(d.storage.Suspects(), func(name string) bool { return slices.Contains(recent, name) })
}
