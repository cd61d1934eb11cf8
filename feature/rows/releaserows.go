package rows

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/projection"
)

// batchTimeout limits how long one batch of a comparison keeps the leader from its other activations.
const batchTimeout = 10 * time.Second

// comparisonLife is the time after which finished comparisons are repeated, if the activation still waits for a slow voter.
const comparisonLife = 30 * time.Second

// isUnderEdition reports whether every route to the named projection needs consent for its effects on rows.
func isUnderEdition(m fsm.Reader, c *projection.Catalog, name string) bool {
	return m.ClusterVersion() >= event.ClusterVersionConsent && c.UnderEdition(name)
}

// consent is what the author of a change has accepted for one projection.
type consent struct {
	values bool // values may change that a guard or a waiting workflow reads
	// stopsSeen is the position up to which the author has seen the stopped rows. If there was one, others may stop too.
	stopsSeen uint64
	remedy    string // tells the author how to give consent
}

// consentOfRelease returns the consent that a release gives for a projection.
func consentOfRelease(release *projection.Release, name string) consent {
	given := consent{remedy: fmt.Sprintf("'cairn apply --dry-run' shows the rows, and --accept %s (accept in the API) releases it anyway", name)}
	if release.Single {
		given.remedy = "release the schema with 'cairn apply', which shows the rows, or register it anyway with --stop-rows (stop_rows in the API)"
	}
	if slices.Contains(release.Accept, name) {
		given.values = true
		given.stopsSeen = release.Planned
		given.remedy = "that event is newer than the plan, so review the plan again with 'cairn apply --dry-run'"
	}
	return given
}

// rowCheck applies the edition's rule to builds that go live together: without consent, a build must neither stop a row nor change a
// value on which a guard or a waiting workflow depends. The zero value is ready to use. It is not safe for concurrent use.
type rowCheck struct {
	head        uint64 // see areBuilt
	reader      *Reader
	comparisons map[uint64]*rowComparison // by generation
	passed      time.Time                 // when those had first all passed, or zero
}

// areBuilt reports whether the generations have reached the position at which the previous call found the log. Under
// constant appends they never reach the current one.
func (k *rowCheck) areBuilt(m fsm.Reader, all []*projection.Generation, head uint64) bool {
	target := cmp.Or(k.head, head)
	k.head = head
	return !slices.ContainsFunc(all, func(g *projection.Generation) bool { return m.Folds().Folded(g.ID).Position < target })
}

// forgetExpired discards the comparisons if they passed more than comparisonLife ago.
func (k *rowCheck) forgetExpired() {
	if !k.passed.IsZero() && time.Since(k.passed) > comparisonLife {
		clear(k.comparisons)
		k.passed = time.Time{}
	}
}

// notePassed records that no build has a fault.
func (k *rowCheck) notePassed() {
	if k.passed.IsZero() {
		k.passed = time.Now()
	}
}

// fault returns why g needs more consent to replace live, which is nil for a first definition. The reason stays in the log for good,
// so it quotes no row. If Apply must reject rows that stop after this check, fault adds g to checked; see event.CheckedRows.
func (k *rowCheck) fault(ctx context.Context, m *fsm.Machine, v *fsm.View, live, g *projection.Generation, given consent, checked map[string]uint64) (string, error) {
	builtPosition := m.Folds().Folded(g.ID).Position
	excuses := live
	if addsGuards(live, g) {
		excuses = nil
	}
	position, err := newFailure(m, v, excuses, g)
	switch {
	case err != nil:
		return "", err
	case position > given.stopsSeen:
		return fmt.Sprintf("the event at position %d would stop a row of projection %s: %s", position, g.Name, given.remedy), nil
	case position == 0 && g.Guarding():
		checked[g.Name] = builtPosition
	}
	if given.values || live == nil {
		return "", nil
	}

	needsConsent, err := k.changesDependents(ctx, m, live, g)
	if !needsConsent || err != nil {
		return "", asMachineError(err)
	}
	return fmt.Sprintf("it would change a value in projection %s that a guard or a waiting workflow reads: %s", g.Name, given.remedy), nil
}

// addsGuards reports whether next has the first guards of its projection. Each of its stopped rows then begins to reject appends, so
// it counts as newly stopped even if it has stopped in live, which may be nil.
func addsGuards(live, next *projection.Generation) bool {
	return next.Guarding() && (live == nil || !live.Guarding())
}

// changesDependents continues the comparison of a build, and returns errNotBuilt while that is unfinished. It covers the events up
// to the end of the build. Later ones are treated as if they had followed the activation.
func (k *rowCheck) changesDependents(ctx context.Context, m *fsm.Machine, live, g *projection.Generation) (bool, error) {
	if g.SharesRecords() {
		return false, nil
	}
	if k.reader == nil {
		k.reader = NewReader(m)
		k.comparisons = map[uint64]*rowComparison{}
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
