package processes

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/projection"
	"cairn/httpapi/request"
	"cairn/internal/access"
	"cairn/internal/flow"
	"cairn/internal/sleep"
)

// fulfilling returns the state of a row if it fulfils its condition. A condition that fails for a state, because a member is missing, isn't fulfilled.
func (s *Service) fulfilling(ctx context.Context, row *api.ProcessRow) ([]byte, error) {
	condition, err := projection.CompileCondition(row.Where)
	if err != nil {
		return nil, &flow.Refusal{Reason: err.Error()}
	}
	r, err := s.Machine.Row(ctx, row.Projection, row.Key, fsm.Moment{}, s.Applied())
	switch {
	case errors.Is(err, fsm.ErrNoProjection):
		return nil, &flow.Refusal{Reason: "there is no such projection"}
	case errors.As(err, new(*fsm.BuildingError)), request.IsNotFound(err), err == nil && r.Row.State == nil:
		return nil, nil
	case err != nil:
		return nil, err
	}
	if holds, _, _ := condition.Holds(row.Key, r.Row.State); !holds {
		return nil, nil
	}
	return bytes.Clone(r.Row.State), nil
}

const (
	// rowsEvery is the pause between two looks at the rows that processes wait for.
	rowsEvery = 500 * time.Millisecond
	// tidyEvery is after how many of them the waits are dropped that ended for other reasons.
	tidyEvery = 120
)

// rowWait is a process that sleeps until a row fulfils a condition.
type rowWait struct {
	row     api.ProcessRow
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

func (s *Service) watchRows() {
	w := &rowWatch{Service: s}
	for sleep.For(s.Ending, rowsEvery) == nil {
		s.caches.dropOld()
		if !s.Reads.Loaded() || len(s.Machine.Groups().All()) == 0 {
			continue
		}
		ctx, cancel := context.WithTimeout(s.Ending, time.Minute)
		if err := w.look(ctx); err != nil && s.Ending.Err() == nil {
			s.Logger.Debug("looking at the rows that processes wait for", "error", err)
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
	fulfilled := map[api.ProcessRow]bool{}
	var faults error
	for stream, wait := range w.waits {
		if _, known := fulfilled[wait.row]; !known {
			state, err := w.fulfilling(ctx, &wait.row)
			_, never := errors.AsType[*flow.Refusal](err) // the wait tells a person why
			if fulfilled[wait.row] = state != nil || never; !never && err != nil {
				faults = err
			}
		}
		if !fulfilled[wait.row] && w.rounds%tidyEvery != 0 {
			continue
		}
		sleeps, err := w.sleeps(stream, wait.version)
		if err == nil && sleeps && fulfilled[wait.row] {
			err = w.wake(ctx, wait)
		}
		if err != nil {
			faults = err
		} else if !sleeps || fulfilled[wait.row] {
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
				w.waits[e.Stream] = &rowWait{*row, e.Version, e.ByNumber, woken}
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
	o, err := w.Cluster.Propose(ctx, &a)
	if err == nil && !o.OK() && o.Code != event.IDReused {
		err = fsm.Refusal(&o)
	}
	return err
}
