package sheet

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"
	"time"
	"unicode"
)

// Values parses the numbers and dates of one file. It resolves ambiguous values, such as 1.234 or 01/02/2024, by the
// format of the file's other cells.
type Values struct {
	Decimal byte           // decimal mark, '.' or ','; zero to detect it
	Order   string         // date order: "dmy", "mdy" or "ymd"; empty to detect it
	Zone    *time.Location // time zone for times without an offset; nil if unknown
	// Points reads 1.234 with a decimal point unless the file indicates otherwise, as imports without --map always
	// have. It does not apply to semicolon-separated files, which usually have decimal commas.
	Points bool
	// Note, if set, receives warnings about ambiguous dates.
	Note func(text string)

	semicolons     bool
	numbers, dates convention
	units          map[string]unit   // currency of each column
	series         map[string]series // time order of each column, to resolve daylight saving changes
	zoneNotes      int
	yearNoted      bool // a two-digit year has been reported
}

func (v *Values) note(line int, text string) {
	if v.Note != nil {
		v.Note(fmt.Sprintf("line %d: %s", line, text))
	}
}

// convention records which of two formats a file uses for numbers or dates. The first unambiguous cell decides.
type convention struct {
	known bool
	way   int    // index of the format in readings
	by    string // the cell that determined the format; empty if a flag did
	line  int
}

// unit is the currency of a column.
type unit struct {
	name string
	line int
}

// readings holds a cell's value under each of the two candidate formats, or "" where it is invalid.
// The formats are those of marks for a number, and those of orders for a date. For example, "1,234" has the readings
// {"1234", "1.234"}, and "1,5" has {"", "1.5"}.
type readings [2]string

func (p readings) isAmbiguous() bool { return p[0] != "" && p[1] != "" && p[0] != p[1] }

// learn fixes the format if it is still unknown and the cell is valid under only one.
func (c *convention) learn(candidates readings, cell string, line int) {
	hasOneReading := (candidates[0] == "") != (candidates[1] == "")
	if !c.known && hasOneReading {
		*c = convention{known: true, by: cell, line: line}
		if candidates[0] == "" {
			c.way = 1
		}
	}
}

// choose returns a cell's value under the file's format. For error messages, what names the expected type, and flag
// names the option that sets the format.
func (c *convention) choose(candidates readings, cell, what, flag string) (string, error) {
	const placeholderLimit = 20 // a text of this many bytes is not taken for a placeholder such as "n/a"
	switch {
	case candidates[0] == candidates[1] && candidates[0] != "":
		return candidates[0], nil
	case candidates[0] == candidates[1] && !strings.ContainsFunc(cell, unicode.IsDigit) && len(cell) < placeholderLimit:
		return "", fmt.Errorf("%q is not a %s: if it marks a missing value, add --empty '%s'", cell, what, cell)
	case candidates[0] == candidates[1]:
		return "", fmt.Errorf("%q is not a %s", cell, what)
	case !c.known:
		return "", fmt.Errorf("%q can mean %s or %s, and no other cell shows which: add %s", cell, candidates[0], candidates[1], flag)
	case candidates[c.way] != "":
		return candidates[c.way], nil
	case c.by == "":
		return "", fmt.Errorf("%q is not a %s according to %s", cell, what, flag)
	}
	return "", fmt.Errorf("%q has a different format than %q in line %d: correct one of them", cell, c.by, c.line)
}

// Begin resets the formats detected in a previous file. A Table calls it automatically.
func (v *Values) Begin() {
	v.series = nil
	v.zoneNotes = 0
	v.yearNoted = false
	v.semicolons = false
	v.numbers = convention{}
	v.dates = convention{}
	if v.Decimal != 0 {
		v.numbers = convention{known: true}
		if v.Decimal == marks[1] {
			v.numbers.way = 1
		}
	}
	if v.Order != "" {
		v.dates = convention{known: true}
	}
	v.units = make(map[string]unit)
}

// readNumber parses a cell with both decimal marks.
func readNumber(cell string) (candidates readings, parts numeral) {
	if whole, fraction, typed := strings.Cut(cell, numericPoint); typed {
		return readings{whole + "." + fraction, whole + "." + fraction}, parts
	}
	cell, _ = textOfFormula(cell)
	parts, ok := parseNumeral(unguard(cell))
	if ok {
		candidates = readings{parts.in(marks[0]), parts.in(marks[1])}
	}
	return candidates, parts
}

// IsNumber reports whether a cell is a number, with any decimal mark.
func IsNumber(cell string) bool {
	candidates, _ := readNumber(cell)
	return candidates != readings{}
}

// shortYear matches a date with a year that yearOf refuses.
var shortYear = regexp.MustCompile(`^\d\d?[-./ ]\w{1,9}[-./ ](?:[3-5]\d|6[0-8])\b`)

// orders lists the two date orders that can be detected from a file.
var orders = [2]string{"dmy", "mdy"}

// readDate parses a cell in both detectable date orders, or only in the given order if it is set.
func readDate(cell, given string) (candidates readings) {
	for way, order := range orders {
		if d, ok := parseDate(cell, cmp.Or(given, order), given != ""); ok {
			candidates[way] = d.String()
		}
	}
	return candidates
}

// Plain returns the canonical form of a number or date, such as -700 for -700,00. It returns other text and ambiguous
// values unchanged.
func Plain(cell string) (plain string, isDate bool) {
	if !strings.ContainsAny(cell, "0123456789") {
		return cell, false
	}
	if candidates, parts := readNumber(cell); candidates != (readings{}) {
		if candidates.isAmbiguous() {
			return cell, false
		}
		plain = cmp.Or(candidates[0], candidates[1])
		if strings.Contains(plain, ".") && parts.exponent == "" {
			plain = strings.TrimSuffix(strings.TrimRight(plain, "0"), ".")
		}
		return plain + parts.unit, false
	}
	candidates := readDate(cell, "")
	if candidates.isAmbiguous() {
		return cell, true
	}
	return cmp.Or(candidates[0], candidates[1], cell), candidates != readings{}
}

// readings returns the possible interpretations of a cell, and the convention that selects one.
func (v *Values) readings(cell string, k kind) (readings, *convention) {
	if k == date {
		return readDate(cell, v.Order), &v.dates
	}
	candidates, _ := readNumber(cell)
	return candidates, &v.numbers
}

// Number returns a cell of a column as a JSON number.
func (v *Values) Number(column, cell string, line int) (string, error) {
	candidates, parts := readNumber(cell)
	v.numbers.learn(candidates, cell, line)
	if parts.unit != "" && candidates != (readings{}) {
		first, found := v.units[column]
		if !found {
			v.units[column] = unit{parts.unit, line}
		} else if first.name != parts.unit {
			return "", fmt.Errorf("%q is not in %s, like line %d", cell, first.name, first.line)
		}
	}
	assumesPoint := v.Points && !v.semicolons && !v.numbers.known
	if assumesPoint && candidates[0] == cell && cell != "" {
		return candidates[0], nil
	}
	return v.numbers.choose(candidates, cell, "number such as 1234.50", "--decimal , or --decimal .")
}

// Date parses a date in a column, using v.Zone if it has no offset. It must be called in line order.
func (v *Values) Date(column, cell string, line int) (Date, error) {
	candidates := readDate(cell, v.Order)
	v.dates.learn(candidates, cell, line)
	if candidates == (readings{}) {
		for _, order := range []string{"dmy", "mdy", "ymd"} {
			if _, ok := parseDate(cell, order, true); !ok {
				continue
			}
			if v.Order != "" {
				return Date{}, fmt.Errorf("%q is not a date according to --date-order %s", cell, v.Order)
			}
			return Date{}, fmt.Errorf("%q is a date only if you name its order: add --date-order with dmy, mdy or ymd", cell)
		}
	}
	if candidates == (readings{}) && shortYear.MatchString(cell) {
		return Date{}, fmt.Errorf("%q is not a date such as 2024-12-31: the years 30 to 68 need four digits, because programs put them into different centuries", cell)
	}
	if _, err := v.dates.choose(candidates, cell, "date such as 2024-12-31", "--date-order dmy or --date-order mdy"); err != nil {
		return Date{}, err
	}

	d, _ := parseDate(cell, cmp.Or(v.Order, orders[v.dates.way]), v.Order != "")
	if v.Order == "" && !v.yearNoted {
		if other, ok := parseDate(cell, "ymd", true); ok && other.String() != d.String() {
			v.yearNoted = true
			v.note(line, fmt.Sprintf("%s is read as %s. If it is %s, add --date-order ymd", cell, d, other))
		}
	}
	if !d.Zoned && v.Zone != nil {
		d = v.inZone(column, d, line)
	}
	return d, nil
}
