package words

import (
	"unicode"

	"golang.org/x/text/width"
)

// runeWidth returns the terminal columns that r occupies: two for wide East Asian characters, and none for combining marks.
func runeWidth(r rune) int {
	switch kind := width.LookupRune(r).Kind(); {
	case unicode.In(r, unicode.Mn, unicode.Me, unicode.Cf):
		return 0
	case kind == width.EastAsianWide || kind == width.EastAsianFullwidth:
		return 2
	}
	return 1
}

// Width returns how many columns of a terminal a text takes.
func Width(s string) (n int) {
	for _, r := range s {
		n += runeWidth(r)
	}
	return n
}

// Truncate shortens s to n columns.
func Truncate(s string, n int) string {
	if Width(s) <= n {
		return s
	}
	left := n - 1 // reserve a column for the ellipsis
	for i, r := range s {
		left -= runeWidth(r)
		if left < 0 {
			return s[:i] + "…"
		}
	}
	return s
}
