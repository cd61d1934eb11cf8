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

// StartedWorkflow is a workflow instance that an event selected for erasure has started, or will start once a worker
// receives it. Each instance records its steps in a stream of its own. Package process and the API call a workflow a
// "process".
type StartedWorkflow struct {
	Definition *process.Group
	Tag        string // identifies the instance, such as order:71
	Ended      bool

	startPosition uint64 // position of the earliest event that started it
	streamVersion uint64 // version of its stream, or 0 if that is empty
	aliasPosition uint64 // position of the Begun event if Tag is one of its process.Aliases, otherwise 0
	isUndefined   bool   // its definition was deleted, so nothing can run or end it
}

// aliases returns the workflow under each tag that it may have had before its definition got another key. The results
// serve only to find wake-ups.
func (s StartedWorkflow) aliases(ctx context.Context, v *fsm.View) (all []StartedWorkflow, err error) {
	beginnings := s.Definition.Beginnings()
	beginnings.Stream = s.Definition.Stream(s.Tag)
	err = v.Each(ctx, fsm.Selection{Filter: beginnings}, func(begun *event.Event) (bool, error) {
		for _, tag := range process.Aliases(begun, s.Tag) {
			all = append(all, StartedWorkflow{Definition: s.Definition, Tag: tag, startPosition: s.startPosition, aliasPosition: begun.Position})
		}
		return false, nil
	})
	return all, err
}

// isWokenBy reports whether a wake-up with the workflow's tag, stored or scheduled at position, is for this workflow. An
// alias may be an ordinary tag that many workflows share, so the wake-up must identify it as its recipient.
func (s StartedWorkflow) isWokenBy(e *event.Event, position uint64) bool {
	if s.aliasPosition > 0 {
		// The bound is the start event, because the timer of a first wait is stored just before the Begun event.
		return position > s.startPosition && process.WokenInstance(e) == s.Tag
	}
	return !process.WakesOther(e, s.Tag)
}

// wakeupFilter returns the filter for the workflow's wake-up events: its timeouts and operator commands. They are in one
// stream that all instances share, and that is named after the definition.
func (s StartedWorkflow) wakeupFilter() event.Filter {
	wakes := withTag(s.Tag)
	wakes.Stream = s.Definition.Name
	wakes.Query.Items[0].Types = []string{s.Definition.Own(process.TypeWoken)}
	return wakes
}

// EndWorkflowFunc ends a workflow, drops its parked (dead-lettered) events, and returns once this node has applied the
// change. It reports whether this erasure ended the workflow, in this attempt or an earlier one.
type EndWorkflowFunc func(ctx context.Context, name, tag string) (ended bool, err error)

// EndWorkflows ends plan.StartedWorkflows if the target sets IncludeWorkflows. It then replaces plan with a new one, which
// includes their last steps. Those steps may have started other workflows, so it repeats until it finds no new one.
func (planner *Planner) EndWorkflows(
	ctx context.Context, plan *ErasePlan, endWorkflow EndWorkflowFunc,
) (ended []StartedWorkflow, err error) {
	if !plan.expandedTarget.IncludeWorkflows {
		return nil, nil
	}
	visited := map[string]bool{}
	for {
		visitedBefore := len(visited)
		for _, workflow := range plan.StartedWorkflows { // includes ended ones, because an interrupted attempt may have left parked events
			stream := workflow.Definition.Stream(workflow.Tag)
			if visited[stream] || workflow.isUndefined {
				continue
			}
			visited[stream] = true
			workflow.Ended, err = endWorkflow(ctx, workflow.Definition.Name, workflow.Tag)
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
		*plan, err = planner.PlanErasure(ctx, plan.requestedTarget)
		if err != nil {
			return nil, err
		}
	}
}

// noteCandidateWorkflows records the workflows that the selected event e may have started.
func (builder *erasePlanBuilder) noteCandidateWorkflows(e *event.Event) {
	builder.noteFormerCandidates(e)
	for _, g := range builder.workflowDefinitions {
		var tags []string
		if slices.Contains(g.Types, e.Type) { // the definition receives events of this type
			tags = g.Tags(e)
		} else if tag, own := g.Owner(e.Stream); own { // e is a step in the stream of an instance
			tags = []string{tag}
		}
		for _, tag := range tags {
			builder.candidateWorkflows[g.Stream(tag)] = StartedWorkflow{Definition: g, Tag: strings.Clone(tag)}
		}
	}
}

// addStartedWorkflows lists in StartedWorkflows the candidates that a selected event has really started. If the target sets
// IncludeWorkflows, it also selects their streams, operator commands and timers. It ignores the target's position bounds
// for those, because a workflow keeps writing until it is ended.
func (builder *erasePlanBuilder) addStartedWorkflows(ctx context.Context, planner *Planner) error {
	v := planner.machine.View(builder.AsOfPosition) // hides deleted events, because their tag may since have started another person's workflow
	defer v.Close()
	withDeleted := planner.machine.View(builder.AsOfPosition).WithDeleted()
	defer withDeleted.Close()
	needs, needsWithDeleted := WorkflowNeeds(v), WorkflowNeeds(withDeleted)
	builder.possiblyStarted = map[string]DependentWorkflow{}
	started := map[string]bool{}
	var aliases []StartedWorkflow

	// Selecting a workflow's steps can add new candidates, because a step's event may start another workflow.
	for mayFindMore := true; mayFindMore; {
		mayFindMore = false
		if err := builder.confirmFormerCandidates(ctx, v, withDeleted); err != nil {
			return err
		}
		candidates := builder.candidateWorkflows
		builder.candidateWorkflows = map[string]StartedWorkflow{}
		for _, stream := range slices.Sorted(maps.Keys(candidates)) {
			if started[stream] {
				continue
			}
			workflow := candidates[stream]
			origins, ended, err := builder.findOrigins(ctx, v, needs, needsWithDeleted, planner, workflow.Definition, workflow.Tag)
			if err == nil && builder.expandedTarget.IsTenant && !builder.tenantStreams[stream] {
				origins, err = builder.tenantOrigins(ctx, v, withDeleted, workflow, origins)
			}
			if err != nil {
				return err
			}
			if workflow.startPosition > 0 { // it has started under a former definition
				origins = append(origins, workflow.startPosition)
			}
			// The workflow is affected if it belongs to the erased tenant and has started in time, or if one of its origins
			// (start events) is selected.
			before := builder.expandedTarget.BeforePosition
			startedInTime := len(origins) > 0 && (before == 0 || slices.Min(origins) < before)
			belongsToTenant := builder.tenantStreams[stream] && startedInTime
			if !belongsToTenant && !slices.ContainsFunc(origins, builder.isSelected) {
				continue
			}
			workflow.Ended = ended || workflow.isUndefined
			workflow.startPosition = slices.Min(origins)
			if workflow.streamVersion, err = v.Version(stream); err != nil {
				return err
			}
			started[stream] = true
			builder.StartedWorkflows = append(builder.StartedWorkflows, workflow)
			if builder.expandedTarget.IncludeWorkflows {
				mayFindMore = true
				countBefore := len(builder.Positions)
				if err := builder.addSelection(ctx, v, fsm.Selection{Filter: event.Filter{Stream: stream}}); err != nil {
					return err
				}
				if len(builder.Positions) > countBefore {
					builder.ExtendedStreams = addName(builder.ExtendedStreams, stream)
				}
				found, err := workflow.aliases(ctx, v)
				if err != nil {
					return err
				}
				aliases = append(aliases, found...)
				for _, recipient := range append(found, workflow) {
					if err := builder.addOperatorCommands(ctx, v, recipient); err != nil {
						return err
					}
				}
			}
		}
	}

	if !builder.expandedTarget.IncludeWorkflows {
		return nil
	}
	return builder.addWakeTimers(ctx, v, planner, slices.Concat(builder.StartedWorkflows, aliases), 0 /* before */)
}

// addOperatorCommands adds the operator commands that a workflow has received since its start. They are in the stream that all
// instances share, and include the reason for a cancellation. Earlier ones belong to a previous holder of the tag.
func (builder *erasePlanBuilder) addOperatorCommands(ctx context.Context, v *fsm.View, workflow StartedWorkflow) error {
	after := max(workflow.startPosition, workflow.aliasPosition)
	return v.Each(ctx, fsm.Selection{Filter: workflow.wakeupFilter(), After: after}, func(e *event.Event) (bool, error) {
		isTimeout := string(e.Data) == "null" && len(e.Meta) == 0 && !e.Erased
		if !isTimeout && workflow.isWokenBy(e, e.Position) {
			builder.addEvent(e)
		}
		return true, nil
	})
}

// findOrigins returns the origins of a workflow, and whether it has ended. Its origins are the positions of the events that
// have started it or will start it. If a selected event only might start it, findOrigins adds the workflow to
// possiblyStarted instead. needs must read from v, and withDeleted from a view that also shows deleted events.
func (builder *erasePlanBuilder) findOrigins(
	ctx context.Context, v *fsm.View, needs, withDeleted *process.Needs, planner *Planner, definition *process.Group, tag string,
) (origins []uint64, ended bool, err error) {
	// Case 1: the workflow has started, and its stream records from which events.
	positions, err := needs.Origins(ctx, definition, tag, withDeleted)
	if err != nil {
		return nil, false, err
	}
	if len(positions) > 0 {
		lives, err := needs.Lives(ctx, definition, tag)
		return positions, !lives, err
	}

	// Case 2: it can never start, because no consumer group runs its definition, or its stream holds other events.
	consumers := planner.machine.Groups().Find(definition.Name)
	if consumers == nil {
		return nil, false, nil
	}
	streamIsTaken := false // the stream has events, but they are not those of a workflow
	err = v.Each(ctx, fsm.Selection{Filter: event.Filter{Stream: definition.Stream(tag)}}, func(*event.Event) (bool, error) {
		streamIsTaken = true
		return false, nil
	})
	if err != nil || streamIsTaken {
		return nil, false, err
	}

	// Case 3: it will start when a worker receives a pending event. That event is certain only if the definition declares
	// its start type.
	var pendingErr error
	starts, knowsStartType, err := needs.PendingStarts(ctx, definition, tag, func(e *event.Event) bool {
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
		if slices.ContainsFunc(starts, builder.isSelected) {
			// Another person's event may be the real start event, so this workflow must not be ended.
			builder.possiblyStarted[definition.Stream(tag)] = DependentWorkflow{Name: definition.Name, Tag: tag, NeedsEvents: true}
		}
		return nil, false, nil
	}

	// Case 4: a worker has just started it and acknowledged the event, which the consumer group's state shows before v
	// does.
	latest := planner.machine.View(0)
	defer latest.Close()
	positions, err = WorkflowNeeds(latest).Origins(ctx, definition, tag, withDeleted)
	return positions, false, err
}

// isPending reports whether the consumer group g has yet to acknowledge e.
func isPending(v *fsm.View, g *group.Group, e *event.Event) (bool, error) {
	// The cursor is the position up to which the group has scanned the log, and a row tracks the open events of one key.
	// Read the cursor first, because the events up to it are then sure to be in the rows.
	cursor, err := group.Cursor(v.State(), g)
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
// Unless before is 0, it selects only the timers that were set before that position.
func (builder *erasePlanBuilder) addWakeTimers(
	ctx context.Context, v *fsm.View, planner *Planner, workflows []StartedWorkflow, before uint64,
) error {
	if len(workflows) == 0 {
		return nil
	}
	target := EraseTarget{BeforePosition: before}
	recipients := map[[2]string]StartedWorkflow{} // by event type and tag
	for _, workflow := range workflows {
		target.Tags = append(target.Tags, workflow.Tag)
		recipients[[2]string{workflow.Definition.Own(process.TypeWoken), workflow.Tag}] = workflow
	}
	return planner.eachTimer(ctx, v, &target, func(timer *event.Event, scheduled *event.Append) {
		e := &scheduled.Events[0]
		isWakeup := slices.ContainsFunc(e.Tags, func(tag string) bool {
			workflow, found := recipients[[2]string{e.Type, tag}]
			return found && workflow.isWokenBy(e, timer.Position)
		})
		if len(scheduled.Events) == 1 && isWakeup {
			builder.addEvent(timer)
		}
	})
}
