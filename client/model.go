package client

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"cairn/event"
)

// model incrementally reads the events that a call to Decide depends on. The calling goroutine owns it.
type model struct {
	cursor
	c     *Client
	query event.Query
	row   []event.Condition // the append conditions, if the state is a row

	provisional bool   // the state started from a cached state or from a local read
	unchecked   bool   // a node did not report whether events were rewritten, so the state must not be cached
	local       bool   // reads skip the quorum round
	system      string // versions of the rewriting streams in the last local read; empty if no selected stream exists
}

// cursor records how far a model has read.
type cursor struct {
	streams  []event.StreamVersion // streams to read, each with the last version read
	position uint64                // all selected events up to this position have been read
	log      string                // ID of the log that the versions and position refer to; empty before the first read
}

// rewriting lists the system streams that change how earlier events are read, in the order of headerSystemVersions.
var rewriting = [...]string{event.StreamErasures, event.StreamTypes, event.StreamDeletions}

var errRewritten = errors.New("events may have changed since they were read")

// mayReadLocally reports whether an append is likely to be able to validate a local read.
func (m *model) mayReadLocally() bool {
	_, floor := m.c.history.readFloor()
	paused := time.Now().UnixNano() < m.c.localAfter.Load()
	return floor > 0 && !paused && len(m.streams)+len(rewriting) < event.MaxConditions
}

// pauseLocalReads makes decisions read linearizably for a while, because a local read would probably be wasted.
func (c *Client) pauseLocalReads(d time.Duration) { c.localAfter.Store(time.Now().Add(d).UnixNano()) }

// read calls fold, in log order, for each selected event appended since the last call. All sources are read as of the
// position of the first response, so every event of the next call has a higher position than the events of this one.
// Events from multiple sources are buffered in memory and sorted.
func (m *model) read(ctx context.Context, fold func(*event.Event) error) error {
	r := &modelRead{model: m, fold: fold, buffers: len(m.streams) > 1 || len(m.streams) == 1 && !m.query.IsZero()}
	r.least, m.system = m.position, ""
	if m.local {
		m.provisional = true
		log, floor := m.c.history.readFloor()
		if m.log = cmp.Or(m.log, log); m.log != log {
			return errRewritten
		}
		r.least = max(r.least, floor)
	}
	for i := range m.streams {
		if err := r.stream(ctx, &m.streams[i]); err != nil {
			return err
		}
	}
	if !m.query.IsZero() {
		o := ReadOptions{After: m.position, AtPosition: r.at, Limit: pageSize, Log: m.log}
		if m.local {
			o.Local, o.MinPosition = true, r.least
		}
		page, err := m.c.Query(ctx, m.query, o)
		if err := r.pages(ctx, page, err); err != nil {
			return err
		}
	}
	m.position = r.at
	slices.SortFunc(r.buffered, func(a, b event.Event) int { return cmp.Compare(a.Position, b.Position) })
	buffered := slices.CompactFunc(r.buffered, func(a, b event.Event) bool { return a.Position == b.Position })
	return foldAll(buffered, fold)
}

// conditions returns append conditions that fail if a selected event has been appended since the last read.
func (m *model) conditions() []event.Condition {
	if m.row != nil {
		return m.row
	}
	list := make([]event.Condition, 0, len(m.streams)+1+len(rewriting))
	for _, s := range m.streams {
		list = append(list, atVersion(s.Stream, s.Version))
	}
	if !m.query.IsZero() {
		list = append(list, event.Condition{Kind: event.NoMatch, Query: m.query, After: m.position})
	}
	// A lagging node may have missed an erasure, a truncation or an upcast, none of which fails the conditions above.
	for i, text := range strings.SplitN(m.system, ",", len(rewriting)) {
		if version, err := strconv.ParseUint(text, 10, 64); err == nil {
			list = append(list, atVersion(rewriting[i], version))
		}
	}
	return list
}

// atVersion returns the condition that a stream is at a version, where 0 means that it does not exist.
func atVersion(stream string, version uint64) event.Condition {
	if version == 0 {
		return event.Condition{Kind: event.StreamMissing, Stream: stream}
	}
	return event.Condition{Kind: event.StreamAtVersion, Stream: stream, Version: version}
}

// modelRead holds the state of one call to model.read.
type modelRead struct {
	model    *model
	fold     func(*event.Event) error
	least    uint64 // the position that the node must have applied
	at       uint64 // the position as of which everything is read; 0 until the first response
	buffers  bool   // events come from several sources, and must be sorted
	buffered []event.Event
}

// stream reads the new events of a stream and updates s.Version.
func (r *modelRead) stream(ctx context.Context, s *event.StreamVersion) error {
	// s.Version was read at MinPosition in Log. Sending both detects a restore: the version is still valid in a new log
	// only if that log shares this position.
	page, err := r.model.c.ReadStream(ctx, s.Stream, ReadOptions{
		From: s.Version + 1, MinPosition: r.least, AtPosition: r.at, Limit: pageSize, Log: r.model.log, Local: r.model.local,
	})
	if p, ok := errors.AsType[*Problem](err); ok && p.Code == CodeNotFound && p.Position > 0 && s.Version == 0 {
		return r.asOf(ctx, p.Node, p.Log, p.Position) // the stream does not exist
	}
	if err := r.pages(ctx, page, err); err != nil {
		return err
	}
	s.Version = page.Version
	return nil
}

// asOf records the log and position at which a response was read. It returns an error if that log lacks events that
// were read earlier.
func (r *modelRead) asOf(ctx context.Context, node, log string, position uint64) error {
	if err := r.model.c.checkContinues(ctx, node, log, r.model.log, r.model.position); err != nil {
		return err
	}
	if r.model.provisional && log != r.model.log {
		return errRewritten
	}
	r.model.log, r.at = log, position
	return nil
}

// check returns errRewritten if the events of p must not be folded into the current state. It clears m.local if an
// append cannot validate p, in which case a linearizable read must follow.
func (m *model) check(p *Page) error {
	rewritten, err := strconv.ParseUint(p.rewritten, 10, 64)
	if err != nil {
		m.unchecked = true
		m.c.pauseLocalReads(time.Minute)
	}
	if m.provisional && m.unchecked || m.position > 0 && rewritten > m.position {
		if rewritten > 0 && !m.query.IsZero() { // while streams expire, each confirmation would read everything again
			m.c.pauseLocalReads(time.Second)
		}
		return errRewritten
	}
	if m.local {
		if m.system = cmp.Or(m.system, p.system); p.system == "" || p.system != m.system {
			m.local = false
		}
	}
	return nil
}

// pages folds or buffers the events of p and of all subsequent pages. err is the error from reading p.
func (r *modelRead) pages(ctx context.Context, p Page, err error) error {
	for {
		if err != nil {
			return err
		}
		if err := cmp.Or(r.asOf(ctx, p.node, p.Log, p.Position), r.model.check(&p)); err != nil {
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
