package index

import (
	"slices"

	"cairn/event"
	"cairn/internal/positions"
)

// Events describes a set of events as the union of its fields.
type Events struct {
	Lists [][]uint64 // each in ascending order
	Set   *positions.Set
	Types []string // stored event types
}

// Intersects reports whether q matches one of the events, even if Hide excludes it. Each side skips ahead to the other,
// so the work depends on the smaller one.
func (v *View) Intersects(q event.Query, events Events) (bool, error) {
	if v.err != nil {
		return false, v.err
	}
	after := ""
	for {
		found, next, err := v.intersectsSubset(q, after, events)
		if found || err != nil || next == "" {
			return found, err
		}
		after = next
	}
}

// intersectsSubset is Intersects for one result of plan.subset.
func (v *View) intersectsSubset(q event.Query, after string, events Events) (found bool, next string, err error) {
	p := plan{v: v}
	defer p.close()
	sources := make([]source, 0, len(events.Lists)+len(events.Types))
	for _, list := range events.Lists {
		sources = append(sources, ascending(list))
	}
	if events.Set != nil {
		sources = append(sources, hiddenEvents{events.Set})
	}
	for _, typ := range events.Types {
		sources = append(sources, p.term(kindType, typ).source)
	}
	if len(sources) == 0 {
		return false, "", nil
	}
	matches, next := p.subset(q, after)
	_, found = both{matches.source, newEither(sources)}.seek(1)
	return found && p.err == nil, next, p.err
}

// ascending adapts a sorted slice of positions to the source interface.
type ascending []uint64

func (s ascending) seek(k uint64) (uint64, bool) {
	if i, _ := slices.BinarySearch(s, k); i < len(s) {
		return s[i], true
	}
	return 0, false
}
