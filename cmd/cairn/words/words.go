// Package words formats numbers, log positions and strings for cairn's human-readable output, and parses positions. All
// functions are pure.
package words

import (
	"fmt"
	"strings"
)

// Printable escapes control characters, so that a terminal displays them instead of interpreting them.
func Printable(s string) string {
	unsafe := func(r rune) bool {
		return r < 0x20 || 0x7f <= r && r < 0xa0 || r == 0x2028 || r == 0x2029 || 0x202a <= r && r <= 0x202e || 0x2066 <= r && r <= 0x2069
	}
	if strings.IndexFunc(s, unsafe) < 0 {
		return s
	}
	var b strings.Builder
	for _, r := range s {
		if unsafe(r) {
			fmt.Fprintf(&b, `\u%04x`, r)
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}

// Thousands formats n with thousands separators, such as 12,345.
func Thousands[N int | int64 | uint64](n N) string {
	s := fmt.Sprint(n)
	for i := len(s) - 3; i > 0; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}

// Counted formats a count with a regular noun, such as "1 event" or "2,000 events".
func Counted[N int | int64 | uint64](n N, noun string) string { return Plural(n, noun, noun+"s") }

// Plural formats n followed by the singular or plural phrase.
func Plural[N int | int64 | uint64](n N, one, several string) string {
	if n == 1 {
		return "1 " + one
	}
	return Thousands(n) + " " + several
}

// OneLine collapses whitespace in s and escapes control characters.
func OneLine(s string) string { return Printable(strings.Join(strings.Fields(s), " ")) }
