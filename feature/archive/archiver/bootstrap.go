package archiver

import (
	"context"
	"fmt"
	"time"

	"cairn/cluster/membership"
	"cairn/feature/archive"
)

// After a disaster, nodes may restart automatically on empty disks. If they created a new log, clients would continue
// as if no events had ever been appended. Nodes therefore bootstrap a cluster only after confirming that their archive
// contains no log.

// MayBootstrap returns nil if the archive contains no log, so that a new cluster may be bootstrapped. It implements
// membership.Config.MayBootstrap.
func (a *Archiver) MayBootstrap() error {
	if reason := a.occupied.Load(); reason != nil {
		return *reason
	}
	return fmt.Errorf("checking whether the archive %s has a log", a.place)
}

// lookForLogs refreshes the result of MayBootstrap, if a check is due.
func (a *Archiver) lookForLogs(ctx context.Context) {
	if time.Now().Before(a.nextLook) {
		return
	}
	var reason error
	switch logs, err := archive.AnyLogs(ctx, a.place); {
	case err != nil:
		reason = fmt.Errorf("it is not known whether the archive %s has a log, so no new one begins until it can be read: %w", a.place, err)
	case len(logs) > 0:
		reason = fmt.Errorf("%w: %s has log %s up to position %d. Start the nodes that have it, or restore it on one node with 'cairn restore'; "+
			"to start a new log, set -archive to an empty location", membership.ErrArchived, a.place, logs[0].Log, logs[0].Position)
		a.nextLook = time.Now().Add(a.every)
	}
	a.occupied.Store(&reason)
}
