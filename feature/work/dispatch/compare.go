package dispatch

import (
	"context"
	"reflect"
	"slices"

	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/group"
)

// role is what the workers of a group do with an event. A greater role includes the lesser ones.
type role int

const (
	ignores role = iota
	receives
	startsWorkflow
)

// Selection determines the events that a group's workers act on, under one definition and one set of schemas.
type Selection struct {
	group      *group.Group
	def        *group.Definition // has all names of its types
	startTypes []string          // all names of the type that starts a workflow
}

// SelectionOf returns the selection of g under the schemas of m.
func SelectionOf(m fsm.Reader, g *group.Group) Selection {
	s := Selection{group: g, def: withAllNames(m, g)}
	if g.StartType != "" {
		s.startTypes = m.Catalog().Types().StoredNames([]string{g.StartType})
	}
	return s
}

// Resembles reports whether two groups match the same events, or drive workflows with the same start type.
func (s Selection) Resembles(other Selection) bool {
	if len(s.startTypes) > 0 || len(other.startTypes) > 0 {
		return slices.Contains(s.startTypes, other.group.StartType)
	}
	return reflect.DeepEqual(s.def.Match, other.def.Match)
}

func (s Selection) roleOf(e *event.Event) role {
	if e.Position <= s.group.After || !s.def.Delivers(e) {
		return ignores
	}
	return s.roleOfType(e.Type)
}

func (s Selection) roleOfType(typ string) role {
	switch {
	case slices.Contains(s.startTypes, typ):
		return startsWorkflow
	case len(s.def.Match.Types) == 0 || slices.Contains(s.def.Match.Types, typ):
		return receives
	}
	return ignores
}

// Compare counts the existing events that the workers of a group will newly act on, and the unacknowledged ones that they will no
// longer act on, if its selection changes from before to after. Like all counts of this file, they stop at MaxCounted.
func Compare(ctx context.Context, m fsm.Reader, before, after Selection) (added, abandoned int, err error) {
	if len(before.startTypes) == 0 || len(after.startTypes) == 0 { // an unrecorded start type may be the same
		before.startTypes, after.startTypes = nil, nil
	}
	if abandoned, err = Abandoned(ctx, m, before, after); err != nil {
		return 0, 0, err
	}
	added, err = countExcess(ctx, m, before.group, after, before, 0)
	return added, abandoned, err
}

// Abandoned is the second count of Compare. after may belong to another group, which has its own start.
func Abandoned(ctx context.Context, m fsm.Reader, before, after Selection) (int, error) {
	searched := m.Idle(before.group).Searched(before.def) // see StateOf
	return countExcess(ctx, m, before.group, before, after, searched)
}

// Backlog counts the existing events that a new group delivers.
func Backlog(ctx context.Context, m fsm.Reader, created Selection) (int, error) {
	return countUnsettled(ctx, m, created.group, created.def, 0, created.def.Delivers)
}

// countExcess counts the events that g has not passed yet, and that have a greater role in more than in less.
func countExcess(ctx context.Context, m fsm.Reader, g *group.Group, more, less Selection, searched uint64) (int, error) {
	candidates := *more.def
	if differOnlyInTypes(more, less) { // the index then skips the backlog that both deliver
		isCommon := func(typ string) bool { return more.roleOfType(typ) <= less.roleOfType(typ) }
		candidates.Match.Types = slices.DeleteFunc(slices.Clone(candidates.Match.Types), isCommon)
		addsAllTypes := len(more.def.Match.Types) == 0 && len(less.def.Match.Types) > 0
		if len(candidates.Match.Types) == 0 && !addsAllTypes {
			return 0, nil
		}
	}
	return countUnsettled(ctx, m, g, &candidates, searched, func(e *event.Event) bool { return more.roleOf(e) > less.roleOf(e) })
}

func differOnlyInTypes(a, b Selection) bool {
	rest := a.def.Match
	rest.Types = b.def.Match.Types
	return a.group.After == b.group.After && a.def.History == b.def.History && reflect.DeepEqual(rest, b.def.Match)
}

// countUnsettled counts the events that pass the filter of candidates and the test, among those that g has not acknowledged or
// skipped yet. No event between the cursor and position searched may count.
func countUnsettled(ctx context.Context, m fsm.Reader, g *group.Group, candidates *group.Definition, searched uint64, counts func(*event.Event) bool) (count int, err error) {
	v := m.View(0)
	defer v.Close()
	cursor, err := group.Cursor(v.State(), g)
	if err != nil || cursor > v.Position() { // a simulated group may start beyond the log
		return 0, err
	}
	add := func(s fsm.Selection, key string) error {
		if count == MaxCounted {
			return nil
		}
		return v.Each(ctx, s, func(e *event.Event) (bool, error) {
			hasKey := key == "" || g.IDOf(e).Key == key
			if hasKey && counts(e) {
				count++
			}
			return count < MaxCounted, nil
		})
	}
	addOne := func(position uint64) error {
		return add(fsm.Selection{Filter: candidates.Filter(), After: position - 1, Before: position + 1}, "")
	}

	err = group.EachRow(v.State(), g, func(id group.ID, row *group.Row) (bool, error) {
		if id.Alone != 0 {
			return true, addOne(id.Alone)
		}
		settled := row.Done
		if len(row.Open) > 0 {
			settled = row.Open[0] - 1
		}
		return true, add(fsm.Selection{Filter: candidates.FilterOf(id.Key), After: settled, Before: cursor + 1}, id.Key)
	})
	if err != nil {
		return 0, err
	}
	err = group.EachParked(v.State(), g, 0, func(p group.Parked) (bool, error) {
		if p.Blocks { // it was counted with its row
			return true, nil
		}
		return count < MaxCounted, addOne(p.Position) // a retry would deliver it, or drop it if it no longer matches
	})
	if err != nil {
		return 0, err
	}
	err = add(fsm.Selection{Filter: candidates.Filter(), After: max(cursor, searched)}, "")
	return count, err
}
