package fsm

import (
	"io"

	"cairn/fsm/removed"
	"cairn/internal/positions"
)

// deletionsFile holds a removed.Checkpoint in the directory of an image. It is written after a savepoint, so it is never
// ahead of the state. It is only a cache: without it, a node replays all deletions.
const deletionsFile = "DELETIONS"

// replayShare limits the deletions that a restart replays to about one in replayShare of the log's events. A checkpoint
// grows with the log, so this also bounds the bytes written per deleted event.
const replayShare = 256

// dueDeletions returns an encoder for the deletions in s if a new checkpoint is due, and nil otherwise.
func (s *state) dueDeletions() func() []byte {
	if s.Deletions.ReplayCost() <= s.checkpointCost+s.position/replayShare {
		return nil
	}
	c := removed.Checkpoint{Deletions: s.Deletions, Unseen: map[uint64]*positions.Set{s.Deletions.Newest(): s.Deletions.Events()}}
	for _, g := range append(s.catalog.Generations(), s.catalog.Borrowed()...) {
		c.Unseen[g.UnseenThrough] = g.Unseen
	}
	s.checkpointCost = s.Deletions.ReplayCost()
	return c.Encoder(s.logID)
}

// readDeletions returns the image's checkpoint of deletions, or the zero value if it has none that s can use.
func (img *image) readDeletions(s *state) removed.Checkpoint {
	f, err := img.fs.Open(img.fs.PathJoin(img.dir, deletionsFile))
	if err != nil {
		return removed.Checkpoint{}
	}
	defer f.Close()
	b, _ := io.ReadAll(f) // an incomplete read fails the checksum
	c := removed.DecodeCheckpoint(b, s.logID)
	if c.Deletions == nil || max(c.Newest(), c.LastRelease()) > s.position {
		img.logger.Info("replaying all deletions, because their checkpoint is unusable", "dir", img.dir)
		return removed.Checkpoint{}
	}
	return c
}
