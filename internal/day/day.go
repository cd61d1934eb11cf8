// Package day parses dates and times entered by users. The CLI and the web UI follow the same rules, and share the test
// cases in cases.json:
//
//   - A date such as 2026-11-30 means that whole day in the user's time zone.
//   - Upper bounds and as-of queries use the end of the day: --at, --until, --to, --expires.
//   - Lower bounds use the start of the day: --since, --from, --from-time, and a timer's due time.
//   - A time without a zone, such as 2026-11-30T09:30, is local time. A time with a zone is used as given.
//   - Output shows the resolved instant, because a date means different instants in different zones.
//
// The end of a day is the start of the next, and is exclusive. A caller that needs an inclusive bound subtracts a
// nanosecond. If daylight saving time skips midnight, the day starts at its first valid instant.
package day

import (
	"fmt"
	"sort"
	"time"

	"cairn/event"
)

// Edge selects whether a date resolves to the start or the end of the day.
type Edge bool

// The values of Edge.
const (
	Begin Edge = false
	End   Edge = true
)

func (e Edge) String() string {
	if e == End {
		return "end"
	}
	return "beginning"
}

// Parse parses a date, a time without a zone, or an RFC 3339 time. isDate is true for a date, and isLocal is true if
// the result depends on zone.
func Parse(text string, edge Edge, zone *time.Location) (at time.Time, isDate, isLocal bool, err error) {
	if date, err := time.Parse(time.DateOnly, text); err == nil {
		if edge == End {
			date = date.AddDate(0, 0, 1)
		}
		return clamp(begin(date, zone)), true, true, nil
	}
	for _, layout := range []string{"2006-01-02T15:04", "2006-01-02T15:04:05", "2006-01-02 15:04", time.DateTime} {
		if at, err := time.ParseInLocation(layout, text, zone); err == nil {
			return clamp(at), false, true, nil
		}
	}
	ns, err := event.ParseTime(text)
	if err != nil {
		return at, false, false, fmt.Errorf("%q is neither a date such as 2026-01-31 nor a time such as 2026-01-31T09:30:00Z (RFC 3339)", text)
	}
	return time.Unix(0, ns), false, false, nil
}

// begin returns the first moment of a date in a zone.
func begin(date time.Time, zone *time.Location) time.Time {
	noon := time.Date(date.Year(), date.Month(), date.Day(), 12, 0, 0, 0, zone)
	const earliest = 18 * 60 * 60 // seconds before noon; midnight is 11 to 13 hours before
	return noon.Add(time.Second * time.Duration(sort.Search(earliest, func(i int) bool {
		return noon.Add(time.Second*time.Duration(i-earliest)).Day() == noon.Day()
	})-earliest))
}

// clamp limits a time to the range of event timestamps, as event.ParseTime does.
func clamp(at time.Time) time.Time {
	ns, err := event.ParseTime(at.UTC().Format(time.RFC3339Nano))
	if err != nil { // a year of more than four digits
		return at
	}
	return time.Unix(0, ns).In(at.Location())
}
