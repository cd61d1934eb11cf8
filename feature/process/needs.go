package process

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	"cairn/event"
)

// GroupOf returns the processes that a group hands out, or nil if it hands out none. key and types are as in its definition.
func GroupOf(name, key string, types []string) *Group {
	key, isTag := strings.CutPrefix(key, "tag:")
	if g := (&Group{Name: name, Key: key, Types: types}); isTag && slices.Contains(types, g.Own(TypeWoken)) {
		return g
	}
	return nil
}

// Owner returns the tag of the process whose stream this is. ok is false for all other streams.
func (g *Group) Owner(stream string) (tag string, ok bool) {
	id, ok := strings.CutPrefix(stream, g.Name+"-")
	return g.Key + ":" + id, ok
}

// Concerning returns a filter for the events of a stream that the processes may need.
func (g *Group) Concerning(stream string) event.Filter {
	if _, own := g.Owner(stream); own {
		return event.Filter{Stream: stream}
	}
	return event.Filter{Stream: stream, Query: event.Query{Items: []event.QueryItem{{Types: g.Types}}}}
}

// Beginnings returns a filter for the events with which the streams of the processes begin or restart.
func (g *Group) Beginnings() event.Filter { return event.Filter{Query: g.ownTypes(TypeBegun)} }

func (g *Group) ownTypes(all ...string) event.Query {
	var item event.QueryItem
	for _, what := range all {
		item.Types = append(item.Types, g.Own(what))
	}
	return event.Query{Items: []event.QueryItem{item}}
}

// Backward visits the events of a filter, the newest first, until visit returns false. An event is valid only during its visit.
type Backward func(ctx context.Context, f event.Filter, visit func(*event.Event) bool) error

// Needs says what processes need that have not ended. It needs neither their program nor the rights of a worker.
// It reads each process once, so the log must not change. One goroutine uses it.
type Needs struct {
	backward Backward
	runs     map[string]*run // by stream; nil = the process has ended, or never began
}

// NewNeeds returns what reads one view of a log.
func NewNeeds(b Backward) *Needs { return &Needs{backward: b, runs: map[string]*run{}} }

// run is a process since it began, or since its last restart.
type run struct {
	begunData
	begun  uint64 // position of its Begun
	sleeps *sleeper
}

// sleeper is the Waiting with which a stream ends.
type sleeper struct {
	waitingData
	rowWoken string // id of the event that wakes it for its row
	cause    string // id of the event for which the function ran last
}

// hears reports whether the event at a position is the one with which the process began, or one that it can wait for.
func (r *run) hears(position uint64) bool {
	return position >= r.After || slices.Contains(r.Early, position)
}

func (n *Needs) run(ctx context.Context, g *Group, tag string) (r *run, err error) {
	stream := g.Stream(tag)
	if r, known := n.runs[stream]; known {
		return r, nil
	}
	err = n.backward(ctx, event.Filter{Stream: stream, Query: g.ownTypes(TypeBegun, TypeEnded)}, func(e *event.Event) bool {
		if e.Type == g.Own(TypeBegun) {
			r = &run{begun: e.Position}
			if json.Unmarshal(e.Data, &r.begunData) != nil { // it was erased, so any event may concern the process
				r.begunData = begunData{}
			}
		}
		return false
	})
	if err == nil && r != nil {
		err = n.backward(ctx, event.Filter{Stream: stream}, func(e *event.Event) bool {
			if s := (&sleeper{rowWoken: rowWokenID(e), cause: strings.Clone(e.CausationID)}); e.Type == g.Own(TypeWaiting) && json.Unmarshal(e.Data, &s.waitingData) == nil {
				r.sleeps = s
			}
			return false
		})
	}
	if err != nil {
		return nil, err
	}
	n.runs[stream] = r
	return r, nil
}

// Lives reports whether a tag has a process that has begun and not ended.
func (n *Needs) Lives(ctx context.Context, g *Group, tag string) (bool, error) {
	r, err := n.run(ctx, g, tag)
	return r != nil, err
}

// Data returns the tags of the processes that need the data of an event: it is in their stream, they began with it, or they can hear it.
func (n *Needs) Data(ctx context.Context, g *Group, e *event.Event) ([]string, error) {
	if tag, own := g.Owner(e.Stream); own {
		if tags, err := n.choose(ctx, g, []string{tag}, func(r *run) bool { return e.Position >= r.begun }); len(tags) > 0 || err != nil {
			return tags, err
		}
	}
	if heard := slices.Contains(g.Types, e.Type) && g.HearsIn(e.Stream); !heard {
		return nil, nil
	}
	if onlyWakes := e.Type == g.Own(TypeWoken) && g.cancellationOf(e) == nil; onlyWakes {
		return nil, nil
	}
	return n.choose(ctx, g, g.Tags(e), func(r *run) bool { return r.hears(e.Position) })
}

// Delivery returns the tags of the processes that may not go on unless the group hands out a Woken.
func (n *Needs) Delivery(ctx context.Context, g *Group, e *event.Event) ([]string, error) {
	if e.Type != g.Own(TypeWoken) || !g.HearsIn(e.Stream) {
		return nil, nil
	}
	return n.choose(ctx, g, g.Tags(e), func(r *run) bool {
		return r.hears(e.Position) && (r.sleeps == nil || e.ID == r.sleeps.ID || e.ID == r.sleeps.rowWoken)
	})
}

// Timer returns the tags of the processes whose wait is up when a timer makes an append.
func (n *Needs) Timer(ctx context.Context, g *Group, a *event.Append) (tags []string, err error) {
	if len(a.Events) != 1 || a.Events[0].Type != g.Own(TypeWoken) {
		return nil, nil
	}
	for _, tag := range g.Tags(&a.Events[0]) {
		var wait waitingData // steps that a deploy has added may have come after it
		filter := event.Filter{Stream: g.Stream(tag), Query: g.ownTypes(TypeBegun, TypeWaiting, TypeWaited, TypeEnded)}
		err := n.backward(ctx, filter, func(e *event.Event) bool {
			if e.Type == g.Own(TypeWaiting) && json.Unmarshal(e.Data, &wait) == nil && wait.ID == a.Events[0].ID {
				tags = append(tags, tag)
			}
			return false
		})
		if err != nil {
			return nil, err
		}
	}
	return tags, nil
}

func (n *Needs) choose(ctx context.Context, g *Group, tags []string, needs func(*run) bool) (chosen []string, err error) {
	for _, tag := range tags {
		r, err := n.run(ctx, g, tag)
		if err != nil {
			return nil, err
		}
		if r != nil && needs(r) {
			chosen = append(chosen, tag)
		}
	}
	return chosen, nil
}

// Waking reports whether the process that began or last restarted at a position has to run, if its group has forgotten what it had to hand out.
// One that sleeps needn't, unless something has come since that it may wait for, or the group lacks a type of its wait.
func (n *Needs) Waking(ctx context.Context, g *Group, tag string, begun uint64) (wakes bool, err error) {
	r, err := n.run(ctx, g, tag)
	if r == nil || r.begun != begun {
		return false, err
	}
	s := r.sleeps
	if s == nil || g.lacks(s.For) != "" {
		return true, nil
	}
	err = n.backward(ctx, g.heardBy(tag), func(e *event.Event) bool {
		if !g.HearsIn(e.Stream) {
			return true
		}
		isNew := e.ID != s.cause && r.hears(e.Position)
		wakes = isNew && (e.Type == g.Own(TypeWoken) || slices.Contains(s.For, e.Type))
		return isNew && !wakes
	})
	return wakes, err
}

// heardBy returns a filter for the events of the group with a tag.
func (g *Group) heardBy(tag string) event.Filter {
	return event.Filter{Query: event.Query{Items: []event.QueryItem{{Types: g.Types, Tags: []string{tag}}}}}
}

// lacks returns the first of some types that the group doesn't hand out, or "".
func (g *Group) lacks(types []string) string {
	if at := slices.IndexFunc(types, func(typ string) bool { return !slices.Contains(g.Types, typ) }); at >= 0 {
		return types[at]
	}
	return ""
}
