package fsm

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	eventlog "cairn/log"
	"cairn/snapshot"
)

// foldShare limits catch-up by replay to a quarter of the log. A node that is further behind downloads the snapshot's
// state.
const foldShare = 4

// Memory limits, in bytes, for a replay that runs concurrently with the machine.
const (
	catchupSavepointBytes = 16 << 20
	// catchupCacheBytes leaves room for cached blocks in addition to two 16 MiB memtables. Pebble charges the active
	// memtable, and the one being flushed or kept for reuse, against the cache size.
	catchupCacheBytes = 48 << 20
)

// FoldToSnapshot builds the state for an incoming snapshot locally, to avoid downloading it. It hard-links the tables
// of the machine's latest savepoint into stateDir, which must not exist, and replays the later events from the log in
// logDir. It may run concurrently with Apply.
//
// It returns false if too many events would have to be replayed, or if the log in logDir lacks this machine's last
// durable event. A partial stateDir may then remain.
//
// A write error does not stop the machine. However, the failed replay leaks resources until the process exits, so later
// calls return false.
func (m *Machine) FoldToSnapshot(ctx context.Context, manifest *snapshot.Manifest, logDir, stateDir string) (bool, error) {
	img, err := m.acquireImage()
	if err != nil {
		return false, err
	}
	defer img.release()

	_, durable := m.Durable()
	canCatchUp := durable > 0 && durable <= manifest.Position && manifest.Position-durable <= manifest.Position/foldShare
	if m.unfolded.Load() || !canCatchUp {
		return false, nil
	}

	same, err := m.sameEvent(img, durable, manifest, logDir)
	if err != nil || !same {
		return false, err
	}
	if err := img.checkpoint(stateDir); err != nil {
		return false, err
	}
	if err := copyDeletionCheckpoint(img.fs, img.dir, stateDir, m.ClusterVersion()); err != nil {
		return false, err
	}

	folded, err := Fold(ctx, FoldOptions{
		FS:             m.opts.FS,
		LogDir:         logDir,
		StateDir:       stateDir,
		Index:          manifest.Index,
		Position:       manifest.Position,
		Agreed:         true,
		SavepointBytes: catchupSavepointBytes,
		CacheBytes:     catchupCacheBytes,
		Logger:         m.logger,
	})
	if err != nil {
		var corruptErr *eventlog.CorruptError
		m.unfolded.Store(!errors.As(err, &corruptErr) && ctx.Err() == nil)
		return false, err
	}
	if folded.LogID != manifest.LogID || folded.Version != manifest.Version {
		return false, fmt.Errorf("folding the log gives log %s with cluster version %d, but the manifest has log %s with version %d", folded.LogID, folded.Version, manifest.LogID, manifest.Version)
	}
	m.logger.Info("state folded for a snapshot", "from", durable, "to", manifest.Position, "events", folded.Events)
	return true, nil
}

// sameEvent reports whether another log has the same event at a position. Committed events never
// differ between nodes, but the files may belong to another cluster.
func (m *Machine) sameEvent(img *image, position uint64, manifest *snapshot.Manifest, logDir string) (bool, error) {
	other, err := eventlog.Open(eventlog.Options{FS: m.opts.FS, Dir: logDir, Through: manifest.Position, Logger: m.logger})
	if err != nil {
		return false, err
	}
	own, err := img.log.ReadRecord(position)
	if err != nil {
		return false, errors.Join(fmt.Errorf("read position %d: %w", position, err), other.Close())
	}
	theirs, err := other.ReadRecord(position)
	if err != nil {
		return false, errors.Join(fmt.Errorf("read position %d: %w", position, err), other.Close())
	}
	return bytes.Equal(own.Header, theirs.Header), other.Close()
}
