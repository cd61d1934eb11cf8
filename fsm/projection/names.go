package projection

import (
	"fmt"
	"maps"
	"slices"

	"cairn/event"
	"cairn/internal/pattern"
)

// A new definition is rejected if it contains a name that no event can have (event.Names). Earlier releases accepted
// such definitions, and they remain in the log permanently. Parsing and Apply therefore skip these checks: a stored
// definition keeps its meaning, may be resubmitted unchanged, and only produces warnings.

// Faults returns an *Error for each stream, type, tag or category in m that no event can have.
func (m *Match) Faults() (faults []error) {
	names := event.Names{Category: m.Category, StreamPrefix: m.StreamPrefix, Streams: m.Streams, Tags: m.Tags, Types: m.Types}
	for _, err := range names.Faults() {
		faults = append(faults, DefinitionError("match", err))
	}
	if len(faults) == 0 && m.Within != nil && len(m.Reach()) == 0 {
		faults = append(faults, wrong("match.within", "can never match: it has none of the streams that the rest of match names"))
	}
	return faults
}

// Warnings returns a message for each error from Faults, and for each name that looks like a wildcard pattern. The
// latter is not an error, because names may contain a literal '*'.
func (m *Match) Warnings() []string {
	warnings := Sentences(m.Faults())
	for _, name := range slices.Concat([]string{m.Category, m.StreamPrefix}, m.Streams, m.Types, m.Tags) {
		if pattern.Resembles(name) {
			warnings = append(warnings, fmt.Sprintf("match: %q is not a pattern: it matches only names that really have the '*'.", name))
		}
	}
	return warnings
}

// Sentences formats validation errors as warning messages.
func Sentences(faults []error) (warnings []string) {
	for _, err := range faults {
		warnings = append(warnings, err.Error()+".")
	}
	return warnings
}

// typeFaults returns an *Error for each rule or guard whose event type is not a valid type name.
func (d *Definition) typeFaults() (faults []error) {
	check := func(member string, types []string) {
		for _, typ := range types {
			if err := event.CheckType(typ); err != nil {
				faults = append(faults, wrong(member, "%q can never match: %v", typ, err))
			}
		}
	}
	for member, rulesByType := range d.byType() {
		check(member, slices.Sorted(maps.Keys(rulesByType)))
	}
	check("guards", slices.Sorted(maps.Keys(d.Guards)))
	return faults
}

// Warnings returns a sentence for each name that can never match, or that probably doesn't mean what its author thinks.
func (d *Definition) Warnings() []string {
	warnings := append(d.Match.Warnings(), Sentences(d.typeFaults())...)
	if len(warnings) > 0 && d.Guarding() {
		warnings = append(warnings, "The guards check only appends that match.")
	}
	return warnings
}

// CheckNames returns an *Error if a definition has a name that can never match, unless the projection has this
// definition already, apart from its indexes.
func (c *Catalog) CheckNames(d *Definition) error {
	faults := slices.Concat(d.Match.Faults(), d.typeFaults())
	if len(faults) > 0 && !c.Defines(d) && c.reindexes(d) == nil {
		return faults[0]
	}
	return nil
}
