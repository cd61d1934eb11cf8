package sheet

import (
	"strings"
	"unicode/utf8"
)

// formulaStarts are the characters with which formulas begin in spreadsheets.
const formulaStarts = "=+-@\t\r＝＋－＠"

// Guard prevents formula injection, by which untrusted text could leak the rest of a spreadsheet. It adds an apostrophe before each
// formula, even one that already has apostrophes, so that a Table can restore the exact text.
func Guard(s string) string {
	return eachFormula(s, func(apostrophes string) string { return apostrophes + "'" })
}

// unguard undoes Guard.
func unguard(s string) string {
	if !strings.Contains(s, "'") {
		return s
	}
	return eachFormula(s, func(apostrophes string) string { return strings.TrimPrefix(apostrophes, "'") })
}

// eachFormula replaces the apostrophes before each formula. A formula can also start inside s, because some applications split cells at
// semicolons and tabs.
func eachFormula(s string, replace func(apostrophes string) string) string {
	if !strings.ContainsAny(s, formulaStarts) {
		return s
	}
	var b strings.Builder
	for s != "" {
		rest := strings.TrimLeft(s, "'")
		apostrophes := s[:len(s)-len(rest)]
		if first, _ := utf8.DecodeRuneInString(rest); strings.ContainsRune(formulaStarts, first) {
			apostrophes = replace(apostrophes)
		}
		end := strings.IndexAny(rest, ";\t\r\n") + 1
		if end == 0 {
			end = len(rest)
		}
		b.WriteString(apostrophes + rest[:end])
		s = rest[end:]
	}
	return b.String()
}

// textOfFormula returns the text of a cell such as ="0049". Banks and shops write that, so that spreadsheets keep the zeros.
func textOfFormula(cell string) (text string, ok bool) {
	text, begins := strings.CutPrefix(cell, `="`)
	text, ends := strings.CutSuffix(text, `"`)
	if !begins || !ends || strings.Contains(text, `"`) {
		return cell, false
	}
	return text, true
}
