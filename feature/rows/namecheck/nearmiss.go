package namecheck

import (
	"fmt"
	"slices"
	"strings"
)

const (
	minTypeLength = 5    // shorter names, such as Hold and Sold, often differ by one letter on purpose
	maxTypeNames  = 1000 // all pairs of names are compared
	maxListed     = 8    // names in a message
)

// checkTypes reports each event type without a schema or events that resembles a better established one: a type that has
// either, or that the definitions name more often or earlier.
func (c *checker) checkTypes() {
	established := slices.Clone(c.Stored)
	for _, typ := range c.Types.Types() {
		established = append(established, typ, c.Types.Current(typ))
	}
	var named []string
	lists := map[string][]TypeList{}
	for _, list := range c.typeLists {
		for _, typ := range list.Types {
			if lists[typ] == nil {
				named = append(named, typ)
			}
			lists[typ] = append(lists[typ], list)
		}
	}
	slices.SortStableFunc(named, func(a, b string) int { return len(lists[b]) - len(lists[a]) })

	for _, typ := range named[:min(len(named), maxTypeNames)] {
		if slices.Contains(established, typ) {
			continue
		}
		meant := slices.IndexFunc(established, func(other string) bool {
			// An author who lists both names in one place knows that they differ.
			listsOther := func(list TypeList) bool { return slices.Contains(list.Types, other) }
			return max(len(typ), len(other)) >= minTypeLength && resembles(typ, other) && !slices.ContainsFunc(lists[typ], listsOther)
		})
		if meant < 0 {
			established = append(established, typ)
			continue
		}
		first := lists[typ][0]
		c.reportf("type "+typ, first.Source, "%s: event type %s is spelled almost like %s; correct one of them", first.Place, typ, established[meant])
	}
}

// resembles reports whether two names differ only in case and by one added, replaced or transposed letter. Two edits would
// match pairs such as Locked and Unlocked, and a digit usually denotes a version.
func resembles(a, b string) bool {
	if len(a) > len(b)+1 || len(b) > len(a)+1 {
		return false
	}
	a, b = strings.ToLower(a), strings.ToLower(b)
	for a != "" && b != "" && a[0] == b[0] {
		a, b = a[1:], b[1:]
	}
	for a != "" && b != "" && a[len(a)-1] == b[len(b)-1] {
		a, b = a[:len(a)-1], b[:len(b)-1]
	}
	isTransposed := len(a) == 2 && len(b) == 2 && a[0] == b[1] && a[1] == b[0]
	return (max(len(a), len(b)) <= 1 || isTransposed) && !strings.ContainsAny(a+b, "0123456789")
}

// advice returns the end of a message, with the names that the author may have meant.
func (m miss) advice() string {
	names := m.parent.names()
	if i := slices.IndexFunc(names, func(name string) bool { return resembles(name, m.name) }); i >= 0 {
		return fmt.Sprintf("; did you mean %s?", names[i])
	}
	if len(names) == 0 {
		return ""
	}
	if len(names) > maxListed {
		names = append(names[:maxListed], "…")
	}
	return "; the known fields are " + strings.Join(names, ", ")
}
