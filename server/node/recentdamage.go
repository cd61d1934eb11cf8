package node

import (
	"context"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/feature/task"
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
}

func newRecentDamage(storage *fsm.Storage, fs vfs.FS) *recentDamage {
	d := &recentDamage{storage: storage, fs: fs, verified: map[string]bool{}}
	if sealed := storage.DurableSegments(); len(sealed) > 0 {
		d.lastSealed = sealed[len(sealed)-1].Name
	}
	return d
}

// since implements cluster.Config.DamagedSince. The first call reads about as many bytes as the Raft log had at startup.
//
// It reports damage anywhere in such a segment. A gap between the last intact frame and index does not rule out a replay,
// because the entries in between may have had no events.
func (d *recentDamage) since(index uint64) error {
	for _, name := range d.storage.SegmentsSince(index) {
		if name <= d.lastSealed && !d.verified[name] { // names sort by position
			err := d.storage.VerifySegment(d.fs, name)
			if err != nil && !eventlog.Lost(err) {
				return fmt.Errorf("verify segment %s: %w", name, err)
			}
			d.verified[name] = true
		}
		if slices.Contains(d.storage.Suspects(), name) {
			return suspectError(name)
		}
	}
	return nil
}

// damagedRecentSegments verifies the durable segments whose events the Raft log still has, and returns those that fail. A snapshot
// install empties that log, so it needs intact copies of them.
func (n *Node) damagedRecentSegments(ctx context.Context) (names []string, err error) {
	c := n.started.Load()
	if c == nil {
		return nil, task.ErrNoPeers
	}
	storage := n.machine.Storage()
	recent := storage.SegmentsSince(c.OldestEntry())
	for _, segment := range storage.DurableSegments() {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		if slices.Contains(recent, segment.Name) && storage.VerifySegment(n.options.FS, segment.Name) != nil {
			names = append(names, segment.Name)
		}
	}
	return names, nil
}

// suspectError is the name of a damaged segment. It wraps an *eventlog.CorruptError, so that a start that it ends is followed by a repair.
type suspectError string

func (e suspectError) Error() string { return fmt.Sprintf("segment %s is damaged", string(e)) }

func (e suspectError) Unwrap() error {
	return &eventlog.CorruptError{File: string(e), Reason: "it has failed a verification"}
}
