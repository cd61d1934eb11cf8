package removal

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/task"
	"cairn/fsm"
	"cairn/internal/nodeid"
	eventlog "cairn/log"
	"cairn/snapshot"
)

const (
	// eraseEvery is the interval of the Eraser's loop.
	eraseEvery = 250 * time.Millisecond
	// eraseTimeout limits each step, except for overwriting segments and rewriting state tables.
	eraseTimeout = time.Minute
	// passEvery is the minimum interval between savepoints taken only to drop old rows.
	passEvery = time.Second
	// pauseMost caps the exponential backoff between the no-op entries that force the Raft log to start a new file.
	pauseMost = time.Minute
)

// Eraser removes the payloads of erased and deleted events from all of a node's files. On the leader, it also decides
// when removal may start. See steps 4 to 8 in ERASURE.md, and DELETION.md. It persists no state of its own, because its
// progress can be derived from the log and the files.
type Eraser struct {
	machine *fsm.Machine
	cluster Cluster
	store   *snapshot.Store
	saves   *Saves
	id      string
	peers   *task.PeerClient
	logger  *slog.Logger

	archive     Archive
	keepDeleted time.Duration // minimum age of a deletion before its payloads may be removed

	wiped atomic.Uint64 // position of the latest erasure wiped from the segments since startup
	own   atomic.Uint64 // position of the latest erasure wiped from all local files; reset once that is persisted
	// copies is the value of fsm.Storage.Replaced when the removal started. wiped and own are invalid if files have
	// been replaced since.
	copies atomic.Uint64

	// Only the loop goroutine accesses the remaining fields.
	ready    bool          // the node has caught up at least once since startup
	index    uint64        // Raft entries up to this index may contain the payloads
	removing uint64        // position of the latest erasure being wiped
	image    string        // the data image (set of files) that index, renewed, purged and passed refer to
	corrupt  error         // names the segments that Wipe skipped; a failure until a Wipe succeeds
	renewed  bool          // a snapshot was taken after Wipe, because the next one may be hours away
	purged   bool          // the payloads have been removed from the state tables
	passed   bool          // the latest snapshot no longer contains the payloads
	saved    time.Time     // when Eraser.pass last took a savepoint
	wrote    time.Time     // when the last no-op entry was proposed
	pause    time.Duration // backoff before the next no-op entry

	releaser releaser
	batcher  batcher
	*task.Loop
}

// EraserOptions configures an Eraser.
type EraserOptions struct {
	Machine   *fsm.Machine
	Cluster   Cluster
	Snapshots *snapshot.Store
	Saves     *Saves // handles the leader's snapshot requests
	Server    string // the id of this server
	Peers     *task.PeerClient
	Tasks     *task.Runner
	Logger    *slog.Logger

	Archive     Archive       // nil if archiving is not configured
	KeepDeleted time.Duration // minimum age of a deletion before its payloads may be removed
}

func newEraser(o EraserOptions) *Eraser {
	return &Eraser{
		machine: o.Machine, cluster: o.Cluster, store: o.Snapshots, saves: o.Saves, id: o.Server, peers: o.Peers, logger: o.Logger,
		archive: cmp.Or[Archive](o.Archive, noArchive{}), keepDeleted: o.KeepDeleted,
	}
}

// StartEraser starts the eraser of a node.
func StartEraser(o EraserOptions) *Eraser {
	r := newEraser(o)
	idle := func() bool { return r.machine.Erasures().Newest() == 0 && r.machine.Deletions() == nil }
	r.Loop = o.Tasks.Start(task.Task{
		Name: "erasure", Step: r.step, Wait: task.WhileIdle(r.machine.SystemChanged, idle), Every: eraseEvery, MaxBackoff: 5 * time.Second,
	})
	return r
}

// step advances the release and removal of payloads as far as is currently possible.
func (r *Eraser) step(ctx context.Context) error {
	// Wait until the node has caught up. A lagging node may have to install a snapshot, and taking local snapshots
	// would delay that.
	if !r.ready {
		if err := r.cluster.Ready(); err != nil {
			return task.Waiting("%w", err)
		}
		r.ready = true
	}
	through, since := r.machine.Storage().Removable()
	err := r.release(ctx, through)
	if r.machine.Storage().Wiped() < through {
		return errors.Join(err, r.remove(ctx, through, since))
	}
	return err
}

// remove removes the payloads from this node's files and from the archive. released and since are the results of
// fsm.Storage.Removable.
func (r *Eraser) remove(ctx context.Context, released, since uint64) error {
	in, copies := r.store.Image(), r.machine.Storage().Replaced()
	sameFiles := r.image == in && r.copies.Load() == copies
	if own := r.own.Load(); sameFiles && own > 0 && own < released && r.archive.Erased(own, in) == nil {
		released = own // the previous removal has just completed, so record that before starting the next
	}
	if r.removing != released || !sameFiles { // start over: files copied from another node may contain the payloads
		r.index, _ = r.machine.Applied()
		r.removing, r.image, r.renewed, r.purged, r.passed = released, in, false, false, false
		r.own.Store(0)
		r.archive.ErasedAgain()
	}
	if r.copies.Load() != copies {
		r.wiped.Store(0)
		r.copies.Store(copies)
	}
	if r.own.Load() < released {
		if err := r.removeOwn(ctx, released, since); err != nil || r.corrupt != nil {
			return errors.Join(r.corrupt, err)
		}
		if r.machine.Storage().Replaced() != copies {
			return fsm.ErrFilesReplaced
		}
		r.own.Store(released)
		r.logger.Info("erased payloads are gone from this node", "through", released)
	}
	if err := r.archive.Erased(released, r.image); err != nil {
		return err
	}
	if err := r.machine.Storage().NoteWiped(released, copies); err != nil {
		return err
	}
	r.own.Store(0) // forces a full rerun if a segment is replaced later
	r.archive.ErasedAgain()
	return nil
}

// removeOwn removes the payloads from this node's files.
func (r *Eraser) removeOwn(ctx context.Context, released, since uint64) error {
	if _, durable := r.machine.Durable(); durable < since {
		return errors.Join(task.Waiting("no savepoint includes the release of the erasure yet"), r.save(ctx))
	}
	newest := r.machine.Erasures().Newest()
	laterErasureWaits := func() bool { return r.machine.Erasures().Newest() > newest }
	pace := task.YieldToAppends(r.cluster.Writes, laterErasureWaits)
	err := r.machine.Storage().Wipe(ctx, released, pace)
	switch {
	case errors.Is(err, eventlog.ErrInterrupted):
		return task.Waiting("%w", err)
	case errors.As(err, new(*eventlog.CorruptError)): // a corrupt segment must not keep the payloads in all other files
		r.corrupt = err
	case err != nil:
		return err
	default:
		if r.corrupt != nil { // the latest snapshot may link to the segment as it was before this wipe
			r.corrupt, r.renewed, r.passed = nil, false, false
		}
		r.wiped.Store(released)
	}
	return r.removeCopies(ctx, released)
}

// removeCopies removes the payloads from the state tables, the Raft log and the snapshots.
func (r *Eraser) removeCopies(ctx context.Context, released uint64) error {
	whole := ctx
	ctx, cancel := context.WithTimeout(ctx, eraseTimeout)
	defer cancel()
	if !r.purged {
		if dropped, err := r.machine.Storage().Dropped(released); err != nil || !dropped {
			return errors.Join(task.Waiting("rows of old generations are not dropped yet"), err, r.pass(ctx))
		}
		if dropped, err := r.machine.Storage().DropEnded(ctx, released); err != nil || !dropped {
			// The latest snapshot records a hash of the unsealed segment from before the wipe, so peers can no longer
			// fetch it. Take a new one.
			if err == nil && !r.renewed {
				err = r.save(ctx)
				r.renewed = err == nil
			}
			return errors.Join(task.Waiting("rows of deleted streams have not been removed yet"), err)
		}
		if err := r.save(ctx); err != nil { // the previous savepoint still contains the dropped rows
			return err
		}
		if err := r.machine.Storage().PurgeRows(whole, released, r.copies.Load()); err != nil {
			return err
		}
		r.purged = true
		return r.removeCopies(whole, released) // with a new timeout
	}
	if done, err := r.cluster.Forget(ctx, r.index); err != nil || !done {
		return errors.Join(task.Waiting("a Raft log file still contains the payloads"), err, r.write(ctx))
	}
	r.pause = 0
	if !r.passed {
		if err := r.save(ctx); err != nil { // the previous snapshot may still contain the payloads
			return err
		}
		r.passed = true
	}
	if left, err := r.store.Leftovers(); err != nil || len(left) > 0 {
		return errors.Join(task.Waiting("older files are still in use: %v", left), err)
	}
	return nil
}

// pass takes a savepoint, at most once per passEvery, if there are new events. Obsolete rows are dropped only after a
// savepoint beyond the position at which they became obsolete.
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

// Progress reports this node's progress on the erasures up to position.
func (r *Eraser) Progress(position uint64) api.ErasureNode {
	_, applied := r.machine.Applied()
	released, _ := r.machine.Erasures().Released()
	noted := r.machine.Storage().Wiped() >= position
	n := api.ErasureNode{
		Node: nodeid.Of(r.id), Hidden: applied >= position, Projections: r.machine.Catalog().ErasedBefore() > position,
		Released: released >= position, Snapshot: r.snapshot(), Gone: noted || r.own.Load() >= position && r.copies.Load() == r.machine.Storage().Replaced(),
		Archive: r.archive.Erasure(position, noted),
	}
	n.Segments = n.Gone || r.wiped.Load() >= position && r.copies.Load() == r.machine.Storage().Replaced()
	if _, err := r.Failure(); err != nil && !n.Gone {
		n.Failure = err.Error()
	}
	return n
}
