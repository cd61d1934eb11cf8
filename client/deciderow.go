package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"cairn/event"
)

// RowKey identifies a row of a projection that is keyed by stream.
type RowKey struct{ Projection, Key string }

// RowStoppedError reports that the row of a [Decider] is out of date, because an event could not be applied to it.
// Nothing was written.
type RowStoppedError struct {
	RowKey
	RowFailure
}

func (e *RowStoppedError) Error() string {
	return fmt.Sprintf("row %q of projection %q stopped at position %d: %s; correct the projection's definition", e.Key, e.Projection, e.Position, e.Reason)
}

// rowSource is the part of a projection's definition that a decision depends on.
type rowSource struct {
	generation, since uint64

	Key   string
	Init  json.RawMessage
	Match struct {
		Category        string
		Prefix          string `json:"stream_prefix"`
		Streams, Within []string
	}
}

// covers reports whether the projection folds a stream into a row of the same name.
func (s *rowSource) covers(stream string) bool {
	m := &s.Match
	within := len(m.Within) == 0 || slices.ContainsFunc(m.Within, func(pattern string) bool {
		prefix, isPrefix := strings.CutSuffix(pattern, "*")
		return stream == pattern || isPrefix && strings.HasPrefix(stream, prefix)
	})
	named := event.Query{Category: m.Category, Streams: m.Streams}.Matches(&event.Event{Stream: stream})
	return strings.TrimSpace(s.Key) == "event.stream" && within && named && strings.HasPrefix(stream, m.Prefix)
}

// rowSource returns the cached definition of a projection if it has the given generation, and otherwise fetches the live one.
func (c *Client) rowSource(ctx context.Context, name, log string, generation uint64) (*rowSource, error) {
	key := [2]string{name, log}
	if s, ok := c.rowSources.Load(key); ok && s.(*rowSource).generation == generation {
		return s.(*rowSource), nil
	}

	p, err := c.Projection(ctx, name)
	if err != nil {
		return nil, err
	}
	s := &rowSource{generation: p.Generation, since: p.Since}
	if err := json.Unmarshal(p.Definition, s); err != nil {
		return nil, fmt.Errorf("definition of projection %q: %w", name, err)
	}
	c.rowSources.Store(key, s)
	return s, nil
}

// readRow replaces the state with that of the row.
func (d *deciding[S]) readRow(ctx context.Context) error {
	name, key := d.Row.Projection, d.Row.Key
	var row rowForm
	request := d.c.read(rowPath(name, key), &ReadOptions{}, nil)
	request.header = map[string]string{headerSchemas: d.c.pins} // the node rejects a row in another unit
	resp, err := d.c.fetchInto(ctx, request, &row)
	if p, ok := errors.AsType[*Problem](err); ok && p.Code == CodeNotFound && p.Position > 0 {
		// A missing row is a valid state. The problem says as of which position it was missing.
		d.model.log = p.Log
		row.AsOf = p.Position
		row.Basis = p.Basis
		row.Stale = p.Stale
	} else if err != nil {
		return err
	} else {
		d.model.log = resp.header.Get(headerLog)
	}

	if row.Stale {
		return errStale
	}
	exists := row.Generation != 0
	source, err := d.c.rowSource(ctx, name, d.model.log, row.Generation)
	if err != nil {
		return err
	}
	switch {
	case exists && source.generation != row.Generation,
		!exists && (source.since == 0 || source.since > row.AsOf):
		return errStale // the projection was redefined between the two requests
	case !source.covers(key):
		return fmt.Errorf("decide: projection %q must be keyed by event.stream and match stream %q", name, key)
	case row.Failed != nil:
		return &RowStoppedError{d.Row, *row.Failed}
	}

	if !exists {
		row.State = []byte(source.Init)
	}
	d.model.position = row.AsOf
	d.model.basis = row.Basis
	d.model.fallback.rowExists = exists
	d.made.State = *new(S)
	d.changed = true
	if err := json.Unmarshal(row.State, &d.made.State); err != nil {
		return fmt.Errorf("decode row %q of projection %q: %w", key, name, err)
	}
	return nil
}
