// Package pattern matches and combines the stream name patterns used in permissions and definitions. A trailing '*'
// matches any suffix, and 'order-*' also matches 'order'. A pattern without it matches exactly one name. Names that
// start with '$' match only patterns that start with '$'.
//
// The package is safe for concurrent use.
package pattern

import (
	"slices"
	"strings"

	"cairn/event"
)

// Covers reports whether a pattern matches a name.
func Covers(pattern, name string) bool {
	prefix, hasStar := strings.CutSuffix(pattern, "*")
	if !hasStar {
		return pattern == name
	}
	if event.IsSystem(name) != event.IsSystem(pattern) {
		return false
	}
	if strings.HasPrefix(name, prefix) {
		return true
	}
	// 'order-*' also matches 'order'.
	return strings.HasSuffix(prefix, "-") && prefix[:len(prefix)-1] == name
}

// AnyCovers reports whether any of the patterns matches name.
func AnyCovers(patterns []string, name string) bool {
	return slices.ContainsFunc(patterns, func(p string) bool { return Covers(p, name) })
}

// separators usually divide the parts of a name.
const separators = "-._:/@"

// Resembles reports whether a name was probably meant as a pattern: it has a '*' at either end, or between separators.
func Resembles(name string) bool {
	if !strings.Contains(name, "*") {
		return false
	}
	if strings.HasPrefix(name, "*") || strings.HasSuffix(name, "*") {
		return true
	}
	parts := strings.FieldsFunc(name, func(r rune) bool { return strings.ContainsRune(separators, r) })
	return slices.Contains(parts, "*")
}

// includes reports whether outer covers every name that inner does.
func includes(outer, inner string) bool {
	innerPrefix, hasStar := strings.CutSuffix(inner, "*")
	if !hasStar {
		return Covers(outer, inner)
	}
	outerPrefix, hasStar := strings.CutSuffix(outer, "*")
	return hasStar && strings.HasPrefix(innerPrefix, outerPrefix) && event.IsSystem(inner) == event.IsSystem(outer)
}

// Beyond returns the first pattern in some that is not contained in any pattern in allowed, or "" if there is none.
func Beyond(some, allowed []string) string {
	for _, inner := range some {
		if !slices.ContainsFunc(allowed, func(outer string) bool { return includes(outer, inner) }) {
			return inner
		}
	}
	return ""
}

// Both returns the intersection of two pattern lists, which is never nil. It relies on the fact that if two patterns
// overlap, one contains the other.
func Both(a, b []string) []string {
	both := []string{}
	for _, p := range slices.Concat(a, b) {
		one := []string{p}
		if Beyond(one, a) == "" && Beyond(one, b) == "" {
			both = append(both, p)
		}
	}
	return Either(both, nil)
}

// Either returns the union of two pattern lists, sorted and without redundant patterns. The result is never nil.
func Either(a, b []string) []string {
	all := slices.Concat(a, b)
	slices.Sort(all)
	all = slices.Compact(all)

	union := []string{}
	for _, p := range all {
		if !slices.ContainsFunc(all, func(other string) bool { return other != p && includes(other, p) }) {
			union = append(union, p)
		}
	}
	return union
}
