package process

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	"cairn/event"
)

// GroupOf returns the Group for a consumer group definition, or nil if that consumer group does not drive workflows.
func GroupOf(name, key string, types []string) *Group {
	key, isTag := strings.CutPrefix(key, "tag:")
	g := &Group{Name: name, Key: key, Types: types}
	if isTag && slices.Contains(types, g.Own(TypeWoken)) {
		return g
	}
	return nil
}

// Owner returns the tag of the workflow that owns stream. ok is false if it is not a workflow stream of this group.
func (g *Group) Owner(stream string) (tag string, ok bool) {
	id, ok := strings.CutPrefix(stream, g.Name+"-")
	return g.Key + ":" + id, ok
}

// Concerning returns a filter for the events in stream that the workflows may depend on.
func (g *Group) Concerning(stream string) event.Filter {
	if _, own := g.Owner(stream); own {
		return event.Filter{Stream: stream}
	}
	return event.Filter{Stream: stream, Query: event.Query{Items: []event.QueryItem{{Types: g.Types}}}}
}

// Beginnings returns a filter for the Begun events, which record workflow starts and restarts.
func (g *Group) Beginnings() event.Filter { return event.Filter{Query: g.ownTypes(TypeBegun)} }

func (g *Group) ownTypes(all ...string) event.Query {
	var item event.QueryItem
	for _, what := range all {
		item.Types = append(item.Types, g.Own(what))
	}
	return event.Query{Items: []event.QueryItem{item}}
}

// Backward visits the events that match f, newest first, until visit returns false. Unless before is 0, it visits only those that
// precede that position. visit must not retain the event.
type Backward func(ctx context.Context, f event.Filter, before uint64, visit func(*event.Event) bool) error

// Needs determines which events and timers unfinished workflows depend on. It requires neither the workflow code nor a
// worker's permissions. It caches each workflow's state, so it must read an immutable view. It is not safe for
// concurrent use.
type Needs struct {
	read Backward
	runs map[string]*run // by stream; nil if the workflow has ended or never started
}

// NewNeeds returns a Needs that reads one view of the log through b.
func NewNeeds(b Backward) *Needs {
	return &Needs{read: b, runs: map[string]*run{}}
}

// backward visits all events that match f, as Backward does.
func (n *Needs) backward(ctx context.Context, f event.Filter, visit func(*event.Event) bool) error {
	return n.read(ctx, f, 0, visit)
}

// run summarizes a workflow since its start or last restart.
type run struct {
	begunData
	begun  uint64 // position of the Begun event
	sleeps *sleeper

	skipped bool // the run may have received history; see notes.Skipped
}

// sleeper describes the Waiting event at the end of a suspended workflow's stream.
type sleeper struct {
	waitingData
	rowWoken string // ID of the Woken event that is appended when the awaited row matches
	cause    string // ID of the event that triggered the function's last run
}

// hears reports whether the event at position is the workflow's start event or one that it can wait for.
func (r *run) hears(position uint64) bool {
	return position >= r.After || slices.Contains(r.Early, position)
}

// firstNeeded returns the position of the first event in the workflow's stream that a replay may read.
func (r *run) firstNeeded() uint64 {
	if r.Rerun != nil {
		return r.Rerun.Begun
	}
	return r.begun
}

// run returns the summary of the workflow identified by tag, or nil if it has ended or never started.
func (n *Needs) run(ctx context.Context, g *Group, tag string) (r *run, err error) {
	stream := g.Stream(tag)
	if r, known := n.runs[stream]; known {
		return r, nil
	}

	err = n.backward(ctx, event.Filter{Stream: stream, Query: g.ownTypes(TypeBegun, TypeEnded)}, func(e *event.Event) bool {
		if e.Type == g.Own(TypeBegun) {
			r = &run{begun: e.Position}
			if json.Unmarshal(e.Data, &r.begunData) != nil { // the data was erased, so assume that any event may matter
				r.begunData = begunData{}
			}
			r.skipped = notesOf(e).Skipped
		}
		return false
	})
	if err != nil {
		return nil, err
	}
	if r == nil {
		n.runs[stream] = nil
		return nil, nil
	}

	// The workflow is suspended if its last event is a Waiting event.
	err = n.backward(ctx, event.Filter{Stream: stream}, func(e *event.Event) bool {
		s := &sleeper{rowWoken: rowWokenID(e), cause: strings.Clone(e.CausationID)}
		if e.Type == g.Own(TypeWaiting) && json.Unmarshal(e.Data, &s.waitingData) == nil {
			r.sleeps = s
		}
		return false
	})
	if err != nil {
		return nil, err
	}
	n.runs[stream] = r
	return r, nil
}

// Lives reports whether the workflow identified by tag has started and not ended.
func (n *Needs) Lives(ctx context.Context, g *Group, tag string) (bool, error) {
	r, err := n.run(ctx, g, tag)
	return r != nil, err
}

// Data returns the tags of the workflows that need e's data, because e is in their stream, started them, or can be
// consumed by their waits.
func (n *Needs) Data(ctx context.Context, g *Group, e *event.Event) ([]string, error) {
	if tag, own := g.Owner(e.Stream); own {
		tags, err := n.choose(ctx, g, []string{tag}, func(r *run) bool { return e.Position >= r.firstNeeded() })
		if len(tags) > 0 || err != nil {
			return tags, err
		}
	}
	heard := g.isAmong(e.Type, g.Types...) && g.HearsIn(e.Stream)
	if !heard {
		return nil, nil
	}
	onlyWakes := e.Type == g.Own(TypeWoken) && g.cancellationOf(e) == nil
	if onlyWakes {
		return nil, nil
	}
	return n.choose(ctx, g, g.Tags(e), func(r *run) bool {
		isReceived := !e.History || r.skipped && e.Position < r.begun
		return isReceived && r.hears(e.Position)
	})
}

// Delivery returns the tags of the workflows that could stall if the Woken event e were never delivered.
func (n *Needs) Delivery(ctx context.Context, g *Group, e *event.Event) ([]string, error) {
	if e.Type != g.Own(TypeWoken) || !g.HearsIn(e.Stream) || e.History {
		return nil, nil
	}
	return n.choose(ctx, g, g.Tags(e), func(r *run) bool {
		return r.hears(e.Position) && (r.sleeps == nil || e.ID == r.sleeps.ID || e.ID == r.sleeps.rowWoken)
	})
}

// Timer returns the tags of the workflows whose current wait times out through the scheduled append a.
func (n *Needs) Timer(ctx context.Context, g *Group, a *event.Append) (tags []string, err error) {
	if len(a.Events) != 1 || a.Events[0].Type != g.Own(TypeWoken) {
		return nil, nil
	}
	for _, tag := range g.Tags(&a.Events[0]) {
		var wait waitingData // the workflow's current wait, which steps inserted by a deploy may follow in the stream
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

// choose returns the tags whose workflows are unfinished and satisfy needs.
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

// Waking reports whether the workflow whose latest Begun event is at position begun must be woken after its consumer
// group lost its delivery state. A suspended workflow is woken only if a relevant event has arrived, or if the group no
// longer matches a type it waits for.
func (n *Needs) Waking(ctx context.Context, g *Group, tag string, begun uint64) (wakes bool, err error) {
	r, err := n.run(ctx, g, tag)
	if err != nil {
		return false, err
	}
	if r == nil || r.begun != begun {
		return false, nil
	}
	suspension := r.sleeps
	if suspension == nil || g.lacks(suspension.For) != "" {
		return true, nil
	}

	err = n.backward(ctx, g.heardBy(tag), func(e *event.Event) bool {
		if e.History || !g.HearsIn(e.Stream) {
			return true
		}
		isNew := e.ID != suspension.cause && r.hears(e.Position)
		wakes = isNew && (e.Type == g.Own(TypeWoken) || g.isAmong(e.Type, suspension.For...))
		return isNew && !wakes
	})
	return wakes, err
}

// heardBy returns a filter for the group's events that carry tag.
func (g *Group) heardBy(tag string) event.Filter {
	return event.Filter{Query: event.Query{Items: []event.QueryItem{{Types: g.Types, Tags: []string{tag}}}}}
}

// lacks returns the first of types that the group does not deliver, or "".
func (g *Group) lacks(types []string) string {
	at := slices.IndexFunc(types, func(typ string) bool { return !g.isAmong(typ, g.Types...) })
	if at >= 0 {
		return types[at]
	}
	return ""
}
