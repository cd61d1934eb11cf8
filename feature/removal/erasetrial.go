package removal

import (
	"context"
	"slices"
	"time"

	"cairn/feature/rows"
)

// SideEffects lists the side effects found by a dry run of an erasure.
type SideEffects struct {
	rows.Without // how projection rows would change without the erased events
	Residue // the related data that would remain
}

// dryRunSearchTimeout is the time limit for each search of a dry run.
const dryRunSearchTimeout = 500 * time.Millisecond

// FindSideEffects finds the side effects of an erasure for a dry run. Its time is limited, so it may not find all of them.
func (planner *Planner) FindSideEffects(ctx context.Context, plan *ErasePlan) (effects SideEffects, err error) {
	if effects.Residue, err = planner.FindResidue(ctx, plan); err != nil {
		return effects, err
	}
	ctx, cancel := context.WithTimeout(ctx, dryRunSearchTimeout)
	defer cancel()
	names := slices.Clone(plan.Projections)
	// Examine the projections with guards first, because their rows determine which appends are accepted.
	for _, g := range planner.machine.Catalog().Guarding() {
		if at := slices.Index(names, g.Name); at > 0 {
			names = slices.Insert(slices.Delete(names, at, at+1), 0, g.Name)
		}
	}
	// Recompute the affected rows in memory. Stops lists the rows that would stop updating, and Removed those that would
	// disappear.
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
