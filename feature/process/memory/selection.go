package memory

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/process"
)

// Selection is what a deciding step reads.
type Selection struct {
	Events     []event.Event     // in log order; empty for a row
	Row        []byte            // state of the row
	Conditions []event.Condition // fail once a selected event is appended
}

// Select returns copies of the events that belong to one of streams or match query.
func (c *Cluster) Select(streams []string, query event.Query) (s Selection, err error) {
	for _, stream := range streams {
		s.Conditions = append(s.Conditions, event.Condition{Kind: event.UnchangedSince, Stream: stream, After: uint64(len(c.Log))})
	}
	if !query.IsZero() {
		s.Conditions = append(s.Conditions, event.Condition{Kind: event.UnchangedSince, Query: query, After: uint64(len(c.Log))})
	}
	if len(s.Conditions) == 0 {
		return s, errors.New("decide: nothing to read; name streams or a query")
	}
	for _, e := range c.Log {
		if slices.ContainsFunc(s.Conditions, func(on event.Condition) bool { return selects(&on, &e) }) {
			e.Data = bytes.Clone(e.Data)
			e.Meta = bytes.Clone(e.Meta)
			e.Tags = slices.Clone(e.Tags)
			s.Events = append(s.Events, e)
		}
	}
	return s, query.Check()
}

// SelectRow returns the state that SetRow has given to the row of a stream.
func (c *Cluster) SelectRow(projection, stream string) (s Selection, err error) {
	s.Conditions = []event.Condition{{Kind: event.UnchangedSince, Stream: stream, After: uint64(len(c.Log))}}
	s.Row, err = c.Row(context.Background(), &api.ProcessRow{Projection: projection, Key: stream}, 0, 0)
	if err == nil && s.Row == nil {
		err = fmt.Errorf("a workflow test runs no projections: set the row %s of %s before a step decides on it", stream, projection)
	}
	return s, err
}

func selects(on *event.Condition, e *event.Event) bool {
	if on.HasQuery() {
		return on.Query.Matches(e)
	}
	return e.Stream == on.Stream
}

// checkConditions returns a *process.Refusal for the first condition that fails.
func (c *Cluster) checkConditions(conditions []event.Condition) error {
	for i := range conditions {
		if !c.holds(&conditions[i]) {
			return &process.Refusal{Reason: fmt.Sprintf("%s: condition %d does not hold", api.CodeConditionFailed, i), Stale: i > 0}
		}
	}
	return nil
}

func (c *Cluster) holds(on *event.Condition) bool {
	version := uint64(len(c.streams[on.Stream]))
	switch on.Kind {
	case event.NoMatch, event.UnchangedSince:
		later := c.Log[min(on.After, uint64(len(c.Log))):]
		return !slices.ContainsFunc(later, func(e event.Event) bool { return selects(on, &e) })
	case event.StreamExists:
		return version > 0
	}
	return version == on.Version
}
