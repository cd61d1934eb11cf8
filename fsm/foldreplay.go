package fsm

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"cairn/fsm/fold"
	"cairn/fsm/projection"
	eventlog "cairn/log"
)

// A new generation, or one that is far behind, catches up through fold.Replay. Each window runs on goroutines of its own, so that
// live projections do not wait for it, and serves all generations that need the same part of the log. The window owns their
// records until the loop has collected it, or Apply has cancelled it.

// These limit the concurrent windows, and so their memory. Live generations never share a window with builds, whose rules may be
// slow, and which rest for appends. A build that finds no window free continues in batches as long as it matches few events.
const (
	maxBuildWindows = 2
	maxLiveWindows  = 1
)

// replayJob is one running window.
type replayJob struct {
	generations []*projection.Generation
	image       *image
	head        uint64  // last position of the log when the window began
	from, to    uint64  // the positions that it is meant to cover
	scanShare   float64 // see fold.Replay.ScanShare; the window replaces it before it closes done
	isCancelled atomic.Bool

	done    chan struct{} // closed when the window has deleted its files, and the fields below are set
	reached []fold.Target
	took    time.Duration
	err     error
}

// windowPlan is what the previous window of a generation has shown about its next one.
type windowPlan struct {
	positions uint64
	scanShare float64
}

// errInterrupted aborts a window or batch that has been overtaken by a change of the node's state. It may be repeated.
var errInterrupted = errors.New("folding was interrupted")

func (j *replayJob) isDone() bool { return hasClosed(j.done) }

func hasClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// isObsolete reports whether one of the window's generations has left the catalog.
func (j *replayJob) isObsolete(c *projection.Catalog) bool {
	return slices.ContainsFunc(j.generations, func(g *projection.Generation) bool { return !c.Has(g.ID) })
}

// jobOfLocked returns the window that owns the records with an origin, or nil.
func (f *Folds) jobOfLocked(origin uint64) *replayJob {
	for _, job := range f.jobs {
		if slices.ContainsFunc(job.generations, func(g *projection.Generation) bool { return g.Origin() == origin }) {
			return job
		}
	}
	return nil
}

// hasFreeWindowLocked reports whether another window may begin for generations like g.
func (f *Folds) hasFreeWindowLocked(g *projection.Generation) bool {
	free := maxBuildWindows
	if g.Live > 0 {
		free = maxLiveWindows
	}
	for _, job := range f.jobs {
		if isLive(job.generations[0]) == isLive(g) {
			free--
		}
	}
	return free > 0
}

func isLive(g *projection.Generation) bool { return g.Live > 0 }

// needsReplay reports whether the next events of g are a case for a window, and returns the position after which they begin.
func (f *Folds) needsReplay(v *View, g *projection.Generation) (from uint64, needed bool, err error) {
	if f.batchNext[g.Origin()] || f.stalled[g.ID] || g.SharesRecords() && !isLive(g) {
		return 0, false, nil
	}
	from, err = f.resumePosition(v, g)
	if err != nil || from >= v.Position() {
		return 0, false, err
	}
	isNew := from == 0 && !isLive(g)
	needed = isNew || v.Position()-from > fold.BatchWindow
	if needed && f.needsRefold(v, g) {
		needed = f.mayChangeShared(v, g)
	}
	return from, needed, nil
}

// startReplay begins a window if lead needs one and one is free.
func (f *Folds) startReplay(v *View, lead *projection.Generation) (started bool, err error) {
	from, needed, err := f.needsReplay(v, lead)
	if !needed || err != nil || f.lacksSpaceForWindow(lead) {
		return false, err
	}
	plan := f.nextWindow(lead)
	job := &replayJob{image: v.image, head: v.Position(), from: from, scanShare: plan.scanShare, done: make(chan struct{})}
	if job.to, err = batchEnd(v, lead, from+plan.positions); err != nil {
		return false, err
	}
	var targets []fold.Target
	for _, g := range f.schedule.order {
		folded, needed, err := f.needsReplay(v, g)
		if err != nil {
			return false, err
		}
		isNearby := from <= folded+fold.BatchWindow && folded < job.to
		if !needed || !isNearby || isLive(g) != isLive(lead) || f.lacksSpaceForWindow(g) {
			continue
		}
		targets = append(targets, fold.Target{Generation: g, Folded: folded})
		job.from = min(job.from, folded)
		if !f.needsRefold(v, g) {
			f.report(v.image, folded, g) // after a restart, readers need not wait for what is stored already
		}
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	// Apply may have taken a generation over since its position was read, and may even have handed it back.
	targets = slices.DeleteFunc(targets, func(t fold.Target) bool {
		hasAdvanced := f.of == v.image && f.progress[t.ID] > t.Folded
		return f.taken[t.ID] || hasAdvanced || f.jobOfLocked(t.Origin()) != nil
	})
	if len(targets) == 0 || !f.hasFreeWindowLocked(lead) || !v.image.tryAcquire() {
		return false, nil
	}
	for _, t := range targets {
		job.generations = append(job.generations, t.Generation)
		f.beginCatchUpLocked(t.ID, t.Folded, job.head)
		delete(f.caches, t.ID)
	}
	f.jobs = append(f.jobs, job)
	catalog := f.catalog
	f.done.Go(func() { f.runReplay(job, catalog, targets) })
	return true, nil
}

func (f *Folds) nextWindow(g *projection.Generation) windowPlan {
	if plan, ok := f.windows[g.Origin()]; ok {
		return plan
	}
	return windowPlan{positions: f.core.opts.Replay.WithDefaults().FirstWindow}
}

// runReplay is the goroutine of a window.
func (f *Folds) runReplay(job *replayJob, c *projection.Catalog, targets []fold.Target) {
	throttle := f.newThrottle(job.from)
	resolverOf := func(v *View) (fold.Resolver, error) {
		if job.isObsolete(v.catalog) { // the view's removals no longer retain what the generations read
			return fold.Resolver{}, errInterrupted
		}
		return f.resolver(v), nil
	}
	replay := fold.Replay{
		Catalog:   c,
		Targets:   targets,
		Open:      f.core.chunksOf(job.image, job.generations, resolverOf),
		Limits:    f.core.opts.Replay,
		Large:     &f.core.largeRows,
		ScanShare: job.scanShare,
		Stop: func() error {
			if job.isCancelled.Load() {
				return errInterrupted
			}
			return f.core.ended()
		},
		Progress: func(position uint64) {
			throttle.noteProgress(position)
			f.estimate(position, job.generations)
		},
		Rest: func(worked time.Duration) {
			if slices.ContainsFunc(job.generations, f.lacksSpaceForWindow) {
				job.isCancelled.Store(true)
			}
			if !f.isUrgent(job) {
				throttle.rest(worked)
			}
		},
	}
	begun := time.Now()
	job.err = replay.Window(job.image.index, job.to)
	job.reached = replay.Targets
	job.scanShare = replay.ScanShare
	job.took = time.Since(begun)
	for _, g := range job.generations {
		f.core.stats.folding.Add(g.Name, time.Now().Add(-job.took/time.Duration(len(job.generations))))
	}
	job.image.release()
	close(job.done)
	select {
	case f.jobEnded <- struct{}{}:
	default:
	}
}

// isUrgent reports whether readers may be waiting for a window. On a node that is behind, a build can go live during its window.
func (f *Folds) isUrgent(job *replayJob) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.ContainsFunc(job.generations, func(g *projection.Generation) bool { return isLive(g) || f.waits[g.ID] != nil })
}

// collectReplays records the results of the windows that have ended, and cancels those of a replaced image.
func (f *Folds) collectReplays(v *View) error {
	for _, job := range slices.Clone(f.jobs) {
		if job.image != v.image {
			job.isCancelled.Store(true)
		}
		if !job.isDone() {
			continue
		}
		f.mu.Lock()
		f.jobs = slices.DeleteFunc(f.jobs, func(other *replayJob) bool { return other == job })
		f.mu.Unlock()
		if job.image != v.image {
			continue
		}
		if err := f.collect(v, job); err != nil {
			return err
		}
	}
	return nil
}

func (f *Folds) collect(v *View, job *replayJob) error {
	mayRetry := errors.Is(job.err, errInterrupted) || errors.As(job.err, new(*eventlog.CorruptError))
	if job.err != nil && !mayRetry {
		g := job.generations[0]
		return fmt.Errorf("replay for projection %s, generation %d: %w", g.Name, g.ID, job.err)
	}
	for _, t := range job.reached {
		if job.err != nil {
			// Ever smaller windows fit between two interruptions, or before a damaged event. The batch makes progress in any case,
			// unless this very generation needs that event.
			f.windows[t.Origin()] = windowPlan{max((job.to-job.from)/4, fold.BatchWindow), job.scanShare}
			f.batchNext[t.Origin()] = true
			continue
		}
		f.windows[t.Origin()] = windowPlan{f.core.opts.Replay.NextWindow(t.Folded-job.from, job.took), job.scanShare}
		if !f.needsRefold(v, t.Generation) {
			f.report(v.image, t.Folded, t.Generation)
		}
	}
	return nil
}

// replaysEndedBefore reports whether no running window can have data that was removed up to a position, in its temporary files or
// in the records that it will store.
func (f *Folds) replaysEndedBefore(position uint64) bool {
	catalog := f.core.Catalog()
	f.mu.Lock()
	defer f.mu.Unlock()
	return !slices.ContainsFunc(f.jobs, func(job *replayJob) bool {
		return !job.isDone() && (job.head < position || job.isObsolete(catalog))
	})
}
