package sqlplan

import (
	"cmp"
	"strings"
	"time"

	"modernc.org/sqlite"
)

// instant is the name of the collation that compares times as instants.
const instant = "instant"

// The driver adds a collation only to connections that are opened after its registration.
func init() { sqlite.MustRegisterCollationUtf8(instant, compareInstants) }

// compareInstants orders strings by their sortKey. This is a total order even if some strings are not times, as SQLite
// requires, and a prefix such as '2026-03' works as a bound.
func compareInstants(a, b string) int {
	aTime, aIsTime := parseTruncated(a)
	bTime, bIsTime := parseTruncated(b)
	if aIsTime && bIsTime {
		return aTime.Compare(bTime)
	}
	aKey := sortKey(a, aTime, aIsTime)
	bKey := sortKey(b, bTime, bIsTime)
	return cmp.Or(strings.Compare(aKey, bKey), strings.Compare(a, b))
}

// parseTruncated is like parseTime, but also completes a truncated time of day, such as '2026-03-05 08', with zeros.
func parseTruncated(s string) (time.Time, bool) {
	const zeros = "0000-00-00T00:00:00"
	t, _, ok := parseTime(s)
	if !ok && len(time.DateOnly) < len(s) && len(s) < len(zeros) {
		t, _, ok = parseTime(s + zeros[len(s):])
	}
	return t, ok
}

// sortKey returns the string that s sorts as. If s is the time t, that is t in UTC without trailing zeros, so that it
// precedes every string that only begins with that time, such as '2026-03-05/eu' or '2026-03-05 08:00 eu'.
func sortKey(s string, t time.Time, isTime bool) string {
	if isTime {
		return t.Format(time.DateOnly) + strings.TrimRight(t.Format("T15:04:05.000000000"), "T:.0")
	}
	if date, rest, found := strings.Cut(s, " "); found && len(date) == len(time.DateOnly) {
		if _, _, isDate := parseTime(date); isDate {
			return date + "T" + rest
		}
	}
	return s
}

// format describes how a time is written. Times with the same format have the same order as strings and as instants.
type format struct {
	length    int
	separator byte // between the date and the time of day; 0 for a date alone
	zone      string
}

// parseTime parses YYYY-MM-DD[(T| )HH:MM[:SS[.F]][zone]]. The defaults are midnight and UTC. It runs for each
// comparison of a sort, so it does not try a series of layouts with time.Parse.
func parseTime(s string) (t time.Time, f format, ok bool) {
	f.length = len(s)
	r := timeReader{rest: s}
	year := r.number("", 4, 9999)
	month := r.number("-", 2, 12)
	day := r.number("-", 2, 31)
	if r.failed {
		return t, f, false
	}
	t = time.Date(year, time.Month(month), day, 0, 0, 0, 0, time.UTC)
	if t.Month() != time.Month(month) { // the day does not exist
		return t, f, false
	}
	if r.skip("T") || r.skip(" ") || r.skip("t") {
		t = t.Add(r.clock())
		f.separator = s[len(time.DateOnly)]
		f.zone = r.rest
		t = t.Add(-r.offset())
	}
	year = t.Year() // the offset may have moved it out of the range that sorts as a string
	return t, f, !r.failed && r.rest == "" && uint(year) <= 9999
}

// timeReader consumes the parts of a time. Its results are meaningless once failed is set.
type timeReader struct {
	rest   string
	failed bool
}

func (r *timeReader) skip(prefix string) (found bool) {
	r.rest, found = strings.CutPrefix(r.rest, prefix)
	return found
}

func (r *timeReader) atDigit() bool { return r.rest != "" && '0' <= r.rest[0] && r.rest[0] <= '9' }

// number reads a prefix and a fixed-width number that is at most limit.
func (r *timeReader) number(prefix string, width, limit int) (n int) {
	hasPrefix := r.skip(prefix)
	for ; width > 0 && r.atDigit(); width-- {
		n = n*10 + int(r.rest[0]-'0')
		r.rest = r.rest[1:]
	}
	if !hasPrefix || width > 0 || n > limit {
		r.failed = true
	}
	return n
}

// clock reads a time of day.
func (r *timeReader) clock() time.Duration {
	hours := r.number("", 2, 23)
	minutes := r.number(":", 2, 59)
	d := time.Duration(hours*60+minutes) * time.Minute
	if !r.skip(":") {
		return d
	}
	d += time.Duration(r.number("", 2, 59)) * time.Second
	if r.skip(".") {
		for unit := time.Second / 10; r.atDigit(); unit /= 10 {
			d += unit * time.Duration(r.rest[0]-'0')
			r.rest = r.rest[1:]
		}
	}
	return d
}

// offset reads an optional zone: Z, UTC, ±HH, ±HHMM or ±HH:MM.
func (r *timeReader) offset() time.Duration {
	r.skip(" ")
	sign := "+"
	unit := time.Minute
	switch {
	case r.rest == "", r.skip("Z"), r.skip("z"), r.skip("UTC"):
		return 0
	case r.rest[0] == '-':
		sign = "-"
		unit = -time.Minute
	}
	minutes := r.number(sign, 2, 23) * 60
	if r.skip(":") || r.atDigit() {
		minutes += r.number("", 2, 59)
	}
	return time.Duration(minutes) * unit
}
