package sheet

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"
	"time"
	"unicode"
)

// Values reads numbers and dates in the way of one file. What can be read in two ways, such as 1.234
// or 01/02/2024, is read like the other cells of the file.
type Values struct {
	Decimal byte           // decimal mark, '.' or ','; 0 = as the file shows
	Order   string         // order of 01/02/2024: "dmy", "mdy" or "ymd"; "" = as the file shows
	Zone    *time.Location // of times that don't say theirs; nil = not known
	// Points says that 1.234 has a decimal point if the file shows no other way. It was always read so
	// without a --map. Where semicolons separate the cells, numbers usually have decimal commas, so that it
	// stays in doubt.
	Points bool
	// Note, if set, is called for a date that may mean another one.
	Note func(text string)

	semicolons     bool
	numbers, dates convention
	units          map[string]unit   // by column
	series         map[string]series // by column
	zoneNotes      int
	yearNoted      bool // a note about a short year was given
}

func (v *Values) note(line int, text string) {
	if v.Note != nil {
		v.Note(fmt.Sprintf("line %d: %s", line, text))
	}
}

// convention is in which of two ways a file writes its values. The first cell that has only one meaning
// decides.
type convention struct {
	known bool
	way   int
	by    string // the cell that decided; "" = a flag
	line  int
}

// unit is the currency of a column.
type unit struct {
	name string
	line int
}

// readings is a cell as read in each of the two ways; "" = impossible.
type readings [2]string

func (p readings) isAmbiguous() bool { return p[0] != "" && p[1] != "" && p[0] != p[1] }

// learn notes what a cell shows.
func (c *convention) learn(p readings, cell string, line int) {
	if !c.known && (p[0] == "") != (p[1] == "") {
		*c = convention{known: true, by: cell, line: line}
		if p[0] == "" {
			c.way = 1
		}
	}
}

// choose returns what a cell means. what names its kind, and flag decides.
func (c *convention) choose(p readings, cell, what, flag string) (string, error) {
	switch {
	case p[0] == p[1] && p[0] != "":
		return p[0], nil
	case p[0] == p[1] && !strings.ContainsFunc(cell, unicode.IsDigit) && len(cell) < 20:
		return "", fmt.Errorf("%q is not a %s: if it stands for no value, add --empty '%s'", cell, what, cell)
	case p[0] == p[1]:
		return "", fmt.Errorf("%q is not a %s", cell, what)
	case !c.known:
		return "", fmt.Errorf("%q can mean %s or %s, and no other cell shows which: add %s", cell, p[0], p[1], flag)
	case p[c.way] != "":
		return p[c.way], nil
	case c.by == "":
		return "", fmt.Errorf("%q is not a %s as %s says", cell, what, flag)
	}
	return "", fmt.Errorf("%q is written in another way than %q in line %d: correct one of them", cell, c.by, c.line)
}

// Begin forgets what another file has shown. A Table calls it itself.
func (v *Values) Begin() {
	v.series, v.zoneNotes, v.yearNoted = nil, 0, false
	v.semicolons, v.numbers, v.dates = false, convention{}, convention{}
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

func readNumber(cell string) (p readings, n numeral) {
	if whole, fraction, typed := strings.Cut(cell, numericPoint); typed {
		return readings{whole + "." + fraction, whole + "." + fraction}, n
	}
	cell, _ = textOfFormula(cell)
	n, ok := parseNumeral(unguard(cell))
	if ok {
		p = readings{n.in(marks[0]), n.in(marks[1])}
	}
	return p, n
}

// IsNumber reports whether a cell is a number, with any decimal mark.
func IsNumber(cell string) bool {
	p, _ := readNumber(cell)
	return p != readings{}
}

// shortYear matches a date with a year that yearOf refuses.
var shortYear = regexp.MustCompile(`^\d\d?[-./ ]\w{1,9}[-./ ](?:[3-5]\d|6[0-8])\b`)

// orders are the two ways to write dates that a file can show by itself.
var orders = [2]string{"dmy", "mdy"}

// readDate reads a cell in both ways. With an order of the user there is only that one.
func readDate(cell, given string) (p readings) {
	for way, order := range orders {
		if d, ok := parseDate(cell, cmp.Or(given, order), given != ""); ok {
			p[way] = d.String()
		}
	}
	return p
}

// Plain returns one text for all spellings of a number or date, such as -700 for -700,00. It returns other texts as they
// are, and so values that can mean two things.
func Plain(cell string) (plain string, isDate bool) {
	if !strings.ContainsAny(cell, "0123456789") {
		return cell, false
	}
	if p, n := readNumber(cell); p != (readings{}) {
		if p.isAmbiguous() {
			return cell, false
		}
		plain = cmp.Or(p[0], p[1])
		if strings.Contains(plain, ".") && n.exponent == "" {
			plain = strings.TrimSuffix(strings.TrimRight(plain, "0"), ".")
		}
		return plain + n.unit, false
	}
	p := readDate(cell, "")
	if p.isAmbiguous() {
		return cell, true
	}
	return cmp.Or(p[0], p[1], cell), p != readings{}
}

// readings returns a cell as read in each way, and the convention that decides between them.
func (v *Values) readings(cell string, k kind) (readings, *convention) {
	if k == date {
		return readDate(cell, v.Order), &v.dates
	}
	as, _ := readNumber(cell)
	return as, &v.numbers
}

// Number returns a cell of a column as a JSON number.
func (v *Values) Number(column, cell string, line int) (string, error) {
	p, n := readNumber(cell)
	v.numbers.learn(p, cell, line)
	if n.unit != "" && p != (readings{}) {
		if had, found := v.units[column]; !found {
			v.units[column] = unit{n.unit, line}
		} else if had.name != n.unit {
			return "", fmt.Errorf("%q is not in %s, like line %d", cell, had.name, had.line)
		}
	}
	assumesPoint := v.Points && !v.semicolons && !v.numbers.known
	if assumesPoint && p[0] == cell && cell != "" {
		return p[0], nil
	}
	return v.numbers.choose(p, cell, "number such as 1234.50", "--decimal , or --decimal .")
}

// Date returns a date of a column. If it does not say its zone, it gets that of v. It must be called in the order of the lines.
func (v *Values) Date(column, cell string, line int) (Date, error) {
	p := readDate(cell, v.Order)
	v.dates.learn(p, cell, line)
	if p == (readings{}) {
		for _, order := range []string{"dmy", "mdy", "ymd"} {
			if _, ok := parseDate(cell, order, true); ok && v.Order != "" {
				return Date{}, fmt.Errorf("%q is not a date as --date-order %s says", cell, v.Order)
			} else if ok {
				return Date{}, fmt.Errorf("%q is a date only if you name its order: add --date-order with dmy, mdy or ymd", cell)
			}
		}
	}
	if p == (readings{}) && shortYear.MatchString(cell) {
		return Date{}, fmt.Errorf("%q is not a date such as 2024-12-31: the years 30 to 68 need four digits, because programs put them into different centuries", cell)
	}
	if _, err := v.dates.choose(p, cell, "date such as 2024-12-31", "--date-order dmy or --date-order mdy"); err != nil {
		return Date{}, err
	}
	d, _ := parseDate(cell, cmp.Or(v.Order, orders[v.dates.way]), v.Order != "")
	if v.Order == "" && !v.yearNoted {
		if other, ok := parseDate(cell, "ymd", true); ok && other.String() != d.String() {
			v.yearNoted = true
			v.note(line, fmt.Sprintf("%s is taken for %s. If it is %s, add --date-order ymd", cell, d, other))
		}
	}
	if !d.Zoned && v.Zone != nil {
		d = v.inZone(column, d, line)
	}
	return d, nil
}
