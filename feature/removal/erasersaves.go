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
	if _, m, err := r.store.Newest(); err == nil && m != nil {
		return m.Position
	}
	return 0
}

// save takes a savepoint and a snapshot. After a restart, Raft takes no snapshot until there is a new entry; save then
// proposes a no-op and returns an error.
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
	renewed := after != nil && (before == nil || before.ID != after.ID)
	if err == nil && !renewed {
		return errors.Join(task.Waiting("there is nothing to take a snapshot of"), r.write(ctx))
	}
	return err
}

// saveFor takes a snapshot if the node has applied position and no snapshot includes it yet.
func (r *Eraser) saveFor(ctx context.Context, position uint64) error {
	if _, applied := r.machine.Applied(); applied < position || r.snapshot() >= position {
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
		var answer saveCall
		got, err := r.cluster.AskServer(ctx, m.ID, CallSave, body)
		if err == nil {
			err = json.Unmarshal(got, &answer)
		}
		if err == nil && answer.Position < position {
			err = task.Waiting("no sufficiently recent snapshot yet")
		}
		if err != nil {
			return fmt.Errorf("%s: %w", m.ID, err)
		}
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
	if _, durable := r.machine.Durable(); durable >= applied || time.Since(r.saved) < passEvery {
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
	r.wrote, r.pause = time.Now(), min(max(2*r.pause, eraseEvery), pauseMost)
	c, err := event.SystemCommand(event.StreamErasures, event.TypePayloadsErased, event.PayloadsErased{}) // Apply rejects an empty erasure, so this is a no-op
	if err == nil {
		_, err = r.cluster.ProposeSystem(ctx, c)
	}
	return err
}
