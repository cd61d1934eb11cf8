package processes

import (
	"cmp"
	"context"
	"errors"
	"time"

	"cairn/event"
	"cairn/feature/process"
	"cairn/feature/process/nodelog"
	"cairn/fsm"
	"cairn/fsm/access"
	"cairn/internal/sleep"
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

// rowWatch wakes workflows whose row conditions have become true. Every node runs it; deterministic event IDs
// deduplicate the appends.
type rowWatch struct {
	*Service
	log     string
	through uint64              // last log position scanned for new waits
	checked uint64              // applied position at which all awaited rows were last checked
	waits   map[string]*rowWait // keyed by the workflow instance's stream
	rounds  int
}

func (s *Service) watch() {
	w, drops, moves := &rowWatch{Service: s}, &dropWatch{Service: s}, &moveWatch{Service: s}
	for sleep.For(s.Ending, rowsEvery) == nil {
		s.workflows.DropOldCaches()
		if !s.Reads.Loaded() || len(s.Reads.Groups().All()) == 0 {
			continue
		}
		ctx, cancel := context.WithTimeout(s.Ending, time.Minute)
		if moves.find() { // rescan all waits, because those of a temporarily deleted group were skipped
			w.waits = nil
		}
		if err := w.look(ctx); err != nil && s.Ending.Err() == nil {
			s.Logger.Debug("could not check the rows that workflows wait for", "error", err)
		}
		if err := drops.look(ctx); err != nil && s.Ending.Err() == nil {
			s.Logger.Debug("could not check for dropped workflow events", "error", err)
		}
		if err := moves.look(ctx); err != nil && s.Ending.Err() == nil {
			s.Logger.Debug("could not check for workflows skipped by their group", "error", err)
		}
		cancel()
	}
}

func (w *rowWatch) look(ctx context.Context) error {
	if log := w.Reads.LogID(); log != w.log || w.waits == nil {
		*w = rowWatch{Service: w.Service, log: log, waits: map[string]*rowWait{}}
	}
	applied := w.Applied()
	if applied == w.checked {
		return nil
	}
	if err := w.find(ctx); err != nil {
		return err
	}
	w.rounds++
	verdicts := map[nodelog.RowSince]verdict{}
	var faults error
	for stream, wait := range w.waits {
		wakes := false
		if !wait.woke {
			v, known := verdicts[wait.RowSince]
			if !known {
				v = w.judge(ctx, wait.RowSince, applied)
				verdicts[wait.RowSince] = v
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
	w.workflows.Checked.Set(w.log, through)
	if faults == nil {
		w.checked = applied
	}
	return faults
}

// verdict is the result of checking a row's history against a wait condition.
type verdict struct {
	wakes   bool
	checked uint64 // no state up to this position satisfies the condition
	err     error
}

// judge checks whether the awaited row has satisfied its condition. applied is the node's applied position before the
// check.
func (w *rowWatch) judge(ctx context.Context, wait nodelog.RowSince, applied uint64) verdict {
	state, checked, err := w.workflows.Fulfilling(ctx, &wait.Row, wait.From, 0)
	switch {
	case state != nil || errors.As(err, new(*process.Refusal)): // also wake on a permanent error, so that the workflow surfaces it to an operator
		return verdict{wakes: true, checked: checked}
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
		if g := w.workflows.Of(w.Reads.Groups().Find(event.Category(e.Stream))); g != nil {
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
	case !w.RequiresTokens():
	case worker == nil:
		a.ByNumber = event.ByOperator
	case w.MayReadProjection(worker, wait.Row.Projection), w.isOwnAndGone(worker, wait.Row.Projection):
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

// appendOnce proposes an append that other nodes may also propose. An already used event ID counts as success.
func (s *Service) appendOnce(ctx context.Context, a *event.Append) error {
	o, err := s.Cluster.Propose(ctx, a)
	if err == nil && !o.OK() && o.Code != event.IDReused {
		err = fsm.Refusal(&o)
	}
	return err
}
