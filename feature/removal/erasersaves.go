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

// CallSave is the RPC with which the leader asks a node to take a snapshot.
const CallSave = "save"

// snapshot returns the position of the newest snapshot.
func (r *Eraser) snapshot() uint64 {
	_, newest, err := r.store.Newest()
	if err != nil || newest == nil {
		return 0
	}
	return newest.Position
}

// save takes a savepoint (a durable checkpoint) and a snapshot. After a restart, Raft takes no snapshot until there is a new entry;
// save then proposes a no-op and returns an error.
func (r *Eraser) save(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, eraseTimeout)
	defer cancel()
	before, _, err := r.store.Newest()
	if err != nil {
		return err
	}
	if err := r.cluster.Snapshot(ctx); err != nil {
		return err
	}
	after, _, err := r.store.Newest()
	if err != nil {
		return err
	}
	renewed := after != nil && (before == nil || before.ID != after.ID)
	if !renewed {
		return errors.Join(task.Waiting("there is nothing to take a snapshot of"), r.write(ctx))
	}
	return nil
}

// saveFor takes a snapshot if the node has applied position and no snapshot includes it yet.
func (r *Eraser) saveFor(ctx context.Context, position uint64) error {
	_, applied := r.machine.Applied()
	if applied < position || r.snapshot() >= position {
		return nil
	}
	return r.save(ctx)
}

// awaitSnapshots returns nil if every live node has a snapshot that includes position. It takes a local snapshot if
// necessary, and asks the other nodes to do so.
func (r *Eraser) awaitSnapshots(ctx context.Context, position uint64) error {
	ctx, cancel := context.WithTimeout(ctx, eraseTimeout)
	defer cancel()
	if err := r.saveFor(ctx, position); err != nil {
		return err
	}
	if r.snapshot() < position {
		return task.Waiting("this node has no sufficiently recent snapshot yet")
	}
	body, err := json.Marshal(saveCall{Position: position})
	if err != nil {
		return err
	}
	for _, m := range r.cluster.Status(ctx).Members {
		if m.ID == r.id || !m.Alive { // a node that is down later catches up using its own intact files, or a new snapshot
			continue
		}
		if err := r.askToSave(ctx, m.ID, body, position); err != nil {
			return fmt.Errorf("%s: %w", m.ID, err)
		}
	}
	return nil
}

// askToSave sends the encoded saveCall to a node. It returns nil if that node has a snapshot that includes position.
func (r *Eraser) askToSave(ctx context.Context, node string, call []byte, position uint64) error {
	response, err := r.cluster.AskServer(ctx, node, CallSave, call)
	if err != nil {
		return err
	}
	var answer saveCall
	if err := json.Unmarshal(response, &answer); err != nil {
		return err
	}
	if answer.Position < position {
		return task.Waiting("no sufficiently recent snapshot yet")
	}
	return nil
}

// saveCall is the body of CallSave. Position is the minimum snapshot position in the request, and the latest snapshot's
// position in the response.
type saveCall struct {
	Position uint64 `json:"position"`
}

// Saves handles CallSave. It only records the request; the Eraser takes the snapshot in the background, because that
// can be slow.
type Saves struct {
	store  *snapshot.Store
	wanted atomic.Uint64 // most recently requested snapshot position
}

// NewSaves returns a CallSave handler for the given snapshot store.
func NewSaves(snapshots *snapshot.Store) *Saves { return &Saves{store: snapshots} }

// Serve handles one CallSave request from the leader.
func (s *Saves) Serve(_ context.Context, body []byte) ([]byte, error) {
	var call saveCall
	if err := json.Unmarshal(body, &call); err != nil {
		return nil, err
	}
	s.wanted.Store(call.Position)
	_, newest, err := s.store.Newest()
	if err != nil || newest == nil {
		return []byte("{}"), err
	}
	return json.Marshal(saveCall{Position: newest.Position})
}

// pass takes a durable checkpoint (savepoint), at most once per passEvery, if there are new events. Obsolete projection rows can be dropped
// only after a later checkpoint, because crash recovery might otherwise need them.
func (r *Eraser) pass(ctx context.Context) error {
	_, applied := r.machine.Applied()
	_, durable := r.machine.Durable()
	if durable >= applied || time.Since(r.saved) < passEvery {
		return nil
	}
	r.saved = time.Now()
	return r.save(ctx)
}

// write proposes a no-op entry. A Raft log file is deleted only after a newer one has started, which would never happen
// in an idle cluster.
func (r *Eraser) write(ctx context.Context) error {
	if time.Since(r.wrote) < r.pause {
		return nil
	}
	r.wrote = time.Now()
	r.pause = min(max(2*r.pause, eraseEvery), pauseMost)

	c, err := event.SystemCommand(event.StreamErasures, event.TypePayloadsErased, event.PayloadsErased{}) // Apply rejects an empty erasure, so this is a no-op
	if err != nil {
		return err
	}
	_, err = r.cluster.ProposeSystem(ctx, c)
	return err
}
