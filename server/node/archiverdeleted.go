package node

import (
	"context"
	"errors"
	"time"

	"cairn/event"
	"cairn/internal/archive"
)

// archiveSweeps is how many uploads there could be between two removals of deleted data: those of a day. Whole files are stored
// again for that, and the rows of the state. If much of a file is deleted, it is replaced earlier, by the next upload.
const archiveSweeps = 8640

// removeDeleted removes the payloads of deleted events from the archive that this node does not have any more.
func (a *archiver) removeDeleted(ctx context.Context) {
	wiped := a.machine.Wiped()
	if wiped < a.removed { // the node may have got some again, and stored them
		a.removed, a.nextSweep = 0, time.Time{}
	}
	through, _ := a.machine.Removable()
	if through <= a.removed || wiped < through || time.Now().Before(a.nextSweep) || !a.removing.due() {
		return
	}
	deleted, err := a.machine.Removals(ctx, event.StreamDeletions, a.removed, through)
	if err == nil && deleted.Len() > 0 {
		a.storedKnown = false
		a.beside(ctx, func() { err = a.archive.RemoveDeleted(ctx, deleted, through) })
	}
	switch {
	case ctx.Err() != nil, errors.Is(err, archive.ErrNotRead):
		return
	case err != nil:
		if a.removing.failures == 0 {
			a.logger.Warn("the archive keeps deleted data; removing it is tried again", "error", err)
		}
		a.removing.failed()
		return
	}
	a.removing, a.removed = retries{}, through
	if deleted.Len() == 0 { // only erasures are new
		return
	}
	a.nextSweep = time.Now().Add(archiveSweeps * a.every)
	a.logger.Debug("deleted data is gone from the archive", "through", through, "events", deleted.Len())
}
