package processes

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/projection"
	"cairn/internal/access"
	"cairn/internal/flow"
	"cairn/internal/sleep"
)

// fulfilling is Row of [flow.Reader].
func (s *Service) fulfilling(ctx context.Context, row *api.ProcessRow, from, through uint64) ([]byte, error) {
	condition, err := projection.CompileCondition(row.Where)
	if err != nil {
		return nil, &flow.Refusal{Reason: err.Error()}
	}
	var found []byte
	var fault error // of the last state
	err = s.eachState(ctx, row, from, through, func(state []byte) bool {
		if fault = nil; state == nil {
			return true
		}
		var holds bool
		if holds, _, fault = condition.Holds(row.Key, state); holds {
			found = bytes.Clone(state)
		}
		return !holds
	})
	switch {
	case errors.Is(err, fsm.ErrNoProjection):
		return nil, &flow.Refusal{Reason: "there is no such projection"}
	case err == nil && fault != nil:
		return nil, &flow.Refusal{Reason: fmt.Sprintf("the condition %s can't be evaluated: %v", row.Where, fault)}
	}
	return found, err
}

// These limit how many states of a row are read at once.
const (
	pageStates = 1000
	pageBytes  = 1 << 20
)

// eachState visits the states that a row had between two positions, until visit returns false. Position 0 is the present, and nil is no row.
func (s *Service) eachState(ctx context.Context, row *api.ProcessRow, from, through uint64, visit func(state []byte) bool) error {
	applied := s.Applied()
	first, err := s.Machine.Row(ctx, row.Projection, row.Key, fsm.Moment{Position: from}, applied)
	if err != nil && !isNoRow(err) {
		return err
	}
	if !visit(first.Row.State) || from == 0 {
		return nil
	}
	through = cmp.Or(through, applied)
	for more := true; more; {
		page, err := s.Machine.History(ctx, row.Projection, row.Key, from, pageStates, pageBytes, applied)
		if err != nil && !isNoRow(err) {
			return err
		}
		for _, e := range page.Entries {
			if from = e.Position; from > through || !visit(e.State) {
				return nil
			}
		}
		more = page.More
	}
	return nil
}

func isNoRow(err error) bool {
	return errors.Is(err, fsm.ErrNoRow) || errors.Is(err, fsm.ErrDeletedPast)
}

const (
	// rowsEvery is the pause between two looks at the rows that processes wait for.
	rowsEvery = 500 * time.Millisecond
	// tidyEvery is after how many of them the waits are dropped that ended for other reasons.
	tidyEvery = 120
)

// rowSince is a row whose states before a position have not fulfilled the condition.
type rowSince struct {
	row  api.ProcessRow
	from uint64
}

// rowWait is a process that sleeps until a row fulfils a condition.
type rowWait struct {
	rowSince
	version uint64 // of the Waiting; the wait is over if its stream has another one
	by      uint64 // who has appended it
	woken   event.Event
}

// rowWatch finds the processes to wake. Each node does that, because the same event is appended only once.
type rowWatch struct {
	*Service
	log     string
	through uint64              // up to where the log was searched for waits
	checked uint64              // as of where their rows were looked at
	waits   map[string]*rowWait // by the stream of the process
	rounds  int
}

func (s *Service) watch() {
	w, drops := &rowWatch{Service: s}, &dropWatch{Service: s}
	for sleep.For(s.Ending, rowsEvery) == nil {
		s.caches.dropOld()
		if !s.Reads.Loaded() || len(s.Machine.Groups().All()) == 0 {
			continue
		}
		ctx, cancel := context.WithTimeout(s.Ending, time.Minute)
		if err := w.look(ctx); err != nil && s.Ending.Err() == nil {
			s.Logger.Debug("looking at the rows that processes wait for", "error", err)
		}
		if err := drops.look(ctx); err != nil && s.Ending.Err() == nil {
			s.Logger.Debug("looking for dropped events of processes", "error", err)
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
	type verdict struct {
		wakes bool
		err   error
	}
	verdicts := map[rowSince]verdict{}
	var faults error
	for stream, wait := range w.waits {
		v, known := verdicts[wait.rowSince]
		if !known {
			state, err := w.fulfilling(ctx, &wait.row, wait.from, 0)
			if v = (verdict{state != nil, err}); errors.As(err, new(*flow.Refusal)) { // the wait tells a person why
				v = verdict{wakes: true}
			}
			verdicts[wait.rowSince] = v
		}
		if faults = cmp.Or(v.err, faults); v.err == nil && !v.wakes {
			wait.from = max(wait.from, applied)
		}
		if !v.wakes && w.rounds%tidyEvery != 0 {
			continue
		}
		sleeps, err := w.sleeps(stream, wait.version)
		if err == nil && sleeps && v.wakes {
			err = w.wake(ctx, wait)
		}
		if err != nil {
			faults = err
		} else if !sleeps || v.wakes {
			delete(w.waits, stream)
		}
	}
	if faults == nil {
		w.checked = applied
	}
	return faults
}

// find adds the waits that are new.
func (w *rowWatch) find(ctx context.Context) error {
	v := w.Reads.View(0)
	defer v.Close()
	tagged := event.Filter{Query: event.Query{Items: []event.QueryItem{{Tags: []string{flow.RowTag}}}}}
	return v.Each(ctx, fsm.Selection{Filter: tagged, After: w.through}, func(e *event.Event) (bool, error) {
		if g := w.processesOf(w.Machine.Groups().Find(event.Category(e.Stream))); g != nil {
			version, err := v.Version(e.Stream)
			if err != nil {
				return false, err
			}
			if row, woken := flow.RowWait(g, e); row != nil && version == e.Version {
				w.waits[e.Stream] = &rowWait{rowSince{*row, e.Position}, e.Version, e.ByNumber, woken}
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

// wake appends the event that wakes a process. It does that in the name of the worker, or of the operator if that token has ended meanwhile.
func (w *rowWatch) wake(ctx context.Context, wait *rowWait) error {
	a := event.Append{Events: []event.Event{wait.woken}}
	tokens := w.Reads.Access().Callers()
	switch at := slices.IndexFunc(tokens, func(c *access.Caller) bool { return c.Number == wait.by }); {
	case !w.RequiresTokens():
	case at < 0 || !w.Reads.Access().IsValid(wait.by):
		a.ByNumber = event.ByOperator
	case tokens[at].MayReadProjection(wait.row.Projection):
		a.ByNumber = wait.by
	default:
		return nil // the event would tell it something about the row
	}
	return w.appendOnce(ctx, &a)
}

// appendOnce makes an append that other nodes may make, too.
func (s *Service) appendOnce(ctx context.Context, a *event.Append) error {
	o, err := s.Cluster.Propose(ctx, a)
	if err == nil && !o.OK() && o.Code != event.IDReused {
		err = fsm.Refusal(&o)
	}
	return err
}
