package sortkey

import (
	"cmp"
	"regexp"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/cases"
	"golang.org/x/text/unicode/norm"
	"golang.org/x/text/unicode/rangetable"
)

// assigned holds the characters that FoldCase may change. The Unicode version is fixed, because nodes that were built
// with different versions of Go must compute the same keys.
var assigned = rangetable.Assigned("15.0.0")

// FoldCase returns the same result for texts that differ only in case or in Unicode normalization. It keeps accents.
func FoldCase(text string) string {
	if !strings.ContainsFunc(text, func(r rune) bool { return r >= utf8.RuneSelf }) {
		return strings.ToLower(text)
	}
	var folded strings.Builder
	for text != "" {
		end := strings.IndexFunc(text, func(r rune) bool { return !unicode.Is(assigned, r) })
		if end < 0 {
			end = len(text)
		}
		lower := strings.ToLower(norm.NFC.String(text[:end])) // unlike folding, this maps the Turkish İ to i
		folded.WriteString(norm.NFC.String(cases.Fold().String(lower)))
		_, size := utf8.DecodeRuneInString(text[end:])
		folded.WriteString(text[end : end+size])
		text = text[end+size:]
	}
	return folded.String()
}

// timePattern fixes the accepted syntax, because the leniency of time.Parse may change between versions of Go.
var timePattern = regexp.MustCompile(
	`^(\d{4}-\d\d-\d\d)(?:[Tt ](\d\d:\d\d)(:[0-5]\d(?:\.\d+)?)?(?:[Zz]|([+-](?:[01]\d|2[0-3]))(?::?([0-5]\d))?)?)?$`)

// ParseTime parses an ISO 8601 date with an optional time. The time defaults to midnight, and the offset to UTC.
func ParseTime(text string) (t time.Time, ok bool) {
	if isUTCTimestamp(text) {
		t, err := time.Parse(time.RFC3339, text)
		return t, err == nil
	}
	return parseAnyTime(text)
}

// isUTCTimestamp reports whether text has the most common form that timePattern accepts, such as 2026-03-05T08:00:00.5Z.
func isUTCTimestamp(text string) bool {
	const highest = "9999-99-99T99:99:59" // a digit stands for any digit up to itself
	if len(text) <= len(highest) || text[len(text)-1] != 'Z' {
		return false
	}
	for i, limit := range []byte(highest) {
		isDigitInRange := '0' <= text[i] && text[i] <= limit && limit <= '9'
		if !isDigitInRange && text[i] != limit {
			return false
		}
	}
	fraction := text[len(highest) : len(text)-1]
	digits, hasPoint := strings.CutPrefix(fraction, ".")
	return fraction == "" || hasPoint && digits != "" && strings.Trim(digits, "0123456789") == ""
}

// parseAnyTime is ParseTime without the shortcut.
func parseAnyTime(text string) (t time.Time, ok bool) {
	m := timePattern.FindStringSubmatch(text)
	if m == nil {
		return t, false
	}
	clock, offset := cmp.Or(m[2], "00:00")+cmp.Or(m[3], ":00"), cmp.Or(m[4], "+00")+":"+cmp.Or(m[5], "00")
	t, err := time.Parse(time.RFC3339, m[1]+"T"+clock+offset)
	return t, err == nil
}
