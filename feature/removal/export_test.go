package removal

import (
	"context"
	"time"

	"cairn/event"
	"cairn/feature/task"
)

const ReleaseShare = releaseShare

// NewEraser returns an eraser without a background loop, so that a test can call Step.
var NewEraser = newEraser

// ByHand returns an eraser for the same node as r, without a background loop.
func (r *Eraser) ByHand() *Eraser {
	manual := newEraser(EraserOptions{Machine: r.machine, Cluster: r.cluster, Snapshots: r.store, Dir: r.dir, Saves: r.saves, Server: r.id, Peers: r.peers, Logger: r.logger})
	manual.Loop = r.Loop // for progress reports
	return manual
}

// lockedArchive is an archive from which nothing can be removed.
type lockedArchive struct{ noArchive }

func (lockedArchive) Erased(uint64, string) error { return task.Waiting("the archive is locked") }

func (r *Eraser) LockArchive()           { r.archive = lockedArchive{} }
func (r *Eraser) RemovedLocally() uint64 { return r.cleaned() }

// WillPause reports whether the eraser will wait before it overwrites the next batch of deleted payloads.
func (r *Eraser) WillPause() bool { return !r.releaser.removes.IsZero() }

func (r *Eraser) Step(ctx context.Context) error                     { return r.step(ctx) }
func (r *Eraser) FindFree(ctx context.Context) error                 { return r.findFree(ctx) }
func (r *Eraser) Propose(ctx context.Context, c event.Command) error { return r.propose(ctx, c) }
func (r *Eraser) Passed() bool                                       { return r.sweep.Load().phase > phaseSnapshot }
func (r *Eraser) Purged() bool                                       { return r.sweep.Load().phase > phaseRows }
func (r *Eraser) NextSearch() time.Time                              { return r.releaser.next }

func (r *Eraser) RemoveOwn(ctx context.Context, released, since uint64) error {
	return r.remove(ctx, target{through: released, since: since, files: r.files()})
}

func (s *ExpirySearch) IsCheckpointDue() bool { return s.isCheckpointDue() }
func (s *ExpirySearch) EventsRead() int       { return s.eventsRead }

func (planner *Planner) SetMaxEvents(n int) { planner.maxEvents = n }

func (s *ExpirySearch) Advance(ctx context.Context, now int64, clock func() time.Time) (ExpiryStep, error) {
	return s.advance(ctx, now, clock)
}
