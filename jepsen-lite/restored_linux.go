package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"cairn/client"
	"cairn/feature/archive"
	"cairn/feature/backup"
	"cairn/feature/offline"
	"cairn/internal/sleep"
	"cairn/jepsen-lite/final"
	"cairn/jepsen-lite/history"
	"cairn/jepsen-lite/lab"
	"cairn/jepsen-lite/workload"
	eventlog "cairn/log"
)

// restoredID is the ID of the restored node and the name of its data directory.
const restoredID = "restored"

func (e *trial) restoredDir() string { return filepath.Join(e.out, "lab", restoredID) }

// restore restores a node from the archive up to position (0 for all events), as 'cairn restore' does. It replaces any
// previously restored node.
func (e *trial) restore(ctx context.Context, position uint64) (restored *backup.Restored, err error) {
	if err := os.RemoveAll(e.restoredDir()); err != nil {
		return nil, err
	}
	o := backup.RestoreOptions{
		FS:          eventlog.Disk,
		Data:        e.restoredDir(),
		NodeID:      restoredID,
		Raft:        "127.0.0.1:7071",
		Now:         time.Now,
		Position:    position,
		KeepTokens:  true,
		WithoutLost: true, // the archive may lack data that was deleted after that position
	}
	if o.FromFS, o.From, err = backup.Open(ctx, e.archiveDir()); err != nil {
		return nil, err
	}
	restored, err = backup.Restore(ctx, o)
	if err != nil {
		return restored, err
	}
	if restored.Position < position || len(restored.Damaged) > 0 {
		return restored, fmt.Errorf("expected position %d and no corruption: %+v", position, restored)
	}
	return restored, nil
}

// restoreAll restores the archive's log and saved state, and verifies that the result reaches position and that its
// state and rows match its log. The nodes must still be running, because an erasure removes the archived state and they
// upload a new one later.
func (e *trial) restoreAll(ctx context.Context, log string, position uint64) error {
	restored, err := e.restoreWithState(ctx, log)
	if err != nil {
		return err
	}
	if restored.Position < position {
		return fmt.Errorf("expected position %d: %+v", position, restored)
	}
	checked, err := offline.Check(ctx, offline.CheckOptions{FS: eventlog.Disk, Dir: e.restoredDir()})
	if err != nil {
		return err
	}
	if len(checked.Findings) > 0 {
		return fmt.Errorf("%s, made with the state as of position %d, differs from its log: %+v", e.restoredDir(), restored.State, checked.Findings)
	}
	e.logger.Info("the archive was restored from its files and its state", "position", restored.Position, "state", restored.State)
	return os.RemoveAll(e.restoredDir())
}

// restoreWithState retries until a restore uses the archived state. A failed restore is tolerated only if the nodes
// modified the archive concurrently.
func (e *trial) restoreWithState(ctx context.Context, log string) (*backup.Restored, error) {
	waiting, cancel := e.others.patience(ctx, archiveTime)
	defer cancel()
	for {
		reason := e.archivedState(ctx, log)
		if reason == nil {
			before := listing(e.archiveDir())
			restored, err := e.restore(ctx, 0)
			if err == nil && restored.State > 0 {
				return restored, nil
			}
			if err != nil && listing(e.archiveDir()) == before {
				return restored, err
			}
			reason = err
			if err == nil {
				reason = fmt.Errorf("the restore rebuilt the state from the log: %+v", restored)
			}
			e.logger.Info("retrying the restore", "reason", reason)
		}
		if sleep.For(waiting, 500*time.Millisecond) != nil {
			return nil, fmt.Errorf("no restore has used the archive's state: %w", reason)
		}
	}
}

// archivedState returns an error unless the archive has a complete state.
func (e *trial) archivedState(ctx context.Context, log string) error {
	d, err := archive.Open(ctx, archive.NewFolder(nil, e.archiveDir()), log)
	if err != nil {
		return err
	}
	state, err := d.State()
	if err == nil && state == nil {
		return errors.New("the archive has no saved state; nodes upload it after a snapshot, so the run may be too short")
	}
	return err
}

// listing returns a fingerprint of the names, sizes and modification times of the files under dir.
func listing(dir string) string {
	var text []byte
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := d.Info()
		if err == nil {
			text = fmt.Appendln(text, path, info.Size(), info.ModTime())
		}
		return err
	})
	return fmt.Sprint(string(text), err)
}

// repeatProcesses restores the log to a position at which workflows were running, and resumes them on n's machine. It
// returns the new log after they finish, or nil if there is no such position. All nodes must be stopped.
func (e *trial) repeatProcesses(ctx context.Context, n *lab.Node, log []history.Event) (events []history.Event, err error) {
	position := workload.UnderWay(log)
	if position == 0 {
		return nil, nil
	}
	begun := time.Now()
	if _, err := e.restore(ctx, position); err != nil {
		return nil, err
	}
	n.Change(func(c *lab.Command) {
		c.ID = restoredID
		c.Data = e.restoredDir()
		c.Expect = 1
		c.Join = nil
		c.Args = nil
	})
	restored, err := e.resumeAlone(ctx, n)
	e.logger.Info("processes resumed after a restore", "position", position, "took", time.Since(begun).Round(time.Millisecond))
	return restored.Events, err
}

// resumeAlone starts a restored or recovered node, lets its workflows finish, reads its log and stops it.
func (e *trial) resumeAlone(ctx context.Context, n *lab.Node) (read history.Node, err error) {
	if err := n.Start(); err != nil {
		return read, err
	}
	defer func() { err = errors.Join(err, n.Stop(stopTime)) }()
	ctx, remaining, cancel := e.others.draining(ctx, startTime+buildTime)
	defer cancel()
	if err := n.AwaitReady(ctx); err != nil {
		return read, err
	}
	c, err := lab.Connect(client.Config{RetryFor: 30 * time.Second}, n)
	if err != nil {
		return read, err
	}
	defer c.Close()
	if err := c.ResumeWork(ctx); err != nil {
		return read, fmt.Errorf("resume: %w", err)
	}
	if _, err := workload.FinishWork(ctx, c, remaining); err != nil {
		return read, err
	}
	last, _, err := c.Position(ctx)
	if err != nil {
		return read, err
	}
	return final.ReadBack(ctx, c, nil, last)
}
