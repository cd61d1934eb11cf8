package waker

import (
	"cmp"
	"context"
	"errors"
	"time"

	"cairn/event"
	"cairn/feature/process"
	"cairn/feature/process/nodelog"
	"cairn/feature/rows"
	"cairn/fsm"
	"cairn/fsm/access"
)

const (
	// rowsEvery is the polling interval for the read model rows that workflows wait for.
	rowsEvery = 500 * time.Millisecond
	// tidyEvery is the number of polling rounds between cleanups of row waits that have already finished.
	tidyEvery = 120
)

// rowWait is a workflow that sleeps until a read model row satisfies a condition.
type rowWait struct {
	nodelog.RowSince
	since   uint64 // position of the workflow's Waiting event
	woke    bool   // the wake-up was appended; the entry is kept so that the worker's report can reuse the scan position
	version uint64 // version of the Waiting event; the wait is over once the stream's version differs
	by      uint64 // number of the token that appended the Waiting event
	woken   event.Event
}

// rowWatch wakes workflows whose row conditions have become true.
type rowWatch struct {
	*waker
	log     string
	through uint64              // last log position scanned for new waits
	checked uint64              // applied position at which all awaited rows were last checked
	waits   map[string]*rowWait // keyed by the workflow instance's stream
	rounds  int
}

func (w *rowWatch) look(ctx context.Context) error {
	if log := w.Reads.LogID(); log != w.log || w.waits == nil {
		*w = rowWatch{waker: w.waker, log: log, waits: map[string]*rowWait{}}
	}
	_, applied := w.Reads.Applied()
	if applied == w.checked {
		return nil
	}
	if err := w.find(ctx); err != nil {
		return err
	}
	w.rounds++
	verdicts := map[nodelog.RowSince]verdict{}
	var faults error
	building := false
	for stream, wait := range w.waits {
		wakes := false
		if !wait.woke {
			v, known := verdicts[wait.RowSince]
			if !known {
				v = w.judge(ctx, wait.RowSince, applied)
				verdicts[wait.RowSince] = v
				building = building || v.building
			}
			wakes, wait.From, faults = v.wakes, max(wait.From, v.checked), cmp.Or(v.err, faults)
		}
		if !wakes && w.rounds%tidyEvery != 0 {
			continue
		}
		sleeps, err := w.sleeps(stream, wait.version)
		if err == nil && sleeps && wakes {
			err = w.wake(ctx, wait)
			wait.woke = err == nil
		}
		if err != nil {
			faults = err
		} else if !sleeps {
			delete(w.waits, stream)
		}
	}
	through := make(map[nodelog.RowSince]uint64, len(w.waits))
	for _, wait := range w.waits {
		through[nodelog.RowSince{Row: wait.Row, From: wait.since}] = wait.From
	}
	w.Checked.Set(w.log, through)
	if faults == nil && !building {
		w.checked = applied
	}
	return faults
}

// verdict is the result of checking a row's history against a wait condition.
type verdict struct {
	wakes    bool
	building bool   // the row cannot be read until its projection is built, which is not a failure
	checked  uint64 // no state up to this position satisfies the condition
	err      error
}

// judge checks whether the awaited row has satisfied its condition. applied is the node's applied position before the
// check.
func (w *rowWatch) judge(ctx context.Context, wait nodelog.RowSince, applied uint64) verdict {
	state, checked, err := w.Fulfilling(ctx, &wait.Row, wait.From, 0)
	switch {
	case state != nil || errors.As(err, new(*process.Refusal)): // also wake on a permanent error, so that the workflow surfaces it to an operator
		return verdict{wakes: true, checked: checked}
	case errors.As(err, new(*rows.BuildingError)), errors.Is(err, rows.ErrErasedRow), errors.Is(err, rows.ErrRowsReplaced):
		return verdict{checked: checked, building: true}
	case err != nil:
		return verdict{checked: checked, err: err}
	}
	return verdict{checked: applied}
}

// find scans new events for workflows that have started waiting for a row.
func (w *rowWatch) find(ctx context.Context) error {
	v := w.Reads.View(0)
	defer v.Close()
	tagged := event.Filter{Query: event.Query{Items: []event.QueryItem{{Tags: []string{process.RowTag}}}}}
	return v.Each(ctx, fsm.Selection{Filter: tagged, After: w.through}, func(e *event.Event) (bool, error) {
		if g := w.Of(w.Reads.Groups().Find(event.Category(e.Stream))); g != nil {
			version, err := v.Version(e.Stream)
			if err != nil {
				return false, err
			}
			if row, woken := process.RowWait(g, e); row != nil && version == e.Version {
				w.waits[e.Stream] = &rowWait{RowSince: nodelog.RowSince{Row: *row, From: e.Position}, since: e.Position, version: e.Version, by: e.ByNumber, woken: woken}
			}
		}
		w.through = e.Position
		return true, nil
	})
}

func (w *rowWatch) sleeps(stream string, version uint64) (bool, error) {
	v := w.Reads.View(0)
	defer v.Close()
	now, err := v.Version(stream)
	return now == version, err
}

// wake appends a workflow's wake-up event on behalf of the worker's token, or as the operator if that token is no
// longer valid.
func (w *rowWatch) wake(ctx context.Context, wait *rowWait) error {
	a := event.Append{Events: []event.Event{wait.woken}}
	switch worker := w.Reads.Access().Numbered(wait.by); {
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
func (w *rowWatch) isOwnAndGone(c *access.Caller, name string) bool {
	return c.MayDefine(name) && w.Reads.Catalog().Newest(name) == nil
}
