package release

import (
	"context"
	"fmt"
	"slices"

	"cairn/client"
	"cairn/feature/process"
	"cairn/fsm/projection"
)

// inventory returns the cluster's definitions that the token can see, as unmanaged steps.
func inventory(ctx context.Context, c *client.Client) (all []*Step, err error) {
	add := func(kind, name string) { all = append(all, &Step{Kind: kind, Name: name, Action: Unmanaged}) }
	types, err := c.Types(ctx)
	if err != nil {
		return nil, err
	}
	for _, t := range types {
		for n := range max(t.Newest, t.Pending) {
			add("schema", fmt.Sprintf("%s/%d", t.Type, n+1))
		}
	}
	for g, err := range c.Groups(ctx) {
		if err != nil {
			return nil, err
		}
		if m, err := projection.ParseMatch(g.Match); err == nil && process.GroupOf(g.Name, g.Key, m.Types) != nil {
			add("process", g.Name)
		} else {
			add("group", g.Name)
		}
		all[len(all)-1].backlog = g.Waiting + g.UnderWay + g.Parked
	}
	projections, err := c.Projections(ctx)
	for _, p := range projections {
		add("projection", p.Name)
		if p.Guarding || p.Next != nil && p.Next.Guarding {
			all[len(all)-1].notef("warning: its guards still reject appends, although it is not in the folder; 'cairn projection delete %s' removes it", p.Name)
		}
	}
	return all, err
}

// unmanaged returns the existing definitions without a planned step. It omits the projections of processes.
func unmanaged(existing, planned []*Step) []*Step {
	return slices.DeleteFunc(slices.Clone(existing), func(s *Step) bool {
		return contains(planned, s.Kind, s.Name) || s.Kind == "projection" && contains(existing, "process", s.Name)
	})
}

// noteLaterSchemas explains what a rollback leaves in place. folder holds the latest schema version of each type in the folder.
func noteLaterSchemas(unmanaged []*Step, folder map[string]uint32) {
	for typ, number := range folder {
		for _, s := range unmanaged {
			if s.Kind == "schema" && s.Name == fmt.Sprintf("%s/%d", typ, number+1) {
				s.notef("later versions stay in force: an append in version %d is rejected if its upcast violates the latest one, "+
					"and corrected upcasts stay corrected", number)
			}
		}
	}
}

func contains(steps []*Step, kind, name string) bool {
	return slices.ContainsFunc(steps, func(s *Step) bool { return s.Kind == kind && s.Name == name })
}
