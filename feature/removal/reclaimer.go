package removal

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"cairn/feature/task"
	"cairn/fsm"
)

// reclaimer rewrites the sealed segments that have deleted payloads. That can take as long as compressing the whole log, so
// it has its own goroutine, and the sweep of an erasure interrupts it instead of waiting for it.
type reclaimer struct {
	machine      *fsm.Machine
	cluster      Cluster
	logger       *slog.Logger
	throttleTime time.Duration // how long a pass yields to appends
	loop         *task.Loop

	target    atomic.Pointer[sweepTarget] // of the latest sweep that has passed phaseSegments; nil before the first
	startTime atomic.Pointer[time.Time]   // of the running pass; nil if there is none
}

func newReclaimer(o EraserOptions) *reclaimer {
	throttleTime := cmp.Or(o.WipeDeadline, DefaultWipeDeadline) / throttleShare
	return &reclaimer{machine: o.Machine, cluster: o.Cluster, logger: o.Logger, throttleTime: throttleTime}
}

func (r *reclaimer) start(tasks *task.Runner) {
	idle := func() bool { return r.machine.Deletions() == nil }
	r.loop = tasks.Start(task.Task{
		Name: "deletion", Step: r.step, Wait: task.WhileIdle(r.machine.SystemChanged, idle), Every: eraserInterval, MaxBackoff: 5 * time.Second,
	})
}

// step makes one pass over the segments, if a sweep has left any.
func (r *reclaimer) step(ctx context.Context) error {
	storage := r.machine.Storage()
	target := r.target.Load()
	if target == nil || target.fileSet.replacementCount != storage.ReplacementCount() { // new files need a sweep first
		return nil
	}
	through := target.permittedPosition
	if storage.ReclaimedThrough(through) == through {
		return nil
	}

	r.startTime.Store(new(time.Now()))
	defer r.startTime.Store(nil)
	err := storage.ReclaimSegments(ctx, through, target.fileSet.replacementCount, task.YieldToAppends(r.cluster.Writes, r.isOverdue))
	if errors.Is(err, fsm.ErrFilesReplaced) {
		return task.Waiting("%w", err)
	}
	if err == nil {
		r.logger.Info("deleted payloads are gone from the segments", "through", through)
	}
	return err
}

// isOverdue reports whether the running pass must continue at full speed to meet the deadline.
func (r *reclaimer) isOverdue() bool {
	startTime := r.startTime.Load()
	return startTime != nil && time.Since(*startTime) > r.throttleTime
}
