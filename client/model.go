package client

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"cairn/event"
)

// model incrementally reads the events that a call to Decide depends on. The calling goroutine owns it.
//
// Reading only the new events is correct as long as the earlier ones have not been erased, deleted or upcast. A response
// therefore carries a basis, a token that the next read sends back so that the node can report such a change as stale.
type model struct {
	cursor
	c     *Client
	query event.Query
	row   RowKey // set if the state is a row, whose stream is then the only one in the cursor

	provisional bool // the state started from a cached state or from a local read
	local       bool // reads skip the quorum round

	fallback fallback // used if basis is empty
}

// cursor records how far a model has read.
type cursor struct {
	streams  []event.StreamVersion // streams to read, each with the last version read
	position uint64                // all selected events up to this position have been read
	log      string                // ID of the log that the versions and position refer to; empty before the first read
	basis    string                // empty before the first read, and if a response had none
}

// errStale means that the state must be discarded and read again from the first event.
var errStale = errors.New("events have changed since they were read")

// read calls fold, in log order, for each selected event appended since the last call. All sources are read as of the
// position of the first response, so every event of the next call has a higher position than the events of this one.
// Events from multiple sources are buffered in memory and sorted.
func (m *model) read(ctx context.Context, fold func(*event.Event) error) error {
	hasSeveralSources := len(m.streams) > 1 || len(m.streams) == 1 && !m.query.IsZero()
	r := &modelRead{model: m, fold: fold, buffers: hasSeveralSources}
	r.options = ReadOptions{Basis: m.basis, Limit: pageSize, Log: m.log, Local: m.local}
	defer func() {
		m.position = r.options.AtPosition
		m.log = r.options.Log
		m.basis = r.basis
	}()
	if m.local {
		m.provisional = true
		ctx = context.WithValue(ctx, awaitsFloorKey{}, true)
		r.options.Log, r.options.MinPosition = m.c.history.readFloor()
	}

	for i := range m.streams {
		if err := r.stream(ctx, &m.streams[i]); err != nil {
			return err
		}
	}
	if !m.query.IsZero() {
		o := r.options
		o.After = m.position
		page, err := m.c.Query(ctx, m.query, o)
		if err := r.pages(ctx, page, err); err != nil {
			return err
		}
	}

	// An event that is in one of the streams and also matches the query was read twice.
	slices.SortFunc(r.buffered, func(a, b event.Event) int { return cmp.Compare(a.Position, b.Position) })
	buffered := slices.CompactFunc(r.buffered, func(a, b event.Event) bool { return a.Position == b.Position })
	return foldAll(buffered, fold)
}

// conditions returns append conditions that fail if the state has changed since the last read.
func (m *model) conditions() []event.Condition {
	if m.basis == "" {
		return m.fallbackConditions()
	}
	list := make([]event.Condition, 0, len(m.streams)+1)
	for _, s := range m.streams {
		list = append(list, event.Condition{
			Kind:       event.UnchangedSince,
			Stream:     s.Stream,
			Projection: m.row.Projection,
			After:      m.position,
			Log:        m.log,
		})
	}
	if !m.query.IsZero() {
		list = append(list, event.Condition{Kind: event.UnchangedSince, Query: m.query, After: m.position, Log: m.log})
	}
	return list
}

// appendCall returns an append with those conditions, which is repeated while its outcome is unknown.
func (m *model) appendCall() *appendCall {
	a := &appendCall{Append: event.Append{Conditions: m.conditions()}, final: m.isFinal, resolveFor: m.c.cfg.RetryFor}
	if a.resolveFor < 0 { // a negative RetryFor disables only the retries of each request
		a.resolveFor = defaultRetryFor
	}
	return a
}

// isFinal reports whether p, the rejection of an append with these conditions, proves that no other attempt of that
// append has committed or will commit.
func (m *model) isFinal(p *Problem) bool {
	switch p.Code {
	case CodeIDReused, CodeLeaseLost, CodeAlreadySettled:
		return true
	}
	return p.Code == CodeConditionFailed && (m.basis != "" || m.fallback.system != nil || p.isFinal())
}

// modelRead holds the state of one call to model.read.
type modelRead struct {
	model    *model
	fold     func(*event.Event) error
	options  ReadOptions // common to all sources; the first response sets AtPosition and Log
	basis    string      // empty unless every response had one
	buffers  bool        // events come from several sources, and must be sorted
	buffered []event.Event
}

// stream reads the new events of a stream and updates s.Version.
func (r *modelRead) stream(ctx context.Context, s *event.StreamVersion) error {
	o := r.options
	o.From = s.Version + 1
	page, err := r.model.c.ReadStream(ctx, s.Stream, o)
	page, err = emptyIfMissing(page, err)
	s.Version = page.Version
	return r.pages(ctx, page, err)
}

// emptyIfMissing converts the error for a stream or row that does not exist to an empty page.
func emptyIfMissing(page Page, err error) (Page, error) {
	if p, ok := errors.AsType[*Problem](err); ok && p.Code == CodeNotFound && p.Position > 0 {
		return Page{Position: p.Position, Log: p.Log, Basis: p.Basis, Stale: p.Stale, fallback: p.fallback}, nil
	}
	return page, err
}

// check returns errStale if the events of p must not be folded into the current state.
func (r *modelRead) check(p *Page) error {
	o := &r.options
	if p.Stale || o.AtPosition > 0 && p.Log != o.Log {
		return errStale
	}
	r.model.c.hasBasis.Store(p.Basis != "")
	if p.Basis == "" && (o.Local || o.Basis != "") {
		return errStale
	}
	if o.AtPosition == 0 || p.Basis == "" {
		o.AtPosition = p.Position
		o.Log = p.Log
		r.basis = p.Basis
	}
	return nil
}

// pages folds or buffers the events of p and of all subsequent pages. err is the error from reading p.
func (r *modelRead) pages(ctx context.Context, p Page, err error) error {
	for {
		if err != nil {
			return err
		}
		if err := r.check(&p); err != nil {
			return err
		}
		if r.buffers {
			r.buffered = append(r.buffered, p.Events...)
		} else if err := foldAll(p.Events, r.fold); err != nil {
			return err
		}
		if p.Next == "" {
			return nil
		}
		p, err = r.model.c.NextPage(ctx, p)
	}
}

func foldAll(events []event.Event, fold func(*event.Event) error) error {
	for i := range events {
		if err := fold(&events[i]); err != nil {
			return err
		}
	}
	return nil
}
