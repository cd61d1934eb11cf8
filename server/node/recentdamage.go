package node

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/fsm"
	eventlog "cairn/log"
)

// recentDamage finds damage in the segments whose events the Raft log still has, before a compaction drops that copy.
// It is not safe for concurrent use.
type recentDamage struct {
	storage *fsm.Storage
	fs      vfs.FS
	// lastSealed is the name of the last segment that was sealed at startup. Startup does not read sealed segments, and
	// what an earlier run knew about their damage was not stored.
	lastSealed string
	verified   map[string]bool // the segments up to lastSealed that were found intact, or added to the suspects
	reaching   uint64          // the last index that was found to reach back to damage; saves reads during a hold
}

func newRecentDamage(storage *fsm.Storage, fs vfs.FS) *recentDamage {
	d := &recentDamage{storage: storage, fs: fs, verified: map[string]bool{}}
	if sealed := storage.DurableSegments(); len(sealed) > 0 {
		d.lastSealed = sealed[len(sealed)-1].Name
	}
	return d
}

// since implements cluster.Config.DamagedSince. The first call reads about as many bytes as the Raft log had at startup.
func (d *recentDamage) since(index uint64) error {
	for _, name := range d.storage.SegmentsSince(index) {
		if name <= d.lastSealed && !d.verified[name] { // names sort by position
			err := d.storage.VerifySegment(d.fs, name)
			if err != nil && !eventlog.Lost(err) {
				return fmt.Errorf("verify segment %s: %w", name, err)
			}
			d.verified[name] = true
		}
		if slices.Contains(d.storage.Suspects(), name) && d.reaches(index, name) {
			return fmt.Errorf("segment %s is damaged", name)
		}
	}
	d.reaching = 0
	return nil
}

// reaches reports whether a Raft log that begins at index continues the intact frames of a damaged segment, which a recovery
// requires for a replay. If in doubt, it returns true.
func (d *recentDamage) reaches(index uint64, name string) bool {
	if index <= 1 || index == d.reaching {
		return true
	}
	if slices.Index(d.storage.SegmentsSince(index-1), name) > 0 { // the Raft log continues an earlier segment
		return true
	}
	err := d.storage.VerifySegment(d.fs, name)
	if err == nil || errors.Is(err, os.ErrNotExist) { // there is no damage, or no intact frame
		return false
	}
	if damage, ok := errors.AsType[*eventlog.CorruptError](err); ok {
		intact, err := eventlog.LastIntactIndex(d.fs, damage.File)
		if err == nil && intact+1 < index {
			return false
		}
	}
	d.reaching = index
	return true
}
