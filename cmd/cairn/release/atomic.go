package release

import (
	"context"
	"fmt"
	"slices"

	"cairn/client/api"
	"cairn/event"
)

// hasReleases reports whether the cluster can activate several definitions at one position.
func (t *target) hasReleases() bool { return t.version >= event.ClusterVersionReleases }

func (s *Step) isSchemaOrProjection() bool { return s.Kind == "schema" || s.Kind == "projection" }

// atomicSteps returns the pending steps that must be submitted as one release. A lone projection needs none, because it
// takes effect at one position anyway, and so it does not wait for other releases. Only a release can carry StopRows,
// Accept or an edition.
func (p *Plan) atomicSteps() []*Step {
	steps := slices.DeleteFunc(slices.Clone(p.Steps), func(s *Step) bool { return !s.Pending() || !s.isSchemaOrProjection() })
	isLoneProjection := len(steps) == 1 && steps[0].Kind == "projection"
	hasOptions := p.StopRows || p.edition > 0 || len(p.accepted()) > 0
	if !p.atomic || isLoneProjection && !hasOptions {
		return nil
	}
	return steps
}

// accepted returns the names of Accept, unless the cluster has no use for them.
func (p *Plan) accepted() []string {
	if p.edition == 0 && p.version < event.ClusterVersionConsent {
		return nil
	}
	return p.Accept
}

// request returns the body with which a node simulates or stages the steps.
func (p *Plan) request(steps []*Step) api.Release {
	var release api.Release
	if p.atomic {
		release = api.Release{Atomic: true, StopRows: p.StopRows, DropDeleted: p.DropDeleted, Edition: p.edition, Accept: p.accepted()}
	}
	if p.version >= event.ClusterVersionConsent {
		release.Planned = p.planned
	}
	for _, s := range steps {
		release.Steps = append(release.Steps, s.request)
	}
	return release
}

// release submits the steps as one release, and waits until it is active.
func (p *Plan) release(ctx context.Context, steps []*Step, progress Progress) error {
	for _, s := range steps {
		if err := progress.Before(s, false /* unseen */); err != nil {
			return err
		}
	}

	status, err := p.stage(ctx, steps, progress)
	if err != nil {
		return err
	}
	if _, err := p.c.WaitRelease(ctx, status); err != nil {
		return err
	}

	for _, s := range steps {
		s.Done = true
	}
	return nil
}

// stage submits the steps as soon as the cluster can take them.
func (p *Plan) stage(ctx context.Context, steps []*Step, progress Progress) (status api.ReleaseStatus, err error) {
	err = InTurn(ctx, progress.Waiting, func() (err error) {
		if err := p.checkUnchanged(ctx, steps); err != nil {
			return err
		}
		status, err = p.c.StageRelease(ctx, p.request(steps))
		return err
	})
	return status, err
}

// checkUnchanged returns an error if the steps would now make other changes than those that the user has approved.
func (p *Plan) checkUnchanged(ctx context.Context, steps []*Step) error {
	planner := &planner{target: p.target, simulates: true, converts: true} // no trials: the node checks the release
	for _, s := range steps {
		replanned, err := planner.step(ctx, s)
		switch {
		case err != nil:
		case replanned.Action == Refused:
			*s = *replanned
			err = replanned.reasonError()
		case !replanned.isSettled() && !s.covers(replanned):
			err = errConcurrent
		}
		if err != nil {
			return fmt.Errorf("%s: %w", s, err)
		}
	}
	return nil
}
