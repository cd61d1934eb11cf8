package sheet

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// Date is a parsed date with an optional time of day and UTC offset.
type Date struct {
	Time  time.Time // in UTC if Zoned is false
	Clock bool      // there is a time of day
	Zoned bool      // the input specifies a UTC offset

	former time.Time // how release 0.4 interpreted a time without a zone
}

// String formats the date as in RFC 3339, omitting absent parts.
func (d Date) String() string {
	switch {
	case !d.Clock:
		return d.Time.Format("2006-01-02")
	case !d.Zoned:
		return d.Time.Format("2006-01-02T15:04:05.999999999")
	}
	return d.Time.Format("2006-01-02T15:04:05.999999999Z07:00")
}

var (
	// notInDate matches weekdays and ordinal suffixes, as in "Tuesday, September 3rd".
	notInDate = regexp.MustCompile(`(?i)^(?:mon|tue|wed|thu|fri|sat|sun)[a-z]*\.?,? |\b(\d{1,2})(?:st|nd|rd|th)\b`)
	dayForm   = regexp.MustCompile(`^(\d{1,4}|[A-Za-z]{3,9})\.?([-./ ]) ?(\d{1,2}|[A-Za-z]{3,9})(?:\.|,)?[-./ ] ?(\d{1,4})(?:,? (.+)|[Tt](.+))?$`)
	clockForm = regexp.MustCompile(`^(\d{1,2}):(\d\d)(?::(\d\d)(?:[.,](\d{1,9}))?)? ?([AaPp]\.?[Mm]\.?)?(?: ?(Z|z|UTC|GMT|[+-]\d\d(?::?\d\d)?))?$`)
)

// parseDate parses s in the order "dmy", "mdy" or "ymd". A leading four-digit year or a month name overrides the order. Dots imply
// day-first unless the user has given the order. ok is false if s is not a valid date in that order.
func parseDate(s, order string, given bool) (d Date, ok bool) {
	s, _ = textOfFormula(s)
	if areDigits(s) {
		mayBeInGivenOrder := given && (len(s) == 6 || len(s) == 8) // a date without separators, such as 010224
		d, ok = parseTimestamp(s)
		if ok || !mayBeInGivenOrder {
			return d, ok
		}
		s = s[:2] + "/" + s[2:4] + "/" + s[4:]
	}
	part := dayForm.FindStringSubmatch(notInDate.ReplaceAllString(inASCII(s), "$1"))
	if part == nil {
		return d, false
	}

	// For "31.01.2026 09:30", the fields are 31, 01 and 2026, and the separator is a dot.
	first, separator, second, third := part[1], part[2], part[3], part[4]
	year, month, day := third, second, first
	mayBeginWithYear := !given && len(year) == 2 && separator == "-" // such as 24-02-01
	switch {
	case !areDigits(first): // such as Jan 31, 2026
		month, day = first, second
	case len(first) == 4 || order == "ymd" && len(year) <= 2:
		year, day = first, third
	case !areDigits(second): // such as 31 Jan 2026
	case order == "ymd" || mayBeginWithYear:
		return d, false
	case order == "mdy" && (given || separator != "."):
		month, day = first, second
	}

	y, yearOK := yearOf(year)
	m, monthOK := monthOf(month)
	n, err := strconv.Atoi(day)
	d.Time = time.Date(y, m, n, 0, 0, 0, 0, time.UTC)
	hasAllParts := yearOK && monthOK && err == nil
	isInCalendar := d.Time.Day() == n && d.Time.Month() == m
	if !hasAllParts || !isInCalendar {
		return d, false
	}
	clock := part[5] + part[6]
	return d, clock == "" || d.addClock(clock)
}

// parseTimestamp parses a date without separators, or a Unix time in seconds or a finer unit.
func parseTimestamp(s string) (Date, bool) {
	n, err := strconv.ParseInt(s, 10, 64)
	if err != nil {
		return Date{}, false
	}
	switch len(s) {
	case 8:
		t, err := time.Parse("20060102", s)
		return Date{Time: t}, err == nil
	case 10, 13, 16, 19: // the seconds have ten digits
		perSecond := int64(math.Pow10(len(s) - 10))
		seconds := n / perSecond
		nanos := n % perSecond * (1e9 / perSecond)
		return Date{Time: time.Unix(seconds, nanos).UTC(), Clock: true, Zoned: true}, true
	}
	return Date{}, false
}

// yearOf parses a year. It accepts two digits only for 00 to 29 and 69 to 99, where spreadsheets and other software agree on the century.
func yearOf(s string) (int, bool) {
	n, err := strconv.Atoi(s)
	switch {
	case err != nil:
		return 0, false
	case len(s) == 4:
		return n, n > 0
	case len(s) != 2 || n > 29 && n < 69:
		return 0, false
	case n < 69:
		return 2000 + n, true
	}
	return 1900 + n, true
}

func monthOf(s string) (time.Month, bool) {
	if n, err := strconv.Atoi(s); err == nil {
		return time.Month(n), n >= 1 && n <= 12
	}
	for m := time.January; m <= time.December; m++ {
		if len(s) >= 3 && strings.HasPrefix(strings.ToLower(m.String()), strings.ToLower(s)) { // also Sept
			return m, true
		}
	}
	return 0, false
}

func (d *Date) addClock(s string) bool {
	part := clockForm.FindStringSubmatch(s)
	if part == nil {
		return false
	}
	hour, _ := strconv.Atoi(part[1])
	minute, _ := strconv.Atoi(part[2])
	second, _ := strconv.Atoi("0" + part[3])
	nano, _ := strconv.Atoi((part[4] + "000000000")[:9])
	meridiem := part[5] // AM or PM
	if meridiem != "" {
		if hour < 1 || hour > 12 {
			return false
		}
		hour %= 12
		if meridiem[0] == 'p' || meridiem[0] == 'P' {
			hour += 12
		}
	}
	if hour > 23 || minute > 59 || second > 59 {
		return false
	}

	zone := time.UTC
	if part[6] != "" {
		d.Zoned = true
		zone = zoneOfSuffix(part[6])
	}
	year, month, day := d.Time.Date()
	d.Time = time.Date(year, month, day, hour, minute, second, nano, zone)
	d.Clock = true
	return true
}

// zoneOfSuffix converts the zone that clockForm has matched, such as Z, GMT, +02 or -03:30.
func zoneOfSuffix(suffix string) *time.Location {
	digits := strings.ReplaceAll(suffix[1:], ":", "")
	if !areDigits(digits) {
		return time.UTC
	}
	hhmm, _ := strconv.Atoi((digits + "00")[:4])
	secondsEast := hhmm/100*3600 + hhmm%100*60
	if secondsEast == 0 {
		return time.UTC
	}
	if suffix[0] == '-' {
		secondsEast = -secondsEast
	}
	return time.FixedZone("", secondsEast)
}

// isoDate drops a time of midnight, to match the formatting of dates stored as numbers.
func isoDate(value string) string {
	t, err := time.Parse("2006-01-02T15:04:05.999999999", value)
	if err != nil {
		return value // not a date and time without an offset
	}
	if day := t.Truncate(24 * time.Hour); day.Equal(t) {
		return t.Format(time.DateOnly)
	}
	return t.Format("2006-01-02T15:04:05.999")
}

const millisPerDay = 86_400_000

// duration returns a number of days as hours, minutes and seconds.
func duration(days float64) string {
	if days < 0 {
		return "-" + duration(-days)
	}
	millis := int64(math.Round(days * millisPerDay))
	text := fmt.Sprintf("%02d:%02d:%02d", millis/3_600_000, millis/60_000%60, millis/1000%60)
	if millis%1000 > 0 {
		text += strings.TrimRight(fmt.Sprintf(".%03d", millis%1000), "0")
	}
	return text
}

// leapDay is the serial number of 1900-02-29, a nonexistent date that spreadsheets count.
const leapDay = 60

// date formats a serial day number as a spreadsheet displays it.
func (b *workbook) date(days float64) string {
	switch {
	case days < 1 || days >= leapDay+1 || b.epoch.Year() == 1904:
		return b.dateOf(days)
	case days >= leapDay:
		return "1900-02-29" + strings.TrimPrefix(b.dateOf(days), "1900-02-28")
	}
	return b.dateOf(days + 1)
}

// dateOf converts days since the epoch to a date, or to a time of day if days is below 1.
func (b *workbook) dateOf(days float64) string {
	whole := math.Floor(days)
	clock := time.Duration(math.Round((days-whole)*millisPerDay)) * time.Millisecond
	at := b.epoch.AddDate(0, 0, int(whole)).Add(clock)
	switch {
	case whole == 0:
		return at.Format("15:04:05.999")
	case clock == 0:
		return at.Format("2006-01-02")
	}
	return at.Format("2006-01-02T15:04:05.999")
}
