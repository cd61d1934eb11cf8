package release

import (
	"bytes"
	"context"
	"encoding/json/v2"
	"fmt"
	"slices"

	"cairn/client"
	"cairn/client/api"
	"cairn/cmd/cairn/words"
	"cairn/feature/work/dispatch"
)

// isWork reports whether the step concerns a consumer group or a workflow.
func (s *Step) isWork() bool { return s.Kind == "group" || s.Kind == "process" }

// groupsOf returns the effects on workers that the dry run of steps has found. Nodes before release 0.11 count only abandoned events.
func groupsOf(result *api.ReleaseTrial, steps []api.ReleaseStep) []api.GroupComparison {
	if len(result.Groups) > 0 {
		return result.Groups
	}
	var groups []api.GroupComparison
	for i, trial := range result.Steps {
		if trial.Abandoned > 0 {
			groups = append(groups, api.GroupComparison{Group: steps[i].Name, Abandoned: trial.Abandoned})
		}
	}
	return groups
}

// recordWork adds the effects on workers to the steps, which must include the unmanaged ones.
func (p *Plan) recordWork() {
	stepOf := func(name string) *Step {
		if i := slices.IndexFunc(p.Steps, func(s *Step) bool { return s.isWork() && s.Name == name }); i >= 0 {
			return p.Steps[i]
		}
		return nil
	}
	for _, work := range p.work {
		s := stepOf(work.Group)
		if s == nil { // another client has created it since the inventory
			continue
		}
		s.Work = &work
		if work.Added > 0 {
			s.notef("%s", addedText(work.Added))
		}
		p.noteAbandoned(s, work.Abandoned)
		work.Skipped = p.noteSkipped(s, work.Skipped, p.unmanagedWork())
	}
	p.noteUnmanagedBacklogs()
}

// unmanagedWork returns the names of the groups and workflows that are not in the folder.
func (p *Plan) unmanagedWork() (names []string) {
	for _, s := range p.Steps {
		if s.isWork() && s.Action == Unmanaged {
			names = append(names, s.Name)
		}
	}
	return names
}

// noteSkipped reports and returns the waiting events that a new group does not take over from the unmanaged ones. A group that
// stays in the folder keeps its workers, so it loses no events. The others only draw a warning: they keep their events too, and may belong
// to another application.
func (t *target) noteSkipped(s *Step, all []api.SkippedEvents, unmanaged []string) []api.SkippedEvents {
	all = slices.DeleteFunc(all, func(skipped api.SkippedEvents) bool { return !slices.Contains(unmanaged, skipped.Group) })
	for _, skipped := range all {
		effect := fmt.Sprintf("it does not take over %s of %s, which selects the same events but is not in the folder",
			countedEvents(skipped.Events, "waiting event"), skipped.Group)
		s.abandons = true
		t.requireConsent(s, effect, false /* isEnforced */)
	}
	return all
}

// noteLostWork records that s abandons waiting events, which needs consent under an edition.
func (t *target) noteLostWork(s *Step, effect string) {
	s.abandons = true
	t.requireConsent(s, effect, t.edition > 0)
}

// noteUnmanagedBacklogs lists the events that wait in unmanaged groups if the plan creates a group, which may be meant to replace
// one of them although it selects other events.
func (p *Plan) noteUnmanagedBacklogs() {
	if !slices.ContainsFunc(p.Steps, func(s *Step) bool { return s.isWork() && s.Action == Create }) {
		return
	}
	for _, s := range p.Steps {
		if s.Action == Unmanaged && s.backlog > 0 {
			s.notef("it keeps %s, which only its own workers can acknowledge", countedEvents(s.backlog, "waiting event"))
		}
	}
}

// recheckAbandoned repeats the count of the simulation just before a group is created or changed, because a long build may lie in between.
func (p *planner) recheckAbandoned(ctx context.Context, s *Step) error {
	mayAbandon := s.Action == Change || s.Action == Create && len(p.unmanaged) > 0
	if p.edition == 0 || p.simulates || !mayAbandon {
		return nil
	}
	result, err := p.c.TryRelease(ctx, api.Release{Steps: []api.ReleaseStep{s.request}})
	for _, trial := range result.Steps {
		p.noteAbandoned(s, trial.Abandoned)
	}
	for _, work := range result.Groups {
		if work.Group == s.Name {
			p.noteSkipped(s, work.Skipped, p.unmanaged)
		}
	}
	return err
}

// noteAbandoned reports the waiting events that the workers would no longer act on.
func (t *target) noteAbandoned(s *Step, events int) {
	switch {
	case events == 0:
	case s.Kind == "process":
		t.noteLostWork(s, "it abandons "+countedEvents(events, "waiting event")+" that would have started a workflow")
	default:
		t.noteLostWork(s, abandonedText(events))
	}
}

// RedefinitionWarnings describes the existing events that a group would lose or gain if it were redefined outside of a release.
func RedefinitionWarnings(ctx context.Context, c *client.Client, current *client.Group, next client.GroupDefinition) (warnings []string) {
	body, err := json.Marshal(next)
	if err != nil || bytes.Equal(current.Match, next.Match) && next.History == nil {
		return nil // storing the definition reports the error
	}
	steps := []api.ReleaseStep{{Kind: "group", Name: current.Name, Definition: body}}
	result, err := c.TryRelease(ctx, api.Release{Steps: steps})
	if err != nil {
		return []string{fmt.Sprintf("it abandons any waiting events that the group no longer matches, and they could not be counted: %v", err)}
	}
	for _, work := range groupsOf(&result, steps) {
		if work.Added > 0 {
			warnings = append(warnings, addedText(work.Added))
		}
		if work.Abandoned > 0 {
			warnings = append(warnings, abandonedText(work.Abandoned))
		}
	}
	return warnings
}

func addedText(events int) string {
	return "its workers will newly act on " + countedEvents(events, "existing event")
}

func abandonedText(events int) string {
	return "it abandons " + countedEvents(events, "waiting event") + " that the group no longer matches"
}

// countedEvents is like words.Counted for a count that stops at dispatch.MaxCounted.
func countedEvents(events int, noun string) string {
	if events >= dispatch.MaxCounted {
		return "at least " + words.Counted(events, noun)
	}
	return words.Counted(events, noun)
}
