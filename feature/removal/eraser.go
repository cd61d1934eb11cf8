package removal

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"cairn/client/api"
	"cairn/feature/task"
	"cairn/fsm"
	"cairn/internal/nodeid"
	"cairn/snapshot"
)

const (
	// eraseEvery is the interval of the Eraser's loop.
	eraseEvery = 250 * time.Millisecond
	// eraseTimeout limits each step, except for overwriting segments and rewriting state tables.
	eraseTimeout = time.Minute
	// passEvery is the minimum interval between the durable checkpoints (savepoints) taken only so that obsolete rows can be dropped.
	passEvery = time.Second
	// pauseMost caps the exponential backoff between the no-op entries that force the Raft log to start a new file.
	pauseMost = time.Minute
)

// Eraser removes the payloads of erased and deleted events from all of a node's files. On the leader, it also decides
// when removal may start. See ERASURE.md and DELETION.md. It persists no state of its own, because its
// progress can be derived from the log and the files.
//
// Reads hide a payload as soon as its erasure is applied. The leader later releases the erasure, which permits every node
// to wipe the payload: to remove it from its files. phase.go lists the steps.
type Eraser struct {
	machine *fsm.Machine
	cluster Cluster
	store   *snapshot.Store
	dir     DataDir
	saves   *Saves
	id      string
	peers   *task.PeerClient
	logger  *slog.Logger

	archive     Archive
	keepDeleted time.Duration // minimum age of a deletion before its payloads may be removed

	sweep     atomic.Pointer[sweep] // never nil; only the loop goroutine replaces it
	releasing atomic.Pointer[error] // why the last step did not permit wiping any erased payloads

	// Only the loop goroutine accesses the remaining fields.
	ready bool          // the node has caught up at least once since startup
	saved time.Time     // when Eraser.pass last took a savepoint
	wrote time.Time     // when the last no-op entry was proposed
	pause time.Duration // backoff before the next no-op entry

	releaser releaser
	batcher  batcher
	awaited  candidate
	*task.Loop
}

// EraserOptions configures an Eraser.
type EraserOptions struct {
	Machine   *fsm.Machine
	Cluster   Cluster
	Snapshots *snapshot.Store
	Dir       DataDir
	Saves     *Saves // handles the leader's snapshot requests
	Server    string // the id of this server
	Peers     *task.PeerClient
	Tasks     *task.Runner
	Logger    *slog.Logger

	Archive     Archive       // nil if archiving is not configured
	KeepDeleted time.Duration // minimum age of a deletion before its payloads may be removed
}

func newEraser(o EraserOptions) *Eraser {
	r := &Eraser{
		machine: o.Machine, cluster: o.Cluster, store: o.Snapshots, saves: o.Saves, id: o.Server, peers: o.Peers, logger: o.Logger,
		archive: cmp.Or[Archive](o.Archive, noArchive{}), keepDeleted: o.KeepDeleted, dir: o.Dir,
	}
	r.sweep.Store(new(sweep))
	r.releasing.Store(new(error))
	return r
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

// step does the work that is currently possible: the leader permits wiping payloads, and every node wipes the permitted ones.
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
	r.releasing.Store(&err)
	if r.machine.Storage().Wiped() < through {
		index, _ := r.machine.Applied()
		return errors.Join(err, r.remove(ctx, target{through, since, index, r.files()}))
	}
	return err
}

func (r *Eraser) files() files { return files{r.store.Image(), r.machine.Storage().Replaced()} }

// cleaned returns the position of the latest erasure or deletion that this node has wiped from its files since startup.
func (r *Eraser) cleaned() uint64 { return r.sweep.Load().clean }

// CheckMovedAside returns an error if earlier data directories of this node keep an erasure incomplete.
func (r *Eraser) CheckMovedAside(context.Context) error {
	if r.machine.Erasures().Newest() == 0 {
		return nil
	}
	if dirs := r.dir.MovedAside(); len(dirs) > 0 {
		return fmt.Errorf("data that was moved aside may contain erased payloads: delete %s", strings.Join(dirs, " and "))
	}
	return nil
}

// Progress reports this node's progress on the erasures up to position.
func (r *Eraser) Progress(position uint64) api.ErasureNode {
	// Downloaded files may contain erased data. List them first, so that a download that is installed during this call is not missed.
	leftovers, err := r.store.Leftovers()
	downloading := err != nil || slices.ContainsFunc(leftovers, func(path string) bool { return filepath.Dir(path) == r.dir.Log() })
	_, applied := r.machine.Applied()
	released, _ := r.machine.Erasures().Released()
	wipe := r.sweep.Load()
	wipeRecorded := r.machine.Storage().Wiped() >= position
	movedAsideErr := r.CheckMovedAside(context.Background())

	node := api.ErasureNode{
		Node: nodeid.Of(r.id), Hidden: applied >= position, Projections: r.machine.Catalog().ErasedBefore() > position,
		Released: released >= position, Snapshot: r.snapshot(), Archive: r.archive.Erasure(position, wipeRecorded),
	}
	current := wipe.phaseOf(facts{
		position: position, hidden: node.Hidden, refolded: node.Projections, released: node.Released, noted: wipeRecorded,
		files: r.files(), downloading: downloading, archived: goneFrom(node.Archive), movedAside: movedAsideErr != nil,
	})
	node.Phase = current.String()
	node.Gone = current >= phaseArchive && movedAsideErr == nil
	node.Segments = current >= phaseArchive || current > phaseSegments && wipe.corrupt == nil

	_, failure := r.Failure()
	if node.Gone {
		node.Checked = fmt.Sprintf("segments, state, Raft log, snapshots and downloads in %q; no data was found moved aside", r.dir.Path())
		for _, dir := range r.dir.Unsearched() {
			node.Checked += fmt.Sprintf("; %q could not be listed or synced, so data that an operator moved there was not checked", dir)
		}
	} else if failure != nil && current < phaseArchive {
		node.Failure = failure.Error()
	}

	releasing := *r.releasing.Load()
	switch {
	case current >= phaseArchive && movedAsideErr != nil:
		node.Waiting = movedAsideErr.Error()
	case current == wipe.phase && wipe.waiting != nil:
		node.Waiting = wipe.waiting.Error()
	case current == phaseRelease && releasing != nil:
		node.Waiting = releasing.Error()
	default:
		node.Waiting = phases[current].waiting
	}
	return node
}
