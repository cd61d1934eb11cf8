package removal

import (
	"slices"
	"strings"

	"cairn/client/api"
	"cairn/fsm/projection"
	"cairn/fsm/removed"
	"cairn/internal/pattern"
)

// withRetained adds the fields that a projection retains to a dry run's list, which is sorted by projection.
func withRetained(all []api.RetainedFields, name string, fields []string) []api.RetainedFields {
	if len(fields) == 0 {
		return all
	}
	i, isListed := slices.BinarySearchFunc(all, name, func(r api.RetainedFields, name string) int { return strings.Compare(r.Projection, name) })
	if !isListed {
		all = slices.Insert(all, i, api.RetainedFields{Projection: name})
	}
	entry := &all[i]
	entry.Fields = slices.Compact(slices.Sorted(slices.Values(slices.Concat(entry.Fields, fields))))
	if entry.WholeEvents || slices.Contains(fields, projection.WholeEvents) {
		*entry = api.RetainedFields{Projection: name, WholeEvents: true}
	}
	return all
}

// retainedByExpiry returns the fields that the current projections would retain of the streams that expire in a category. Rows
// that are keyed by stream expire with it, and retain nothing.
func retainedByExpiry(c *projection.Catalog, category string) (all []api.RetainedFields) {
	for _, g := range c.Generations() {
		if !g.ByStream() && mayMatchCategory(g.Definition().Match.Reach(), category) {
			all = withRetained(all, g.Name, g.RetainedFields())
		}
	}
	return all
}

// mayMatchCategory reports whether the stream patterns in reach cover a stream that the expiry rule for a category governs.
func mayMatchCategory(reach []string, category string) bool {
	rest, isShared := removed.SharedCategory(category)
	if !isShared {
		return len(pattern.Both(reach, []string{category + "-*"})) > 0
	}
	return slices.ContainsFunc(reach, func(p string) bool {
		prefix, hasStar := strings.CutSuffix(p, "*")
		itsCategory, _, isComplete := strings.Cut(prefix, "-")
		return hasStar && !isComplete || strings.HasSuffix(itsCategory, "."+rest)
	})
}
