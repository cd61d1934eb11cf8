package removal

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"cairn/event"
	"cairn/feature/task"
	"cairn/snapshot"
)

// A node can revert to its latest snapshot and replay events from there. The leader therefore permits wiping payloads only after every live
// node has a snapshot that does not need them.

// CallSnapshot is the RPC with which the leader asks a node to take a snapshot. Its name is part of the protocol between
// nodes.
const CallSnapshot = "save"

// snapshotPosition returns the position of the newest snapshot.
func (eraser *Eraser) snapshotPosition() uint64 {
	_, newest, err := eraser.snapshots.Newest()
	if err != nil || newest == nil {
		return 0
	}
	return newest.Position
}

// takeSnapshot takes a savepoint (a durable checkpoint) and a snapshot. After a restart, Raft takes no snapshot until there
// is a new entry. takeSnapshot then proposes a no-op and returns an error, so that the next attempt succeeds.
func (eraser *Eraser) takeSnapshot(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, eraserStepTimeout)
	defer cancel()
	before, _, err := eraser.snapshots.Newest()
	if err != nil {
		return err
	}
	if err := eraser.cluster.Snapshot(ctx); err != nil {
		return err
	}
	after, _, err := eraser.snapshots.Newest()
	if err != nil {
		return err
	}
	renewed := after != nil && (before == nil || before.ID != after.ID)
	if !renewed {
		return errors.Join(task.Waiting("there is nothing to take a snapshot of"), eraser.proposeNoOp(ctx))
	}
	return nil
}

// ensureSnapshot takes a snapshot if the node has applied position and no snapshot includes it yet.
func (eraser *Eraser) ensureSnapshot(ctx context.Context, position uint64) error {
	_, appliedPosition := eraser.machine.Applied()
	if appliedPosition < position || eraser.snapshotPosition() >= position {
		return nil
	}
	return eraser.takeSnapshot(ctx)
}

// awaitSnapshots returns nil if every live node has a snapshot that includes position. Otherwise it takes a local snapshot
// or asks another node to do so, and returns the reason to try again later.
func (eraser *Eraser) awaitSnapshots(ctx context.Context, position uint64) error {
	ctx, cancel := context.WithTimeout(ctx, eraserStepTimeout)
	defer cancel()
	if err := eraser.ensureSnapshot(ctx, position); err != nil {
		return err
	}
	if eraser.snapshotPosition() < position {
		return task.Waiting("this node has no sufficiently recent snapshot yet")
	}
	body, err := json.Marshal(snapshotCall{Position: position})
	if err != nil {
		return err
	}
	for _, m := range eraser.cluster.Status(ctx).Members {
		if m.ID == eraser.serverID || !m.Alive { // a node that is down later catches up using its own intact files, or a new snapshot
			continue
		}
		if err := eraser.requestSnapshot(ctx, m.ID, body, position); err != nil {
			return fmt.Errorf("%s: %w", m.ID, err)
		}
	}
	return nil
}

// requestSnapshot sends the encoded snapshotCall to a node. It returns nil if that node has a snapshot that includes position.
func (eraser *Eraser) requestSnapshot(ctx context.Context, node string, call []byte, position uint64) error {
	response, err := eraser.cluster.AskServer(ctx, node, CallSnapshot, call)
	if err != nil {
		return err
	}
	var answer snapshotCall
	if err := json.Unmarshal(response, &answer); err != nil {
		return err
	}
	if answer.Position < position {
		return task.Waiting("no sufficiently recent snapshot yet")
	}
	return nil
}

// snapshotCall is the body of CallSnapshot. Position is the minimum snapshot position in the request, and the latest snapshot's
// position in the response.
type snapshotCall struct {
	Position uint64 `json:"position"`
}

// SnapshotRequests handles CallSnapshot. It only records the request; the Eraser takes the snapshot in the background, because that
// can be slow.
type SnapshotRequests struct {
	store             *snapshot.Store
	requestedPosition atomic.Uint64 // most recently requested snapshot position
}

// NewSnapshotRequests returns a CallSnapshot handler for the given snapshot store.
func NewSnapshotRequests(snapshots *snapshot.Store) *SnapshotRequests {
	return &SnapshotRequests{store: snapshots}
}

// Serve handles one CallSnapshot request from the leader.
func (s *SnapshotRequests) Serve(_ context.Context, body []byte) ([]byte, error) {
	var call snapshotCall
	if err := json.Unmarshal(body, &call); err != nil {
		return nil, err
	}
	s.requestedPosition.Store(call.Position)
	_, newest, err := s.store.Newest()
	if err != nil || newest == nil {
		return []byte("{}"), err
	}
	return json.Marshal(snapshotCall{Position: newest.Position})
}

// advanceSavepoint takes a durable checkpoint (savepoint), at most once per minSavepointInterval, if there are new events.
// Obsolete projection rows can be dropped only after a later checkpoint, because crash recovery might otherwise need them.
func (eraser *Eraser) advanceSavepoint(ctx context.Context) error {
	_, appliedPosition := eraser.machine.Applied()
	_, savepointPosition := eraser.machine.Durable()
	if savepointPosition >= appliedPosition || time.Since(eraser.lastSavepointTime) < minSavepointInterval {
		return nil
	}
	eraser.lastSavepointTime = time.Now()
	return eraser.takeSnapshot(ctx)
}

// proposeNoOp proposes an entry without effect, with exponential backoff. A Raft log file is deleted only after a newer one
// has started, which would never happen in an idle cluster.
func (eraser *Eraser) proposeNoOp(ctx context.Context) error {
	if time.Since(eraser.lastNoOpTime) < eraser.noOpBackoff {
		return nil
	}
	eraser.lastNoOpTime = time.Now()
	eraser.noOpBackoff = min(max(2*eraser.noOpBackoff, eraserInterval), maxNoOpBackoff)

	// Apply rejects an empty erasure, so this is a no-op.
	c, err := event.SystemCommand(event.StreamErasures, event.TypePayloadsErased, event.PayloadsErased{})
	if err != nil {
		return err
	}
	_, err = eraser.cluster.ProposeSystem(ctx, c)
	return err
}
