package drill

import (
	"cmp"
	"slices"
	"strconv"

	"cairn/jepsen-lite/history"
)

// others is the stream of placeholders for other applications' events. The checkers treat it as a system stream.
const others = "$other-programs"

// renumber rewrites a history as if the drill were the only writer, because the checkers expect gapless positions. Each position becomes
// the number of drill events at or before it.
//
//	real positions   100  101  102  103  104  105
//	events            a    .    .    b    c    .
//	new positions     1    1    1    2    3    3
//
// A response may report an event at a position where the log has no drill event. To keep that anomaly visible, the position gets its own
// number and a placeholder in the stream others. last is the real end position of the logs.
func renumber(h *history.History, last uint64) {
	h.Deliveries = slices.DeleteFunc(h.Deliveries, func(d history.Delivery) bool { return d.Event.Position > last })
	events := eventsOf(h)
	var occupied []uint64
	for _, e := range events {
		occupied = append(occupied, e.Position)
	}
	for i := range h.Ops {
		if a := h.Ops[i].Append; a != nil && h.Ops[i].Outcome == history.OK {
			for n := range a.Events {
				occupied = append(occupied, a.First+uint64(n))
			}
			occupied = append(occupied, a.Last)
		}
	}
	slices.Sort(occupied)
	occupied = slices.Compact(occupied)
	rank := func(positions ...*uint64) {
		for _, p := range positions {
			n, found := slices.BinarySearch(occupied, *p)
			*p = uint64(n)
			if found {
				*p++
			}
		}
	}

	for _, e := range events {
		rank(&e.Position)
	}
	for i := range h.Ops {
		if a := h.Ops[i].Append; a != nil {
			rank(&a.First, &a.Last)
		}
		if r := h.Ops[i].Read; r != nil {
			rank(&r.Position, &r.MinPosition)
			if r.Stream == "" { // otherwise After is a version
				rank(&r.After)
			}
		}
	}
	for i := range h.Followers {
		f := &h.Followers[i]
		f.Through = min(f.Through, last)
		rank(&f.After, &f.Through)
	}
	for i := range h.Nodes {
		h.Nodes[i].Events = fill(h.Nodes[i].Events, uint64(len(occupied)))
	}
}

// eventsOf returns all events that were read.
func eventsOf(h *history.History) (all []*history.Event) {
	add := func(events []history.Event) {
		for i := range events {
			all = append(all, &events[i])
		}
	}
	for i := range h.Nodes {
		add(h.Nodes[i].Events)
	}
	for i := range h.Ops {
		if r := h.Ops[i].Read; r != nil {
			add(r.Events)
		}
	}
	for i := range h.Deliveries {
		all = append(all, &h.Deliveries[i].Event)
	}
	return all
}

// fill fills the gaps in events with placeholders, up to position last.
func fill(events []history.Event, last uint64) (log []history.Event) {
	version := uint64(0)
	fillTo := func(position uint64) {
		for uint64(len(log)) < position {
			version++
			e := history.Event{Position: uint64(len(log)) + 1, Version: version, Stream: others, ID: strconv.FormatUint(version, 10)}
			if len(log) > 0 {
				e.Time = log[len(log)-1].Time
			}
			log = append(log, e)
		}
	}
	for _, e := range events {
		fillTo(e.Position - 1)
		log = append(log, e)
	}
	fillTo(last)
	return log
}

// allowRetries adds an attempt of unknown outcome before each append that was acknowledged as a duplicate. An ordinary client and a
// proxy send an append again by themselves, and the history has only the last response.
func allowRetries(h *history.History) {
	for _, op := range h.Ops {
		if a := op.Append; a != nil && a.Duplicate {
			h.Ops = append(h.Ops, op.EarlierAttempt())
		}
	}
	slices.SortStableFunc(h.Ops, func(a, b history.Op) int { return cmp.Compare(a.Start, b.Start) })
}
