package rows

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"

	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/projection"
)

// BuildCheck is the verdict on a generation that goes live independently of a release.
type BuildCheck struct {
	Fault string // the reason why the generation must not go live, or ""
	// DropsDeleted means that the fault lies in the deleted events, and that the author has accepted their loss.
	DropsDeleted bool
	rows         event.CheckedRows
}

// BuildChecks checks the redefinitions that belong to no release, and keeps the progress of unfinished checks. The zero value is
// ready to use. It is not safe for concurrent use.
type BuildChecks struct {
	retained RetainedCheck
	rows     map[uint64]*rowCheck // by generation
}

// Check verifies that a redefinition can apply the deleted events that it keeps. Unless it was forced, Check also compares its
// rows to the live ones: all of them under an edition, and otherwise the stopped rows of a projection with guards. An error means
// that the check is not finished.
func (k *BuildChecks) Check(ctx context.Context, m *fsm.Machine, c *projection.Catalog, g *projection.Generation) (none BuildCheck, err error) {
	live, _ := c.Find(g.Name)
	if live == nil || live.Defined == g.Defined {
		return none, nil
	}
	builtPosition := m.Folds().Folded(g.ID).Position
	v := m.View(0)
	defer v.Close()
	if check, err := checkRetained(ctx, m, c, g, &k.retained); check.Fault != "" || err != nil {
		return check, err
	}
	isCompared := isUnderEdition(m, c, g.Name)
	if submitted, err := submittedAs(v, g); !submitted.Abandonable || !g.Guarding() && !isCompared || err != nil {
		return none, err
	}

	blocked, err := Blocked(m, g)
	switch {
	case err != nil:
		return none, err
	case blocked != nil && !m.Erasures().Erased(blocked.Position): // the Activator rebuilds g without an erased event
		return BuildCheck{Fault: blockedText(g, blocked)}, nil
	case builtPosition < g.ID: // a later deletion may still remove a stopped row
		return none, errNotBuilt
	case isCompared:
		return k.compare(ctx, m, v, c, g)
	}

	position, err := newFailure(m, v, live, g)
	if err != nil {
		return none, err
	}
	if position > 0 {
		return BuildCheck{Fault: stoppedText(g, position)}, nil
	}
	return BuildCheck{rows: event.CheckedRows{CheckedThrough: map[string]uint64{g.Name: builtPosition}}}, nil
}

// FaultOfWaiting is like Check for the redefinitions under an edition that would go live with the pending schemas of c. If one
// has a fault, it returns the position to abandon, and the reason.
func (k *BuildChecks) FaultOfWaiting(ctx context.Context, m *fsm.Machine, c *projection.Catalog) (position uint64, why string, err error) {
	pending, _, waiting := c.Pending()
	v := m.View(0)
	defer v.Close()
	for _, g := range waiting {
		live, _ := c.Find(g.Name)
		if pending.Release.Defines(g.Name) || !isUnderEdition(m, c, g.Name) || live.Defined == g.Defined {
			continue
		}
		submitted, err := submittedAs(v, g)
		if err != nil {
			return 0, "", err
		}
		if !submitted.Abandonable {
			continue
		}
		// The dry run of the schemas has relied on a redefinition that precedes them, so they cannot go live without it.
		if check, err := k.compare(ctx, m, v, c, g); check.Fault != "" || err != nil {
			return max(g.Defined, pending.ID), check.Fault, err
		}
	}
	return 0, "", nil
}

// compare continues the check of a redefinition under an edition that was submitted without consent.
func (k *BuildChecks) compare(ctx context.Context, m *fsm.Machine, v *fsm.View, c *projection.Catalog, g *projection.Generation) (none BuildCheck, err error) {
	if k.rows == nil {
		k.rows = map[uint64]*rowCheck{}
	}
	maps.DeleteFunc(k.rows, func(generation uint64, _ *rowCheck) bool { return !c.Has(generation) })
	rows := cmp.Or(k.rows[g.ID], new(rowCheck))
	k.rows[g.ID] = rows
	if !rows.areBuilt(m, []*projection.Generation{g}, v.Position()) {
		return none, errNotBuilt
	}

	rows.forgetExpired()
	live, _ := c.Find(g.Name)
	given := consent{remedy: "it was released under an edition, so change it with 'cairn apply', which shows the rows, " +
		"or accept that with 'cairn projection apply --force' (force in the API)"}
	checked := map[string]uint64{}
	if why, err := rows.fault(ctx, m, v, live, g, given, checked); why != "" || err != nil {
		return BuildCheck{Fault: why}, err
	}
	rows.notePassed()
	return BuildCheck{rows: event.CheckedRows{CheckedThrough: checked}}, nil
}

// checkRetained is the part of BuildChecks.Check that concerns deleted events. It does not wait for the build.
func checkRetained(ctx context.Context, m fsm.Reader, c *projection.Catalog, g *projection.Generation, retained *RetainedCheck) (none BuildCheck, err error) {
	fault, err := retained.Fault(ctx, m, c, g)
	if fault == "" || err != nil {
		return none, err
	}
	v := m.View(0)
	defer v.Close()
	submitted, err := submittedAs(v, g)
	return BuildCheck{Fault: fault, DropsDeleted: submitted.MayDropDeleted}, err
}

// LiveCommand returns the command that activates g, unless an event that the check has not covered stops a row.
func (k BuildCheck) LiveCommand(g *projection.Generation, built uint64) (event.Command, error) {
	return event.SystemCommand(event.StreamProjections, event.TypeProjectionLive, struct {
		event.ProjectionLive
		event.CheckedRows
	}{event.ProjectionLive{Name: g.Name, Generation: g.ID, Built: built}, k.rows})
}

// DropDeletedCommand returns the command that restarts the build of g without the deleted events.
func DropDeletedCommand(m fsm.Reader, g *projection.Generation) (event.Command, error) {
	return defineCommand(m, g.Definition(), event.ProjectionDefined{Engine: g.Engine, Version: g.Version, Replaces: g.ID, DropsDeleted: true})
}

// submittedAs returns the event in which a client defined g, so that rebuilds inherit what the client has accepted.
func submittedAs(v *fsm.View, g *projection.Generation) (body event.CheckedDefinition, err error) {
	e, err := v.Stored(g.Defined)
	if err != nil {
		return body, fmt.Errorf("read the definition at position %d: %w", g.Defined, err)
	}
	err = json.Unmarshal(e.Data, &body)
	return body, err
}
