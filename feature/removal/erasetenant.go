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

// addTenantWorkflows adds the streams of the tenant's workflows, and all events and timers with their tags. It ignores the
// target's position bounds, as addProcesses does. v must include deleted events.
func (p *planning) addTenantWorkflows(ctx context.Context, v *fsm.View, planner *Planner) error {
	workflows, err := p.tenantWorkflows(ctx, v)
	if err != nil {
		return err
	}

	var tags []string
	for _, g := range workflows {
		err := eachName(ctx, v.Index().Tags, g.Key+":"+p.target.StreamPrefix, func(tag string) error {
			tags = append(tags, tag)
			if !slices.Contains(p.Workflows, g.Name) {
				p.Workflows = append(p.Workflows, g.Name)
			}
			if err := p.addAll(ctx, v, fsm.Selection{Filter: event.Filter{Stream: g.Stream(tag)}}); err != nil {
				return err
			}
			return p.addAll(ctx, v, fsm.Selection{Filter: withTag(tag)})
		})
		if err != nil {
			return err
		}
	}
	if len(tags) == 0 {
		return nil
	}
	return planner.eachTimer(ctx, v, &EraseTarget{Tags: tags}, func(timer *event.Event, _ *event.Append) { p.add(timer) })
}

// tenantWorkflows returns the defined workflows, and the deleted definitions that have run a workflow of the tenant. Only
// the names and keys of the latter are set.
func (p *planning) tenantWorkflows(ctx context.Context, v *fsm.View) ([]*process.Group, error) {
	all := slices.Clone(p.workflows)
	err := eachName(ctx, v.Index().Types, "", func(typ string) error {
		name, begins := strings.CutSuffix(typ, "."+process.TypeBegun)
		isDefined := slices.ContainsFunc(p.workflows, func(g *process.Group) bool { return g.Name == name })
		if !begins || isDefined {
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
