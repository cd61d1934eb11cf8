package release

import (
	"context"
	"errors"
	"fmt"

	"cairn/cmd/cairn/jsondiff"
)

// Apply performs the pending steps in order and stops at the first error. If it returns nil, it has read all
// definitions back and found them active.
//
// Each step is planned again just before it runs. before receives the result, and may stop Apply by returning an error.
// unseen is true if the trial found problems that the plan may not have shown.
func (p *Plan) Apply(ctx context.Context, before func(s *Step, unseen bool) error) error {
	if err := p.Err(); err != nil {
		return err
	}
	for _, s := range p.Steps {
		if !s.Pending() {
			continue
		}
		if err := p.perform(ctx, s, before); err != nil {
			return fmt.Errorf("%s: %w", s, err)
		}
		s.Done = true
	}
	return p.verify(ctx)
}

var errConcurrent = errors.New("its definition in the cluster has changed since the plan was made")

func (p *Plan) perform(ctx context.Context, s *Step, before func(*Step, bool) error) error {
	now, err := (&planner{target: p.target}).step(ctx, s)
	switch {
	case err != nil:
		return err
	case now.Action == Refused:
		*s = *now
		return errors.New(now.Reason)
	case now.isSettled():
		return nil
	case !s.covers(now):
		return errConcurrent
	}
	unseen := now.hasFindings() && (s.Provisional || !s.hasFindings())
	*s = *now
	if err := before(s, unseen); err != nil {
		return err
	}
	return s.run(ctx)
}

// covers reports whether approving s also approves now, a later plan for the same definition.
func (s *Step) covers(now *Step) bool {
	if now.Action == Wait || s.ofProcess {
		return true
	}
	return now.Action == s.Action && jsondiff.Text(now.Changes) == jsondiff.Text(s.Changes)
}

func (s *Step) hasFindings() bool { return s.Trial != nil || s.SchemaTrial != nil }

// verify checks that the cluster now matches every definition.
func (p *Plan) verify(ctx context.Context) error {
	fresh := &planner{target: p.target}
	for _, s := range p.Steps {
		if s.Action == Unmanaged {
			continue
		}
		now, err := fresh.step(ctx, s)
		if err == nil && now.Action == Wait {
			err = now.run(ctx)
		} else if err == nil && !now.isSettled() {
			err = errors.New("it differs from its file: another client has redefined it, or the token may not define all of it")
		}
		if err != nil {
			return fmt.Errorf("verify %s: %w", s, err)
		}
	}
	return nil
}
