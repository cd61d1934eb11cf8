package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/storage"
	"cairn/feature/offline"
	"cairn/jepsen-lite/final"
	"cairn/jepsen-lite/history"
	"cairn/jepsen-lite/lab"
	eventlog "cairn/log"
)

// recoverSurvivor recovers the survivor's data as 'cairn recover' does, and starts it on n's machine. The new log must have
// all events that the node had served, as they are in the final log, and a state that matches. All nodes must be stopped.
func (e *trial) recoverSurvivor(ctx context.Context, n *lab.Node, log []history.Event) error {
	dir := e.survivor.Dir
	recovery, err := offline.BeginRecovery(ctx, offline.RecoverOptions{
		FS: eventlog.Disk, Dir: dir, Now: time.Now,
		Ask: func(context.Context, string, raft.Server) *offline.Survivor { return nil },
	})
	if err != nil {
		return err
	}
	recovered, err := recovery.Finish(ctx)
	if err = errors.Join(err, recovery.Close()); err != nil {
		return err
	}
	n.Change(func(c *lab.Command) {
		c.ID = recovered.NodeID
		c.Data = dir
		c.Expect = 1
		c.Join = nil
		c.Args = nil
	})
	got, err := e.resumeAlone(ctx, n)
	if err != nil {
		return err
	}
	if _, err := final.ReadSegments(&got, eventlog.Disk, dir); err != nil {
		return err
	}
	common := int(max(recovered.Common, e.survivor.Served))
	if len(got.Events) < common || len(log) < common {
		return fmt.Errorf("the logs must share %d events, but the new one has %d and the old one %d", common, len(got.Events), len(log))
	}
	for i, want := range log[:common] {
		actual := got.Events[i]
		if actual.ID != want.ID || actual.Stream != want.Stream || actual.Version != want.Version {
			return fmt.Errorf("the new log has %+v, and the old one %+v", actual, want)
		}
	}
	checked, err := offline.Check(ctx, offline.CheckOptions{FS: eventlog.Disk, Dir: dir, VerifyEntry: storage.VerifyEntry})
	if err == nil && len(checked.Findings) > 0 {
		err = fmt.Errorf("%s is damaged: %+v", dir, checked.Findings)
	}
	e.logger.Info("a crashed node was recovered", "served", e.survivor.Served, "position", recovered.Position)
	return err
}
