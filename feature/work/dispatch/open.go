package dispatch

import (
	"context"
	"math"
	"slices"

	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/group"
)

// GroupsWith returns the consumer groups in which any event at the given ascending positions is leased, pending or
// parked, as of the last applied entry. Their workers may still act on those events.
func GroupsWith(ctx context.Context, m fsm.Reader, positions []uint64) (names []string, err error) {
	err = EachOpen(ctx, m, positions, func(_ uint64, group string) bool {
		names = append(names, group)
		return false
	})
	if err != nil {
		return nil, err
	}
	slices.Sort(names)
	return names, nil
}

// EachOpen calls visit for each event at the given ascending positions and each consumer group in which it is leased,
// pending or parked, as of the last applied entry. If visit returns false, that group is skipped from then on.
func EachOpen(ctx context.Context, m fsm.Reader, positions []uint64, visit func(position uint64, group string) (goOn bool)) error {
	var groups []openGroup
	first := uint64(math.MaxUint64) // lowest position that any group has not acknowledged
	for _, g := range m.Groups().All() {
		state, err := StateOf(ctx, m, g, 0)
		if err != nil {
			return err
		}
		if state.First > 0 {
			groups = append(groups, openGroup{g, withAllNames(m, g), state.Cursor})
			first = min(first, state.First)
		}
	}

	v := m.View(0)
	defer v.Close()
	from, _ := slices.BinarySearch(positions, first)
	for _, position := range positions[from:] {
		if len(groups) == 0 || position > v.Position() {
			break
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		e, err := v.Stored(position)
		if err != nil {
			return err
		}
		groups = slices.DeleteFunc(groups, func(g openGroup) bool {
			var open bool
			if err == nil {
				open, err = g.has(v, &e)
			}
			return open && !visit(position, g.Name)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// openGroup is a consumer group with its resolved definition and cursor.
type openGroup struct {
	*group.Group
	def    *group.Definition
	cursor uint64
}

// has reports whether e is leased, pending or parked in the group.
func (g *openGroup) has(v *fsm.View, e *event.Event) (bool, error) {
	if e.Position <= g.After || !g.def.Delivers(e) {
		return false, nil
	}
	if e.Position > g.cursor {
		return !v.Deleted(e.Position), nil
	}
	return group.IsOpen(v.State(), g.Group, g.def.IDOf(e), e.Position)
}
