package archiver

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"cairn/cluster/membership"
	"cairn/feature/archive"
	"cairn/feature/task"
	"cairn/fsm"
	"cairn/internal/abspath"
	"cairn/snapshot"
	"cairn/snapshot/datadir"
)

const (
	// archiveEvery is the default for Options.Every.
	archiveEvery = 10 * time.Second
	// archivePoll is how often a node checks for new events and determines which node should upload.
	archivePoll = time.Second
	// archiveHeads is the number of upload intervals between signed tree heads, each of which costs an extra request.
	archiveHeads = 6
	// archiveChecks is the number of upload intervals between checks for missing files.
	archiveChecks = 60
	// archiveTries is the number of consecutive upload failures after which another node takes over.
	archiveTries = 2
	// archiveRest is the maximum backoff after a failure.
	archiveRest = time.Minute
	// archiveHang is how long a step may make no progress before it is reported, and another node takes over.
	archiveHang = 2 * time.Minute
	// archiveLeave is how long shutdown waits for work in flight. It is bounded because a mounted directory may hang.
	archiveLeave = 3 * time.Second
	// archiveFetch is how long a repair waits for a segment. Other repairs wait meanwhile.
	archiveFetch = 10 * time.Minute
	// signTime is how long the nodes may take to sign a tree head.
	signTime = 3 * time.Second
)

// Archiver keeps the archive up to date while this node is the active uploader. Nodes with an archive exchange their
// status and use it to select the same uploader, preferably a follower. If two nodes both consider themselves active,
// they upload the same files.
//
// In each step, the active uploader notes the cluster's time, catches up with the leader, and uploads the new events.
// It then announces that time as the recovery point: all events acknowledged before it can be restored. The other
// nodes check that they can reach the archive, so that they can take over.
type Archiver struct {
	archive   *archive.Archiver
	machine   *fsm.Machine
	snapshots *snapshot.Store
	dir       *datadir.Dir
	copies    *copyDetector
	cluster   Cluster // set by Start
	id        string
	place     string // Options.Place
	head      func(ctx context.Context, size uint64) ([]byte, error)
	note      func(time.Time) // Options.OnRestorable
	logger    *slog.Logger
	every     time.Duration // interval between uploads of new events

	wipeRequest   atomic.Pointer[wipeRequest]           // the position up to which erasures must be applied to the archive, or nil
	wipeErr       atomic.Pointer[error]                 // why the last attempt to erase payloads in the archive failed
	relatedResult atomic.Pointer[relatedArchivesResult] // result of the last erasure pass over other logs' archives; nil if none since startup
	departed      atomic.Pointer[departures]            // former members whose uploads may affect erasures; nil until the archive was checked

	state   atomic.Pointer[membership.Archive] // immutable copy of the field own, for Tell
	running atomic.Pointer[task.Loop]          // copy of the field Loop, for Tell; nil before Start

	occupied atomic.Pointer[error]     // result of MayBootstrap; nil until the archive has been checked
	ready    atomic.Bool               // the node has caught up at least once since startup
	archived atomic.Uint64             // last restorable position, as announced by this node or another
	safeAt   atomic.Pointer[time.Time] // this node's last announced recovery point, by its own clock; initially datadir.Archive.SafeAt
	stopped  atomic.Bool               // the node has left the cluster
	hangs    bool                      // an upload timed out during shutdown; used only by the shutdown methods

	// These fields determine the results of Ahead and Covered.
	glanceEnds atomic.Pointer[time.Time] // until when appends wait for glance; nil before it begins
	reach      atomic.Uint64             // the last archived position at startup; 0 if unknown
	ahead      atomic.Bool               // the archive has events that the log lacks
	matched    atomic.Bool               // the archive has matched the log since startup

	// The loop goroutine owns the remaining fields.
	own       membership.Archive // the status that this node reports to its peers
	confirmed recoveryPoint      // the last one that any node has announced, void if own.Retracted has reached it
	through   uint64             // last archived position, while this node is the active uploader
	saved     int64              // bytes saved by segment compression as of the last upload
	uploaded  time.Time          // when the last upload began
	nextLook  time.Time          // when to look for logs in the archive, while this node has no log
	nextCheck time.Time          // when to check for missing files
	nextClaim time.Time          // when to renew the claim
	headed    uint64             // number of events covered by the archived tree head
	nextHead  time.Time          // when to request the next signed tree head
	removed   uint64             // deletions permitted up to this position have been wiped from the archive since this node became active
	removedAt uint64             // value of fsm.Storage.SweptPosition when removed was set
	awaited   uint64             // the next removal of deleted data waits until the segments are reclaimed up to this position
	nextSweep time.Time          // earliest time for the next removal of deleted data from the archive

	unsigned          error // error from the last attempt to sign a tree head
	unreadable        error // error from the last audit
	sharing           sharing
	heartbeats        heartbeats
	record            recordWait
	cleanListDeadline time.Time // until when an erasure waits for the active uploader; zero if none has begun to wait
	nextRecheck       time.Time // when to check whether relatedResult is outdated
	lockedFor         uint64    // erasures up to this position are blocked by the store's Object Lock

	backlog     archive.Backlog // progress in uploading inherited segments; rechecked after each upload
	unfinished  bool            // the last StoreOld left inherited segments to upload
	stored      *archive.State  // the state in the archive; nil = none
	storedKnown bool            // stored is up to date
	sending     *stateUpload    // nil = no state is being stored
	attempts    stateAttempts

	storing, storingOld, storingState, erasing, relatedRetries, removing retries
	*task.Loop
}

// recoveryPoint has the fields Moment and Position of membership.Archive.
type recoveryPoint struct {
	moment   int64
	position uint64
}

// retries tracks the exponential backoff of one operation.
type retries struct {
	failures int // consecutive failures
	next     time.Time
}

func (r *retries) due() bool { return time.Now().After(r.next) }

func (r *retries) failed() {
	const maxDoublings = 10 // keeps the shift from overflowing
	backoff := archivePoll << min(r.failures, maxDoublings)
	r.next = time.Now().Add(min(archiveRest, backoff))
	r.failures++
}

// New returns a node's archiver and records the archive location in the data directory. Nothing is uploaded before
// Start.
func New(o Options) (*Archiver, error) {
	store, err := archive.NewStore(o.Place)
	if err != nil {
		return nil, err
	}

	a := &Archiver{
		machine:   o.Machine,
		snapshots: o.Snapshots,
		id:        o.Dir.Server(),
		place:     o.Place,
		head:      o.Head,
		note:      o.OnRestorable,
		dir:       o.Dir,
		logger:    o.Logger,
		every:     cmp.Or(o.Every, archiveEvery),
	}
	a.copies = newCopyDetector(o.Dir, archiveHeads*a.every)
	a.archive = &archive.Archiver{
		Log:       o.Machine,
		Logger:    a.logger,
		Server:    a.id,
		CheckCopy: a.copies.check,
		Store:     archive.Watch(cmp.Or(o.Store, store)),
		Sync: func(ctx context.Context) error {
			if a.stopped.Load() {
				return errStopped
			}
			return a.cluster.ReadIndex(ctx)
		},
		Removed: a.lacksPayload,
		Missing: a.retract,
		Swept:   a.sweptErasures,
		Erased:  func(through uint64) []uint64 { return a.machine.Erasures().PositionsThrough(through) },
		Inherited: func() (uint64, error) {
			position, _, err := a.lastRestore()
			return max(position, 1) - 1, err
		},
	}

	a.publish()
	if archive.IsBucket(o.Place) {
		a.archive.Run = rand.Text()
		last := o.Dir.Archive()
		if last.Place == "" { // an upload from before a rejoin can still take effect
			last = o.Dir.ArchiveBeforeRejoin()
		}
		a.archive.CutOff = last.CutOff
		if last.Running { // the previous run crashed, possibly during an upload
			a.archive.CutOff = time.Now()
		}
	}
	err = noteArchive(o.Dir, o.Place)
	note := o.Dir.Archive()
	a.ahead.Store(note.AheadOf != "")
	a.safeAt.Store(&note.SafeAt)
	return a, err
}

// noteArchive records the archive location in the data directory, for 'cairn recover'.
func noteArchive(dir *datadir.Dir, place string) (err error) {
	note := datadir.Archive{Place: place, Running: true, Claim: dir.Archive().Claim, SafeAt: time.Now().UTC()}
	if archive.IsBucket(place) {
		note.Settings = archive.Settings()
	} else if note.Place, err = abspath.Of(place); err != nil {
		return fmt.Errorf("the archive %s: %w", place, err)
	}
	last := dir.Archive()
	if last.Place == note.Place && last.AheadOf == dir.LogID() {
		note.AheadOf, note.AheadTo = last.AheadOf, last.AheadTo
	}
	if last.Place == note.Place && !last.SafeAt.IsZero() && last.SafeAt.Before(note.SafeAt) { // the clock may have been set back
		note.SafeAt = last.SafeAt
	}
	return dir.SetArchive(note)
}

// publish stores an immutable copy of the current status for Tell.
func (a *Archiver) publish() {
	state := a.own
	state.Notice = a.notice()
	if state.Failure != "" && state.Moment == 0 && a.confirmed.moment > state.Retracted { // during an outage, no node can confirm a newer one
		state.Moment = a.confirmed.moment
		state.Position = a.confirmed.position
	}
	a.state.Store(&state)
}

// retract withdraws the recovery point that any node has announced. It also schedules a new signed tree head, because
// that may be lost too.
func (a *Archiver) retract() {
	a.own.Retracted = max(a.own.Retracted, a.confirmed.moment, a.cluster.Clock())
	a.own.Moment = 0
	a.own.Position = 0
	a.headed = 0
	a.archived.Store(0)
	a.publish()
}

// Start starts the loop. The cluster starts after New, because it needs Tell and MayBootstrap.
func (a *Archiver) Start(tasks *task.Runner, c Cluster) {
	a.cluster = c
	a.Loop = tasks.Start(task.Task{Name: "archive", Every: min(archivePoll, a.every), StallAfter: archiveHang, Step: func(ctx context.Context) error {
		a.step(ctx)
		a.renewClaim(ctx)
		a.publish()
		return a.lastError()
	}})
	a.running.Store(a.Loop)
}

// lastError returns the errors of the operations whose latest attempt failed. Each operation has its own schedule and
// backoff, so that none delays the upload of new events.
func (a *Archiver) lastError() error {
	switch {
	case a.own.Failure != "":
		return errors.New(a.own.Failure)
	case a.own.Active:
		return errors.Join(a.unreadable, a.unsigned, a.heartbeats.err)
	}
	return a.sharing.err
}

// Tell returns the archive status that this node reports to its peers, or nil if it has no archive.
func (a *Archiver) Tell() *membership.Archive {
	if a == nil {
		return nil
	}
	state := *a.state.Load()
	if err := a.running.Load().Stall(); err != nil && state.Failure == "" {
		state.Failure = err.Error()
	}
	return &state
}

// ReadSegment returns a sealed segment for a repair, or archive.ErrNone if a is nil.
func (a *Archiver) ReadSegment(ctx context.Context, name string) ([]byte, error) {
	if a == nil {
		return nil, archive.ErrNone
	}
	ctx, cancel := context.WithTimeout(ctx, archiveFetch)
	defer cancel()
	return a.archive.ReadSegment(ctx, name)
}

// Failing is 1 if this node can't store the log.
func (a *Archiver) Failing() float64 {
	if state := a.Tell(); state != nil && state.Failure != "" {
		return 1
	}
	return 0
}

// step runs one iteration of the loop, performing whatever work is due.
func (a *Archiver) step(ctx context.Context) {
	a.glance(ctx)
	if a.machine.LogID() == "" {
		a.lookForLogs(ctx)
		return
	}
	if !a.ready.Load() && a.cluster.Ready() != nil {
		return
	}
	a.ready.Store(true)

	if a.mustDropState() {
		a.dropState()
	}
	if !a.own.Reached && !a.copies.observe(a.cluster.Status(ctx).Members) {
		a.dropOutdatedState()
		return
	}
	a.erase(ctx)
	if !a.mayCompare(ctx) {
		a.dropOutdatedState()
		return
	}

	keeper, isUploader := a.takeTurn(ctx)
	if isUploader {
		if err := a.update(ctx); err != nil {
			a.dropState()
			a.failed(ctx, err)
			a.checkConfirmed(ctx)
		}
		return
	}

	if a.own.Active {
		a.standDown()
	}
	if !a.own.Reached && a.storing.due() {
		if err := a.archive.Probe(ctx); err != nil {
			a.failed(ctx, err)
		} else {
			a.reached(ctx)
		}
	}
	a.checkShared(ctx, keeper)
}

// checkConfirmed retracts the recovery point that a failing uploader still reports, if the archive ends before it.
func (a *Archiver) checkConfirmed(ctx context.Context) {
	if a.confirmed.moment <= a.own.Retracted {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, archiveLeave) // the store may hang
	defer cancel()
	if last, err := a.archive.Last(ctx); err == nil && last < a.confirmed.position {
		a.retract()
	}
}

// standDown resets the upload state when this node is no longer the active uploader.
func (a *Archiver) standDown() {
	a.archive.Forget()
	a.through = 0
	a.headed = 0
	a.own.Active = false

	// This node no longer checks the archive, so it cannot vouch for a recovery point.
	a.own.Moment = 0
	a.own.Position = 0

	a.removed = 0
	a.nextSweep = time.Time{}
	if a.storingOld.failures >= archiveTries { // after the backoff, a successful probe clears the failure
		a.storing = a.storingOld
		a.own.Reached = false
	}
	a.backlog = archive.Backlog{}
	a.storedKnown = false
	a.storingOld = retries{}
	a.attempts = stateAttempts{}
	a.dropState()
	a.publish()
}

// takeTurn reports whether this node is the active uploader. If another node is, keeper is that node.
func (a *Archiver) takeTurn(ctx context.Context) (keeper *membership.Member, turn bool) {
	members := a.cluster.Status(ctx).Members
	for _, m := range members {
		if m.Archive != nil {
			a.own.Retracted = max(a.own.Retracted, m.Archive.Retracted)
		}
	}
	id := archivist(members)
	if id == a.id {
		a.own.Active = true // step clears this when another node takes over
		return nil, true
	}

	i := slices.IndexFunc(members, func(m membership.Member) bool { return m.ID == id })
	if i < 0 {
		return nil, false
	}
	keeper = &members[i]
	if keeper.Archive.Active && keeper.Archive.Position > 0 {
		a.archived.Store(keeper.Archive.Position)
		if keeper.Archive.Moment > a.confirmed.moment {
			a.confirmed = recoveryPoint{keeper.Archive.Moment, keeper.Archive.Position}
		}
	}
	return keeper, false
}

// reached records that the store is reachable. It clears the reported failure unless uploads of inherited segments are
// still failing.
func (a *Archiver) reached(ctx context.Context) {
	a.noteComparison(ctx, nil)
	if a.own.Failure != "" && a.storingOld.failures < archiveTries {
		a.own.Failure = ""
		a.logger.Info("the archive can be reached again", "place", a.archive.Place())
	}
	a.own.Reached = true
	a.storing = retries{}
	a.publish()
}

// failed records a store error. It reports repeated failures, a hung request or a divergent history to the other nodes, so
// that one of them takes over.
func (a *Archiver) failed(ctx context.Context, err error) {
	if ctx.Err() != nil {
		return
	}
	a.noteComparison(ctx, err)
	a.storing.failed()
	// Recheck everything, because the archive's disk may be replaced.
	a.uploaded = time.Time{}
	a.nextCheck = time.Time{}
	a.headed = 0
	if errors.Is(err, archive.ErrHistory) {
		a.retract()
	}
	hasHung := errors.Is(err, archive.ErrIdle)
	if hasHung { // force an upload that writes even without new events, so that its result shows whether the store has recovered
		a.archive.Forget()
		a.through = 0
	}
	isLasting := hasHung || errors.Is(err, archive.ErrHistory) || errors.Is(err, archive.ErrNotAdopted)
	if isLasting || a.storing.failures >= archiveTries {
		a.own.Reached = false
		a.report(err)
	}
	a.publish()
}

// report records a persistent failure in the node's status, and logs a warning at its first occurrence.
func (a *Archiver) report(err error) {
	if a.own.Failure == "" {
		a.logger.Warn("cannot update the archive; retrying", "place", a.archive.Place(), "error", err)
	}
	a.own.Failure = err.Error()
}
