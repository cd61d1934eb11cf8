package intent

import (
	"maps"
	"slices"

	"cairn/fsm/projection/expr"
	"cairn/fsm/projection/schema"
)

// This file compares the upcasts that a version replaces in "from" with their replacements. Like effect.go, it looks at no events.

// replacesUpcastOf is like g.ReplacesUpcast, but ignores replacements that leave the given fields with the same values in both
// versions, and that repair no upcast which could fail.
func replacesUpcastOf(g *schema.Registry, fields schema.Fields, earlier, later schema.Version) bool {
	if !g.ReplacesUpcast(earlier, later, 0) {
		return false
	}
	for _, name := range g.Names(later.Type) {
		for stored := (schema.Version{Type: name}); stored.Number <= g.Newest(name) && g.Precedes(stored, later); stored.Number++ {
			old, replacement := g.Corrected(stored, earlier).Steps(), g.Corrected(stored, later).Steps()
			if !sameResults(old, replacement, fields) || g.Precedes(stored, earlier) && mayFailAlone(old, replacement) {
				return true
			}
		}
	}

	// Events that predate the first schema and do not conform to it have their own upcast.
	first := schema.Version{Type: g.Names(later.Type)[0]}
	nonconforming := func(to schema.Version) []schema.Step {
		if correction := g.CorrectionOf(first, to); correction.Ordinal > 0 {
			to = correction.Version
		}
		return g.FullConversion(first, false /* conforms */, g.Goal(to)).Steps()
	}
	old, replacement := nonconforming(earlier), nonconforming(later)
	return !sameResults(old, replacement, fields) || mayFailAlone(old, replacement)
}

// mayFailAlone reports whether the upcasts in old may fail for data that those in replacement accept. An upcast fails if any
// of its entries does.
func mayFailAlone(old, replacement []schema.Step) bool {
	for i, s := range old {
		if slices.Contains(replacement, s) {
			continue
		}
		isRepaired := func(entry expr.Field) bool {
			return mayFail(entry, old[:i]) && !failsToo(entry, old[:i], replacement)
		}
		if s.Entries() == nil || slices.ContainsFunc(s.Entries(), isRepaired) {
			return true
		}
	}
	return false
}

// mayFail reports whether an upcast's entry may fail for the result of the upcasts before it.
func mayFail(entry expr.Field, before []schema.Step) bool {
	if source := entry.CopyOf("data"); source != "" && len(before) > 0 {
		yieldsSource := func(earlier expr.Field) bool { return earlier.Name == source && !earlier.IsOptional }
		if slices.ContainsFunc(before[len(before)-1].Entries(), yieldsSource) {
			return false
		}
	}
	return entry.Computes() || schema.NeedsData(entry)
}

// failsToo reports whether replacement fails whenever an entry does. One of its upcasts must have a corresponding entry, with the
// same input that the upcasts in before yield.
func failsToo(entry expr.Field, before, replacement []schema.Step) bool {
	corresponds := func(other expr.Field) bool { return entry.FailsOnlyWith(other, "data") }
	for i, s := range replacement {
		if slices.ContainsFunc(s.Entries(), corresponds) && sameResults(before, replacement[:i], schema.InputsOf(entry)) {
			return true
		}
	}
	return false
}

// sameResults reports whether two conversions of the same data derive the fields with the same expressions. It follows the
// fields backwards to their inputs.
func sameResults(a, b []schema.Step, fields schema.Fields) bool {
	lastA, lastB := len(a)-1, len(b)-1
	switch {
	case slices.Equal(a, b):
		return true
	case len(a) > 0 && a[lastA].Keeps(fields):
		return sameResults(a[:lastA], b, fields)
	case len(b) > 0 && b[lastB].Keeps(fields):
		return sameResults(a, b[:lastB], fields)
	case len(a) == 0 || len(b) == 0:
		return false
	}

	entries, isKnown := entriesOf(a[lastA], fields)
	others, isOtherKnown := entriesOf(b[lastB], fields)
	if !isKnown || !isOtherKnown || !maps.EqualFunc(entries, others, expr.Field.Equivalent) {
		return false
	}
	inputs, otherInputs := a[lastA].Passed(fields), b[lastB].Passed(fields)
	if inputs.All || otherInputs.All || !slices.Equal(inputs.Names, otherInputs.Names) {
		return false
	}
	for _, entry := range entries {
		read := schema.InputsOf(entry)
		inputs = schema.Fields{Names: append(inputs.Names, read.Names...), All: inputs.All || read.All}
	}
	return sameResults(a[:lastA], b[:lastB], inputs)
}

// entriesOf returns the entries that yield the fields, by name. ok is false unless the step evaluates a map literal or an edit.
func entriesOf(s schema.Step, fields schema.Fields) (entries map[string]expr.Field, ok bool) {
	entries = map[string]expr.Field{}
	for _, entry := range s.Entries() {
		if fields.Has(entry.Name) {
			entries[entry.Name] = entry
		}
	}
	return entries, !s.Reversed && s.Entries() != nil
}
