package removal

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"cairn/event"
	"cairn/feature/process"
	"cairn/fsm"
	"cairn/fsm/group"
)

// StartedProcess is a workflow that a selected event has started, or will start once a worker receives it.
type StartedProcess struct {
	Group *process.Group
	Tag   string
	Ended bool

	start   uint64 // position of its earliest origin
	version uint64 // version of its stream, or 0 if that is empty
}

// wakes returns the filter for the workflow's Woken events, which are in the stream that all instances share.
func (s StartedProcess) wakes() event.Filter {
	wakes := withTag(s.Tag)
	wakes.Stream = s.Group.Name
	wakes.Query.Items[0].Types = []string{s.Group.Own(process.TypeWoken)}
	return wakes
}

// Unfinished returns the workflows in Started that have not ended.
func (p *ErasePlan) Unfinished() []StartedProcess {
	return slices.DeleteFunc(slices.Clone(p.Started), func(s StartedProcess) bool { return s.Ended })
}

// Continuing returns the affected workflows that keep running after the erasure: those in needing, which depend on the erased data, and
// those that an erased event might start. It omits the workflows that the erasure itself ends.
func (p *ErasePlan) Continuing(needing []NeedingProcess) []NeedingProcess {
	needing = slices.Clone(needing)
	listed := len(needing)
	for _, stream := range slices.Sorted(maps.Keys(p.uncertain)) {
		n := p.uncertain[stream]
		if !slices.Contains(needing[:listed], n) {
			needing = append(needing, n)
		}
	}
	if !p.target.Processes {
		return needing
	}

	ends := map[[2]string]bool{}
	for _, s := range p.Started {
		ends[[2]string{s.Group.Name, s.Tag}] = true
	}
	return slices.DeleteFunc(needing, func(n NeedingProcess) bool { return ends[[2]string{n.Name, n.Tag}] })
}

// EndProcess ends a workflow, drops its parked events, and returns once this node has applied the change. It reports
// whether this erasure ended the workflow, in this attempt or an earlier one.
type EndProcess func(ctx context.Context, name, tag string) (ended bool, err error)

// EndProcesses ends the workflows in p.Started if p's target sets Processes. It then replaces p with a new plan, which
// includes their last steps. Those steps may have started other workflows, so it repeats until it finds no new one.
func (planner *Planner) EndProcesses(ctx context.Context, p *ErasePlan, end EndProcess) (ended []StartedProcess, err error) {
	if !p.target.Processes {
		return nil, nil
	}
	visited := map[string]bool{}
	for {
		visitedBefore := len(visited)
		for _, workflow := range p.Started { // includes ended ones, because an interrupted attempt may have left parked events
			stream := workflow.Group.Stream(workflow.Tag)
			if visited[stream] {
				continue
			}
			visited[stream] = true
			workflow.Ended, err = end(ctx, workflow.Group.Name, workflow.Tag)
			if err != nil {
				return nil, err
			}
			if workflow.Ended {
				ended = append(ended, workflow)
			}
		}
		if len(visited) == visitedBefore {
			return ended, nil
		}
		*p, err = planner.PlanErasure(ctx, p.asked)
		if err != nil {
			return nil, err
		}
	}
}

// noteProcesses records the workflows that the selected event e may have started.
func (p *planning) noteProcesses(e *event.Event) {
	for _, g := range p.workflows {
		var tags []string
		if slices.Contains(g.Types, e.Type) {
			tags = g.Tags(e)
		} else if tag, own := g.Owner(e.Stream); own {
			tags = []string{tag}
		}
		for _, tag := range tags {
			p.concerned[g.Stream(tag)] = StartedProcess{Group: g, Tag: strings.Clone(tag)}
		}
	}
}

// addProcesses lists in p.Started the workflows that the selected events started. If the target sets Processes, it also selects their
// streams, operator commands and timers, regardless of the target's position bounds, because a workflow keeps writing until it is ended.
func (p *planning) addProcesses(ctx context.Context, planner *Planner) error {
	v := planner.m.View(p.Through) // hides deleted events, because their tag may since have started another person's workflow
	defer v.Close()
	withDeleted := planner.m.View(p.Through).WithDeleted()
	defer withDeleted.Close()
	needs := NeedsOfProcesses(v)
	p.uncertain = map[string]NeedingProcess{}
	started := map[string]bool{}

	for mayFindMore := true; mayFindMore; { // a step's event may start another workflow
		mayFindMore = false
		concerned := p.concerned
		p.concerned = map[string]StartedProcess{}
		for _, stream := range slices.Sorted(maps.Keys(concerned)) {
			if started[stream] {
				continue
			}
			workflow := concerned[stream]
			origins, ended, err := p.originsOf(ctx, v, needs, planner, workflow.Group, workflow.Tag)
			if err == nil && p.target.Tenant && !p.tenantStreams[stream] {
				origins, err = p.tenantOrigins(ctx, v, withDeleted, workflow, origins)
			}
			if err != nil {
				return err
			}
			isTenants := p.tenantStreams[stream] && len(origins) > 0
			if !isTenants && !slices.ContainsFunc(origins, p.isSelected) {
				continue
			}
			workflow.Ended = ended
			workflow.start = slices.Min(origins)
			if workflow.version, err = v.Version(stream); err != nil {
				return err
			}
			started[stream] = true
			p.Started = append(p.Started, workflow)
			if p.target.Processes {
				mayFindMore = true
				before := len(p.Positions)
				if err := p.addAll(ctx, v, fsm.Selection{Filter: event.Filter{Stream: stream}}); err != nil {
					return err
				}
				if len(p.Positions) > before {
					p.Whole = addName(p.Whole, stream)
				}
				if err := p.addCommands(ctx, v, workflow); err != nil {
					return err
				}
			}
		}
	}

	if !p.target.Processes {
		return nil
	}
	return p.addWakeTimers(ctx, v, planner, p.Started)
}

// addCommands adds the operator commands that a workflow has received since its start. They are in the stream that all
// instances share, and include the reason for a cancellation. Earlier ones belong to a previous holder of the tag.
func (p *planning) addCommands(ctx context.Context, v *fsm.View, workflow StartedProcess) error {
	return v.Each(ctx, fsm.Selection{Filter: workflow.wakes(), After: workflow.start}, func(e *event.Event) (bool, error) {
		isTimeout := string(e.Data) == "null" && len(e.Meta) == 0 && !e.Erased
		if !isTimeout {
			p.add(e)
		}
		return true, nil
	})
}

// originsOf returns the positions of the events that have started a workflow or will start it, and whether it has ended. If a
// selected event only might start it, originsOf adds the workflow to p.uncertain instead. needs must read from v.
func (p *planning) originsOf(ctx context.Context, v *fsm.View, needs *process.Needs, planner *Planner, g *process.Group, tag string) (origins []uint64, ended bool, err error) {
	positions, err := needs.Origins(ctx, g, tag)
	if err != nil {
		return nil, false, err
	}
	if len(positions) > 0 {
		lives, err := needs.Lives(ctx, g, tag)
		return positions, !lives, err
	}

	consumers := planner.m.Groups().Find(g.Name)
	if consumers == nil {
		return nil, false, nil
	}
	streamIsTaken := false // the stream has events, but they are not those of a workflow
	err = v.Each(ctx, fsm.Selection{Filter: event.Filter{Stream: g.Stream(tag)}}, func(*event.Event) (bool, error) {
		streamIsTaken = true
		return false, nil
	})
	if err != nil || streamIsTaken {
		return nil, false, err
	}

	var pendingErr error
	starts, knowsStartType, err := needs.PendingStarts(ctx, g, tag, func(e *event.Event) bool {
		pending, err := isPending(v, consumers, e)
		pendingErr = cmp.Or(pendingErr, err)
		return pending
	})
	err = cmp.Or(err, pendingErr)
	if err != nil {
		return nil, false, err
	}
	if len(starts) > 0 && knowsStartType {
		return starts, false, nil
	}
	if len(starts) > 0 {
		if slices.ContainsFunc(starts, p.isSelected) { // another person's event may be the real start event, so this workflow must not be ended
			p.uncertain[g.Stream(tag)] = NeedingProcess{Name: g.Name, Tag: tag, Events: true}
		}
		return nil, false, nil
	}

	// The group's state may be newer than v, so a worker may just have started the workflow and acknowledged its event.
	latest := planner.m.View(0)
	defer latest.Close()
	positions, err = NeedsOfProcesses(latest).Origins(ctx, g, tag)
	return positions, false, err
}

// isPending reports whether the consumer group g has yet to acknowledge e.
func isPending(v *fsm.View, g *group.Group, e *event.Event) (bool, error) {
	cursor, err := group.Cursor(v.State(), g) // read first: events up to the cursor are then sure to be in the per-key records
	if err != nil {
		return false, err
	}
	row, err := group.RowOf(v.State(), g, g.IDOf(e))
	if err != nil {
		return false, err
	}
	if row == nil && e.Position > cursor {
		return true, nil
	}
	return group.IsOpen(v.State(), g, g.IDOf(e), e.Position)
}

// addWakeTimers selects the timeout timers of workflows for erasure, which keeps them from firing. Ending a workflow is
// not enough: that cancels its timer only if the wait's event is still readable and the request is not interrupted.
func (p *planning) addWakeTimers(ctx context.Context, v *fsm.View, planner *Planner, workflows []StartedProcess) error {
	if len(workflows) == 0 {
		return nil
	}
	var target EraseTarget
	wakes := map[[2]string]bool{} // by event type and tag
	for _, s := range workflows {
		target.Tags = append(target.Tags, s.Tag)
		wakes[[2]string{s.Group.Own(process.TypeWoken), s.Tag}] = true
	}
	return planner.eachTimer(ctx, v, &target, func(timer *event.Event, a *event.Append) {
		e := &a.Events[0]
		if len(a.Events) == 1 && slices.ContainsFunc(e.Tags, func(tag string) bool { return wakes[[2]string{e.Type, tag}] }) {
			p.add(timer)
		}
	})
}
