package dispatch

import (
	"context"
	"slices"
	"strings"
	"time"

	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/group"
)

const (
	// firstAhead is the initial lookahead for due retries and lease expiries. It doubles while the group is idle, up to
	// lastAhead. It starts small because recent activity leaves obsolete records that a longer scan would have to skip.
	firstAhead = 250 * time.Millisecond
	lastAhead  = 1000 * time.Hour
	// SkipEvents is the most events that SkipIdle scans. Beyond that, searching each group separately is cheaper.
	SkipEvents = 1_000
)

// HasWork reports whether a consumer group may have deliverable events as of an applied position. now is the current
// log time. If it has none, next is when to check again unless an append happens first.
func HasWork(ctx context.Context, m *fsm.Machine, g *group.Group, position uint64, now int64) (mayHaveWork bool, next int64, err error) {
	idle := m.Idle(g)
	switch {
	case idle.At != position:
		idle.Ahead = firstAhead
	case now < idle.Next:
		return false, idle.Next, nil
	default:
		idle.Ahead = min(2*idle.Ahead, lastAhead)
	}

	until := now + int64(idle.Ahead)
	found, err := Find(ctx, m, g, []Request{{Max: 1, Run: 1}}, now, until)
	if err != nil {
		return false, now + int64(time.Second), err
	}

	next = until - until%int64(firstAhead) // align deadlines, so that many groups are checked in one wake-up
	if found.Next > 0 {
		next = found.Next
	}
	if found.More {
		next = now
	}

	if found.Command != nil || found.More { // do not cache: more work may remain even if another node gets this lease
		position = 0
	}
	m.NoteIdle(func(i *fsm.Idle) {
		i.At = position
		i.Next = next
		i.Ahead = idle.Ahead
	}, g)
	return found.Command != nil, next, nil
}

// SkipIdle advances the cached idle position of the groups unaffected by the events in (after, through], so that
// HasWork need not search them. A group is affected if it matches one of the events or its delivery state changed.
func SkipIdle(ctx context.Context, m *fsm.Machine, groups []*group.Group, after, through uint64) error {
	if through-min(after, through) > SkipEvents {
		return nil
	}

	defs := make(map[*group.Group]*group.Definition, len(groups))
	for _, g := range groups {
		defs[g] = withAllNames(m, g)
	}

	v := m.View(through)
	defer v.Close()
	idle := slices.Clone(groups)
	err := v.Each(ctx, fsm.Selection{After: after}, func(e *event.Event) (bool, error) {
		if event.IsSystem(e.Stream) && !event.IsWork(e.Stream) { // a group definition or schema, for example, may affect any group
			idle = nil
			return false, nil
		}
		name, isGroupStream := strings.CutPrefix(e.Stream, event.StreamGroupPrefix)
		idle = slices.DeleteFunc(idle, func(g *group.Group) bool {
			return isGroupStream && g.Name == name || settles(e, g.Name) || defs[g].Delivers(e)
		})
		return true, nil
	})
	if err != nil {
		return err
	}

	for _, g := range idle {
		m.NoteIdle(func(i *fsm.Idle) {
			if i.At > 0 && i.At >= after {
				i.At = max(i.At, through)
			}
			if i.Searched(defs[g]) >= after {
				i.NoteSearched(defs[g], through)
			}
		}, g)
	}
	return nil
}

// Searched returns the position up to which this node knows that no event after the cursor of g matches it, and the number of type
// names for which that holds.
func Searched(m fsm.Reader, g *group.Group) (through uint64, typeNames int) {
	def := withAllNames(m, g)
	return m.Idle(g).Searched(def), len(def.Match.Types)
}

// AdoptSearched records the leader's result of Searched, unless only one of the two nodes has applied the rename of a type.
func AdoptSearched(m fsm.Reader, g *group.Group, through uint64, typeNames int) {
	if def := withAllNames(m, g); len(def.Match.Types) == typeNames {
		m.NoteIdle(func(i *fsm.Idle) { i.NoteSearched(def, through) }, g)
	}
}

func settles(e *event.Event, name string) bool {
	return slices.ContainsFunc(e.Settles, func(s event.Settlement) bool { return s.Group == name })
}
