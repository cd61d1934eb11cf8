package release

import (
	"context"
	"fmt"
	"slices"

	"cairn/client/api"
)

// simulate lets a node perform the steps in a sandbox, and records what it finds.
func (p *Plan) simulate(ctx context.Context) error {
	steps := slices.DeleteFunc(slices.Clone(p.Steps), func(s *Step) bool { return s.Action != Create && s.Action != Change })
	if len(steps) == 0 || p.Err() != nil {
		return nil
	}
	release := p.request(steps)
	result, err := p.c.TryRelease(ctx, release)
	if err != nil {
		return fmt.Errorf("simulate the release: %w", err)
	}
	p.work = groupsOf(&result, release.Steps)
	for i, s := range steps {
		if i < len(result.Steps) {
			s.record(&result.Steps[i])
			isLaterSchema := s.Kind == "schema" && i > 0
			if p.atomic && isLaterSchema && s.Action == Refused {
				s.Reason = "this or an earlier schema of the release has a fault: " + s.Reason
			}
		} else if p.Err() == nil {
			s.notef("warning: not simulated, because the node reached its time limit")
		}
	}
	return nil
}

// record adds the result of the simulation to s.
func (s *Step) record(t *api.StepTrial) {
	if s.Provisional { // the other steps have had their own trial
		s.recordTrial(t.Trial, t.Refusals)
		if t.SchemaTrial != nil && t.SchemaTrial.Found() {
			s.SchemaTrial = t.SchemaTrial
		}
	}
	s.noteNew(t.Warnings)
	s.Provisional = false
	switch {
	case t.Refusal != "":
		s.Action = Refused
		s.Reason = t.Refusal
		s.byNode = true
	case t.Merges:
		s.notef("warning: %s is already in use, so filters, projections and groups must list both names to receive all events", s.Renamed)
	case s.Renamed != "":
		s.notef("clients that pin %s:%d read the new name, and filters on either name match both", s.request.Name, s.request.Number)
	}
}
