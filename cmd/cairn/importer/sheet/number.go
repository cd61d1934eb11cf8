package sheet

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/width"
)

// numeral is a number split into sign, currency, digits and exponent. For example, "(1.234,50 €)" is negative, and has
// the unit "€" and the digits "1.234,50". The digits stay uninterpreted, because the decimal mark may not be known yet.
type numeral struct {
	negative bool
	unit     string // a currency, such as € or EUR
	digits   string // with decimal mark and group separators
	exponent string // such as e+5
}

// marks are the two possible decimal marks. Whichever is unused may separate groups of digits.
var marks = [2]byte{'.', ','}

// numericPoint is the decimal mark for cells that a spreadsheet stores as numbers. It keeps them unambiguous, whichever mark the text cells
// use.
const numericPoint = "\u2396"

var asciiMarks = strings.NewReplacer("\u00a0", " ", "\u202f", " ", "\u2009", " ", "’", "'", "−", "-", "–", "-")

// inASCII normalizes Unicode variants of digits, group separators and signs.
func inASCII(s string) string {
	if strings.IndexFunc(s, func(r rune) bool { return r >= utf8.RuneSelf }) < 0 {
		return s
	}
	return asciiMarks.Replace(width.Narrow.String(s))
}

// currencies lists the currency names that are neither a single symbol nor a three-letter code.
var currencies = strings.Fields("kr kr. Kč Ft zł lei лв лв. руб руб. грн Fr Fr. R$ US$ A$ C$ CA$ AU$ NZ$ HK$ S$ RM Rp Rs Rs.")

// parseNumeral separates a number from its sign and currency.
func parseNumeral(cell string) (n numeral, ok bool) {
	remaining := inASCII(cell)
	if before, rest, found := strings.Cut(remaining, "("); found { // accountants write -5 as (5), and -$5 as ($5) or $(5)
		inner, after, closed := strings.Cut(rest, ")")
		outside := strings.TrimSpace(before + after)
		if !closed || outside != "" && !isCurrency(outside) {
			return n, false
		}
		remaining = before + strings.TrimSpace(inner) + after
		n.negative = true
	}

	cutSign := func() {
		for _, mark := range []string{"-", "+"} {
			if rest, found := strings.CutPrefix(remaining, mark); found && !n.negative {
				remaining = strings.TrimSpace(rest)
				n.negative = mark == "-"
				return
			}
		}
	}
	cutSign()
	begin := strings.IndexFunc(remaining, func(r rune) bool { return r >= '0' && r <= '9' || r == '-' || r == '.' || r == ',' })
	if begin < 0 {
		return n, false
	}
	n.unit = strings.TrimSpace(remaining[:begin])
	remaining = remaining[begin:]
	cutSign()
	for _, noCents := range []string{",-", ".-"} { // 20,- has no cents
		remaining = strings.TrimSuffix(remaining, noCents)
	}

	end := strings.LastIndexFunc(remaining, func(r rune) bool { return r >= '0' && r <= '9' || r == '-' }) + 1
	if unit := strings.TrimSpace(remaining[end:]); unit != "" {
		if n.unit != "" {
			return n, false
		}
		n.unit = unit
	}
	remaining = remaining[:end]
	if rest, found := strings.CutSuffix(remaining, "-"); found && !n.negative { // SAP writes -5 as 5-
		remaining = strings.TrimSpace(rest)
		n.negative = true
	}

	const maxExponentLen = len("e+1234")
	if at := strings.IndexAny(remaining, "eE"); at > 0 {
		remaining, n.exponent = remaining[:at], remaining[at:]
		if !areDigits(strings.TrimLeft(n.exponent[1:], "+-")) || len(n.exponent) > maxExponentLen {
			return n, false
		}
	}
	n.digits = remaining
	return n, n.unit == "" || isCurrency(n.unit)
}

func isCurrency(s string) bool {
	if r, size := utf8.DecodeRuneInString(s); size == len(s) {
		return unicode.Is(unicode.Sc, r)
	}
	isCode := len(s) == 3 && strings.Trim(s, "ABCDEFGHIJKLMNOPQRSTUVWXYZ") == ""
	return isCode || slices.Contains(currencies, s)
}

func areDigits(s string) bool { return s != "" && strings.Trim(s, "0123456789") == "" }

// in returns the number as JSON with mark as its decimal mark, or "" if that reading is invalid.
func (n *numeral) in(mark byte) string {
	whole, fraction, hasFraction := strings.Cut(n.digits, string(mark))
	if hasFraction && !areDigits(fraction) {
		return ""
	}
	if whole == "" && hasFraction {
		whole = "0"
	}
	whole = ungroup(whole, mark)
	if whole == "" || len(whole) > 1 && whole[0] == '0' {
		return ""
	}
	if hasFraction {
		whole += "." + fraction
	}
	if n.negative {
		whole = "-" + whole
	}
	return whole + n.exponent
}

// ungroup removes group separators. It returns "" unless the grouping is Western (1 234 567) or Indian (12 34 567).
func ungroup(s string, mark byte) string {
	separatorAt := strings.IndexFunc(s, func(r rune) bool { return r < '0' || r > '9' })
	if separatorAt < 0 {
		return s
	}
	if s[separatorAt] == mark || !strings.ContainsRune(".,' ", rune(s[separatorAt])) {
		return ""
	}

	// The last group has three digits in both systems, so the group before it tells them apart.
	groups := strings.Split(s, s[separatorAt:separatorAt+1])
	last := len(groups) - 1
	groupSize := len(groups[max(1, last-1)])
	if groupSize != 2 || last == 1 {
		groupSize = 3
	}
	for i, group := range groups {
		isValid := len(group) == groupSize
		switch i {
		case 0:
			isValid = len(group) > 0 && len(group) <= groupSize && group[0] != '0'
		case last:
			isValid = len(group) == 3
		}
		if !isValid || !areDigits(group) {
			return ""
		}
	}
	return strings.Join(groups, "")
}
