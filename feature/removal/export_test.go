package removal

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"cairn/event"
	"cairn/feature/task"
	"cairn/fsm"
)

// NewEraser returns an eraser without a background loop, so that a test can call Step.
var NewEraser = newEraser

// ByHand returns an eraser for the same node as r, without a background loop.
func (eraser *Eraser) ByHand() *Eraser {
	manual := newEraser(EraserOptions{Machine: eraser.machine, Cluster: eraser.cluster, Snapshots: eraser.snapshots, Dir: eraser.dir, SnapshotRequests: eraser.snapshotRequests, Server: eraser.serverID, Peers: eraser.peers, Logger: eraser.logger, WipeDeadline: eraser.wipeDeadline})
	manual.Loop = eraser.Loop // for progress reports
	return manual
}

// pacedCluster calls onPace whenever throttled work asks for the load.
type pacedCluster struct {
	Cluster
	onPace func()
}

func (c pacedCluster) Writes() (time.Duration, int64) {
	c.onPace()
	return c.Cluster.Writes()
}

// OnPace makes the eraser call f at each throttled step of a wipe.
func (eraser *Eraser) OnPace(f func()) { eraser.reclaimer.cluster = pacedCluster{eraser.cluster, f} }

func (eraser *Eraser) SetWipeDeadline(deadline time.Duration) { eraser.wipeDeadline = deadline }

var ErrErasureFirst = errErasureFirst

// PostponeSince pretends that erasures have delayed the rows of deleted streams since the given time.
func (eraser *Eraser) PostponeSince(since time.Time) { eraser.postponeTime = since }

// IsPurging reports whether the sweep is in phaseRows.
func (eraser *Eraser) IsPurging() bool { return eraser.sweep.Load().phase == phaseRows }

// observedArchive calls onWipe when a sweep reaches the archive.
type observedArchive struct {
	noArchive
	onWipe func(through uint64)
}

func (a observedArchive) RequestWipe(through uint64, _ string) error {
	a.onWipe(through)
	return nil
}

func (eraser *Eraser) OnArchive(f func(through uint64)) { eraser.archive = observedArchive{onWipe: f} }

// lockedArchive is an archive from which nothing can be removed.
type lockedArchive struct{ noArchive }

func (lockedArchive) RequestWipe(uint64, string) error { return task.Waiting("the archive is locked") }

func (eraser *Eraser) LockArchive()           { eraser.archive = lockedArchive{} }
func (eraser *Eraser) RemovedLocally() uint64 { return eraser.locallyWipedPosition() }

// Step runs a step of both goroutines.
func (eraser *Eraser) Step(ctx context.Context) error {
	return errors.Join(eraser.Sweep(ctx), eraser.Reclaim(ctx))
}

// Backlog is the leader's schedule of rounds.
type Backlog = backlog

const QuietTime = quietTime

func (b *backlog) EndRound(now time.Time) { b.endRound(now) }

// IsDue does what a step of the leader does at the given time, and reports whether it begins a round.
func (b *backlog) IsDue(ctx context.Context, m *fsm.Machine, now time.Time) (bool, error) {
	through := m.Deletions().NewestPosition()
	b.observe(m.Deletions(), through, now)
	if through == b.countedPosition && b.segmentBytes == 0 {
		return false, nil
	}
	return b.takeIfDue(ctx, m, through, now, DefaultWipeDeadline)
}

func (eraser *Eraser) Sweep(ctx context.Context) error   { return eraser.step(ctx) }
func (eraser *Eraser) Reclaim(ctx context.Context) error { return eraser.reclaimer.step(ctx) }
func (eraser *Eraser) Propose(ctx context.Context, c event.Command) error {
	return eraser.propose(ctx, c)
}
func (eraser *Eraser) Passed() bool { return eraser.sweep.Load().phase > phaseSnapshot }
func (eraser *Eraser) Purged() bool { return eraser.sweep.Load().phase > phaseRows }

func (eraser *Eraser) RemoveOwn(ctx context.Context, released, since uint64) error {
	return eraser.runSweep(ctx, sweepTarget{permittedPosition: released, minSavepointPosition: since, fileSet: eraser.currentFileSet()})
}

func (s *ExpirySearch) IsCheckpointDue() bool { return s.isCheckpointDue() }
func (s *ExpirySearch) EventsRead() int       { return s.eventsRead }

func (planner *Planner) SetMaxEvents(n int) { planner.maxEvents = n }

func (s *ExpirySearch) Advance(ctx context.Context, now int64, clock func() time.Time) (ExpiryStep, error) {
	return s.advance(ctx, now, clock)
}

var (
	FindPermitCandidatesWithin = findPermitCandidates
	RetainedByExpiry           = retainedByExpiry
	ErasureWait                = erasureWait
)

func (eraser *Eraser) Overdue(ctx context.Context) error {
	return (&overdueReporter{eraser: eraser}).check(ctx)
}
func (eraser *Eraser) Reduce(ctx context.Context) error { return eraser.reduceExtracts(ctx) }
func (eraser *Eraser) ReductionDueTime() *atomic.Int64  { return &eraser.reductionDueTime }

// OverdueAfter returns the result of the reporter's first step, and that of a step once the overdue removal has lasted for d.
func (eraser *Eraser) OverdueAfter(ctx context.Context, d time.Duration) (first, later error) {
	r := &overdueReporter{eraser: eraser}
	first = r.step(ctx)
	r.since = r.since.Add(-d)
	r.checkTime = r.checkTime.Add(-d)
	return first, r.step(ctx)
}
