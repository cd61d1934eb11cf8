// Package words formats numbers and strings for cairn's human-readable output. All functions are pure.
package words

import (
	"fmt"
	"strings"
	"time"
	"unicode"
)

// Printable escapes control characters, so that a terminal displays them instead of interpreting them.
func Printable(s string) string {
	needsEscape := func(r rune) bool {
		control := r < 0x20 || 0x7f <= r && r < 0xa0
		lineBreak := r == 0x2028 || r == 0x2029
		changesDirection := 0x202a <= r && r <= 0x202e || 0x2066 <= r && r <= 0x2069
		return control || lineBreak || changesDirection
	}
	if strings.IndexFunc(s, needsEscape) < 0 {
		return s
	}
	var b strings.Builder
	for _, r := range s {
		if needsEscape(r) {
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

// ShellQuote quotes s, if necessary, so that a shell treats it as one word.
func ShellQuote(s string) string {
	plain := func(r rune) bool {
		return r < 0x80 && (unicode.IsLetter(r) || unicode.IsDigit(r) || strings.ContainsRune("-_.:/@", r))
	}
	if s != "" && !strings.ContainsFunc(s, func(r rune) bool { return !plain(r) }) {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}

// Flag returns " --name VALUE" for each value that is not empty, quoted for a shell.
func Flag(name string, values ...string) (text string) {
	for _, value := range values {
		if value != "" {
			text += " --" + name + " " + ShellQuote(value)
		}
	}
	return text
}

// YesNo returns "yes" or "no".
func YesNo(yes bool) string {
	if yes {
		return "yes"
	}
	return "no"
}

// PrintableLines escapes unprintable characters in s but preserves line breaks.
func PrintableLines(s string) string {
	lines := strings.Split(s, "\n")
	for i := range lines {
		lines[i] = Printable(lines[i])
	}
	return strings.Join(lines, "\n")
}

// Bytes formats a byte count with a suitable unit, such as "312 B" or "4.0 MiB".
func Bytes(n int64) string {
	units := []string{"KiB", "MiB", "GiB", "TiB"}
	if n < 1<<10 {
		return fmt.Sprintf("%d B", n)
	}
	size := float64(n) / (1 << 10)
	unit := 0
	for size >= 1024 && unit < len(units)-1 {
		size /= 1024
		unit++
	}
	return fmt.Sprintf("%.1f %s", size, units[unit])
}

// Time formats a time in UTC to the second, or returns a dash for the zero time.
func Time(at time.Time) string {
	if at.IsZero() {
		return "-"
	}
	return at.UTC().Format(time.RFC3339)
}

// Clip shortens s to n bytes and an ellipsis if it is longer, without splitting a character.
func Clip[S ~string | ~[]byte](s S, n int) string {
	if len(s) <= n {
		return string(s)
	}
	return strings.ToValidUTF8(string(s[:n]), "") + "…"
}
