package access

import (
	"slices"
	"strings"

	"cairn/event"
)

// A projections permission is a projection's name or '*'. It may continue with a colon and a key pattern, as in
// 'tasks:acme.*', and then covers only the rows whose keys have that prefix. Names cannot contain a colon.

// splitKeys splits a projections permission into its name and key prefix. ok is false if it has no key pattern.
func splitKeys(right string) (name, prefix string, ok bool) {
	name, keys, _ := strings.Cut(right, ":")
	prefix, ok = strings.CutSuffix(keys, "*")
	return name, prefix, ok
}

// NamesKeys reports whether any projections permission is restricted to a key prefix.
func NamesKeys(r *event.Rights) bool {
	return slices.ContainsFunc(r.Projections, func(right string) bool {
		_, _, ok := splitKeys(right)
		return ok
	})
}

// RowPrefixes returns the key prefixes of the caller's restricted permissions for a projection.
func (c *Caller) RowPrefixes(projection string) (prefixes []string) {
	for _, right := range c.Rights.Projections {
		name, prefix, ok := splitKeys(right)
		if ok && (name == projection || name == "*") {
			prefixes = append(prefixes, prefix)
		}
	}
	return prefixes
}

// MayReadRows reports whether the caller may read every row of a projection whose key begins with prefix. prefix may be
// a whole key.
func (c *Caller) MayReadRows(projection, prefix string) bool {
	covers := func(allowed string) bool { return strings.HasPrefix(prefix, allowed) }
	return c.MayReadProjection(projection) || slices.ContainsFunc(c.RowPrefixes(projection), covers)
}

func faultOfProjection(right string) string {
	name, prefix, ok := splitKeys(right)
	isPattern := ok && prefix != "" && !strings.Contains(prefix, "*")
	if name != right && !isPattern {
		return "must have a key prefix and one '*' after the colon, such as 'tasks:acme.*'"
	}
	return faultOfName(name)
}
