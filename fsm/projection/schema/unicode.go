package schema

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"unicode"

	"golang.org/x/text/unicode/rangetable"
)

// unicodeVersion is the version of Unicode for \p classes. A class must have the same characters on
// every node, whatever version of Go built the program.
const unicodeVersion = "15.0.0"

// reclassified has the general categories, in unicodeVersion, of the characters that later versions have moved to others.
// TestProperties_AreStable fails if a version of Go moves more.
var reclassified = map[rune][]string{
	0x0295:  {"L", "LC", "Ll"},
	0x1171e: {"M", "Mn"},
}

// classRanges returns the characters of a table, or all others if negated is true, as the ranges of an RE2 class.
func classRanges(table *unicode.RangeTable, negated bool) string {
	var ranges strings.Builder
	next := rune(0) // first code point after the previous range
	each(table, func(from, to rune) {
		if !negated {
			fmt.Fprintf(&ranges, `\x{%x}-\x{%x}`, from, to)
		} else if from > next {
			fmt.Fprintf(&ranges, `\x{%x}-\x{%x}`, next, from-1)
		}
		next = to + 1
	})
	if negated && next <= unicode.MaxRune {
		fmt.Fprintf(&ranges, `\x{%x}-\x{%x}`, next, unicode.MaxRune)
	}

	return ranges.String()
}

// property identifies a \p class, or a \P class if it is negated.
type property struct {
	name    string
	negated bool
}

// properties caches the ranges of each property, because computing them takes milliseconds.
var properties sync.Map

// tableOf returns the characters of a class, or nil if it is unknown.
func tableOf(name string) *unicode.RangeTable {
	key, value, hasKey := strings.Cut(name, "=")
	if hasKey && (key == "Script" || key == "sc") {
		return script(value)
	}
	if hasKey && key != "General_Category" && key != "gc" {
		return nil
	}
	if hasKey {
		name = value
	}
	if short, ok := unicode.CategoryAliases[name]; ok {
		name = short
	}
	if name == "C" || name == "Cn" { // these categories include unassigned code points, which vary by Unicode version
		return nil
	}
	return category(name)
}

// script returns the characters of a script, or nil if unicodeVersion does not have it.
func script(name string) *unicode.RangeTable {
	table := unicode.Scripts[name]
	if table == nil {
		return nil
	}
	exists := false
	each(table, func(_, _ rune) { exists = true })
	if !exists {
		return nil
	}
	return table
}

// category returns the characters of a general category, with the reclassified ones where unicodeVersion has them. It returns
// nil for an unknown name.
func category(name string) *unicode.RangeTable {
	table := unicode.Categories[name]
	if table == nil {
		return nil
	}
	var members []rune
	rangetable.Visit(table, func(r rune) {
		if reclassified[r] == nil {
			members = append(members, r)
		}
	})
	for r, categories := range reclassified {
		if slices.Contains(categories, name) {
			members = append(members, r)
		}
	}
	return rangetable.New(members...) // New sorts them
}

// each calls do with the ranges of a table, in order. It leaves out characters that unicodeVersion
// does not have.
func each(table *unicode.RangeTable, do func(from, to rune)) {
	assigned := rangetable.Assigned(unicodeVersion)
	from, to := rune(-1), rune(-1)
	rangetable.Visit(table, func(r rune) {
		if !unicode.Is(assigned, r) {
			return
		}
		if from >= 0 && r == to+1 {
			to = r
			return
		}
		if from >= 0 {
			do(from, to)
		}
		from, to = r, r
	})
	if from >= 0 {
		do(from, to)
	}
}
