package projections

import (
	"context"
	"slices"
	"strings"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/rows"
	"cairn/feature/rows/trial"
	"cairn/fsm"
	"cairn/fsm/projection"
	"cairn/fsm/projection/schema"
	"cairn/httpapi/request"
)

// A schema applies to its event type in every stream. A caller with the define permission may therefore register one
// only if the permission matches the type's name and all events of the type are in streams that the caller may read and
// append to.

// Quotas for the number and total size of the schemas under one token's name patterns, an eighth of the cluster's
// limits. Schemas cannot be deleted.
const (
	schemasShare     = 512
	schemaBytesShare = 8 << 20
)

func mayRegister(x *request.Exchange) error {
	if !x.Caller.DefinesSome() {
		return request.MayAdminister(x)
	}
	typ, _, err := pathSchema(x)
	if err != nil {
		return err
	}
	return x.Access.NeedsName(typ)
}

// mayReadSchemas allows every caller except tokens that have only the metrics permission.
func mayReadSchemas(x *request.Exchange) error {
	return x.Access.Needs("read", !x.Caller.OnlyMetrics())
}

// ownSchema authorizes a schema registration by a non-admin caller with the define permission. A nil *ownSchema allows
// everything. It is not safe for concurrent use.
type ownSchema struct {
	*Service
	x       *request.Exchange
	r       *schema.Registration
	names   []string // the event type's name, followed by its other names from renames
	through uint64   // last log position scanned for events of the type
}

// ownSchemaOf creates the authorizer for a schema registration and runs its initial check. It returns nil if no check
// is needed because the caller is an admin or the schema version already exists.
func (s *Service) ownSchemaOf(ctx context.Context, x *request.Exchange, typ string, number uint32, body []byte) (*ownSchema, error) {
	if x.Caller.Rights.Admin {
		return nil, nil
	}
	r, err := schema.Parse(typ, number, body)
	if err != nil {
		return nil, err
	}
	if err := s.AwaitCurrent(ctx); err != nil {
		return nil, err
	}

	types := s.Reads.Catalog().Coming()
	if types.Registration(typ, number) != nil {
		return nil, nil
	}
	if r.Renamed != "" {
		return nil, x.Access.Lacks("admin", "A new name for a type affects all projections that have rules for it, so an admin must register this schema")
	}

	o := &ownSchema{Service: s, x: x, r: r, names: []string{typ}}
	for _, name := range types.Types() {
		if name == typ || types.Current(name) != types.Current(typ) {
			continue
		}
		if !x.Caller.MayDefine(name) {
			return nil, x.Access.Lacks("define "+name, "That is another name of type %s, so an admin must register this schema", typ)
		}
		o.names = append(o.names, name)
	}
	return o, o.check(ctx)
}

// check returns an error if the schema would exceed the caller's quota or apply to other teams' events. It scans only
// the events appended since its last call.
func (o *ownSchema) check(ctx context.Context) error {
	types := o.Reads.Catalog().Coming()
	count := 1
	bytes := len(o.r.Canonical())
	if types.Registration(o.r.Type, o.r.Number) != nil { // the draft of a release already includes the schema
		count, bytes = 0, 0
	}
	for _, typ := range o.x.Access.SharingWith(o.names[0], types.Types()) {
		for n := uint32(1); n <= types.Newest(typ); n++ {
			count++
			bytes += len(types.Registration(typ, n).Canonical())
		}
	}
	if count > schemasShare || bytes > schemaBytesShare {
		return o.x.Access.Lacks("admin", "Its types have a quota of %d schemas and %d MiB in total. Ask an admin",
			schemasShare, schemaBytesShare>>20)
	}
	return o.checkEvents(ctx)
}

// checkEvents returns an error if the type has events in a stream that the caller may not both read and append to.
func (o *ownSchema) checkEvents(ctx context.Context) error {
	caller := o.x.Caller
	if caller.MayReadAll() && caller.MissingToAppend([]string{"*"}) == "" {
		return nil
	}
	v := o.Reads.View(0)
	defer v.Close()

	ofType := event.Filter{Query: event.Query{Items: []event.QueryItem{{Types: o.names}}}}
	isOwn := func(e *event.Event) (bool, error) {
		if caller.MayRead(e.Stream) && caller.MayAppendType(e.Stream, e.Type) {
			return true, nil
		}
		return false, o.x.Access.Lacks("admin", "A schema applies in every stream, and type %s has events in streams that the token may not both read and append to. "+
			"Use another type, or ask an admin", o.r.Type)
	}

	err := v.Each(ctx, fsm.Selection{Filter: ofType, After: o.through}, isOwn)
	if err == nil && o.r.Converts() { // the dry run evaluates the upcast for pending timers too
		err = v.EachPendingTimer(ctx, o.names, 0, func(_ string, a *event.Append) error {
			for _, e := range a.Events {
				if !slices.Contains(o.names, e.Type) {
					continue
				}
				if _, err := isOwn(&e); err != nil {
					return err
				}
			}
			return nil
		})
	}
	if err != nil && ctx.Err() != nil {
		return o.x.Access.Lacks("admin", "Type %s has too many events to check in time that all are in the token's streams. Ask an admin", o.r.Type)
	}
	o.through = v.Position()
	return err
}

// sift removes other teams' projections from faults, because the messages may quote their rows. It returns an error if
// the schema would break such a projection or could never become active. stop_rows does not override this.
func (o *ownSchema) sift(ctx context.Context, faults *trial.SchemaFaults) error {
	if o == nil {
		return nil
	}
	if err := o.check(ctx); err != nil { // check again, because the dry run may have read newer events
		return err
	}

	catalog := o.Reads.Catalog()
	foreignErr := o.x.Access.Lacks("admin", "A projection with guards that is not the token's own could not fold the new schema version. Fix the schema, or ask an admin")
	for name, stops := range faults.Stops {
		if !owns(o.x, catalog, name) || catalog.Newest(name) == nil {
			return foreignErr
		}
		if slices.ContainsFunc(stops, func(row api.FailedRow) bool { return row.Key == "" }) {
			return o.x.Access.Lacks("admin", "Projection %s would have an event without a key. That would block this schema and all later ones. Fix the projection or the "+
				"upcast first", name)
		}
	}

	for i, hazard := range faults.Hazards {
		newest := catalog.Newest(hazard.Projection)
		switch {
		case hazard.Projection == "" || newest != nil && owns(o.x, catalog, newest.Name):
		case newest == nil || newest.Guarding():
			return foreignErr
		default:
			faults.Hazards[i] = trial.Hazard{Reason: "it would stop rows of other teams' projections: " + newest.Name + ". Ask the owner or an admin to release both together"}
		}
	}

	var ownExamples []api.FailedExample
	for _, example := range faults.Examples {
		newest := catalog.Newest(example.Projection)
		switch {
		case newest == nil:
		case owns(o.x, catalog, example.Projection):
			ownExamples = append(ownExamples, example)
		case o.x.Caller.MayAppendToSome(newest.Definition().Match.Reach()): // the failure matters only if the caller can append events that this projection matches
			return foreignErr
		}
	}
	faults.Examples = ownExamples
	return o.checkUnblocked(catalog)
}

// harmToOthers returns why the schema should be rejected for the sake of other teams' projections without guards, or "".
// It names those projections, but quotes nothing from their rows. stop_rows overrides this rejection, because a team
// that only reads an event type must not be able to veto its changes.
func (o *ownSchema) harmToOthers(preview *trial.SchemaPreview) string {
	if o == nil {
		return ""
	}
	catalog := o.Reads.Catalog()
	var harmed []string
	for _, name := range catalog.Names() {
		g := catalog.Newest(name)
		if g.Guarding() || owns(o.x, catalog, name) || !o.x.Caller.MayAppendToSome(g.Definition().Match.Reach()) {
			continue
		}
		stops := slices.ContainsFunc(preview.Stops, func(row api.StoppedRow) bool { return row.Projection == name })
		failsExample := slices.ContainsFunc(preview.Examples, func(f api.FailedExample) bool { return f.Projection == name })
		if stops || failsExample {
			harmed = append(harmed, name)
		}
	}
	if len(harmed) == 0 {
		return ""
	}
	return "it would stop rows of other teams' projections: " + strings.Join(harmed, ", ") + ". Ask their owners to handle both schema versions first, " +
		"or keep the fields that they read; with stop_rows it is registered anyway"
}

// protected lists the projections whose rows sift and harmToOthers keep the schema from stopping, so that the check of the
// whole log applies the same rules.
func (o *ownSchema) protected(stopRows bool) []string {
	if o == nil || o.Reads.ClusterVersion() < event.ClusterVersionSingleReleases {
		return nil
	}
	catalog := o.Reads.Catalog()
	return slices.DeleteFunc(catalog.Names(), func(name string) bool {
		g := catalog.Newest(name)
		mayStop := stopRows || !o.x.Caller.MayAppendToSome(g.Definition().Match.Reach())
		return owns(o.x, catalog, name) || mayStop && !g.Guarding()
	})
}

// checkUnblocked returns an error if one of the caller's projections has a pending redefinition that cannot go live.
// Activating the schema could withdraw that redefinition, and the schema was not tested against the old definition.
// First definitions are exempt, because schemas never wait for them.
func (o *ownSchema) checkUnblocked(c *projection.Catalog) error {
	for _, g := range c.Generations() {
		live, _ := c.Find(g.Name)
		isChange := live != nil && g != live
		if !o.r.Converts() || !isChange || !owns(o.x, c, g.Name) {
			continue
		}
		blocked, err := rows.Blocked(o.Reads, g)
		if err != nil {
			return err
		}
		if blocked != nil {
			return o.x.Access.Lacks("admin", "The new definition of projection %s can't go live, and the old one may not fold the new schema version. Fix or delete the "+
				"projection first", g.Name)
		}
	}
	return nil
}

// siftPreview removes the details that the caller may not see from a schema dry-run result.
func (o *ownSchema) siftPreview(t *api.SchemaTrial) {
	if o == nil {
		return
	}
	hidden := func(name string) bool { return !o.MayReadProjection(o.x.Caller, name) }
	t.Readers = nil
	t.Stops = slices.DeleteFunc(t.Stops, func(row api.StoppedRow) bool { return hidden(row.Projection) })
	t.Examples = slices.DeleteFunc(t.Examples, func(f api.FailedExample) bool { return hidden(f.Projection) })
	t.Changed = slices.DeleteFunc(t.Changed, func(p api.ChangedValues) bool { return hidden(p.Projection) })
	refusals := len(t.Refused)
	t.Refused = slices.DeleteFunc(t.Refused, func(e api.RefusedEvent) bool { return hidden(e.Projection) })
	for i := range t.Writers {
		if len(t.Refused) < refusals && t.Writers[i].Reason != "" { // the reason may be a guard message from a projection that the caller may not read
			t.Writers[i].Reason = "an admin can see why"
		}
	}
}
