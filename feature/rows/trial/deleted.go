package trial

import (
	"context"
	"strings"

	"cairn/event"
	"cairn/feature/rows"
	"cairn/fsm"
)

// deletedEvents is the state with which a dry run applies the deleted events that its build would keep.
type deletedEvents struct {
	seesDeleted bool              // the run applies them
	sawDeleted  bool              // it has read one
	streamEnds  map[string]uint64 // cached results of StreamEnd in the current view
	endedEvents int               // events that it has read in vain, because their rows were deleted with their streams
}

// maxEndedEvents is the value of endedEvents at which a dry run stops reading deleted events. In a log with years of expired
// streams, it would otherwise never reach an existing row.
const maxEndedEvents = 10_000

// hasGivenUp reports whether the rows of truncated streams may lack deleted events because of maxEndedEvents.
func (d *deletedEvents) hasGivenUp() bool { return d.endedEvents >= maxEndedEvents }

// inherit decides which deleted events the definition keeps, as submitting it would, and sets Drops and Unseen.
func (t *trial) inherit(ctx context.Context, m fsm.Reader) error {
	ctx, cancel := context.WithTimeout(ctx, 2*trialTime)
	defer cancel()
	g := *t.gen
	proposal := event.ProjectionDefined{Name: g.Name, Definition: g.Definition().Canonical(), Engine: g.Engine, Schemas: g.Schemas, Version: g.Version}
	isLossless, err := rows.KeepDeleted(ctx, m, &proposal, false /* mayDrop */)
	if err != nil {
		return err
	}
	t.Drops = !isLossless

	v := m.View(0)
	defer v.Close()
	m.Catalog().Inherit(&g, proposal.KeepsDeleted) // includes the deletions during the search
	t.gen = &g
	t.Unseen, err = v.CountUnseen(&g)
	return err
}

// isDeleted reports whether e only contributes to the rows. Guards do not see a deleted event, and it is not counted.
func (t *trial) isDeleted(e *event.Event) bool {
	return t.seesDeleted && t.view.Deletions.Deleted(e.Position)
}

// resolve returns the event to apply for a stored one, or nil.
func (t *trial) resolve(e *event.Event) (_ *event.Event, err error) {
	if !t.isDeleted(e) {
		resolver := t.view.Resolver()
		return resolver.Resolve(t.gen, e)
	}
	t.sawDeleted = true
	end, known := t.streamEnds[e.Stream]
	if !known || end > 0 && end < e.Position {
		if end, err = t.view.StreamEnd(e.Stream, e.Version); err != nil {
			return nil, err
		}
		t.streamEnds[strings.Clone(e.Stream)] = end
	}
	if end > 0 && t.gen.ByStream() {
		t.endedEvents++
	}
	return rows.ResolveDeleted(t.view, t.catalog, t.gen, e, end > 0)
}

// compareDeleted applies a deleted event in the dry run of a schema. proposed is its result from resolve. The baseline resolves it
// separately, because the retained fields are converted for each generation.
func (t *trial) compareDeleted(stored, proposed *event.Event, unknown bool) error {
	if _, err := t.catalog.Upcast(t.gen, proposed); err != nil {
		return nil // findHazards reports the event; both runs skip it, so that their rows remain comparable
	}
	resolved, err := t.now.resolve(stored)
	if err != nil {
		return err
	}
	var active []folded
	if resolved != nil {
		active = t.now.step(resolved, unknown, nil)
	}
	t.compareParts(proposed, active, t.step(proposed, unknown, active))
	return nil
}
