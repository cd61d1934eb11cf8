package removal

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"cairn/event"
	"cairn/feature/process"
	"cairn/fsm"
	"cairn/fsm/access"
	"cairn/fsm/group"
)

// If a workflow's tag lacks the tenant's prefix, only the definition under which it started links it to the tenant's event.
// That definition may since have been deleted or replaced, but the stream of consumer groups still has it.

// formerDefinition is a workflow definition that may have started instances which its successor would not start.
type formerDefinition struct {
	*process.Group
	endPosition uint64          // position of the event that deleted or replaced it
	candidates  map[string]bool // tags of the instances that a selected event may have started
}

// formerDefinitions replays the changes to consumer groups, and returns the workflow definitions that they have removed.
func formerDefinitions(ctx context.Context, m fsm.Reader, v *fsm.View) (all []*formerDefinition, err error) {
	registries := map[string]*group.Registry{} // one for each name, because every change copies its registry
	err = v.Each(ctx, fsm.Selection{Filter: event.Filter{Stream: event.StreamGroups}}, func(e *event.Event) (bool, error) {
		if e.Type != event.TypeGroupDefined && e.Type != event.TypeGroupDeleted {
			return true, nil
		}
		var changed struct{ Name string }
		if err := json.Unmarshal(e.Data, &changed); err != nil {
			return false, fmt.Errorf("decode the change of a group at position %d: %w", e.Position, err)
		}
		groups := cmp.Or(registries[changed.Name], group.NewRegistry())
		next, err := groups.With(e)
		if err != nil {
			return false, fmt.Errorf("replay the change of a group at position %d: %w", e.Position, err)
		}
		before := WorkflowOf(m, groups.Find(changed.Name))
		if before != nil && !receivesAll(WorkflowOf(m, next.Find(changed.Name)), before) {
			all = append(all, &formerDefinition{Group: before, endPosition: e.Position, candidates: map[string]bool{}})
		}
		registries[changed.Name] = next
		return true, nil
	})
	return all, err
}

// receivesAll reports whether successor, which may be nil, receives all events of an earlier definition under the same tags.
func receivesAll(successor, earlier *process.Group) bool {
	if successor == nil || successor.Key != earlier.Key || !slices.Equal(successor.Within, earlier.Within) {
		return false
	}
	return !slices.ContainsFunc(earlier.Types, func(typ string) bool { return !slices.Contains(successor.Types, typ) })
}

// noteFormerCandidates records the instances of former definitions that the selected event e may have started. It skips
// tags with the tenant's prefix, which addTenantWorkflows finds.
func (builder *erasePlanBuilder) noteFormerCandidates(e *event.Event) {
	for _, former := range builder.formerDefinitions {
		if !canStart(former.Group, e) {
			continue
		}
		for _, tag := range former.Tags(e) {
			if !access.IsTenantTag(builder.expandedTarget.StreamPrefix, tag) {
				former.candidates[strings.Clone(tag)] = true
			}
		}
	}
}

// confirmFormerCandidates adds to candidateWorkflows the noted instances that a selected event has really started, with
// their startPosition. If their name has a definition again, they get that one, because it may still run them.
func (builder *erasePlanBuilder) confirmFormerCandidates(ctx context.Context, v, withDeleted *fsm.View) error {
	for _, former := range builder.formerDefinitions {
		current := slices.IndexFunc(builder.workflowDefinitions, func(g *process.Group) bool { return g.Name == former.Name })
		for _, tag := range slices.Sorted(maps.Keys(former.candidates)) {
			start, err := builder.selectedStart(ctx, v, withDeleted, former, tag)
			if err != nil {
				return err
			}
			if start == 0 {
				continue
			}
			stream := former.Stream(tag)
			workflow := StartedWorkflow{Definition: former.Group, Tag: tag, startPosition: start, isUndefined: current < 0}
			if current >= 0 {
				workflow.Definition = builder.workflowDefinitions[current]
				workflow.Tag, _ = workflow.Definition.Owner(stream)
			}
			builder.candidateWorkflows[stream] = workflow
		}
		clear(former.candidates)
	}
	return nil
}

// selectedStart returns the position of the selected event that has started an instance of a former definition, or 0.
func (builder *erasePlanBuilder) selectedStart(ctx context.Context, v, withDeleted *fsm.View, former *formerDefinition, tag string) (uint64, error) {
	beginnings := former.Beginnings()
	beginnings.Stream = former.Stream(tag)
	beginnings.Query.Items[0].Tags = []string{tag}
	begun, err := firstEventOf(ctx, v, fsm.Selection{Filter: beginnings, Before: former.endPosition})
	if err != nil || begun.Position == 0 {
		return 0, err
	}
	origins, err := WorkflowNeeds(v).Origins(ctx, former.Group, tag, WorkflowNeeds(withDeleted))
	if err != nil {
		return 0, err
	}
	origins, err = builder.tenantOrigins(ctx, v, withDeleted, StartedWorkflow{Definition: former.Group, Tag: tag}, origins)
	if at := slices.IndexFunc(origins, builder.isSelected); at >= 0 {
		return origins[at], err
	}
	return 0, err
}
