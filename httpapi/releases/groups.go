package releases

import (
	"context"
	"slices"

	"cairn/client/api"
	"cairn/feature/work/dispatch"
	"cairn/fsm"
	"cairn/fsm/access"
	"cairn/fsm/group"
	"cairn/httpapi/request"
)

// compareGroups returns the effects on workers if the definitions of after replace those of before. It covers the groups without a
// step too, because a schema that renames a type changes what they match.
func compareGroups(ctx context.Context, caller *access.Caller, steps []api.ReleaseStep, before, after fsm.Reader) (all []api.GroupComparison, err error) {
	hasNewSchemas := before.Catalog().Types().Count() != after.Catalog().Types().Count()
	for _, g := range after.Groups().All() {
		old := before.Groups().Find(g.Name)
		hasStep := slices.ContainsFunc(steps, func(step api.ReleaseStep) bool { return isStepOf(step, g.Name) })
		if !hasStep && !(hasNewSchemas && mayCompare(caller, g)) {
			continue
		}

		result := api.GroupComparison{Group: g.Name}
		next := dispatch.SelectionOf(after, g)
		if old != nil {
			result.Added, result.Abandoned, err = dispatch.Compare(ctx, before, dispatch.SelectionOf(before, old), next)
		} else if result.Added, err = dispatch.Backlog(ctx, before, next); err == nil {
			result.Skipped, err = skippedBy(ctx, caller, before, after, next)
		}
		if err != nil {
			return nil, err
		}
		if result.Added+result.Abandoned+len(result.Skipped) > 0 {
			all = append(all, result)
		}
	}
	return all, nil
}

// skippedBy counts the waiting events that a new group does not take over, for each existing group that it resembles.
func skippedBy(ctx context.Context, caller *access.Caller, before, after fsm.Reader, created dispatch.Selection) (all []api.SkippedEvents, err error) {
	for _, g := range before.Groups().All() {
		existing := dispatch.SelectionOf(after, g)
		if !mayCompare(caller, g) || !existing.Resembles(created) {
			continue
		}
		events, err := dispatch.Abandoned(ctx, before, existing, created)
		if err != nil {
			return nil, err
		}
		if events > 0 {
			all = append(all, api.SkippedEvents{Group: g.Name, Events: events})
		}
	}
	return all, nil
}

func mayCompare(caller *access.Caller, g *group.Group) bool {
	return caller.Rights.Admin || request.OwnsGroup(caller, g)
}

// isStepOf reports whether a step defines the named group, or the workflow that it drives.
func isStepOf(step api.ReleaseStep, name string) bool { return !isAtomic(step) && step.Name == name }
