package removal

import (
	"context"
	"slices"
	"strings"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/process"
	"cairn/fsm"
)

// Erasing a tenant means erasing the streams with its prefix, such as "acme.", and also its workflows. A workflow instance
// has a tag such as order:acme.7, and records its steps in a stream such as fulfil-acme.7, which lies outside the prefix.
// That stream starts with a Begun event, and finishes with an Ended event.
//
// The tenant's own events do not lead to all of its workflows: a workflow's stream may be deleted, its definition may be
// gone, or an event of a shared stream may have started it. The tags do, because every event of a workflow carries its tag.

// addTenantWorkflows selects the streams of the tenant's workflows, their wake-up events and their timeout timers. Other
// events with their tags are not selected, because they may be another tenant's. It ignores the target's position bounds,
// because a workflow keeps writing until it is ended. v must include deleted events.
func (builder *erasePlanBuilder) addTenantWorkflows(ctx context.Context, v *fsm.View, planner *Planner) error {
	workflows, err := builder.tenantWorkflows(ctx, v)
	if err != nil {
		return err
	}

	before := builder.expandedTarget.BeforePosition
	var instances []StartedWorkflow
	builder.tenantStreams = map[string]bool{}
	for _, g := range workflows {
		isDefined := slices.Contains(builder.workflowDefinitions, g)
		err := eachName(ctx, v.Index().Tags, g.Key+":"+builder.expandedTarget.StreamPrefix, func(tag string) error {
			instance := StartedWorkflow{Definition: g, Tag: tag}
			instances = append(instances, instance)
			builder.selectedTags = addName(builder.selectedTags, tag) // so that FindResidue reports the events with this tag that are not erased
			if !slices.Contains(builder.TenantWorkflowNames, g.Name) {
				builder.TenantWorkflowNames = append(builder.TenantWorkflowNames, g.Name)
			}
			if isDefined { // an event that is not erased may be about to start the workflow
				builder.tenantStreams[g.Stream(tag)] = true
				builder.candidateWorkflows[g.Stream(tag)] = instance
			}

			if err := builder.addSelection(ctx, v, fsm.Selection{Filter: event.Filter{Stream: g.Stream(tag)}, Before: before}); err != nil {
				return err
			}
			return v.Each(ctx, fsm.Selection{Filter: instance.wakeupFilter(), Before: before}, func(e *event.Event) (bool, error) {
				if process.WakesOther(e, tag) {
					return true, nil
				}
				return builder.addWithinLimit(e)
			})
		})
		if err != nil {
			return err
		}
	}
	return builder.addWakeTimers(ctx, v, planner, instances, before)
}

// tenantWorkflows returns the defined workflows, and the deleted definitions that have run a workflow of the tenant, even
// if a definition with another key now has their name. Only the names and keys of the deleted ones are set.
func (builder *erasePlanBuilder) tenantWorkflows(ctx context.Context, v *fsm.View) ([]*process.Group, error) {
	all := slices.Clone(builder.workflowDefinitions)
	add := func(name, key string) {
		if !slices.ContainsFunc(all, func(g *process.Group) bool { return g.Name == name && g.Key == key }) {
			all = append(all, &process.Group{Name: strings.Clone(name), Key: strings.Clone(key)})
		}
	}

	// A deleted definition has left events whose types start with its name. Any client can append such a type.
	tenant := builder.expandedTarget.StreamPrefix
	var wakeTypes []string
	err := eachName(ctx, v.Index().Types, "", func(typ string) error {
		if name, wakes := strings.CutSuffix(typ, "."+process.TypeWoken); wakes && event.CheckName(name) == nil {
			wakeTypes = append(wakeTypes, typ)
		}
		name, begins := strings.CutSuffix(typ, "."+process.TypeBegun)
		if !begins || event.CheckName(name) != nil {
			return nil
		}

		// Recover the definition's key, such as "order", from the tag that matches the name of the instance's stream.
		beginnings := (&process.Group{Name: name}).Beginnings()
		beginnings.StreamPrefix = name + "-" + tenant
		return v.Each(ctx, fsm.Selection{Filter: beginnings}, func(e *event.Event) (bool, error) {
			for _, tag := range e.Tags {
				if key, id, _ := strings.Cut(tag, ":"); e.Stream == name+"-"+id {
					add(name, key)
				}
			}
			return true, nil
		})
	})
	if err != nil || len(wakeTypes) == 0 {
		return all, err
	}

	// An import copies neither definitions nor deleted histories, so wake-ups may be all that is left of a workflow.
	err = eachTagKey(ctx, v, func(key string) error {
		return eachName(ctx, v.Index().Tags, key+":"+tenant, func(tag string) error {
			wakes := withTag(tag)
			wakes.Query.Items[0].Types = wakeTypes
			return v.Each(ctx, fsm.Selection{Filter: wakes}, func(e *event.Event) (bool, error) {
				if e.Type == e.Stream+"."+process.TypeWoken && process.WokenInstance(e) == tag {
					add(e.Stream, key)
				}
				return true, nil
			})
		})
	})
	return all, err
}

// eachTagKey calls visit for each text that precedes the first colon of a tag. It skips most of the tags that share a key,
// but has to step over those without a colon.
func eachTagKey(ctx context.Context, v *fsm.View, visit func(key string) error) error {
	const smallPage, largePage = 32, 4_096
	pageSize := smallPage
	for after := ""; ctx.Err() == nil; {
		tags, err := v.Index().Tags("", after, pageSize)
		if err != nil || len(tags) == 0 {
			return err
		}
		pageSize = min(2*pageSize, largePage)
		for _, tag := range tags {
			if tag.Text <= after {
				continue
			}
			after = tag.Text
			if key, _, hasKey := strings.Cut(tag.Text, ":"); hasKey {
				after = key + ":\xff" // no UTF-8 text contains this byte
				pageSize = smallPage
				if err := visit(key); err != nil {
					return err
				}
			}
		}
	}
	return ctx.Err()
}

// unprefixedWorkflows returns the started workflows whose streams cannot be found by the tenant's prefix. It returns nil
// unless the target is a tenant.
func (p *ErasePlan) unprefixedWorkflows() (all []api.UnprefixedWorkflow) {
	for _, s := range p.StartedWorkflows {
		stream := s.Definition.Stream(s.Tag)
		if p.expandedTarget.IsTenant && !strings.HasPrefix(stream, s.Definition.Name+"-"+p.expandedTarget.StreamPrefix) {
			all = append(all, api.UnprefixedWorkflow{
				Name:    s.Definition.Name,
				Process: s.Tag,
				Stream:  stream,
				Version: s.streamVersion,
				Start:   s.startPosition,
			})
		}
	}
	return all
}

// tenantOrigins corrects the origins (the positions of the start events) that findOrigins returned for a workflow whose tag
// lacks the tenant's prefix. v hides deleted events, and withDeleted shows them.
//
// Only its start event makes such a workflow the tenant's. The Begun event stores that event's position, but an interrupted
// erasure of the tenant may have erased it, or an import may have given the position to another event. IDs and tags survive
// both, so this method relies on them.
func (builder *erasePlanBuilder) tenantOrigins(
	ctx context.Context, v, withDeleted *fsm.View, workflow StartedWorkflow, origins []uint64,
) ([]uint64, error) {
	// Find the workflow's first visible event, and the deleted event that precedes it in the same stream, if any.
	stream := event.Filter{Stream: workflow.Definition.Stream(workflow.Tag)}
	first, err := firstEventOf(ctx, v, fsm.Selection{Filter: stream})
	if err != nil || first.Position == 0 {
		return origins, err
	}
	previous, err := firstEventOf(ctx, withDeleted, fsm.Selection{Filter: stream, Before: first.Position, Backward: true})
	if err != nil {
		return nil, err
	}

	// Keep only the given origins that carry the workflow's tag.
	var found []uint64
	for _, position := range origins {
		if position == 0 || position > v.Position() {
			continue
		}
		e, err := withDeleted.Event(position)
		if err != nil {
			return nil, err
		}
		if slices.Contains(e.Tags, workflow.Tag) {
			found = append(found, position)
		}
	}

	if first.Type != workflow.Definition.Own(process.TypeBegun) {
		return found, nil
	}
	if first.CausationID == "" { // no event caused Begun, because the workflow was ended before it started
		starts, err := builder.originsOfUnstarted(ctx, withDeleted, workflow, previous.Position, first.Position)
		return append(found, starts...), err
	}

	// Otherwise the start event is the one that Begun names as its cause. If the stream was truncated, however, Begun may
	// record a restart, whose cause is an event that a deleted step has consumed. Search only after the deleted events in
	// that case.
	causes := fsm.Selection{Filter: withTag(workflow.Tag), Before: first.Position, Backward: true}
	if previous.Type != workflow.Definition.Own(process.TypeEnded) {
		causes.After = previous.Position
	}
	err = withDeleted.Each(ctx, causes, func(e *event.Event) (bool, error) {
		isStart := e.ID == first.CausationID && canStart(workflow.Definition, e)
		if isStart {
			found = append(found, e.Position)
		}
		return !isStart, nil
	})
	return found, err
}

// originsOfUnstarted returns the possible start events, between two positions, of a workflow that was ended before a worker
// started it, as an erasure does. Once its history is erased, nothing records which of them would have started it, so the
// result is empty unless all are selected for erasure.
func (builder *erasePlanBuilder) originsOfUnstarted(
	ctx context.Context, v *fsm.View, workflow StartedWorkflow, after, before uint64,
) (starts []uint64, err error) {
	g := workflow.Definition
	err = v.Each(ctx, fsm.Selection{Filter: withTag(workflow.Tag), After: after, Before: before}, func(e *event.Event) (bool, error) {
		if !canStart(g, e) || g.StartType != "" && g.Identity(e.Type) != g.Identity(g.StartType) {
			return true, nil
		}
		if !builder.isSelected(e.Position) {
			starts = nil
			return false, nil
		}
		starts = append(starts, e.Position)
		return true, nil
	})
	return starts, err
}

// canStart reports whether e is an application's event that the workflows of g receive.
func canStart(g *process.Group, e *event.Event) bool {
	return slices.Contains(g.Types, e.Type) && e.Type != g.Own(process.TypeWoken) && g.HearsIn(e.Stream)
}

// firstEventOf returns the position, type and IDs of the first event of a selection. The position is 0 if there is none.
func firstEventOf(ctx context.Context, v *fsm.View, s fsm.Selection) (first event.Event, err error) {
	err = v.Each(ctx, s, func(e *event.Event) (bool, error) {
		first = event.Event{Position: e.Position, Type: strings.Clone(e.Type), ID: strings.Clone(e.ID), CausationID: strings.Clone(e.CausationID)}
		return false, nil
	})
	return first, err
}

// eachName calls visit for each name with a prefix. list returns one page of the index's types or tags.
func eachName(
	ctx context.Context, list func(prefix, after string, limit int) ([]fsm.Name, error), prefix string, visit func(string) error,
) error {
	const pageSize = 1_000
	for after := ""; ctx.Err() == nil; {
		names, err := list(prefix, after, pageSize)
		if err != nil {
			return err
		}
		for _, name := range names {
			if err := visit(name.Text); err != nil {
				return err
			}
			after = name.Text
		}
		if len(names) < pageSize {
			break
		}
	}
	return ctx.Err()
}
