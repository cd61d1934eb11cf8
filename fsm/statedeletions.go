package fsm

import (
	"errors"
	"io"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/fsm/removed"
	"cairn/internal/positions"
	"cairn/snapshot"
)

// deletionsFile holds a checkpoint of all deletions (removed.Checkpoint). It is in the directory of an image, which is the
// node's current event log and state. It is written after a savepoint has made the state durable, so it is never ahead of
// the state. It is only a cache: without it, a node replays all deletions.
//
// A state that was installed, restored or rebuilt brings the file along in its "state" subdirectory. The image uses that
// one until it has written its own.
const deletionsFile = "DELETIONS"

// replayLimitDivisor limits the deletions that a restart replays to about one in replayLimitDivisor of the log's events. A checkpoint
// grows with the log, so this also bounds the bytes written per deleted event.
const replayLimitDivisor = 256

// deletionCheckpointIfDue returns an encoder for the deletions in s if enough have accumulated since the last checkpoint,
// and nil otherwise. s.checkpointCost is the replay cost at that checkpoint.
func (s *state) deletionCheckpointIfDue() func() []byte {
	if s.Deletions.ReplayCost() <= s.checkpointCost+s.position/replayLimitDivisor {
		return nil
	}
	// Each build (generation) of a projection skips the events that were deleted before it was defined, which is its Unseen
	// set. Store those sets too, including those of the borrowed builds, which are paused but may be restarted.
	c := removed.Checkpoint{
		Deletions:            s.Deletions,
		SkippedByProjections: map[uint64]*positions.Set{s.Deletions.NewestPosition(): s.Deletions.Events()},
	}
	for _, g := range append(s.catalog.Generations(), s.catalog.Borrowed()...) {
		c.SkippedByProjections[g.UnseenThrough] = g.Unseen
	}
	s.checkpointCost = s.Deletions.ReplayCost()
	return c.Encoder(s.logID)
}

// deletionCheckpointPath returns the path of an image's newest checkpoint of deletions, which may not exist.
func deletionCheckpointPath(fs vfs.FS, image string) string {
	own := fs.PathJoin(image, deletionsFile)
	if _, err := fs.Stat(own); err == nil {
		return own
	}
	return fs.PathJoin(image, "state", deletionsFile)
}

// copyDeletionCheckpoint adds an image's checkpoint of deletions, if it has one, to a copy of its state.
func copyDeletionCheckpoint(fs vfs.FS, image, stateDir string, version uint32) error {
	if version < event.ClusterVersionSnapshotDeletions {
		return nil
	}
	err := snapshot.LinkOrCopy(fs, deletionCheckpointPath(fs, image), fs.PathJoin(stateDir, deletionsFile))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}

// readDeletionCheckpoint returns the image's checkpoint of deletions, or the zero value if it has none that s can use.
func (img *image) readDeletionCheckpoint(s *state) removed.Checkpoint {
	c, exists := readDeletionCheckpoint(img.fs, deletionCheckpointPath(img.fs, img.dir), s)
	if exists && c.Deletions == nil {
		img.logger.Info("replaying all deletions, because their checkpoint is unusable", "dir", img.dir)
	}
	return c
}

// readDeletionCheckpoint returns the checkpoint at path, or the zero value if s cannot use it.
func readDeletionCheckpoint(fs vfs.FS, path string, s *state) (c removed.Checkpoint, exists bool) {
	f, err := fs.Open(path)
	if err != nil {
		return removed.Checkpoint{}, false
	}
	defer f.Close()
	b, _ := io.ReadAll(f) // an incomplete read fails the checksum
	c = removed.DecodeCheckpoint(b, s.logID)
	// A checkpoint is unusable if it is corrupt, or ahead of the state.
	if c.Deletions == nil || max(c.NewestPosition(), c.LastPermitPosition()) > s.position {
		return removed.Checkpoint{}, true
	}
	return c, true
}

func (o *FoldOptions) deletionsPath() string { return o.FS.PathJoin(o.StateDir, deletionsFile) }

// saveDeletionCheckpoint adds a checkpoint of deletions to a state that Fold has made durable, if one is due.
func (f *stateFold) saveDeletionCheckpoint() error {
	encode := f.state.deletionCheckpointIfDue()
	if encode == nil || f.state.version < event.ClusterVersionSnapshotDeletions {
		return nil
	}
	return snapshot.ReplaceFile(f.options.FS, f.options.deletionsPath(), encode())
}
