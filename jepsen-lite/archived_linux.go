package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"cairn/client"
	"cairn/feature/archive"
	"cairn/internal/sleep"
	"cairn/jepsen-lite/final"
	"cairn/jepsen-lite/history"
	eventlog "cairn/log"
)

// archiveTime is how long the archive may take to catch up after the last fault.
const archiveTime = 90 * time.Second

// archiveDir returns the archive directory, or "" if the run does not use an archive.
func (e *trial) archiveDir() string {
	if !slices.Contains(e.nemeses, "archive") {
		return ""
	}
	return filepath.Join(e.out, "lab", "archive")
}

// awaitArchive waits until the nodes report that the archive has caught up, and returns the log ID.
func (e *trial) awaitArchive(ctx context.Context, c *client.Client) (log string, err error) {
	if e.archiveDir() == "" {
		return "", nil
	}
	ctx, cancel := e.others.patience(ctx, archiveTime)
	defer cancel()
	for begun := time.Now(); ; {
		s, err := c.Cluster(ctx)
		if err == nil && s.Archive != nil && s.Archive.Restorable.After(begun) {
			return s.Log, nil
		}
		if sleep.For(ctx, 100*time.Millisecond) != nil {
			return s.Log, errors.Join(fmt.Errorf("the archive has not caught up: %+v", s.Archive), err)
		}
	}
}

// checkArchive compares the archive with a stopped node, and searches it for erased data.
func (e *trial) checkArchive(ctx context.Context, log string, node *history.Node, l *look) {
	e.found("compare the archive with "+node.Name, e.archived(ctx, log, node))
	l.deleted = nil // the archive removes deleted data later
	e.found("search the archive for erased data", l.files(e.archiveDir()))
	node.Traces = l.found
}

// archived verifies that the archive's finished segments match those of node, which must be the first node.
func (e *trial) archived(ctx context.Context, log string, node *history.Node) error {
	d, err := archive.Open(ctx, archive.NewFolder(nil, e.archiveDir()), log)
	if err != nil {
		return fmt.Errorf("open the archive: %w", err)
	}
	dir, err := final.SegmentDir(eventlog.Disk, e.lab.Nodes()[0].Command().Data)
	if err != nil {
		return err
	}
	for i, base := range d.Finished {
		name := eventlog.SegmentName(base)
		nodeCopy, err := final.ReadFile(eventlog.Disk, dir, name)
		if err != nil {
			return err
		}
		same, err := final.MatchesArchived(d, d.PathJoin(d.Path(), "log", name), nodeCopy, node.Events)
		if err != nil {
			return err
		}
		if i >= len(node.Segments) || node.Segments[i].Name != name || i < len(node.Segments)-1 && !same {
			return fmt.Errorf("archived segment %s differs from the copy on %s", name, node.Name)
		}
	}
	missing := len(node.Segments) - 1 - len(d.Finished)
	if missing > 0 || len(d.Finished) == 0 {
		return fmt.Errorf("the archive lacks %d finished segments, and has %d", missing, len(d.Finished))
	}
	e.logger.Info("archived segments match the nodes", "segments", len(d.Finished), "position", max(d.Sealed, d.Last))
	return nil
}
