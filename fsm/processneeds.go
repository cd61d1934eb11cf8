package fsm

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"cairn/event"
	"cairn/fsm/group"
)

// NeedingProcess is a process that has not ended, and needs something that is about to be deleted or erased.
type NeedingProcess struct {
	Name, Tag string // such as fulfil and order:71
	Events    bool   // it needs events: those of its stream, the one with which it began, or ones that it can hear
	Timer     bool   // it needs what ends the time of its wait
}

// NeedingDeleted returns the processes that need what a deletion would delete, ordered by name and tag.
func (m *Machine) NeedingDeleted(ctx context.Context, t DeleteTarget) ([]NeedingProcess, error) {
	n := m.newNeeds()
	defer n.view.Close()
	n.deleting = true
	for _, g := range n.groups {
		filter := event.Filter{Stream: t.Stream}
		if !strings.HasPrefix(t.Stream, g.Name+"-") {
			filter.Query.Items = []event.QueryItem{{Types: g.Match.Types}}
		}
		err := n.view.Each(ctx, Selection{Filter: filter}, func(e *event.Event) (bool, error) {
			if t.Before > 0 && e.Version >= t.Before {
				return false, nil
			}
			return true, n.add(ctx, g, e)
		})
		if err != nil {
			return nil, err
		}
	}
	return n.sorted(), nil
}

// NeedingErased returns the processes that need the data of the events at some positions, ordered by name and tag.
func (m *Machine) NeedingErased(ctx context.Context, positions []uint64) ([]NeedingProcess, error) {
	n := m.newNeeds()
	defer n.view.Close()
	if len(n.groups) == 0 {
		return nil, nil
	}
	for _, position := range positions {
		if n.view.Deleted(position) {
			continue
		}
		e, err := n.view.Event(position)
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return nil, err
		}
		for _, g := range n.groups {
			if err := n.add(ctx, g, &e); err != nil {
				return nil, err
			}
		}
	}
	return n.sorted(), nil
}

// EndsWait reports whether the append of a timer ends the time of a wait at which a process still sleeps.
func (m *Machine) EndsWait(ctx context.Context, a *event.Append) (bool, error) {
	n := m.newNeeds()
	defer n.view.Close()
	for _, g := range n.groups {
		if err := n.addTimer(ctx, g, a); err != nil {
			return false, err
		}
	}
	return len(n.found) > 0, nil
}

// processNeeds collects the processes that need some events.
type processNeeds struct {
	*neededEvents
	deleting bool                       // the events go as a whole, and not only their data
	runs     map[string]*processRun     // by the stream of a process; nil = it has ended, or never began
	sleeps   map[string]string          // results of sleepsAt, by the stream of a process
	found    map[string]*NeedingProcess // by the same
}

// processRun is a process since it began, or since its last restart.
type processRun struct {
	begun uint64 // position of its Begun
	After uint64 // the event at this position and later ones concern it
	Early []uint64
}

// newNeeds opens a view, which the caller closes.
func (m *Machine) newNeeds() *processNeeds {
	return &processNeeds{neededEvents: newNeededEvents(m.View(0), m.Groups()), sleeps: map[string]string{}, runs: map[string]*processRun{}, found: map[string]*NeedingProcess{}}
}

func (n *processNeeds) sorted() (all []NeedingProcess) {
	for _, stream := range slices.Sorted(maps.Keys(n.found)) {
		all = append(all, *n.found[stream])
	}
	return all
}

// note returns the entry of a process, and adds it if it is new. id is what follows the ':' of its tag.
func (n *processNeeds) note(g *group.Group, id string) *NeedingProcess {
	stream := g.Name + "-" + id
	if n.found[stream] == nil {
		n.found[stream] = &NeedingProcess{Name: g.Name, Tag: processKey(g) + id}
	}
	return n.found[stream]
}

// add notes the processes of a group that need an event.
func (n *processNeeds) add(ctx context.Context, g *group.Group, e *event.Event) error {
	if e.Stream == event.StreamTimers && e.Type == event.TypeTimerAppend && !e.Erased {
		due, _, err := group.TimerState(n.view.GroupRecords(), e.Position-1)
		if err != nil || due == 0 {
			return err
		}
		c, err := appendOfTimer(e)
		if err != nil {
			return err
		}
		return n.addTimer(ctx, g, &c.Append)
	}
	if id, own := strings.CutPrefix(e.Stream, g.Name+"-"); own {
		run, err := n.run(ctx, g, id)
		if run != nil && e.Position >= run.begun {
			n.note(g, id).Events = true
		}
		return err
	}
	if e.Type == g.Name+".Woken" && (e.Erased || string(e.Data) == "null") { // otherwise it cancels the process
		if !n.deleting { // its id stays, and nothing else counts
			return nil
		}
		return n.addTimer(ctx, g, &event.Append{Events: []event.Event{*e}})
	}
	if !slices.Contains(g.Match.Types, e.Type) {
		return nil
	}
	for _, id := range processIDs(g, e) {
		run, err := n.run(ctx, g, id)
		if err != nil {
			return err
		}
		if run != nil && (e.Position >= run.After || slices.Contains(run.Early, e.Position)) {
			n.note(g, id).Events = true
		}
	}
	return nil
}

// addTimer notes the process of a group that sleeps until an append comes.
func (n *processNeeds) addTimer(ctx context.Context, g *group.Group, a *event.Append) error {
	if len(a.Events) != 1 || a.Events[0].Type != g.Name+".Woken" {
		return nil
	}
	for _, id := range processIDs(g, &a.Events[0]) {
		wait, err := n.sleepsAt(ctx, g, id)
		if err != nil {
			return err
		}
		if wait != "" && wait == a.Events[0].ID {
			n.note(g, id).Timer = true
		}
	}
	return nil
}

// sleepsAt returns the id of the wait at which a process sleeps, or "". It looks once, because a process may have thousands of events that woke it.
func (n *processNeeds) sleepsAt(ctx context.Context, g *group.Group, id string) (string, error) {
	if wait, known := n.sleeps[g.Name+"-"+id]; known {
		return wait, nil
	}
	last, err := n.newest(ctx, g, id, "Begun", "Waiting", "Waited", "Ended")
	var wait struct{ ID string }
	if last.Type != g.Name+".Waiting" || json.Unmarshal(last.Data, &wait) != nil {
		wait.ID = ""
	}
	n.sleeps[g.Name+"-"+id] = wait.ID
	return wait.ID, err
}

// processIDs returns what follows the ':' in the tags of an event that name a process of a group.
func processIDs(g *group.Group, e *event.Event) (ids []string) {
	for _, tag := range e.Tags {
		if id, is := strings.CutPrefix(tag, processKey(g)); is {
			ids = append(ids, id)
		}
	}
	return ids
}

// run returns where a process began, nil = it has ended, or never began.
func (n *processNeeds) run(ctx context.Context, g *group.Group, id string) (*processRun, error) {
	run, known := n.runs[g.Name+"-"+id]
	if known {
		return run, nil
	}
	last, err := n.newest(ctx, g, id, "Begun", "Ended")
	if last.Type == g.Name+".Begun" {
		run = &processRun{}
		if json.Unmarshal(last.Data, run) != nil { // it was erased, so any event may concern the process
			run = &processRun{}
		}
		run.begun = last.Position
	}
	n.runs[g.Name+"-"+id] = run
	return run, err
}

// newest returns the newest event of a process with one of some types, which follow its name. It is zero if there is none.
func (n *processNeeds) newest(ctx context.Context, g *group.Group, id string, types ...string) (last event.Event, err error) {
	var item event.QueryItem
	for _, typ := range types {
		item.Types = append(item.Types, g.Name+"."+typ)
	}
	filter := event.Filter{Stream: g.Name + "-" + id, Query: event.Query{Items: []event.QueryItem{item}}}
	err = n.view.Each(ctx, Selection{Filter: filter, Backward: true}, func(e *event.Event) (bool, error) {
		last = event.Event{Type: e.Type, Position: e.Position, Data: slices.Clone(e.Data)}
		return false, nil
	})
	return last, err
}
