package removal

import (
	"context"
	"maps"
	"slices"
	"strings"

	"cairn/event"
	"cairn/feature/process"
	"cairn/fsm"
)

// A tenant's workflows have tags such as order:acme.7 and streams such as fulfil-acme.7, which lie outside its stream
// prefix. Its own events do not lead to all of them: a workflow's stream may be deleted, its definition may be gone, or an
// event of a shared stream may have started it. The tags do, because every event of a workflow carries its tag.

// addTenantWorkflows adds the streams of the tenant's workflows, their Woken events and their wake timers. Other events with
// their tags stay, because they may be another tenant's. It ignores the target's position bounds, as addProcesses does. v must
// include deleted events.
func (p *planning) addTenantWorkflows(ctx context.Context, v *fsm.View, planner *Planner) error {
	workflows, err := p.tenantWorkflows(ctx, v)
	if err != nil {
		return err
	}

	var instances []StartedProcess
	p.tenantStreams = map[string]bool{}
	for _, g := range workflows {
		isDefined := slices.Contains(p.workflows, g)
		err := eachName(ctx, v.Index().Tags, g.Key+":"+p.target.StreamPrefix, func(tag string) error {
			instance := StartedProcess{Group: g, Tag: tag}
			instances = append(instances, instance)
			p.tags = addName(p.tags, tag) // so that FindLeft reports the events that stay
			if !slices.Contains(p.Workflows, g.Name) {
				p.Workflows = append(p.Workflows, g.Name)
			}
			if isDefined { // an event that stays may be about to start the workflow
				p.tenantStreams[g.Stream(tag)] = true
				p.concerned[g.Stream(tag)] = instance
			}

			if err := p.addAll(ctx, v, fsm.Selection{Filter: event.Filter{Stream: g.Stream(tag)}}); err != nil {
				return err
			}
			return p.addAll(ctx, v, fsm.Selection{Filter: instance.wakes()})
		})
		if err != nil {
			return err
		}
	}
	return p.addWakeTimers(ctx, v, planner, instances)
}

// tenantWorkflows returns the defined workflows, and the deleted definitions that have run a workflow of the tenant. Only
// the names and keys of the latter are set.
func (p *planning) tenantWorkflows(ctx context.Context, v *fsm.View) ([]*process.Group, error) {
	all := slices.Clone(p.workflows)
	err := eachName(ctx, v.Index().Types, "", func(typ string) error {
		name, begins := strings.CutSuffix(typ, "."+process.TypeBegun)
		isDefined := slices.ContainsFunc(p.workflows, func(g *process.Group) bool { return g.Name == name })
		if !begins || isDefined || event.CheckName(name) != nil { // any client can append such a type
			return nil
		}

		keys := map[string]bool{}
		beginnings := (&process.Group{Name: name}).Beginnings()
		beginnings.StreamPrefix = name + "-" + p.target.StreamPrefix
		err := v.Each(ctx, fsm.Selection{Filter: beginnings}, func(e *event.Event) (bool, error) {
			for _, tag := range e.Tags {
				if key, id, _ := strings.Cut(tag, ":"); e.Stream == name+"-"+id {
					keys[strings.Clone(key)] = true
				}
			}
			return true, nil
		})
		for _, key := range slices.Sorted(maps.Keys(keys)) {
			all = append(all, &process.Group{Name: name, Key: key})
		}
		return err
	})
	return all, err
}

// eachName calls visit for each name with a prefix. list returns one page of the index's types or tags.
func eachName(ctx context.Context, list func(prefix, after string, limit int) ([]fsm.Name, error), prefix string, visit func(string) error) error {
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
