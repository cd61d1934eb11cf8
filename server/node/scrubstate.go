package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/feature/task"
	"cairn/fsm"
	"cairn/internal/sleep"
)

// scrubState verifies the newest snapshot's state files and the current tables. A corrupt file that the index uses stops the
// node for a rebuild. Any other is removed by taking a new snapshot.
func (n *Node) scrubState(ctx context.Context, slow vfs.FS) error {
	live, err := n.store.VerifyState(slow)
	if err == nil {
		err = n.machine.Storage().VerifyTables(ctx, slow)
		live = errors.Is(err, fsm.ErrStateCorrupt)
	} else if live && classify(err).kind != undamaged {
		err = fmt.Errorf("%w: %w", fsm.ErrStateCorrupt, err)
	}
	switch {
	case classify(err).kind == undamaged:
		return err
	case live && n.repair.failure != nil: // another restart would not help
		return errors.Join(err, n.repair.failure)
	case live:
		n.options.OnFatal(err)
		return task.ErrDone
	}
	n.options.Logger.Warn("replacing a corrupt snapshot", "error", err)
	// Raft takes no snapshot before it has applied an entry since the start, so repeat the request until there is one.
	for corrupt, _, _ := n.store.Newest(); ; {
		err := errors.Join(n.cluster.Snapshot(ctx), sleep.For(ctx, time.Second/4))
		if newest, _, _ := n.store.Newest(); err != nil || newest.ID != corrupt.ID {
			return err
		}
	}
}
