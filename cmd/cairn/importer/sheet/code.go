package sheet

import (
	"regexp"
	"strconv"
	"strings"
	"unicode"
)

// codeFormat is a spreadsheet number format that displays a number as an identifier, such as a postcode, a phone number
// or INV-0042. It has one section per range of numbers. Formats for amounts are excluded, because they round and depend
// on the viewer's locale.
type codeFormat []section

// section is the part of a number format between two semicolons.
type section struct {
	test   string // comparison such as <=; empty matches all remaining numbers
	limit  float64
	places []place // nil if the section does not format an identifier
	end    string  // the text after the last digit
	point  int     // number of decimal places
}

// place is a digit placeholder in a number format.
type place struct {
	before string // literal text before the digit
	zero   bool   // pad with 0 if the number has no digit here
}

var (
	formatPart = regexp.MustCompile(`(?s)"[^"]*"|\[[^\]]*\]|[\\_*].|.`)
	condition  = regexp.MustCompile(`^\[([<>=]+)\s*(-?[\d.]+)\]$`)
)

func parseCodeFormat(code string) (f codeFormat) {
	parts := append(formatPart.FindAllString(code, -1), ";")
	begin := 0
	for i, part := range parts {
		if part == ";" {
			f = append(f, parseSection(parts[begin:i]))
			begin = i + 1
		}
	}
	return f
}

func parseSection(parts []string) (s section) {
	isAmount := false
	pointAt := -1
	for _, part := range parts {
		switch part[0] {
		case '[': // a condition, colour, locale or currency
			if found := condition.FindStringSubmatch(part); found != nil {
				s.test = found[1]
				s.limit, _ = strconv.ParseFloat(found[2], 64) // an invalid limit is treated as 0
			}
		case '_', '*': // padding directives produce no text
		case '"':
			s.end += strings.Trim(part, `"`)
		case '\\':
			s.end += part[1:]
		case '0', '#':
			s.places = append(s.places, place{s.end, part == "0"})
			s.end = ""
		case '.':
			isAmount = isAmount || pointAt >= 0
			pointAt = len(s.places)
			s.end += part
		case ',', '%', '?', '@', 'E', 'e':
			isAmount = true
		default:
			s.end += part
		}
	}

	if pointAt >= 0 {
		s.point = len(s.places) - pointAt
	}
	if isAmount || !isCode(s.places[:len(s.places)-s.point]) {
		s.places = nil
	}
	return s
}

// isCode reports whether the integer places format a number as an identifier, with leading zeros, a prefix or separators.
func isCode(places []place) bool {
	if len(places) == 0 {
		return false
	}
	prefix := strings.TrimSpace(places[0].before)
	if !isCurrency(prefix) && strings.ContainsFunc(prefix, func(r rune) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) }) {
		return true
	}
	for i, p := range places[1:] {
		// A thousands separator, as in # ##0, does not make an identifier.
		atThousands := (len(places)-1-i)%3 == 0
		isGroup := atThousands && places[len(places)-1].zero && strings.Trim(inASCII(p.before), " '.") == ""
		if places[i].zero || p.before != "" && !isGroup {
			return true
		}
	}
	return false
}

// show formats n as an identifier. It returns "" if the format is not an identifier or would hide digits. plain is n in decimal notation.
func (f codeFormat) show(n float64, plain string) string {
	for _, s := range f {
		if n >= 0 && s.takes(n) {
			return s.show(plain)
		}
	}
	return ""
}

func (s *section) takes(n float64) bool {
	switch {
	case s.test == "":
		return true
	case n < s.limit:
		return strings.Contains(s.test, "<")
	case n > s.limit:
		return strings.Contains(s.test, ">")
	}
	return strings.Contains(s.test, "=")
}

func (s *section) show(plain string) string {
	whole, fraction, _ := strings.Cut(plain, ".")
	if s.places == nil || len(fraction) > s.point {
		return ""
	}
	digits := strings.TrimLeft(whole, "0") + fraction + strings.Repeat("0", s.point-len(fraction))
	var b strings.Builder
	for i, p := range s.places {
		b.WriteString(p.before)
		at := len(digits) - len(s.places) + i // the digits are right-aligned, so a negative index means padding
		switch {
		case at >= 0 && i == 0: // the first placeholder takes all excess leading digits
			b.WriteString(digits[:at+1])
		case at >= 0:
			b.WriteByte(digits[at])
		case p.zero:
			b.WriteByte('0')
		}
	}
	return strings.TrimSpace(b.String() + s.end)
}
