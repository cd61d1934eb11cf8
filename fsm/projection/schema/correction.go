package schema

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"strings"

	"cairn/event"
)

// A correction is a schema version that keeps the data of the previous one, and replaces the conversions of older versions:
// their upcasts with "from", and their downcasts with its own. From event.ClusterVersionSingleReleases on, it also applies to
// the earlier versions that have the same data as the correction, so that pinned clients and projections get the same values as
// those of the latest version. It says nothing about a version with other data, and a detour could lose that version's fields.
//
// For example, if version 3 corrects the conversions between 1 and 2, then a version 1 event reaches a version 2 client as
// 1 → 3 → 2, and a version 2 event reaches a version 1 client as 2 → 3 → 1.

// Correction identifies the correction through which a conversion passes. The zero value means that there is none.
type Correction struct {
	Ordinal uint32 // counts the corrections of all types in log order, from 1
	Version Version
}

// correction is an entry of Registry.corrections.
type correction struct {
	*Registration
	firstAlike uint32 // the earliest version from which only upcasts that keep the data lead to this one
}

// Corrects reports whether r keeps the data of the previous version, and replaces the upcasts of older ones with From.
func (r *Registration) Corrects() bool {
	return strings.TrimSpace(r.Upcast) == "data" && len(r.From) > 0
}

// withCorrection returns corrections, and adds the latest version of c if that is one.
func withCorrection(corrections []correction, c *chain) []correction {
	r := c.steps[len(c.steps)-1].Registration
	if !r.Corrects() || r.Version < event.ClusterVersionSingleReleases {
		return corrections
	}
	firstAlike := r.Number
	for firstAlike > 1 && strings.TrimSpace(c.steps[firstAlike-1].Upcast) == "data" {
		firstAlike--
	}
	return append(slices.Clip(corrections), correction{r, firstAlike})
}

// Corrections returns the highest Correction.Ordinal.
func (g *Registry) Corrections() uint32 { return uint32(len(g.corrections)) }

// CorrectionOf returns the latest correction that replaces the conversion between two versions of a type.
func (g *Registry) CorrectionOf(from, to Version) Correction {
	if len(g.corrections) == 0 {
		return Correction{}
	}
	for g.Identity(from.Type) != g.Identity(to.Type) { // the event's type may have been merged into the other
		name, entry := g.Renamed(from.Type)
		if name == "" {
			return Correction{}
		}
		from = Version{name, entry}
	}
	for i, c := range slices.Backward(g.corrections) {
		if g.replacesConversion(c, from, to) {
			return Correction{uint32(i + 1), g.VersionOf(c.Type, c.Number)}
		}
	}
	return Correction{}
}

// replacesConversion reports whether one of the versions has the same data as c, and c bypasses a step between them.
func (g *Registry) replacesConversion(c correction, from, to Version) bool {
	isAlike := func(v Version) bool { return v.Type == c.Type && c.firstAlike <= v.Number && v.Number < c.Number }
	if g.Precedes(to, from) {
		oldest := Version{c.Type, c.DownTo()}
		return isAlike(from) && c.Downcast != "" && g.Precedes(oldest, from) && !g.Precedes(oldest, to)
	}
	if !isAlike(to) {
		return false
	}
	for number := range c.From {
		source := Version{c.Type, number}
		if g.Precedes(source, to) && !g.Precedes(source, from) {
			return true
		}
	}
	return false
}

// MayCorrect reports whether r changes the values that readers of an earlier version receive for some events.
func (g *Registry) MayCorrect(r *Registration, reader Version) bool {
	return g.Identity(r.Type) == g.Identity(reader.Type) && slices.ContainsFunc(g.corrections, func(c correction) bool {
		isSame := c.Type == r.Type && c.Number == r.Number
		first, previous := Version{Type: c.Type}, Version{c.Type, c.Number - 1}
		return isSame && (g.replacesConversion(c, first, reader) || g.replacesConversion(c, previous, reader))
	})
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

// UncorrectedDowncast returns the latest correction that bypasses version to if it has left a faulty downcast to that version:
// for an example, converting back and forth changes one of the fields. It returns nil otherwise.
func (g *Registry) UncorrectedDowncast(fields Fields, to Version) *Registration {
	for _, c := range slices.Backward(g.corrections) {
		if g.Identity(c.Type) != g.Identity(to.Type) || g.Precedes(Version{c.Type, c.DownTo()}, to) {
			continue
		}
		own := g.VersionOf(c.Type, c.Number)
		down := g.Between(own, to)
		again := down.Then(g.Between(to, own)).Then(down)
		for _, alike := range g.types[c.Type].steps[c.firstAlike-1 : c.Number] {
			for _, example := range alike.Examples {
				e := specimen(c.Type, c.Number, example.New)
				once, _ := down.Apply(e, Whole(e.Data))
				twice, _ := again.Apply(e, Whole(e.Data))
				first, second := once.Select(fields.Names, fields.All), twice.Select(fields.Names, fields.All)
				if first != nil && second != nil && !bytes.Equal(first, second) {
					return c.Registration
				}
			}
		}
		return nil
	}
	return nil
}

// correctionWarnings reports a correction whose downcast is missing, or does not undo the upcast in "from". The downcast's target
// is easily mistaken for the previous version.
func (r *Registration) correctionWarnings() []string {
	oldest := r.DownTo()
	if !r.Corrects() || r.From[oldest] == "" {
		return nil
	}
	if r.Downcast == "" {
		return []string{fmt.Sprintf("it corrects the upcast from schema %d but has no downcast, so clients of that schema keep the earlier one", oldest)}
	}
	downcast, downErr := r.compileUpcast("downcast", r.Downcast)
	upcast, upErr := r.compileUpcast("from", r.From[oldest])
	if downErr != nil || upErr != nil {
		return nil // With rejects the schema
	}
	for i, ex := range r.Examples {
		old, _, err := downcast.run(specimen(r.Type, r.Number, ex.New), math.MaxInt)
		if err != nil {
			continue
		}
		again, _, err := upcast.run(specimen(r.Type, oldest, old), math.MaxInt)
		if err == nil && Whole(ex.New).Contradicts(Whole(again)) {
			return []string{fmt.Sprintf("the downcast must produce schema %d, the oldest in \"from\", but it turns examples[%d].new into %s, which is upcast to %s",
				oldest, i, clip(string(old)), clip(string(again)))}
		}
	}
	return nil
}
