package removal

import (
	"context"
	"slices"
	"time"

	"cairn/feature/rows"
)

// SideEffects lists the side effects found by a dry run of an erasure.
type SideEffects struct {
	rows.Without
	Residue
}

// dryRunSearchTimeout is the time limit for each search of a dry run.
const dryRunSearchTimeout = 500 * time.Millisecond

// FindSideEffects finds side effects of an erasure. Its time is limited, so it may not find all of them.
func (planner *Planner) FindSideEffects(ctx context.Context, plan *ErasePlan) (effects SideEffects, err error) {
	if effects.Residue, err = planner.FindResidue(ctx, plan); err != nil {
		return effects, err
	}
	ctx, cancel := context.WithTimeout(ctx, dryRunSearchTimeout)
	defer cancel()
	names := slices.Clone(plan.Projections)
	for _, g := range planner.machine.Catalog().Guarding() { // projections with guards come first, because their rows determine which appends are accepted
		if at := slices.Index(names, g.Name); at > 0 {
			names = slices.Insert(slices.Delete(names, at, at+1), 0, g.Name)
		}
	}
	for _, name := range names {
		if effects.Without, err = planner.rows.TryWithout(ctx, name, plan.Positions, effects.Without); err != nil || len(effects.Stops) == rows.MaxStops {
			break
		}
	}
	cutShort := ctx.Err() != nil || len(effects.Stops) == rows.MaxStops
	if cutShort && len(effects.Removed) > 0 {
		effects.MoreRemoved = true
	}
	if ctx.Err() != nil {
		return effects, nil
	}
	return effects, err
}
