package rows

import (
	"context"
	"encoding/json"
	"fmt"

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

// CheckBuild verifies that a redefinition can apply the deleted events that it keeps. If it has guards, CheckBuild also
// compares its stopped rows to the live ones. An error means that the check is not finished.
func CheckBuild(ctx context.Context, m fsm.Reader, c *projection.Catalog, g *projection.Generation, retained *RetainedCheck) (none BuildCheck, err error) {
	live, _ := c.Find(g.Name)
	if live == nil || live.Defined == g.Defined {
		return none, nil
	}
	builtPosition := m.Folds().Folded(g.ID).Position
	v := m.View(0)
	defer v.Close()
	if check, err := checkRetained(ctx, m, c, g, retained); check.Fault != "" || err != nil {
		return check, err
	}
	if submitted, err := submittedAs(v, g); !submitted.Abandonable || !g.Guarding() || err != nil {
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

// checkRetained is the part of CheckBuild that concerns deleted events. It does not wait for the build.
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
