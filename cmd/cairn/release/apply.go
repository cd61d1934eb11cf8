package release

import (
	"context"
	"errors"
	"fmt"

	"cairn/internal/jsondiff"
)

// Progress receives the reports of Apply.
type Progress struct {
	// Before receives each step just before it runs, and may stop Apply by returning an error. unseen is true if a new
	// trial found problems that the plan may not have shown.
	Before func(s *Step, unseen bool) error
	// Waiting receives the reason why the release or a step cannot be submitted yet.
	Waiting func(reason string)
}

// Apply performs the pending steps and stops at the first error. Each step is planned again just before it runs. If Apply
// returns nil, it has read all definitions back and found them active.
func (p *Plan) Apply(ctx context.Context, progress Progress) error {
	if err := p.Err(); err != nil {
		return err
	}
	if steps := p.atomicSteps(); len(steps) > 0 {
		if err := p.release(ctx, steps, progress); err != nil {
			return err
		}
	}
	for _, s := range p.Steps {
		if !s.Pending() {
			continue
		}
		if err := p.perform(ctx, s, progress); err != nil {
			return fmt.Errorf("%s: %w", s, err)
		}
		s.Done = true
	}
	return p.verify(ctx)
}

var errConcurrent = errors.New("its definition in the cluster has changed since the plan was made")

// perform plans s again and runs it, unless it is no longer needed or would make changes that were not approved.
func (p *Plan) perform(ctx context.Context, s *Step, progress Progress) error {
	again := &planner{target: p.target, sample: s.sample}
	if p.simulated {
		again.unmanaged = p.unmanagedWork()
	}
	var replanned *Step
	err := InTurn(ctx, progress.Waiting, func() (err error) {
		replanned, err = again.step(ctx, s)
		return err
	})
	switch {
	case err != nil:
		return err
	case replanned.Action == Refused:
		*s = *replanned
		return replanned.reasonError()
	case replanned.isSettled():
		return nil
	case !s.covers(replanned):
		return errConcurrent
	}

	hasNewFindings := replanned.hasFindings() && (s.Provisional || !s.hasFindings())
	newlyAbandons := replanned.abandons && !s.abandons // the name may have been accepted for a projection's rows
	unseen := hasNewFindings || newlyAbandons
	replanned.Rows = s.Rows
	replanned.Work = s.Work
	*s = *replanned
	if err := progress.Before(s, unseen); err != nil {
		return err
	}
	return s.run(ctx) // not in turn: it may have written before it fails, and a repeat could undo another deployment
}

// covers reports whether approving s also approves replanned, a later plan for the same definition.
func (s *Step) covers(replanned *Step) bool {
	if replanned.Action == Wait || s.ofProcess {
		return true
	}
	return replanned.Action == s.Action && jsondiff.Text(replanned.Changes) == jsondiff.Text(s.Changes)
}

func (s *Step) hasFindings() bool { return s.Trial != nil || s.SchemaTrial != nil }

// verify checks that the cluster now matches every definition.
func (p *Plan) verify(ctx context.Context) error {
	fresh := &planner{target: p.target}
	for _, s := range p.Steps {
		if s.Action == Unmanaged {
			continue
		}
		replanned, err := fresh.step(ctx, s)
		if err != nil {
			return fmt.Errorf("verify %s: %w", s, err)
		}

		if replanned.Action == Wait {
			err = replanned.run(ctx)
		} else if !replanned.isSettled() {
			err = errors.New("it differs from its file: another client has redefined it, or the token may not define all of it")
		}
		if err != nil {
			return fmt.Errorf("verify %s: %w", s, err)
		}
	}
	return nil
}
