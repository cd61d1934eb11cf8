package trial

import (
	"context"
	"encoding/json"
	"errors"
	"slices"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/rows"
	"cairn/fsm"
	"cairn/fsm/projection"
	"cairn/fsm/projection/schema"
)

// Draft assembles a release. It is a reader whose catalog has the definitions added so far, so that each is checked
// against the earlier ones. Schemas must be added before projections. A Draft is not safe for concurrent use.
//
// Its methods return a *fsm.RefusedError for a definition that the state machine would refuse.
type Draft struct {
	*Sandbox
	before  *Sandbox
	release event.ReleaseStaged
}

// NewDraft returns an empty release with the options of r, on top of the definitions in s, which only Activate changes.
func NewDraft(s *Sandbox, r *api.Release) (*Draft, error) {
	d := &Draft{Sandbox: new(*s), before: s}
	d.release = event.ReleaseStaged{Checked: s.catalog.Edited(), StopRows: r.StopRows, DropDeleted: r.DropDeleted, Edition: r.Edition, Accept: r.Accept}
	if s.ClusterVersion() >= event.ClusterVersionConsent {
		d.release.Planned = r.Planned
	}
	d.release.AllowsNarrowing = s.ClusterVersion() >= event.ClusterVersionSingleReleases
	return d, d.add(event.StreamTypes, event.TypeReleaseStaged, d.release)
}

// add applies one event of the release. The checks that concern several definitions are left to Preview.
func (d *Draft) add(stream, typ string, body any) error {
	data, err := json.Marshal(body)
	if err != nil {
		return err
	}
	d.position++
	next, err := d.catalog.With(&event.Event{Position: d.position, Stream: stream, Type: typ, Data: data})
	if err != nil {
		return asRefused(err)
	}
	d.catalog = next
	return nil
}

func asRefused(err error) error {
	if refusal, ok := errors.AsType[*event.Refusal](err); ok {
		return fsm.Refusal(&event.Outcome{Code: event.Refused, Reason: refusal.Reason})
	}
	return err
}

// AddSchema adds a schema that does not exist yet.
func (d *Draft) AddSchema(r *schema.Registration) error {
	d.release.Schemas = append(d.release.Schemas, r.Event())
	return d.add(event.StreamTypes, event.TypeSchemaStaged, r.Event())
}

// AddProjection adds a projection, unless it needs no new generation.
func (d *Draft) AddProjection(ctx context.Context, name string, definition []byte) error {
	body, err := rows.Definition(d, name, definition)
	if err != nil {
		return err
	}
	if _, err := rows.KeepDeleted(ctx, d, &body, slices.Contains(d.release.DropDeleted, name)); err != nil {
		return err
	}
	body.DeletionsBefore = 0 // rows.ReleaseCheck judges any loss once the release is staged
	return d.define(body)
}

// DropUnconvertible makes the release rebuild a projection without its deleted events, if the new schemas cannot convert
// one of them. The loss is permanent, so the search has no time limit of its own.
func (d *Draft) DropUnconvertible(ctx context.Context, name string) error {
	current := d.before.catalog.Newest(name)
	proposed := successor(d, d.catalog, name)
	if current == nil {
		return nil
	}

	v := d.View(0)
	defer v.Close()
	position, err := rows.UnconvertibleFor(ctx, v, d.before.catalog, d.catalog, current, proposed)
	if err != nil || position == 0 || !v.Deletions.Deleted(position) {
		return err
	}

	d.release.Projections = slices.DeleteFunc(d.release.Projections, func(p event.ProjectionDefined) bool { return p.Name == name })
	return d.define(event.ProjectionDefined{
		Name:         name,
		Definition:   proposed.Definition().Canonical(),
		Engine:       proposed.Engine,
		Version:      d.ClusterVersion(),
		Schemas:      d.catalog.Pins(proposed.Projection),
		DropsDeleted: true,
	})
}

func (d *Draft) define(body event.ProjectionDefined) error {
	body.Release = d.catalog.Staged().ID
	err := d.add(event.StreamProjections, event.TypeProjectionDefined, body)
	if errors.As(err, new(*event.Unchanged)) {
		return nil
	}

	// The state machine sets these two fields.
	body.Release = 0
	body.Schemas = nil
	d.release.Projections = append(d.release.Projections, body)
	return err
}

// Builds returns the generations that the release would activate: those that it defines, and those that its schemas affect.
func (d *Draft) Builds() (all []*projection.Generation) {
	for _, name := range d.catalog.Names() {
		live, next := d.catalog.Find(name)
		switch {
		case next != nil:
			all = append(all, next)
		case len(d.catalog.AffectedTypes(live)) > 0 || d.catalog.LacksAliases(name):
			next = successor(d, d.catalog, name)
			next.ID = simulated // so that it skips all erased events
			all = append(all, next)
		}
	}
	return all
}

// Protect names the projections whose rows the release must not stop, even with consent.
func (d *Draft) Protect(names []string) { d.release.Protected = names }

// IsEmpty reports whether the release would change nothing.
func (d *Draft) IsEmpty() bool { return len(d.release.Schemas)+len(d.release.Projections) == 0 }

// Command returns the command that stages the release. The state machine refuses it if definitions have changed since the
// sandbox was created.
func (d *Draft) Command() (event.Command, error) {
	return event.SystemCommand(event.StreamTypes, event.TypeReleaseStaged, d.release)
}

// Preview validates the release as a whole, and finds what its schemas would change. It returns one result for each.
func (d *Draft) Preview(ctx context.Context) ([]SchemaPreview, error) {
	staged := new(*d.before)
	if err := staged.apply(d.Command()); err != nil {
		return nil, asRefused(err)
	}
	next := staged.catalog
	return preview(ctx, d.before, d.before.catalog, next, next.Staged().Schemas)
}

// Activate makes the release take effect in the sandbox on which it is based.
func (d *Draft) Activate() error {
	if err := d.before.apply(d.Command()); err != nil {
		return asRefused(err)
	}
	return asRefused(d.before.activate())
}
