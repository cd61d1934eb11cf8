package schema

import (
	"fmt"
	"math"
	"strings"

	"cairn/event"
)

// A correction is a schema version that keeps the data of the previous one, and replaces the conversions of older versions:
// their upcasts with "from", and their downcasts with its own. From event.ClusterVersionSingleReleases on, it also applies
// between two earlier versions, so that pinned clients and projections get the same values as those of the latest version.
//
// For example, if version 3 corrects the conversions between 1 and 2, then a version 1 event reaches a version 2 client as
// 1 → 3 → 2, and a version 2 event reaches a version 1 client as 2 → 3 → 1.

// Correction identifies the correction through which a conversion passes. The zero value means that there is none.
type Correction struct {
	Ordinal uint32 // counts the corrections of all types in log order, from 1
	Version Version
}

// Corrects reports whether r keeps the data of the previous version, and replaces the upcasts of older ones with From.
func (r *Registration) Corrects() bool {
	return strings.TrimSpace(r.Upcast) == "data" && len(r.From) > 0
}

// correctsEarlierVersions reports whether r replaces a conversion between two earlier versions.
func (r *Registration) correctsEarlierVersions() bool {
	return r.Corrects() && r.downTo() < r.Number-1 && r.Version >= event.ClusterVersionSingleReleases
}

// Corrections returns the highest Correction.Ordinal.
func (g *Registry) Corrections() uint32 { return uint32(len(g.corrections)) }

// CorrectionOf returns the correction that replaces the conversion between two versions of a type. Of several, it is the one
// that reaches furthest back, and then the latest.
func (g *Registry) CorrectionOf(from, to Version) (found Correction) {
	var reach Version
	for i, r := range g.corrections {
		oldest := Version{r.Type, r.downTo()}
		if g.replacesConversion(r, from, to) && (found.Ordinal == 0 || !g.Precedes(reach, oldest)) {
			found = Correction{uint32(i + 1), g.VersionOf(r.Type, r.Number)}
			reach = oldest
		}
	}
	return found
}

// replacesConversion reports whether the correction r is later than both versions, and bypasses a step between them.
func (g *Registry) replacesConversion(r *Registration, from, to Version) bool {
	own := Version{r.Type, r.Number}
	if !g.Precedes(from, own) || !g.Precedes(to, own) {
		return false
	}
	if g.Precedes(to, from) {
		oldest := Version{r.Type, r.downTo()}
		return r.Downcast != "" && !g.Precedes(oldest, to) && g.Precedes(oldest, from)
	}
	for number := range r.From {
		source := Version{r.Type, number}
		if number > 0 && !g.Precedes(source, from) && g.Precedes(source, to) {
			return true
		}
	}
	return false
}

// MayCorrect reports whether r changes the values that readers of an earlier version receive for some events.
func (g *Registry) MayCorrect(r *Registration, reader Version) bool {
	if !r.correctsEarlierVersions() {
		return false
	}
	oldest := Version{r.Type, r.downTo()}
	return g.replacesConversion(r, oldest, reader) || g.replacesConversion(r, Version{r.Type, r.Number - 1}, reader)
}

// Through is like Between, but passes through a correction, unless that is zero.
func (g *Registry) Through(from Version, c Correction, to Version) Conversion {
	if c.Ordinal == 0 {
		return g.Between(from, to)
	}
	return g.Between(from, c.Version).Then(g.Between(c.Version, to))
}

// Corrected is like Between, but obeys all corrections of g.
func (g *Registry) Corrected(from, to Version) Conversion {
	return g.Through(from, g.CorrectionOf(from, to), to)
}

// correctionWarnings reports a downcast that does not undo the upcast in "from". Its target is easily mistaken for the
// previous version.
func (r *Registration) correctionWarnings() (warnings []string) {
	if !r.correctsEarlierVersions() || r.Downcast == "" {
		return nil
	}
	downcast, err := compileUpcast(r.Engine, "downcast", r.Downcast)
	if err != nil {
		return nil // With rejects the schema
	}
	for i, ex := range r.Examples {
		if ex.Schema == nil || *ex.Schema != r.downTo() {
			continue
		}
		data, _, err := downcast.run(specimen(r.Type, r.Number, ex.New), math.MaxInt)
		if err == nil && Whole(data).Contradicts(Whole(ex.Old)) {
			warnings = append(warnings, fmt.Sprintf("the downcast must produce schema %d, the oldest in \"from\", but it turns examples[%d].new into %s instead of %s",
				r.downTo(), i, clip(string(data)), clip(string(ex.Old))))
		}
	}
	return warnings
}
