package projection

import (
	"bytes"
	"cmp"
	"maps"
	"slices"

	"cairn/event"
	"cairn/fsm/projection/expr"
	"cairn/fsm/projection/schema"
)

// From event.ClusterVersionRetainedFields on, an extract describes itself: it records its schema version, and which of the
// fields that projections read were absent. Any later rules can therefore tell whether it has what they need. If projections
// receive different versions of the event, the extract has one form for each. A conversion may lose precision or supply
// defaults, so one more form holds the stored values from which the others were converted.
//
// An earlier extract records only the fields that were present. The others follow from the rules for which it was made.
//
// Catalog.Extract makes an extract once, on the leader. Every later fold of the event then takes these steps:
//
//  1. fold.WithExtract reads the extract, and FromExtract decides whether it applies to the generation at all.
//  2. FromExtract tries the forms, first those in the version that the generation receives. It uses another form only if
//     startFrom finds that converting it gives the same values as converting the stored event would.
//  3. convertForm converts the form field by field. It succeeds if that determines every field that the rules read.
//  4. Catalog.Upcast passes a sufficient extract to the rules, and stops the row for an insufficient one.
//
// The scripts in testdata/retained are worked cases, which TestRetained_Scripts in package fsm runs. Begin with fields.txt. Rows
// depend on every decision here, so a change needs a new cluster version.

// FromExtract returns its verdict in Event.Schema, which Upcast examines next. These values continue those of ExtractSchema, so
// no stored event has one.
const (
	sufficientExtract   = event.BeforeSchemas - maxSchemas - 1
	insufficientExtract = event.BeforeSchemas - maxSchemas - 2
)

// plannedForm is an event in one schema version, with the fields that are retained of it.
type plannedForm struct {
	version    schema.Version
	correction uint32 // see event.Extract.Correction
	received   *event.Event
	reads      *Reads
}

// withForm adds f to forms, or its fields to an equal form.
func withForm(forms []plannedForm, f plannedForm) []plannedForm {
	for _, other := range forms {
		if other.version == f.version && other.correction == f.correction && bytes.Equal(other.received.Data, f.received.Data) {
			other.reads.add(f.reads)
			return forms
		}
	}
	return append(forms, f)
}

// withStoredForm adds to forms the stored fields of e from which they were converted.
func (c *Catalog) withStoredForm(forms []plannedForm, e *event.Event) []plannedForm {
	stored := plannedForm{version: schema.Version{Type: e.Type, Number: e.Schema}, received: e, reads: newReads()}
	for _, f := range forms {
		version := c.coming.VersionOf(f.version.Type, f.version.Number)
		data, _, ok := f.reads.Extract(f.received)
		hasStoredData := f.correction == 0 && c.coming.Between(stored.version, version).KeepsData()
		if !ok || e.ContentType != "" || hasStoredData {
			continue
		}
		maps.Copy(stored.reads.meta, f.reads.meta)
		for _, name := range c.coming.Origins(e, version, f.reads.fields(), schema.Retained(data, f.reads.data)) {
			stored.reads.data[name] = true
		}
	}
	if len(stored.reads.data) == 0 {
		return forms
	}
	return withForm(forms, stored)
}

// Extract returns the fields of the deleted event e that the given generations need to apply it again. ok is false if they
// need the whole payload.
func (c *Catalog) Extract(e *event.Event, dependents []*Generation) (_ event.Extract, ok bool) {
	var forms []plannedForm
	received := make([]*event.Event, len(dependents))
	for i, g := range dependents {
		var err error
		if received[i], err = c.Upcast(g, e); err != nil {
			return event.Extract{}, false
		}
		version := g.versionOf(received[i])
		forms = withForm(forms, plannedForm{version, g.CorrectionFor(e).Ordinal, received[i], g.foldReads(version.Type)})
	}
	forms = c.withStoredForm(forms, e)

	all := make([]event.Extract, len(forms))
	for i, f := range forms {
		x := &all[i]
		if x.Data, x.Meta, ok = f.reads.Extract(f.received); !ok {
			return event.Extract{}, false
		}
		x.Schema = f.version.Number
		x.Correction = f.correction
		x.AbsentData = absentMembers(x.Data, f.reads.data)
		x.AbsentMeta = absentMembers(x.Meta, f.reads.meta)
		if f.version.Type != e.Type || slices.ContainsFunc(dependents, func(g *Generation) bool { return g.IsFormerName(e.Type) }) {
			x.Type = f.version.Type
		}
	}
	x := withForms(&event.Extract{Position: e.Position, Size: len(e.Data), OfRow: slices.ContainsFunc(dependents, (*Generation).ByStream)}, all)

	// Nodes apply either the payload or the extract, depending on when they get to the event, and must reach the same rows.
	for i, g := range dependents {
		if !g.appliesAlike(received[i], g.FromExtract(e, &x)) {
			return event.Extract{}, false
		}
	}
	return x, true
}

// withForms returns an extract of the same event as x that consists of the given forms.
func withForms(x *event.Extract, forms []event.Extract) event.Extract {
	result := forms[0]
	result.Position = x.Position
	result.Size = x.Size
	result.OfRow = x.OfRow
	result.Described = true
	result.OtherForms = forms[1:]
	return result
}

// KnownForms returns an extract without the forms that depend on schema versions that c lacks, because a log that is restored to
// c may give those versions another meaning. ok is false if no form remains.
func (c *Catalog) KnownForms(x event.Extract, storedType string) (_ event.Extract, ok bool) {
	if !x.Described {
		return x, true
	}
	forms := slices.DeleteFunc(append([]event.Extract{x}, x.OtherForms...), func(form event.Extract) bool {
		typ := cmp.Or(form.Type, storedType)
		isLater := form.Schema > c.coming.Newest(typ) || form.Correction > c.coming.Corrections()
		return isLater || c.coming.Current(typ) != c.coming.Current(storedType)
	})
	if len(forms) == 0 {
		return x, false
	}
	return withForms(&x, forms), true
}

// versionOf returns the version to record for a result of Upcast.
func (g *Generation) versionOf(received *event.Event) schema.Version {
	if goal := g.goal(received.Type); received.Schema == 0 && goal > 1 {
		return schema.Version{Type: received.Type, Number: goal} // Upcast has checked that the missed upcasts make no difference
	}
	return schema.Version{Type: received.Type, Number: received.Schema}
}

// appliesAlike reports whether the rules of g read the same from a result of Upcast as from one of FromExtract.
func (g *Generation) appliesAlike(whole, reduced *event.Event) bool {
	sameRules := g.rulesOf(whole.Type) == g.rulesOf(reduced.Type)
	sameName := g.NameOf(whole.Type) == g.NameOf(reduced.Type) || len(g.typeReaders(g.rulesOf(whole.Type))) == 0
	if reduced.Schema != sufficientExtract || !sameRules || !sameName {
		return false
	}
	reads := g.foldReads(whole.Type)
	want, _, _ := reads.Extract(whole)
	got, _, _ := reads.Extract(reduced)
	return bytes.Equal(got, want) || schema.Whole(got).Agrees(schema.Whole(want), nil, true /* all */)
}

// absentMembers returns the names that the JSON object lacks, sorted.
func absentMembers(object []byte, names map[string]bool) []string {
	present := memberNames(object, nil)
	return slices.DeleteFunc(slices.Sorted(maps.Keys(names)), func(name string) bool { return present[name] })
}

// memberNames returns the names in a JSON object, which may be empty, together with some others.
func memberNames(object []byte, others []string) map[string]bool {
	names := map[string]bool{}
	if value, err := expr.Parse(object); err == nil {
		for name := range value.Members() {
			names[name] = true
		}
	}
	for _, name := range others {
		names[name] = true
	}
	return names
}

// FromExtract returns a copy of the wiped event e with its extract as the payload, for Catalog.Upcast. If the extract does not
// apply to g, the copy is marked as erased and affects no row.
func (g *Generation) FromExtract(e *event.Event, x *event.Extract) *event.Event {
	reduced := *e
	reduced.Erased = x == nil || g.ByStream() && !x.OfRow || g.predatesRules(e, x)
	if reduced.Erased {
		reduced.Data, reduced.Meta = nil, nil
		return &reduced
	}
	reduced.Type = cmp.Or(x.Type, e.Type)
	reduced.DataSize = uint32(x.Size)
	reduced.Data, reduced.Meta = x.Data, x.Meta
	correction := g.CorrectionFor(e).Ordinal
	if !x.Described && g.firstRules == nil && correction == 0 && !g.isCorrectedSince(e, x) {
		reduced.Schema = ExtractSchema(x.Schema) // see upcastExtract
		return &reduced
	}

	// The forms in the version that g receives come first, because a conversion may lose precision.
	forms := append([]event.Extract{*x}, x.OtherForms...)
	for _, isOwnVersion := range []bool{true, false} {
		for _, form := range forms {
			form.Type = cmp.Or(form.Type, e.Type)
			form.Described = x.Described
			isAsReceived := g.Receives(form.Type) == g.types.VersionOf(form.Type, form.Schema) && form.Correction == correction
			if isOwnVersion != isAsReceived {
				continue
			}
			if x.Described && !isOwnVersion && !g.startFrom(e, &form) {
				continue
			}
			if typ, data, ok := g.convertForm(e, &form); ok {
				reduced.Type, reduced.Schema = typ, sufficientExtract
				reduced.Data, reduced.Meta = data, form.Meta
				return &reduced
			}
		}
	}
	reduced.Schema = insufficientExtract
	return &reduced
}

// NeedsNoExtract reports whether g applies the wiped events of a type even if no projection had a rule for them, because the
// rule was added later and reads no payload. Rows that are keyed by stream are exempt, because they may have ended with it.
func (g *Generation) NeedsNoExtract(typ string) bool {
	return g.firstRules != nil && !g.ByStream() && newReads().covers(g.foldReads(g.Receives(typ).Type))
}

// startFrom reports whether converting a form gives g the same values as converting the stored event e would. If the form has
// the stored data, startFrom labels it with the stored version, to which a corrected upcast may apply.
func (g *Generation) startFrom(e *event.Event, form *event.Extract) bool {
	types := g.types
	stored := schema.Version{Type: e.Type, Number: e.Schema}
	extracted := types.VersionOf(form.Type, form.Schema)
	target := g.Receives(form.Type)
	isOnTheWayUp := types.Precedes(stored, extracted) && types.Precedes(extracted, target) && !types.ReplacesUpcast(extracted, target, 0)
	isOnTheWayDown := types.Precedes(extracted, stored) && types.Precedes(target, extracted)
	isOnTheWay := (isOnTheWayUp || isOnTheWayDown) && g.CorrectionFor(e).Ordinal == 0
	readsNoData := e.ContentType != "" || g.foldReads(target.Type).fields().IsEmpty()
	if isOnTheWay || readsNoData {
		return true
	}
	if form.Correction > 0 || !types.Between(stored, extracted).KeepsData() {
		return false
	}
	form.Type, form.Schema = stored.Type, stored.Number
	if stored.Number == 0 && extracted.Type == stored.Type {
		form.Schema = min(extracted.Number, 1) // the event conformed to the first schema
	}
	return true
}

// earlierVersion returns the version of an extract of e that does not describe itself.
func (g *Generation) earlierVersion(e *event.Event, x *event.Extract) schema.Version {
	return g.types.Conversion(cmp.Or(x.Type, e.Type), x.Schema, true /* conforms */, func(string) uint32 { return 0 }).End
}

// isCorrectedSince reports whether an extract that does not describe itself may be the result of an upcast that was replaced
// since. Schemas of earlier cluster versions do not count, because that would change existing rows.
func (g *Generation) isCorrectedSince(e *event.Event, x *event.Extract) bool {
	extracted := g.earlierVersion(e, x)
	stored := schema.Version{Type: e.Type, Number: max(e.Schema, 1)}
	isReplaced := g.types.CorrectionOf(stored, extracted).Ordinal > 0 ||
		g.types.ReplacesUpcast(extracted, g.Receives(e.Type), event.ClusterVersionRetainedFields)
	return g.types.Precedes(stored, extracted) && isReplaced
}

// predatesRules reports whether x was made for other projections, before a rename gave its type the name for which g has
// rules. A later extract has the new name, or repeats the stored name if no upcast converts the event.
func (g *Generation) predatesRules(e *event.Event, x *event.Extract) bool {
	if x.Type == e.Type || x.Described && (g.firstRules != nil || len(x.OtherForms) > 0) {
		return false
	}
	rules := cmp.Or(g.firstRules, g.Projection)
	typ := cmp.Or(x.Type, e.Type)
	return rules.IsFormerName(typ) && !rules.WasOther(typ)
}

// convertForm returns the type name and the data with which the rules of g apply one form of an extract of e. ok is false if
// the form does not determine all that they read.
func (g *Generation) convertForm(e *event.Event, form *event.Extract) (typ string, data []byte, ok bool) {
	known := g.knownFields(e, form)
	if e.ContentType != "" {
		return form.Type, nil, known.covers(&Reads{meta: g.foldReads(form.Type).meta})
	}
	// The payload that would show whether the event conformed to a first schema is gone, so both cases must agree.
	conversion := g.conversionOf(form, true /* conforms */)
	alternative := g.conversionOf(form, false /* conforms */)
	needed := g.foldReads(conversion.Type)
	if !known.covers(&Reads{meta: needed.meta, all: needed.all}) {
		return "", nil, false
	}

	retained := schema.Retained(form.Data, known.data)
	switch {
	case !form.Described && g.isCorrectedSince(e, form):
		// Such an extract lacks the stored values, so a downcast must restore them.
		stored := schema.Version{Type: e.Type, Number: e.Schema}
		extracted := g.earlierVersion(e, form)
		original, _ := g.types.Between(extracted, stored).Apply(e, retained)
		again, _ := g.types.Between(stored, extracted).Apply(e, original)
		if !again.Contradicts(retained) {
			converted, _ := g.types.Through(stored, g.CorrectionFor(e), g.Receives(form.Type)).Apply(e, original)
			data = converted.Select(needed.dataFields(), false /* all */)
		}
	case conversion.KeepsData() && alternative.KeepsData() && known.covers(needed):
		return conversion.Type, form.Data, true
	default:
		converted, _ := conversion.Apply(e, retained)
		other, _ := alternative.Apply(e, retained)
		if converted.Agrees(other, needed.dataFields(), false /* all */) {
			data = converted.Select(needed.dataFields(), false /* all */)
		}
	}

	hasOwnRules := conversion.Type != form.Type && conversion.OnlyRenames && alternative.OnlyRenames && g.def.Rules(form.Type)
	if data == nil && hasOwnRules { // the rules for the old name were written for this version
		return form.Type, form.Data, known.covers(g.foldReads(form.Type))
	}
	return conversion.Type, data, data != nil
}

// knownFields returns the fields that a form of an extract of e has, or that the event is known to have lacked.
func (g *Generation) knownFields(e *event.Event, form *event.Extract) *Reads {
	known := &Reads{data: memberNames(form.Data, form.AbsentData), meta: memberNames(form.Meta, form.AbsentMeta)}
	if rules := cmp.Or(g.firstRules, g.Projection); !form.Described && rules.Matches(e) {
		typ := form.Type
		if rules.WasOther(typ) {
			typ = "*"
		}
		if rules.rulesOf(typ).folds() {
			known.add(rules.reads(rules.rulesOf(typ)))
		}
	}
	return known
}

// conversionOf returns the conversion from a form of an extract to the version that g receives.
func (g *Generation) conversionOf(form *event.Extract, conforms bool) schema.Conversion {
	var conversion schema.Conversion
	version := g.types.VersionOf(form.Type, form.Schema)
	if !form.Described {
		version = g.types.Conversion(form.Type, form.Schema, conforms, func(string) uint32 { return 0 }).End
	}
	if correction := g.correctionFrom(version); correction.Ordinal > 0 {
		return g.types.Through(version, correction, g.Receives(form.Type))
	}
	if form.Described {
		conversion = g.types.FullConversion(schema.Version{Type: form.Type, Number: form.Schema}, conforms, g.goal)
	} else {
		conversion = g.types.Conversion(form.Type, form.Schema, conforms, g.goal)
	}
	if pin, ok := g.pins[conversion.End.Type]; ok && g.types.Precedes(pin, conversion.End) {
		return conversion.Then(g.types.Between(conversion.End, pin))
	}
	return conversion
}

// TypesNeedingMore returns the stored event types of which g may need more than was retained for the generation live. If all
// is true, that holds for every type.
func (g *Generation) TypesNeedingMore(live *Generation) (types []string, all bool) {
	needsMore := func(typ string) bool {
		version := g.Receives(typ)
		if !g.MayMatchType(typ) || !g.rulesOf(version.Type).folds() && !g.rulesOf(typ).folds() {
			return false
		}
		isCovered := func(name string) bool {
			return live.rulesOf(name).folds() && live.foldReads(name).covers(g.foldReads(name))
		}
		coversUnconverted := !g.rulesOf(typ).folds() || isCovered(typ)
		return !live.MayMatchType(typ) || live.Receives(typ) != version || !isCovered(version.Type) || !coversUnconverted
	}
	sameStreams := slices.Equal(g.match.Reach(), live.match.Reach()) && slices.Equal(g.match.Tags, live.match.Tags)
	if !sameStreams || g.match.Category != live.match.Category || g.byStream != live.byStream || needsMore("") {
		return nil, true
	}

	names := slices.Concat(g.match.Types, g.types.StoredNames(g.types.Types()))
	names = slices.AppendSeq(slices.AppendSeq(names, maps.Keys(g.code().rules)), maps.Keys(live.code().rules))
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(typ string) bool { return !needsMore(typ) }), false
}
