package removal

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"cairn/event"
	"cairn/feature/process"
	"cairn/fsm"
	"cairn/fsm/group"
)

// NeedingProcess is an unfinished workflow that depends on data about to be deleted or erased.
type NeedingProcess struct {
	Name, Tag string // definition name and instance tag, such as fulfil and order:71
	Events    bool   // depends on affected events: its history, its start event or events it may wait for
	Timer     bool   // depends on an affected timer to end its wait
}

// NeedingDeleted returns the workflows that depend on events selected by the targets, ordered by name and tag.
func NeedingDeleted(ctx context.Context, m fsm.Reader, targets ...DeleteTarget) ([]NeedingProcess, error) {
	needs := newNeeds(m)
	defer needs.view.Close()
	needs.deleting = true
	for _, g := range needs.groups {
		for _, t := range targets {
			err := needs.view.Each(ctx, fsm.Selection{Filter: g.Concerning(t.Stream)}, func(e *event.Event) (bool, error) {
				if t.Before > 0 && e.Version >= t.Before {
					return false, nil
				}
				return true, needs.add(ctx, g, e)
			})
			if err != nil {
				return nil, err
			}
		}
	}
	return needs.sorted(), nil
}

// NeedingErased returns the workflows that need the data of the events at positions, ordered by name and tag.
func NeedingErased(ctx context.Context, m fsm.Reader, positions []uint64) ([]NeedingProcess, error) {
	needs := newNeeds(m)
	defer needs.view.Close()
	if len(needs.groups) == 0 {
		return nil, nil
	}
	for _, position := range positions {
		if needs.view.Deleted(position) {
			continue
		}
		e, err := needs.view.Event(position)
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return nil, err
		}
		for _, g := range needs.groups {
			if err := needs.add(ctx, g, &e); err != nil {
				return nil, err
			}
		}
	}
	return needs.sorted(), nil
}

// EndsWait reports whether the scheduled append a would wake a workflow that is still waiting.
func EndsWait(ctx context.Context, m fsm.Reader, a *event.Append) (bool, error) {
	if slices.ContainsFunc(a.Events, func(e event.Event) bool { return e.Erased }) { // a deletion has left only its outline
		return false, nil
	}
	needs := newNeeds(m)
	defer needs.view.Close()
	for _, g := range needs.groups {
		if err := needs.addTimer(ctx, g, a); err != nil {
			return false, err
		}
	}
	return len(needs.found) > 0, nil
}

// NeedsOfProcesses returns a process.Needs that reads from a view. It can be used until the view is closed.
func NeedsOfProcesses(v *fsm.View) *process.Needs {
	return process.NewNeeds(func(ctx context.Context, f event.Filter, visit func(*event.Event) bool) error {
		return v.Each(ctx, fsm.Selection{Filter: f, Backward: true}, func(e *event.Event) (bool, error) { return visit(e), nil })
	})
}

// processNeeds collects the workflows that depend on a set of events.
type processNeeds struct {
	*neededEvents
	deleting bool                       // whole events are deleted, instead of only their payloads
	found    map[string]*NeedingProcess // by workflow stream
}

// newNeeds returns an empty processNeeds. The caller must close its view.
func newNeeds(m fsm.Reader) *processNeeds {
	return &processNeeds{neededEvents: newNeededEvents(m.View(0), m), found: map[string]*NeedingProcess{}}
}

func (n *processNeeds) sorted() (all []NeedingProcess) {
	for _, stream := range slices.Sorted(maps.Keys(n.found)) {
		all = append(all, *n.found[stream])
	}
	return all
}

// note returns a workflow's entry, creating it if necessary.
func (n *processNeeds) note(g *process.Group, tag string) *NeedingProcess {
	stream := g.Stream(tag)
	if n.found[stream] == nil {
		n.found[stream] = &NeedingProcess{Name: g.Name, Tag: tag}
	}
	return n.found[stream]
}

// add records the workflows of g that depend on e.
func (n *processNeeds) add(ctx context.Context, g *process.Group, e *event.Event) error {
	if e.Stream == event.StreamTimers && e.Type == event.TypeTimerAppend && !e.Erased {
		due, _, err := group.TimerState(n.view.State(), e.Position-1)
		if err != nil || due == 0 {
			return err
		}
		a, err := fsm.ScheduledAppend(e)
		if err != nil {
			return err
		}
		return n.addTimer(ctx, g, a)
	}

	tags, err := n.needs.Data(ctx, g, e)
	if err == nil && len(tags) == 0 && n.deleting { // erased events are still delivered, but deleted events are not
		tags, err = n.needs.Delivery(ctx, g, e)
	}
	for _, tag := range tags {
		n.note(g, tag).Events = true
	}
	return err
}

// addTimer records the workflows of g that are waiting for the scheduled append a.
func (n *processNeeds) addTimer(ctx context.Context, g *process.Group, a *event.Append) error {
	tags, err := n.needs.Timer(ctx, g, a)
	for _, tag := range tags {
		n.note(g, tag).Timer = true
	}
	return err
}

// A durable workflow keeps all its state in events, and package process determines which ones it still needs. Expiry
// does not delete those events until the workflow has ended.

// neededEvents finds the workflows that depend on a stream.
type neededEvents struct {
	view   *fsm.View
	groups []*process.Group
	needs  *process.Needs
}

func newNeededEvents(v *fsm.View, m fsm.Reader) *neededEvents {
	return &neededEvents{view: v, groups: workflowGroups(m), needs: NeedsOfProcesses(v)}
}

// WorkflowOf returns the workflow that consumer group g drives, or nil if g is nil or an ordinary group.
func WorkflowOf(m fsm.Reader, g *group.Group) *process.Group {
	if g == nil {
		return nil
	}
	w := process.GroupOf(g.Name, g.Key, g.Match.Types)
	if w != nil {
		w.Within = g.Match.Within
		w.StartType = g.StartType
		w.FollowRenames(m.Catalog().Types())
	}
	return w
}

// workflowGroups returns the consumer groups that drive workflows.
func workflowGroups(m fsm.Reader) (groups []*process.Group) {
	for _, g := range m.Groups().All() {
		workflow := WorkflowOf(m, g)
		if workflow != nil {
			groups = append(groups, workflow)
		}
	}
	return groups
}

// groupNeeding returns the name of a consumer group with a workflow that depends on events in stream, or "".
func (n *neededEvents) groupNeeding(ctx context.Context, stream string) (string, error) {
	for _, g := range n.groups {
		var tags []string
		events := fsm.Selection{Filter: g.Concerning(stream), Backward: true}
		err := n.view.Each(ctx, events, func(e *event.Event) (goOn bool, err error) {
			tags, err = n.needs.Data(ctx, g, e)
			return len(tags) == 0, err
		})
		if err != nil || len(tags) > 0 {
			return g.Name, err
		}
	}
	return "", nil
}
