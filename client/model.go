package client

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"cairn/event"
)

// model incrementally reads the events that a call to Decide depends on. The calling goroutine owns it.
type model struct {
	c        *Client
	streams  []event.StreamVersion // streams to read, each with the last version read
	query    event.Query
	position uint64 // all selected events up to this position have been read
	log      string // ID of the log that the versions and position refer to; empty before the first read
}

// read calls fold, in log order, for each selected event appended since the last call. All sources are read as of the
// position of the first response, so every event of the next call has a higher position than the events of this one.
// Events from multiple sources are buffered in memory and sorted.
func (m *model) read(ctx context.Context, fold func(*event.Event) error) error {
	r := &modelRead{model: m, fold: fold, buffers: len(m.streams) > 1 || len(m.streams) == 1 && !m.query.IsZero()}
	for i := range m.streams {
		if err := r.stream(ctx, &m.streams[i]); err != nil {
			return err
		}
	}
	if !m.query.IsZero() {
		page, err := m.c.Query(ctx, m.query, ReadOptions{After: m.position, AtPosition: r.at, Limit: pageSize, Log: m.log})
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
	var list []event.Condition
	for _, s := range m.streams {
		c := event.Condition{Kind: event.StreamAtVersion, Stream: s.Stream, Version: s.Version}
		if s.Version == 0 {
			c = event.Condition{Kind: event.StreamMissing, Stream: s.Stream}
		}
		list = append(list, c)
	}
	if !m.query.IsZero() {
		list = append(list, event.Condition{Kind: event.NoMatch, Query: m.query, After: m.position})
	}
	return list
}

// modelRead holds the state of one call to model.read.
type modelRead struct {
	model    *model
	fold     func(*event.Event) error
	at       uint64 // the position as of which everything is read; 0 until the first response
	buffers  bool   // events come from several sources, and must be sorted
	buffered []event.Event
}

// stream reads the new events of a stream and updates s.Version.
func (r *modelRead) stream(ctx context.Context, s *event.StreamVersion) error {
	// s.Version was read at MinPosition in Log. Sending both detects a restore: the version is still valid in a new log
	// only if that log shares this position.
	page, err := r.model.c.ReadStream(ctx, s.Stream, ReadOptions{
		From: s.Version + 1, MinPosition: r.model.position, AtPosition: r.at, Limit: pageSize, Log: r.model.log,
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
	r.model.log, r.at = log, position
	return nil
}

// pages folds or buffers the events of p and of all subsequent pages. err is the error from reading p.
func (r *modelRead) pages(ctx context.Context, p Page, err error) error {
	for {
		if err != nil {
			return err
		}
		if err := r.asOf(ctx, p.node, p.Log, p.Position); err != nil {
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
