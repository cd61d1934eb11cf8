package removal

import (
	"context"
	"slices"
	"time"

	"cairn/feature/rows"
)

// EraseTrial lists the side effects found by a dry run of an erasure.
type EraseTrial struct {
	rows.Without
	Left
}

// eraseTime is the time limit for each search of a dry run.
const eraseTime = 500 * time.Millisecond

// TryErasure finds side effects of an erasure. Its time is limited, so it may not find all of them.
func (planner *Planner) TryErasure(ctx context.Context, p *ErasePlan) (t EraseTrial, err error) {
	if t.Left, err = planner.FindLeft(ctx, p); err != nil {
		return t, err
	}
	ctx, cancel := context.WithTimeout(ctx, eraseTime)
	defer cancel()
	names := slices.Clone(p.Projections)
	for _, g := range planner.m.Catalog().Guarding() { // projections with guards come first, because their rows determine which appends are accepted
		if at := slices.Index(names, g.Name); at > 0 {
			names = slices.Insert(slices.Delete(names, at, at+1), 0, g.Name)
		}
	}
	for _, name := range names {
		if t.Without, err = planner.rows.TryWithout(ctx, name, p.Positions, t.Without); err != nil || len(t.Stops) == rows.MaxStops {
			break
		}
	}
	cutShort := ctx.Err() != nil || len(t.Stops) == rows.MaxStops
	if cutShort && len(t.Removed) > 0 {
		t.MoreRemoved = true
	}
	if ctx.Err() != nil {
		return t, nil
	}
	return t, err
}
