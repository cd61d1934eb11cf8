package projection

import (
	"maps"
	"slices"
	"strings"

	"cairn/event"
	"cairn/fsm/projection/expr"
)

// Parse is ParseDefinition for a definition that a client submits. If its rules are those of an existing generation in
// another formatting, the result has the stored text. Apply compares the text, and would otherwise rebuild the rows
// without the events that were deleted since.
func (c *Catalog) Parse(name string, body []byte) (*Definition, error) {
	d, err := ParseDefinition(name, body)
	if err != nil {
		return d, err
	}
	if c.names[name].withSameRows(d) != nil {
		return d, nil
	}
	for _, g := range []*Generation{c.names[name].next, c.names[name].live} {
		if g != nil && d.reformats(g.def) {
			stored := *g.def
			stored.Indexes = d.Indexes
			return ParseDefinition(name, stored.Canonical())
		}
	}
	return d, nil
}

// reformats reports whether d differs from old only in its indexes and in the formatting of expressions.
func (d *Definition) reformats(old *Definition) bool {
	rest := *d
	rest.Key = old.Key
	rest.When = old.When
	rest.Ends = old.Ends
	rest.Parts = old.Parts
	rest.Guards = old.Guards
	same := func(a, b map[string]string) bool { return maps.EqualFunc(a, b, expr.Equivalent) }
	sameRules := same(d.When, old.When) && same(d.Ends, old.Ends) && same(d.Parts, old.Parts)
	sameGuards := maps.EqualFunc(d.Guards, old.Guards, func(a, b []Guard) bool {
		return slices.EqualFunc(a, b, func(x, y Guard) bool { return x.Message == y.Message && expr.Equivalent(x.Rule, y.Rule) })
	})
	// Only this exact key ties a row to its stream, so a client must be able to switch to it.
	sameKey := expr.Equivalent(d.Key, old.Key) && (old.byStream() || !d.byStream())
	return sameRules && sameGuards && sameKey && rest.SameRows(old)
}

func (d *Definition) byStream() bool { return strings.TrimSpace(d.Key) == "event.stream" }

// RulesFor returns the expression engine and the cluster version that would evaluate d if it were defined now. A change
// of the indexes keeps both, because newer ones could change the rows. So does an unchanged definition that has nothing
// to gain from them, because Apply would rebuild it for any newer cluster version.
func (c *Catalog) RulesFor(d *Definition, clusterVersion uint32) (engine int, version uint32) {
	if g := c.reindexes(d); g != nil {
		return g.Engine, g.Version
	}
	engine = EngineAt(clusterVersion)
	if g := c.Newest(d.Name); c.Defines(d) && g.Engine == engine && g.Version >= lastRowChangeVersion && !c.outdated(g) {
		return engine, g.Version
	}
	return engine, clusterVersion
}

// lastRowChangeVersion is the latest cluster version that changed what a build stores for the same definition.
const lastRowChangeVersion = event.ClusterVersionBirths
