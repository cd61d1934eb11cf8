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

// DependentWorkflow is an unfinished workflow instance that depends on data about to be deleted or erased. Package process
// and the API call a workflow a "process", and a *process.Group is a workflow's definition.
type DependentWorkflow struct {
	Name, Tag   string // definition name and instance tag, such as fulfil and order:71
	NeedsEvents bool   // depends on affected events: its history, its start event or events it may wait for
	NeedsTimer  bool   // depends on an affected timer to end its wait
}

// DependentsOfDeletion returns the workflows that depend on events selected by the targets, ordered by name and tag.
func DependentsOfDeletion(ctx context.Context, m fsm.Reader, targets ...DeleteTarget) ([]DependentWorkflow, error) {
	collector := newDependentCollector(m)
	defer collector.view.Close()
	collector.isDeletion = true
	for _, definition := range collector.definitions {
		for _, target := range targets {
			err := collector.view.Each(ctx, fsm.Selection{Filter: definition.Concerning(target.Stream)}, func(e *event.Event) (bool, error) {
				if target.BeforeVersion > 0 && e.Version >= target.BeforeVersion {
					return false, nil
				}
				return true, collector.addEvent(ctx, definition, e)
			})
			if err != nil {
				return nil, err
			}
		}
	}
	return collector.sorted(), nil
}

// DependentsOfErasure returns the workflows that need the data of the events at positions, ordered by name and tag.
func DependentsOfErasure(ctx context.Context, m fsm.Reader, positions []uint64) ([]DependentWorkflow, error) {
	collector := newDependentCollector(m)
	defer collector.view.Close()
	if len(collector.definitions) == 0 {
		return nil, nil
	}
	for _, position := range positions {
		if collector.view.Deleted(position) {
			continue
		}
		e, err := collector.view.Event(position)
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return nil, err
		}
		for _, definition := range collector.definitions {
			if err := collector.addEvent(ctx, definition, &e); err != nil {
				return nil, err
			}
		}
	}
	return collector.sorted(), nil
}

// EndsWait reports whether a scheduled append would wake a workflow that is still waiting.
func EndsWait(ctx context.Context, m fsm.Reader, scheduled *event.Append) (bool, error) {
	if slices.ContainsFunc(scheduled.Events, func(e event.Event) bool { return e.Erased }) {
		// A deletion has removed the timer's payloads.
		return false, nil
	}
	collector := newDependentCollector(m)
	defer collector.view.Close()
	for _, definition := range collector.definitions {
		if err := collector.addTimer(ctx, definition, scheduled); err != nil {
			return false, err
		}
	}
	return len(collector.byStream) > 0, nil
}

// WorkflowNeeds returns a process.Needs, which determines the events and timers that each workflow instance still needs. It
// reads from v, and can be used until v is closed.
func WorkflowNeeds(v *fsm.View) *process.Needs {
	return process.NewNeeds(func(ctx context.Context, f event.Filter, before uint64, visit func(*event.Event) bool) error {
		return v.Each(ctx, fsm.Selection{Filter: f, Before: before, Backward: true}, func(e *event.Event) (bool, error) { return visit(e), nil })
	})
}

// dependentCollector collects the workflows that depend on a set of events.
type dependentCollector struct {
	*workflowLookup
	isDeletion bool                          // whole events are deleted, instead of only their payloads
	byStream   map[string]*DependentWorkflow // by workflow stream
}

// newDependentCollector returns an empty dependentCollector. The caller must close its view.
func newDependentCollector(m fsm.Reader) *dependentCollector {
	return &dependentCollector{workflowLookup: newWorkflowLookup(m.View(0), m), byStream: map[string]*DependentWorkflow{}}
}

func (c *dependentCollector) sorted() (all []DependentWorkflow) {
	for _, stream := range slices.Sorted(maps.Keys(c.byStream)) {
		all = append(all, *c.byStream[stream])
	}
	return all
}

// entryFor returns a workflow's entry, creating it if necessary.
func (c *dependentCollector) entryFor(definition *process.Group, tag string) *DependentWorkflow {
	stream := definition.Stream(tag)
	if c.byStream[stream] == nil {
		c.byStream[stream] = &DependentWorkflow{Name: definition.Name, Tag: tag}
	}
	return c.byStream[stream]
}

// addEvent records the instances of a workflow definition that depend on e.
func (c *dependentCollector) addEvent(ctx context.Context, definition *process.Group, e *event.Event) error {
	// A timer-append event holds the append of the timer that was set at the preceding position. Only a pending timer,
	// which has a due time, can still wake a workflow.
	if e.Stream == event.StreamTimers && e.Type == event.TypeTimerAppend && !e.Erased {
		dueTime, _, err := group.TimerState(c.view.State(), e.Position-1)
		if err != nil || dueTime == 0 {
			return err
		}
		scheduled, err := fsm.ScheduledAppend(e)
		if err != nil {
			return err
		}
		return c.addTimer(ctx, definition, scheduled)
	}

	// Find the instances that need the event's data. For a deletion, also find those that only need it to be delivered,
	// because erased events are still delivered, but deleted events are not.
	tags, err := c.needs.Data(ctx, definition, e)
	if err == nil && len(tags) == 0 && c.isDeletion {
		tags, err = c.needs.Delivery(ctx, definition, e)
	}
	for _, tag := range tags {
		c.entryFor(definition, tag).NeedsEvents = true
	}
	return err
}

// addTimer records the instances of a workflow definition that are waiting for a scheduled append.
func (c *dependentCollector) addTimer(ctx context.Context, definition *process.Group, scheduled *event.Append) error {
	tags, err := c.needs.Timer(ctx, definition, scheduled)
	for _, tag := range tags {
		c.entryFor(definition, tag).NeedsTimer = true
	}
	return err
}

// A durable workflow keeps all its state in events, and package process determines which ones it still needs. Expiry
// does not delete those events until the workflow has ended.

// workflowLookup finds the workflows that depend on a stream.
type workflowLookup struct {
	view        *fsm.View
	definitions []*process.Group
	needs       *process.Needs
}

func newWorkflowLookup(v *fsm.View, m fsm.Reader) *workflowLookup {
	return &workflowLookup{view: v, definitions: workflowDefinitions(m), needs: WorkflowNeeds(v)}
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

// workflowDefinitions returns the consumer groups that drive workflows.
func workflowDefinitions(m fsm.Reader) (groups []*process.Group) {
	for _, g := range m.Groups().All() {
		workflow := WorkflowOf(m, g)
		if workflow != nil {
			groups = append(groups, workflow)
		}
	}
	return groups
}

// groupNeeding returns the name of a consumer group with a workflow that depends on events in stream, or "".
func (n *workflowLookup) groupNeeding(ctx context.Context, stream string) (string, error) {
	for _, g := range n.definitions {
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
