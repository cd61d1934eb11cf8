package waker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"cairn/event"
	"cairn/feature/process"
	"cairn/feature/process/nodelog"
	"cairn/feature/rows"
	"cairn/feature/task"
	"cairn/fsm"
	"cairn/fsm/access"
)

const (
	// rowsEvery is the polling interval for the read model rows that workflows wait for.
	rowsEvery = 500 * time.Millisecond
	// tidyEvery is the time between cleanups of row waits that have already finished.
	tidyEvery = time.Minute
	// eventsPerRow limits the search for changed keys. If a projection has more new events per awaited row, checking
	// all those rows is cheaper.
	eventsPerRow = 16
)

// rowWait is a workflow that sleeps until a read model row satisfies a condition.
type rowWait struct {
	nodelog.RowSince
	stream  string // stream of the workflow instance
	since   uint64 // position of the workflow's Waiting event
	woke    bool   // the wait needs no more checks, and is kept only so that its row is not scanned again
	version uint64 // version of the Waiting event; the wait is over once the stream's version differs
	by      uint64 // number of the token that appended the Waiting event
	woken   event.Event
	pins    map[string]uint32 // schema versions for which the condition was written
}

// rowWatch finds the workflows that wait for rows. Reading a row waits until its projection has caught up with the log,
// so each projection is checked in its own goroutine, and one that lags delays only its own waits.
type rowWatch struct {
	*waker
	log         string
	through     uint64 // last log position scanned for new waits
	projections map[string]*projectionWatch
}

// projectionWatch wakes the workflows whose conditions on one projection have become true. It checks a wait when it
// begins, and then only when its row may have changed.
type projectionWatch struct {
	*waker
	name string

	// Only the background task's goroutine accesses these fields.
	found   []*rowWait // new waits for the next check
	running chan error // receives the result of the running check; nil if there is none
	cancel  context.CancelFunc
	started time.Time // when the running check began
	err     error     // result of the last check
	settled uint64    // the position that the last finished check covered

	// While a check is running, only its goroutine accesses these fields.
	checked uint64                // up to this position, no wait outside of due has had its condition satisfied
	waits   map[string][]*rowWait // by row key
	due     map[*rowWait]bool     // waits to check; a wait stays due until its check succeeds
	tidied  time.Time
}

// look starts background checks of the rows that workflows wait for, without waiting for them. It returns the error of
// an earlier check, or a task.Waiting error until the checks have covered the log.
func (w *rowWatch) look(ctx context.Context) error {
	log := w.Reads.LogID()
	if log != w.log || w.projections == nil {
		w.stop()
		*w = rowWatch{waker: w.waker, log: log, projections: map[string]*projectionWatch{}}
		w.Checked.Reset(log)
	}

	_, applied := w.Reads.Applied()
	if applied > w.through {
		if err := w.find(ctx); err != nil {
			return err
		}
		w.through = max(w.through, applied)
	}

	var faults, unfinished error
	for name, watch := range w.projections {
		select {
		case watch.err = <-watch.running:
			watch.running = nil
			watch.settled = watch.checked
		default:
		}
		faults = cmp.Or(watch.hang(), watch.err, faults)
		switch {
		case watch.running != nil:
		case len(watch.found)+len(watch.waits) == 0:
			delete(w.projections, name)
			continue
		case len(watch.found)+len(watch.due) > 0 || watch.checked != applied || watch.err != nil:
			watch.start(applied)
		}
		if watch.settled < applied {
			unfinished = task.Waiting("the awaited rows of projection %s are being checked", name)
		}
	}
	return cmp.Or(faults, unfinished)
}

// hang returns an error if the running check has long outlived its deadline. The task runner cannot detect that, because no
// step waits for the check.
func (w *projectionWatch) hang() error {
	if took := time.Since(w.started); w.running != nil && took > 2*stepTime {
		return fmt.Errorf("the check of the awaited rows of projection %s has not ended for %s: the disk may hang", w.name, took.Round(time.Second))
	}
	return nil
}

// stop cancels the running checks, waits for them, and forgets all waits.
func (w *rowWatch) stop() {
	for _, p := range w.projections {
		if p.running != nil {
			p.cancel()
			<-p.running
		}
	}
	w.projections = nil
}

// start checks in a new goroutine whether the awaited rows have satisfied their conditions up to position applied.
func (w *projectionWatch) start(applied uint64) {
	for _, wait := range w.found {
		w.waits[wait.Row.Key] = append(w.waits[wait.Row.Key], wait)
		w.due[wait] = true
	}

	ctx, cancel := context.WithTimeout(context.Background(), stepTime)
	result := make(chan error, 1)
	w.found = nil
	w.running = result
	w.cancel = cancel
	w.started = time.Now()
	go func() {
		defer cancel()
		markErr := w.markChanged(ctx, applied)
		checkErr := w.checkDue(ctx)
		tidyErr := w.tidy()
		result <- cmp.Or(markErr, checkErr, tidyErr)
	}()
}

// markChanged queues for checking the waits whose rows may have changed up to position applied, or all waits if that is unknown.
func (w *projectionWatch) markChanged(ctx context.Context, applied uint64) error {
	keys, ok, err := w.Rows.ChangedKeys(ctx, w.name, w.checked, applied, eventsPerRow*len(w.waits))
	if !ok {
		keys = slices.Collect(maps.Keys(w.waits))
	}
	for _, key := range keys {
		for _, wait := range w.waits[key] {
			if !wait.woke && !w.due[wait] {
				wait.From = max(wait.From, w.checked)
				w.due[wait] = true
			}
		}
	}
	w.checked = applied
	if isBuilding(err) || errors.Is(err, rows.ErrNoProjection) {
		return nil
	}
	return err
}

// checkDue checks the waits that are due, and wakes the workflows whose conditions have been true.
func (w *projectionWatch) checkDue(ctx context.Context) (lastErr error) {
	verdicts := map[nodelog.RowSince]verdict{}
	for wait := range w.due {
		result, known := verdicts[wait.RowSince]
		if !known {
			result = w.judge(ctx, wait.RowSince)
			verdicts[wait.RowSince] = result
		}
		if w.hasOtherUnit(wait) { // the verdict is meaningless, so a worker must restate the condition or be refused
			result = verdict{wakes: true}
		}
		wait.From = max(wait.From, result.checked)
		w.Checked.Note(nodelog.RowSince{Row: wait.Row, From: wait.since}, wait.From)
		if result.wakes {
			result.err = w.wake(ctx, wait)
			wait.woke = result.err == nil
		}
		if result.err == nil {
			delete(w.due, wait)
		} else if !isBuilding(result.err) {
			lastErr = result.err
		}
	}
	return lastErr
}

// hasOtherUnit reports whether the awaited row now has another unit than the one for which the condition was written.
func (w *projectionWatch) hasOtherUnit(wait *rowWait) bool {
	return w.Reads.ClusterVersion() >= event.ClusterVersionRowWaitUnits && nodelog.CheckUnits(w.Reads.Catalog(), &wait.Row, wait.pins) != nil
}

// tidy forgets the waits that have finished, at most once per tidyEvery.
func (w *projectionWatch) tidy() (lastErr error) {
	if time.Since(w.tidied) < tidyEvery {
		return nil
	}

	old := w.waits
	w.waits = map[string][]*rowWait{}
	w.tidied = time.Now()
	for key, waits := range old {
		for _, wait := range waits {
			sleeps, err := w.sleeps(wait)
			lastErr = cmp.Or(err, lastErr)
			if sleeps || err != nil {
				w.waits[key] = append(w.waits[key], wait)
			} else {
				delete(w.due, wait)
				w.Checked.Forget(nodelog.RowSince{Row: wait.Row, From: wait.since})
			}
		}
	}
	return lastErr
}

func (w *rowWatch) add(wait *rowWait) {
	p := w.projections[wait.Row.Projection]
	if p == nil {
		p = &projectionWatch{
			waker:  w.waker,
			name:   wait.Row.Projection,
			waits:  map[string][]*rowWait{},
			due:    map[*rowWait]bool{},
			tidied: time.Now(),
		}
		w.projections[p.name] = p
	}
	p.found = append(p.found, wait)
}

// verdict is the result of checking a row's history against a wait condition.
type verdict struct {
	wakes   bool
	checked uint64 // no state up to this position satisfies the condition
	err     error
}

// judge checks whether the awaited row has satisfied its condition.
func (w *projectionWatch) judge(ctx context.Context, wait nodelog.RowSince) verdict {
	state, checked, err := w.Fulfilling(ctx, &wait.Row, wait.From, 0)
	switch {
	case state != nil || errors.As(err, new(*process.Refusal)): // also wake on a permanent error, so that the workflow surfaces it to an operator
		return verdict{wakes: true, checked: checked}
	case err != nil:
		return verdict{checked: checked, err: err}
	}
	return verdict{checked: w.checked}
}

// isBuilding reports whether err means that a row cannot be read until its projection is built, which is not a failure.
func isBuilding(err error) bool {
	return errors.As(err, new(*rows.BuildingError)) || errors.Is(err, rows.ErrErasedRow) || errors.Is(err, rows.ErrRowsReplaced)
}

// find scans new events for workflows that have started waiting for a row.
func (w *rowWatch) find(ctx context.Context) error {
	v := w.Reads.View(0)
	defer v.Close()
	tagged := event.Filter{Query: event.Query{Items: []event.QueryItem{{Tags: []string{process.RowTag}}}}}
	return v.Each(ctx, fsm.Selection{Filter: tagged, After: w.through}, func(e *event.Event) (bool, error) {
		consumers := w.Reads.Groups().Find(event.Category(e.Stream))
		workflow := w.Of(consumers)
		if workflow != nil && !e.History {
			version, err := v.Version(e.Stream)
			if err != nil {
				return false, err
			}
			row, woken := process.RowWait(workflow, e)
			if row != nil && version == e.Version {
				wait := &rowWait{
					RowSince: nodelog.RowSince{Row: *row, From: e.Position},
					stream:   e.Stream,
					since:    e.Position,
					version:  e.Version,
					by:       e.ByNumber,
					woken:    woken,
					pins:     process.RowWaitPins(e),
				}
				w.add(wait)
			}
		}
		w.through = e.Position
		return true, nil
	})
}

// sleeps reports whether the wait's Waiting event is still the last event of the workflow's stream.
func (w *projectionWatch) sleeps(wait *rowWait) (bool, error) {
	v := w.Reads.View(0)
	defer v.Close()
	version, err := v.Version(wait.stream)
	return version == wait.version, err
}

// wake appends a workflow's wake-up event on behalf of the worker's token, or as the operator if that token is no
// longer valid. It does nothing if the wait has finished.
func (w *projectionWatch) wake(ctx context.Context, wait *rowWait) error {
	if sleeps, err := w.sleeps(wait); err != nil || !sleeps {
		return err
	}

	a := event.Append{Events: []event.Event{wait.woken}}
	worker := w.Reads.Access().Numbered(wait.by)
	switch {
	case !w.Reads.AsksCallers(w.auth):
	case worker == nil:
		a.ByNumber = event.ByOperator
	case rows.MayRead(w.Reads.Catalog(), worker, wait.Row.Projection), w.isOwnAndGone(worker, wait.Row.Projection):
		a.ByNumber = wait.by
	default:
		return nil // the worker may not read the projection, and a wake-up would leak information about the row
	}
	return w.appendOnce(ctx, &a)
}

// isOwnAndGone reports whether c may define the named projection and no such projection exists.
func (w *projectionWatch) isOwnAndGone(c *access.Caller, name string) bool {
	return c.MayDefine(name) && w.Reads.Catalog().Newest(name) == nil
}
