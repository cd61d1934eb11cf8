package fsm

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"cairn/event"
	"cairn/fsm/projection"
	"cairn/fsm/projection/schema"
)

// knows reports whether an event with one of an append's ids exists. Then the append may be a
// retry, and only Apply can decide.
func (v *View) knows(a *event.Append, version uint32) (bool, error) {
	_, known, err := v.ids().firstOf(a, version)
	return known, err
}

func compensates(a *event.Append) bool {
	return slices.ContainsFunc(a.Events, func(e event.Event) bool { return e.Compensates != "" })
}

// checkCompensates refuses an append if one of its events compensates an event that is neither in
// the stream nor earlier in the append. In logs created before ClusterVersionPlaceIDs, an unknown UUID is accepted
// if the stream is too long to scan.
func (v *View) checkCompensates(a *event.Append) (*event.Outcome, error) {
	if !compensates(a) {
		return nil, nil
	}
	ids := idScan{view: v, left: maxIDScan, known: make(map[streamID]bool, len(a.Events)), next: make(map[string]uint64)}
	for i := range a.Events {
		e := &a.Events[i]
		if e.Compensates != "" {
			found, err := ids.has(streamID{e.Stream, e.Compensates})
			if err != nil {
				return nil, err
			}
			if !found {
				return &event.Outcome{Code: event.Refused, Reason: fmt.Sprintf("event %d compensates %q, but stream %q has no event with that id", i, e.Compensates, e.Stream)}, nil
			}
		}
		ids.known[streamID{e.Stream, e.ID}] = true
	}
	return nil, nil
}

// Check validates the data of an append's events against the schemas of their types. Unless it rejects the append, it
// sets each event's schema version to the one that the client specified or that schema.Registry.Choose selects. Data
// of an older version must also be valid once it is upcast. A timer is exempt when it fires, because an accepted timer
// must fire.
//
// The node's schemas may be out of date. Apply verifies that every event of a type with schemas has a schema version or
// is marked event.BeforeSchemas, and that no version was selected from outdated schemas. An append with an existing
// event ID may be a retry, and is not rejected.
//
// For older cluster versions, Check also generates missing event IDs and removes fields that older nodes cannot decode,
// such as the append's key.
func (m *Machine) Check(a *event.Append) (*event.Outcome, error) {
	checksUpcasts := m.ClusterVersion() >= event.ClusterVersionValidUpcasts && !firesTimer(a)
	return m.checkAppend(a, checksUpcasts)
}

// CheckHistory is like Check for events that another log has accepted. It does not validate their upcasts, which a later
// schema in that history may correct.
func (m *Machine) CheckHistory(a *event.Append) (*event.Outcome, error) {
	return m.checkAppend(a, false)
}

func (m *Machine) checkAppend(a *event.Append, checksUpcasts bool) (*event.Outcome, error) {
	catalog := m.Catalog()
	version := m.ClusterVersion()
	if refusal := unsupported(a.Conditions, version); refusal != nil {
		return refusal, nil
	}
	if version < event.ClusterVersionHistory && a.HasHistory() { // without the mark, workers would act on the events
		return new(refused(versionNeeded("events that are marked as history need", event.ClusterVersionHistory, version))), nil
	}

	for _, i := range a.Unnamed { // clear the schema versions that an earlier Check selected
		a.Events[i].Schema = 0
	}
	a.Unnamed = nil
	a.Schemas = 0
	types := catalog.Types()
	for i := range a.Events {
		if version < event.ClusterVersionErasedCopies { // older nodes cannot store an event that arrives already erased
			a.Events[i].Erased = false
		}
		if version < event.ClusterVersionTraces {
			a.Events[i].Trace = ""
		}
		e := &a.Events[i]
		mayChoose := e.Schema == 0 && version >= event.ClusterVersionForms
		if mayChoose && (types.Newest(e.Type) > 0 || types.IsAlias(e.Type)) {
			a.Unnamed = append(a.Unnamed, i)
			a.Schemas = types.Count()
		}
		if checksUpcasts && e.Schema != 0 { // a version that this node has not applied yet may reject the upcast
			a.Schemas = types.Count()
		}
	}

	for i := range a.Events {
		refusal, err := m.conforms(catalog, &a.Events[i], i)
		if err != nil {
			return nil, err
		}
		if refusal == nil && checksUpcasts {
			refusal = m.upcastConforms(types, &a.Events[i], i)
		}
		if refusal == nil {
			continue
		}
		known, err := m.knowsAny(a)
		if err != nil || !known {
			return refusal, err
		}
		break
	}
	if version < event.ClusterVersionKeys {
		a.Key = ""
	}

	for i := range a.Events {
		e := &a.Events[i]
		if e.Schema == 0 {
			e.Schema = types.Unnamed(e.Type) // only a retry can still lack its version, and deduplication tolerates another
		}
		switch {
		case e.ID != "" || version >= event.ClusterVersionPlaceIDs:
		case version == 0:
			return &event.Outcome{Code: event.NotNow, Reason: notBorn}, nil
		default:
			e.ID = event.NewID()
		}
	}
	return nil, nil
}

// notBorn is the reason for rejecting appends that arrive before the log is created.
const notBorn = "the log is not created yet"

// conforms validates an event's data against its schema version. If the event specifies no version, conforms selects
// one and sets e.Schema.
func (m *Machine) conforms(c *projection.Catalog, e *event.Event, place int) (*event.Outcome, error) {
	if e.Schema == event.BeforeSchemas {
		return m.fromBefore(c, e, place), nil
	}
	types := c.Types()
	var v *schema.Violation
	if e.Schema == 0 && e.Erased { // an erased event has no data from which to infer the version
		e.Schema = types.Unnamed(e.Type)
	}
	if e.Schema == 0 {
		number, err := types.Choose(e)
		if errors.As(err, &v) {
			return violated(place, v.Type, v.Schema, v.Errors), nil
		}
		e.Schema = number
		if number != event.BeforeSchemas {
			return nil, err
		}
		return m.fromBefore(c, e, place), err
	}

	newest := types.Newest(e.Type)
	if e.Schema > newest {
		pending, _, _ := c.Pending()
		if pending.Has(e.Type, e.Schema) {
			return &event.Outcome{Code: event.NotNow, Reason: fmt.Sprintf("schema %d of type %q is not active yet", e.Schema, e.Type)}, nil
		}
		return schemaUnknown(e, place, newest), nil
	}
	if e.Erased { // an erased event has no data to validate
		return nil, nil
	}

	err := types.ValidateEvent(e, e.Schema)
	if errors.As(err, &v) {
		return violated(place, v.Type, v.Schema, v.Errors), nil
	}
	return nil, err
}

// placeholderID has the format of a generated event ID.
const placeholderID = "00000000-0000-7000-8000-000000000000"

// upcastConforms rejects an event that readers of the latest schema version would receive with invalid data. An event that
// already has that version costs one map lookup.
func (m *Machine) upcastConforms(types *schema.Registry, e *event.Event, place int) *event.Outcome {
	number := e.Schema
	if number == event.BeforeSchemas {
		number = 0
	}
	if e.Erased || !types.NeedsUpcast(e.Type, number) {
		return nil
	}

	// An upcast may read the fields that only Apply assigns, so they get plausible values.
	_, last := m.Applied()
	stored := *e
	stored.Schema = number
	stored.Position = last + 1
	stored.Version = 1
	stored.Time = m.Time()
	stored.ID = cmp.Or(e.ID, placeholderID)
	v := types.UpcastViolation(stored)
	if v == nil {
		return nil
	}
	v.Errors[0].Message += fmt.Sprintf(` after the upcast from schema %d of type %s: change the data, `+
		`or register a version whose "from" upcast converts it`, number, e.Type)
	return violated(place, v.Type, v.Schema, v.Errors)
}

// fromBefore validates an event whose data format predates the first schema of its type. It rejects the event if the
// type has been renamed and a projection with guards has rules only for the new name, or if the cluster version cannot
// store such events. If the type has no schemas, the event is treated as an ordinary one.
func (m *Machine) fromBefore(c *projection.Catalog, e *event.Event, place int) *event.Outcome {
	if m.ClusterVersion() < event.ClusterVersionImports {
		if c.Types().Newest(e.Type) > 0 {
			return &event.Outcome{Code: event.Refused, Reason: fmt.Sprintf(
				"event %d has before_schemas, which needs cluster version %d: see 'cairn cluster upgrade'", place, event.ClusterVersionImports)}
		}
		e.Schema = 0
		return nil
	}
	for _, g := range c.Guarding() {
		for old, current := range c.OldNames(g.Definition()) {
			if old == e.Type && g.Matches(e) {
				return &event.Outcome{Code: event.Refused, Reason: fmt.Sprintf(
					"event %d would have the old type name %s, but projection %s has rules only for the new name %s: add rules for both names to the projection", place, old, g.Name, current)}
			}
		}
	}
	return nil
}

func (m *Machine) knowsAny(a *event.Append) (bool, error) {
	v := m.View(0)
	defer v.Close()
	return v.knows(a, m.ClusterVersion())
}

func schemaUnknown(e *event.Event, place int, newest uint32) *event.Outcome {
	message := fmt.Sprintf("the newest schema of type %q is %d: to use a newer one, register it first with 'cairn schema put'", e.Type, newest)
	if newest == 0 {
		message = fmt.Sprintf("type %q has no schemas: register one first with 'cairn schema put', or name none", e.Type)
	}
	return violated(place, e.Type, e.Schema, []event.ViolationError{{Message: message}})
}

func violated(place int, typ string, number uint32, errors []event.ViolationError) *event.Outcome {
	return &event.Outcome{Code: event.SchemaViolation, Violation: &event.Violation{Event: place, Type: typ, Schema: number, Errors: errors}}
}

// stale reports whether an append was validated against outdated schemas, or shares a stream with an earlier stale
// append in the same entry. Only Apply may call it.
func (d *decider) stale(a *event.Append) bool {
	types := d.state.catalog.Types()
	outdated := a.Schemas != 0 && a.Schemas != types.Count()
	isStale := func(e event.Event) bool {
		_, followsStale := d.frame.stale[e.Stream]
		// A new name without schemas of its own has no version, so only a.Schemas shows that Check knew the rename.
		return followsStale || e.Schema == 0 && (types.Newest(e.Type) > 0 || a.Schemas == 0 && types.IsAlias(e.Type))
	}
	if !outdated && !slices.ContainsFunc(a.Events, isStale) {
		return false
	}
	if d.frame.stale == nil {
		d.frame.stale = make(map[string]struct{})
	}
	for i := range a.Events {
		d.frame.stale[a.Events[i].Stream] = struct{}{}
	}
	return true
}

// tooEarly returns a rejection reason if an event uses a type name that a pending schema introduces by renaming a type.
// Otherwise it returns "".
func (d *decider) tooEarly(a *event.Append) string {
	for i := range a.Events {
		if p := d.state.catalog.Awaits(a.Events[i].Type); p != nil {
			return fmt.Sprintf("schema %d of type %q, which gives it the name %q, is not active yet", p.Number, p.Type, a.Events[i].Type)
		}
	}
	return ""
}
