package rows

import (
	"context"
	"fmt"
	"slices"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/fold"
	"cairn/fsm/projection"
)

// releaseSlice limits the time for which one call of ReleaseCheck.Run searches the log.
const releaseSlice = 500 * time.Millisecond

// ReleaseCheck decides whether a staged release may be activated. The dry run before staging has a time limit, whereas this
// check covers the whole log. The zero value is ready to use. It is not safe for concurrent use.
type ReleaseCheck struct {
	release   uint64 // the release to which the fields below refer
	converted uint64 // all events up to this position can be converted
	timers    uint64 // the same for the pending timers that were set up to this position
	keeps     bool   // no projection drops deleted events without consent
	retained  RetainedCheck

	compared map[string]uint64 // see event.CheckedRows
	searched map[uint64]bool   // the generations in which missedUpcast has found nothing
	rows     rowCheck
}

// Run continues the check of the staged release of c, all of whose generations must be defined. It returns the reason to
// abandon the release, or "" if it may be activated. An error means that the check is not finished.
func (k *ReleaseCheck) Run(ctx context.Context, m *fsm.Machine, c *projection.Catalog) (why string, err error) {
	pending, _, generations := c.Pending()
	v := m.View(0)
	defer v.Close()
	if k.release != pending.ID {
		*k = ReleaseCheck{release: pending.ID, searched: map[uint64]bool{}}
	}

	if !k.keeps {
		if why, err := droppedWithoutConsent(ctx, v, c); why != "" || err != nil {
			return why, err
		}
		k.keeps = true
	}
	for _, g := range generations {
		if why, err := k.retained.Fault(ctx, m, c, g); why != "" || err != nil {
			return why, err
		}
	}

	if !pending.Release.StopRows {
		limited, cancel := context.WithTimeout(ctx, releaseSlice)
		defer cancel()
		why, k.converted, err = UnconvertibleEvent(limited, v, c, k.converted)
		if why != "" || err != nil {
			return why, err
		}
		if k.converted < v.Position() {
			return "", errNotBuilt
		}
	}

	if !k.rows.areBuilt(m, generations, v.Position()) {
		return "", errNotBuilt
	}
	if !pending.Release.StopRows {
		if why, err := UnconvertibleTimer(ctx, v, c.Types(), c, k.timers); why != "" || err != nil {
			// All teams can read this reason, so it omits the timer's ID.
			return "a pending timer has an event that cannot be converted: a dry run of the release names it", err
		}
		k.timers = v.Position()
	}

	k.rows.forgetExpired()
	k.compared = map[string]uint64{}
	for _, g := range generations {
		if why, err := k.faultOfBuild(ctx, m, v, c, g); why != "" || err != nil {
			return why, err
		}
	}
	k.rows.notePassed()
	return "", nil
}

// Limit lowers the position that an activation reports as built to the one that Run has reached, because Apply checks
// only the events after it.
func (k *ReleaseCheck) Limit(c *projection.Catalog, built uint64) uint64 {
	if !c.MustConvert() {
		return built
	}
	return min(built, k.converted)
}

// LiveCommand is like SchemaLiveCommand, and makes Apply continue the comparison of stopped rows where Run has ended it.
func (k *ReleaseCheck) LiveCommand(p *projection.Pending, built uint64, keeps, later []string) (event.Command, error) {
	if p.Release == nil {
		return SchemaLiveCommand(p, built, keeps, later)
	}
	body := event.ReleaseLive{Release: p.ID, Built: built, Keeps: keeps, Later: later}
	body.CheckedThrough = k.compared
	return event.SystemCommand(event.StreamTypes, event.TypeReleaseLive, body)
}

// droppedWithoutConsent repeats a check of the dry run, because events may have been deleted before the release was staged.
func droppedWithoutConsent(ctx context.Context, v *fsm.View, c *projection.Catalog) (string, error) {
	pending, _, generations := c.Pending()
	for _, g := range generations {
		if !pending.Release.Defines(g.Name) || slices.Contains(pending.Release.DropDeleted, g.Name) {
			continue
		}
		drops, err := DropsDeleted(ctx, v, c, g)
		if err != nil {
			return "", err
		}
		if drops {
			return DropsDeletedText(g.Name), nil
		}
	}
	return "", nil
}

// faultOfBuild returns why the rows of g must not replace the live ones, or "".
func (k *ReleaseCheck) faultOfBuild(ctx context.Context, m *fsm.Machine, v *fsm.View, c *projection.Catalog, g *projection.Generation) (string, error) {
	pending := c.Staged()
	live, _ := c.Find(g.Name)
	if live == nil && !pending.Release.Defines(g.Name) {
		return "", nil // the first build of another client's projection does not hold up the release
	}

	blocked, err := Blocked(m, g)
	if err != nil {
		return "", err
	}
	if blocked != nil {
		return blockedText(g, blocked), nil
	}

	if needsConsent(m, c, live, g) {
		return k.rows.fault(ctx, m, v, live, g, consentOfRelease(pending.Release, g.Name), k.compared)
	}

	isProtected := slices.Contains(pending.Release.Protected, g.Name)
	if live == nil || pending.Release.StopRows && !isProtected {
		return "", nil
	}
	checksGuarded := g.Guarding() && m.ClusterVersion() >= event.ClusterVersionSingleReleases
	if !pending.Converts(g) {
		submitted, err := submittedAs(v, g)
		isForced := !submitted.Abandonable && !pending.Release.Defines(g.Name)
		if !checksGuarded || isForced || err != nil {
			return "", err
		}
	}
	if checksGuarded {
		k.compared[g.Name] = m.Folds().Folded(g.ID).Position
	}

	position, err := newFailure(m, v, live, g)
	mayStop := pending.Release.Single && !g.Guarding() && !isProtected
	if position > 0 && err == nil && mayStop {
		position, err = k.missedUpcast(ctx, v, c, live, g)
	}
	switch {
	case position == 0 || err != nil:
		return "", err
	case !pending.Converts(g):
		return stoppedText(g, position), nil
	case v.Deletions.Deleted(position):
		return UnconvertibleDeletedText(g.Name, position), nil
	}
	return fmt.Sprintf("the event at position %d would stop a row of projection %s: correct the upcast or the projection", position, g.Name), nil
}

// needsConsent reports whether the edition's rule for rows applies to the build g of the staged release of c. live may be nil.
func needsConsent(m fsm.Reader, c *projection.Catalog, live, g *projection.Generation) bool {
	release := c.Staged().Release
	// A team cannot accept for another one, whose projection must not block its schemas unless it has guards.
	mayStop := release.StopRows && !slices.Contains(release.Protected, g.Name)
	switch {
	case live == nil:
		return release.Edition > 0 && g.Guarding()
	case !release.Defines(g.Name) && live.Defined != g.Defined:
		return false // another client's redefinition has its own consent; see BuildChecks.FaultOfWaiting
	case release.Edition > 0:
		return g.Guarding() || release.Defines(g.Name) || !mayStop
	}
	return isUnderEdition(m, c, g.Name) && !mayStop
}

// missedUpcast is UnconvertibleFor, but searches only once for each generation. A single schema may stop the rows of a
// projection without guards, but not for these events, because no change of its rules would recover them.
func (k *ReleaseCheck) missedUpcast(ctx context.Context, v *fsm.View, c *projection.Catalog, live, g *projection.Generation) (uint64, error) {
	if k.searched[g.ID] {
		return 0, nil
	}
	position, err := UnconvertibleFor(ctx, v, c, c, live, g)
	k.searched[g.ID] = position == 0 && err == nil
	return position, err
}

func stoppedText(g *projection.Generation, position uint64) string {
	return fmt.Sprintf("the event at position %d would stop a row of projection %s, whose guards would then refuse appends to that row: "+
		"make the rules handle the event, or accept that with 'cairn projection apply --force' (force in the API)", position, g.Name)
}

func blockedText(g *projection.Generation, blocked *fold.BlockedError) string {
	return fmt.Sprintf("projection %s cannot compute a key for the event at position %d, so its guards would refuse every append: "+
		"give the event a key, or null if it belongs to no row", g.Name, blocked.Position)
}

// newFailure returns the position of the first event that has stopped a row of g but not of live, or 0. live may be nil.
func newFailure(m fsm.Reader, v *fsm.View, live, g *projection.Generation) (uint64, error) {
	var reached uint64
	if live != nil {
		reached = m.Folds().Folded(live.ID).Position
	}
	erasures := m.Erasures()
	position, err := fold.FindFailure(v.State(), g, 0, func(f fold.Failure) (bool, error) {
		if erasures.Erased(f.Position) {
			return false, nil
		}
		if live != nil && !live.Guarding() && f.Position > reached {
			return false, errNotBuilt // the event may stop the live row too
		}
		row := &api.FailedRow{Key: f.Key, Position: f.Position}
		stopped, err := HasFailed(v, g, row) // false if the row has been removed since
		if err != nil || live == nil {
			return stopped, err
		}
		stoppedInLive, err := HasFailed(v, live, row)
		return stopped && !stoppedInLive, err
	})
	return position, asMachineError(err)
}

// AbandonCommand returns the command that abandons a release.
func AbandonCommand(release uint64, reason string) (event.Command, error) {
	return event.SystemCommand(event.StreamTypes, event.TypeReleaseAbandoned, event.ReleaseAbandoned{Release: release, Reason: reason})
}
