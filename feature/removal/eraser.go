package removal

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"cairn/client/api"
	"cairn/cluster/membership"
	"cairn/feature/task"
	"cairn/fsm"
	"cairn/internal/nodeid"
	"cairn/snapshot"
)

const (
	// eraserInterval is the interval of the Eraser's loop.
	eraserInterval = 250 * time.Millisecond
	// erasurePollInterval is how often the purge of deleted rows checks whether an erasure is waiting.
	erasurePollInterval = 50 * time.Millisecond
	// eraserStepTimeout limits each step, except for overwriting segments and rewriting state tables.
	eraserStepTimeout = time.Minute
	// minSavepointInterval limits how often advanceSavepoint takes a savepoint.
	minSavepointInterval = time.Second
	// maxNoOpBackoff caps the exponential backoff between the no-op entries that force the Raft log to start a new file.
	maxNoOpBackoff = time.Minute
)

// Eraser wipes the payloads of erased and deleted events: it removes them from all of a node's files. It persists no state
// of its own, because its progress can be derived from the log and the files. See ERASURE.md and DELETION.md.
//
// Reads hide a payload as soon as its erasure or deletion is applied, but a node may still need it to replay projections
// after a crash. The Eraser therefore has three jobs:
//
//   - On the leader, it appends a wipe permit once no node can need the payloads any more (permitter.go).
//   - On every node, it wipes the permitted payloads in a sweep, which is one pass over all kinds of files (sweep.go).
//   - On every node, a second goroutine rewrites the sealed segments that have deleted payloads (reclaimer.go).
//
// A savepoint is the durable state to which a node returns after a crash, and a snapshot is a savepoint that other nodes
// can install.
type Eraser struct {
	machine          *fsm.Machine
	cluster          Cluster
	snapshots        *snapshot.Store
	dir              DataDir
	snapshotRequests *SnapshotRequests
	serverID         string
	peers            *task.PeerClient
	logger           *slog.Logger

	archive      Archive
	keepDeleted  time.Duration // minimum age of a deletion before its payloads may be removed
	wipeDeadline time.Duration // see EraserOptions
	reclaimer    *reclaimer

	firstUnpermitted atomic.Uint64 // all deletions before this position have a wipe permit; a cache for oldestDeletion
	reductionDueTime atomic.Int64  // log time since which a reduction of extracts has waited for erasures, or 0
	overdueLoop      *task.Loop

	sweep     atomic.Pointer[sweep] // never nil; only the loop goroutine replaces it
	permitErr atomic.Pointer[error] // why the last step proposed no wipe permit; points to nil if nothing prevented one

	// Only the loop goroutine accesses the remaining fields.
	hasCaughtUp       bool          // the node has caught up at least once since startup
	lastSavepointTime time.Time     // when advanceSavepoint last took a savepoint
	postponeTime      time.Time     // when an erasure first delayed the purge of deleted rows; zero after a complete purge
	lastNoOpTime      time.Time     // when the last no-op entry was proposed
	noOpBackoff       time.Duration // backoff before the next no-op entry

	deletionRound  deletionRound  // the leader's progress towards the next permit for deletions
	permitDelay    permitDelay    // keeps the leader from interrupting running sweeps
	awaitedErasure pendingErasure // the erasure for which the leader is collecting snapshots
	*task.Loop
}

// EraserOptions configures an Eraser.
type EraserOptions struct {
	Machine          *fsm.Machine
	Cluster          Cluster
	Snapshots        *snapshot.Store
	Dir              DataDir
	SnapshotRequests *SnapshotRequests // receives the leader's snapshot requests
	Server           string            // the id of this server
	Peers            *task.PeerClient
	Tasks            *task.Runner
	Logger           *slog.Logger

	Archive     Archive       // nil if archiving is not configured
	KeepDeleted time.Duration // minimum age of a deletion before its payloads may be removed
	// WipeDeadline is the time after KeepDeleted within which deleted payloads should leave the disk. Zero means that the
	// leader does not wait for more deletions.
	WipeDeadline time.Duration
}

func newEraser(o EraserOptions) *Eraser {
	eraser := &Eraser{
		machine:          o.Machine,
		cluster:          o.Cluster,
		snapshots:        o.Snapshots,
		snapshotRequests: o.SnapshotRequests,
		serverID:         o.Server,
		peers:            o.Peers,
		logger:           o.Logger,
		archive:          cmp.Or[Archive](o.Archive, noArchive{}),
		keepDeleted:      o.KeepDeleted,
		wipeDeadline:     o.WipeDeadline,
		reclaimer:        newReclaimer(o),
		dir:              o.Dir,
	}
	eraser.sweep.Store(new(sweep))
	eraser.permitErr.Store(new(error))
	return eraser
}

// StartEraser starts the eraser of a node.
func StartEraser(o EraserOptions) *Eraser {
	eraser := newEraser(o)
	idle := func() bool {
		return eraser.machine.Erasures().NewestPosition() == 0 && eraser.machine.Deletions() == nil
	}
	eraser.Loop = o.Tasks.Start(task.Task{
		StallAfter: 15 * time.Minute, // a purge of the index waits up to ten minutes for old views, and then names them itself
		Name:       "erasure", Step: eraser.step, Wait: task.WhileIdle(eraser.machine.SystemChanged, idle), Every: eraserInterval, MaxBackoff: 5 * time.Second,
	})
	eraser.reclaimer.start(o.Tasks)
	overdue := &overdueReporter{eraser: eraser}
	eraser.overdueLoop = o.Tasks.Start(task.Task{Name: "removal-deadline", Step: overdue.step, Every: time.Second})
	return eraser
}

// Close stops the eraser's goroutines and waits for them.
func (eraser *Eraser) Close() {
	eraser.overdueLoop.Close()
	eraser.Loop.Close()
	eraser.reclaimer.loop.Close()
}

// IsOverdue reports whether deleted payloads have waited too long for their segments to be rewritten. Only one segment is
// rewritten at a time, so a running compression must not pause meanwhile.
func (eraser *Eraser) IsOverdue() bool { return eraser.reclaimer.isOverdue() }

// step does the work that is currently possible: the leader permits wiping payloads, and every node wipes the permitted ones.
func (eraser *Eraser) step(ctx context.Context) error {
	// Wait until the node has caught up. A lagging node may have to install a snapshot, and taking local snapshots
	// would delay that.
	if !eraser.hasCaughtUp {
		if err := eraser.cluster.Ready(); err != nil {
			return task.Waiting("%w", err)
		}
		eraser.hasCaughtUp = true
	}

	// Even if no new permit is possible, sweep for the permits that are already in the log.
	storage := eraser.machine.Storage()
	permittedPosition, minSavepointPosition := storage.WipeTarget()
	err := eraser.permitWipes(ctx, permittedPosition)
	eraser.permitErr.Store(&err)
	if storage.PurgedThrough(storage.SweptPosition()) < permittedPosition {
		raftIndex, _ := eraser.machine.Applied()
		target := sweepTarget{
			permittedPosition:    permittedPosition,
			minSavepointPosition: minSavepointPosition,
			lastRaftIndex:        raftIndex,
			fileSet:              eraser.currentFileSet(),
		}
		return errors.Join(err, eraser.runSweep(ctx, target))
	}
	return err
}

func (eraser *Eraser) currentFileSet() fileSetID {
	return fileSetID{eraser.snapshots.Image(), eraser.machine.Storage().ReplacementCount()}
}

// locallyWipedPosition returns the position of the latest erasure or deletion that this node has wiped from its files since startup.
func (eraser *Eraser) locallyWipedPosition() uint64 { return eraser.sweep.Load().locallyWipedPosition }

// finishedPosition is like locallyWipedPosition, but includes the progress from before the startup.
func (eraser *Eraser) finishedPosition() uint64 {
	return max(eraser.machine.Storage().SweptPosition(), eraser.locallyWipedPosition())
}

// CheckMovedAside returns an error if an erasure stays incomplete because this node has kept an earlier data directory
// under another name. Only the operator may delete that.
func (eraser *Eraser) CheckMovedAside(context.Context) error {
	if eraser.machine.Erasures().NewestPosition() == 0 {
		return nil
	}
	if dirs := eraser.dir.MovedAside(); len(dirs) > 0 {
		return fmt.Errorf("data that was moved aside may contain erased payloads: delete %s", strings.Join(dirs, " and "))
	}
	return nil
}

// LocalProgress reports this node's progress on the erasures up to erasurePosition.
func (eraser *Eraser) LocalProgress(erasurePosition uint64) api.ErasureNode {
	// Downloaded files may contain erased data. List them first, so that a download that is installed during this call is not missed.
	leftovers, err := eraser.snapshots.Leftovers()
	downloading := err != nil || slices.ContainsFunc(leftovers, func(path string) bool { return filepath.Dir(path) == eraser.dir.Log() })
	_, appliedPosition := eraser.machine.Applied()
	permittedPosition, _ := eraser.machine.Erasures().LastPermit()
	currentSweep := eraser.sweep.Load()
	wipeRecorded := eraser.machine.Storage().SweptPosition() >= erasurePosition
	movedAsideErr := eraser.CheckMovedAside(context.Background())

	node := api.ErasureNode{
		Node:        nodeid.Of(eraser.serverID),
		Hidden:      appliedPosition >= erasurePosition,
		Projections: eraser.machine.Catalog().ErasuresAppliedBefore() > erasurePosition,
		Released:    permittedPosition >= erasurePosition, // the API's word for a wipe permit
		Snapshot:    eraser.snapshotPosition(),
		Archive:     eraser.archive.ErasureStatus(erasurePosition, wipeRecorded),
	}
	currentPhase := currentSweep.phaseOf(erasureFacts{
		erasurePosition:       erasurePosition,
		isHidden:              node.Hidden,
		projectionsRecomputed: node.Projections,
		isPermitted:           node.Released,
		wipeRecorded:          wipeRecorded,
		fileSet:               eraser.currentFileSet(),
		hasDownloads:          downloading,
		archiveWiped:          isWipedFromArchives(node.Archive),
		hasMovedAsideData:     movedAsideErr != nil,
	})
	node.Phase = currentPhase.String()
	// Phases are ordered, and all that precede phaseArchive concern the local files. Gone means that none of those has the
	// payloads, and Segments that the event log does not.
	node.Gone = currentPhase >= phaseArchive && movedAsideErr == nil
	node.Segments = currentPhase >= phaseArchive || currentPhase > phaseSegments && currentSweep.corruptionErr == nil

	_, failure := eraser.Failure()
	if node.Gone {
		node.Checked = fmt.Sprintf("segments, state, Raft log, snapshots and downloads in %q; no data was found moved aside", eraser.dir.Path())
		for _, dir := range eraser.dir.Unsearched() {
			node.Checked += fmt.Sprintf("; %q could not be listed or synced, so data that an operator moved there was not checked", dir)
		}
	} else if failure != nil && currentPhase < phaseArchive {
		node.Failure = failure.Error()
	}

	// Report the most specific reason why the phase has not ended.
	permitErr := *eraser.permitErr.Load()
	paused := eraser.machine.Folds().PausedBeforeErasure()
	switch {
	case currentPhase == phaseProjections && paused != nil:
		node.Waiting = fmt.Sprintf("projection %s is paused until the node has more free disk space", paused.Name)
	case currentPhase >= phaseArchive && movedAsideErr != nil:
		node.Waiting = movedAsideErr.Error()
	case currentPhase == currentSweep.phase && currentSweep.waitReason != nil:
		node.Waiting = currentSweep.waitReason.Error()
	case (currentPhase == phasePermit || currentPhase == phaseSavepoint) && currentSweep.isRewriting():
		node.Waiting = "the node is still removing data that was deleted or erased earlier"
	case currentPhase == phasePermit && permitErr != nil:
		node.Waiting = permitErr.Error()
	default:
		node.Waiting = phaseTexts[currentPhase].waiting
	}
	return node
}

// nodeDownText is the error text reported for a node that is down.
const nodeDownText = "it is away"

// PeerProgress returns the other nodes' progress on an erasure.
func (eraser *Eraser) PeerProgress(ctx context.Context, erasureID string) []api.ErasureNode {
	others := task.AskOthers(ctx, eraser.cluster, eraser.serverID, func(m membership.Member, url string) api.ErasureNode {
		progress := api.ErasureNode{Error: nodeDownText}
		if url != "" {
			progress = eraser.fetchPeerProgress(ctx, url, erasureID)
		}
		progress.Node = nodeid.Of(m.ID)
		return progress
	})
	slices.SortFunc(others, func(a, b api.ErasureNode) int { return strings.Compare(a.Node, b.Node) })
	return others
}

// fetchPeerProgress fetches one node's progress. It reports no progress if that node has not applied the erasure yet.
func (eraser *Eraser) fetchPeerProgress(ctx context.Context, nodeURL, erasureID string) (progress api.ErasureNode) {
	var erasure api.Erasure
	if err := eraser.peers.Get(ctx, nodeURL+"/v1/erasures/"+url.PathEscape(erasureID)+"?nodes=self", &erasure); err != nil {
		progress.Error = err.Error()
	} else if len(erasure.Nodes) > 0 {
		progress = erasure.Nodes[0]
	}
	return progress
}
