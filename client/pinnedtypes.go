package client

import (
	"cmp"
	"encoding/json/v2"
	"errors"
	"fmt"
	"slices"
	"strings"

	"cairn/client/api"
	"cairn/event"
)

// pinnedTypes holds the event types that a client with Config.PinnedTypesOnly accepts, in sorted order. An empty list
// accepts every type.
type pinnedTypes []string

// check returns an error for the first of types that is not pinned.
func (p pinnedTypes) check(types ...string) error {
	if len(p) == 0 {
		return nil
	}
	for _, typ := range types {
		if _, isPinned := slices.BinarySearch(p, typ); !isPinned {
			return invalidRequest("event type %q is not pinned by this client; the nearest pinned type is %q: correct the name, "+
				"or add it to the client's schemas, with version 0 if it has no schema", typ, p.nearest(typ))
		}
	}
	return nil
}

func (p pinnedTypes) checkQuery(q *event.Query) error {
	for _, item := range q.Items {
		if err := p.check(item.Types...); err != nil {
			return err
		}
	}
	return nil
}

// checkAppend checks the events and the conditions of an append, and those of the timers that it sets.
func (p pinnedTypes) checkAppend(a *event.Append, timers ...NewTimer) error {
	if len(p) == 0 {
		return nil
	}
	var err error
	for i := range a.Events {
		err = cmp.Or(err, p.check(a.Events[i].Type))
	}
	for i := range a.Conditions {
		err = cmp.Or(err, p.checkQuery(&a.Conditions[i].Query))
	}
	for _, t := range timers {
		err = cmp.Or(err, p.checkAppend(&event.Append{Events: t.Events, Conditions: t.AllConditions()}))
	}
	return err
}

// checkReport checks the types that a workflow waits for, and the events that a step appends besides its result. The
// result's type is the name of the step, which needs no pin.
func (p pinnedTypes) checkReport(r *api.ProcessReport) error {
	if len(p) == 0 {
		return nil
	}
	if r.Waits != nil {
		if problem, ok := errors.AsType[*Problem](p.check(r.Waits.For...)); ok {
			return Park(problem.Detail) // a retry would reach the same wait
		}
	}
	if r.Did == nil {
		return nil
	}
	for _, encoded := range r.Did.Also {
		var e struct {
			Type string `json:"type"`
		}
		if err := json.Unmarshal(encoded, &e); err != nil {
			return fmt.Errorf("decode an event of step %s: %w", r.Did.Type, err)
		}
		if err := p.check(e.Type); err != nil {
			return err
		}
	}
	return nil
}

// nearest returns the first pinned type with the smallest edit distance from typ, ignoring case.
func (p pinnedTypes) nearest(typ string) string {
	distance := func(pinned string) int {
		return editDistance([]rune(strings.ToLower(typ)), []rune(strings.ToLower(pinned)))
	}
	return slices.MinFunc(p, func(a, b string) int { return cmp.Compare(distance(a), distance(b)) })
}

// editDistance returns the Levenshtein distance between a and b.
func editDistance(a, b []rune) int {
	// After i rounds, previous[j] is the distance between a[:i] and b[:j].
	previous := make([]int, len(b)+1)
	for j := range previous {
		previous[j] = j
	}
	for i := range a {
		row := []int{i + 1}
		for j := range b {
			replaced := previous[j]
			if a[i] != b[j] {
				replaced++
			}
			row = append(row, min(replaced, previous[j+1]+1, row[j]+1))
		}
		previous = row
	}
	return previous[len(b)]
}
