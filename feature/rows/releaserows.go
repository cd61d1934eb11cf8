package rows

import (
	"context"
	"fmt"
	"slices"
	"time"

	"cairn/fsm"
	"cairn/fsm/projection"
)

// batchTimeout limits how long one batch of a comparison keeps the leader from its other activations.
const batchTimeout = 10 * time.Second

// comparisonLife is the time after which finished comparisons are repeated, if the activation still waits for a slow voter.
const comparisonLife = 30 * time.Second

// faultOfRows is the check of a build under an edition. Without consent for its projection, the build must neither stop a row nor
// change a value on which a guard or a waiting workflow depends. The reason stays in the log for good, so it quotes no row.
func (k *ReleaseCheck) faultOfRows(ctx context.Context, m *fsm.Machine, v *fsm.View, release *projection.Release, live, g *projection.Generation) (string, error) {
	if slices.Contains(release.Accept, g.Name) {
		return "", nil
	}
	if g.Guarding() {
		k.compared[g.Name] = m.Folds().Folded(g.ID).Position
	}
	remedy := fmt.Sprintf("'cairn apply --dry-run' shows the rows, and --accept %s (accept in the API) releases it anyway", g.Name)
	position, err := newFailure(m, v, live, g)
	if err != nil {
		return "", err
	}
	if position > 0 {
		return fmt.Sprintf("the event at position %d would stop a row of projection %s: %s", position, g.Name, remedy), nil
	}

	needsConsent, err := k.changesDependents(ctx, m, live, g)
	if !needsConsent || err != nil {
		return "", asMachineError(err)
	}
	return fmt.Sprintf("it would change a value in projection %s that a guard or a waiting workflow reads: %s", g.Name, remedy), nil
}

// changesDependents continues the comparison of a build, and returns errNotBuilt while that is unfinished. It covers the events up
// to the end of the build. Later ones are treated as if they had followed the activation.
func (k *ReleaseCheck) changesDependents(ctx context.Context, m *fsm.Machine, live, g *projection.Generation) (bool, error) {
	if g.SharesRecords() {
		return false, nil
	}
	c := k.comparisons[g.ID]
	if c == nil {
		d, err := newDifferences(ctx, m, live, g)
		if err != nil {
			return false, err
		}
		c = &rowComparison{differences: d, isDone: !d.hasDependents()}
		k.comparisons[g.ID] = c
	}

	ctx, cancel := context.WithTimeout(ctx, batchTimeout)
	defer cancel()
	for begun := time.Now(); !c.isDone && !c.NeedsConsent(); {
		if time.Since(begun) > releaseSlice {
			return false, errNotBuilt
		}
		if err := c.stepBuilt(ctx, k.reader, g, g.ID); err != nil {
			return false, err
		}
	}
	return c.NeedsConsent(), nil
}
