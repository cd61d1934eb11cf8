package sheet

import (
	"fmt"
	"slices"
	"time"
)

// series tracks the order of the times in a column, to resolve times in the hour that repeats when daylight saving time
// ends.
type series struct {
	last  time.Time
	step  time.Duration // interval between the last two times
	trend int           // number of forward steps minus backward steps
}

func (s *series) add(at time.Time) {
	if !s.last.IsZero() {
		s.step = at.Sub(s.last)
		s.trend += at.Compare(s.last)
	}
	s.last = at
}

// choose returns the first of two candidate instants that preserves the column's order, which may be ascending or
// descending.
func (s *series) choose(early, late time.Time) time.Time {
	first := early
	second := late
	forward := 1
	if s.trend < 0 {
		first = late
		second = early
		forward = -1
	}
	isHourly := s.last.Equal(first) && s.step == second.Sub(first) // an hourly series such as 01:00, 02:00, 02:00
	isPassed := !s.last.IsZero() && s.last.Compare(first) == forward && s.last.Compare(second) != forward
	if isHourly || isPassed {
		return second
	}
	return first
}

// momentsOf returns, earliest first, the instants at which the local time in zone equals wall's UTC reading. If a clock
// change skips that time, it returns false and the instant under the previous offset.
func momentsOf(wall time.Time, zone *time.Location) (moments []time.Time, ok bool) {
	var skipped []time.Time
	for _, near := range []time.Time{wall.AddDate(0, 0, -1), wall.AddDate(0, 0, 1)} {
		_, offset := near.In(zone).Zone()
		at := wall.Add(-time.Duration(offset) * time.Second).In(zone)
		_, actualOffset := at.Zone()
		if actualOffset != offset {
			skipped = append(skipped, at)
		} else if !slices.ContainsFunc(moments, at.Equal) {
			moments = append(moments, at)
		}
	}
	if moments == nil {
		return skipped[:1], false
	}
	return moments, true
}

// maxZoneNotes is the maximum number of daylight saving notes per file.
const maxZoneNotes = 10

// inZone interprets a date without an offset in v.Zone.
func (v *Values) inZone(column string, d Date, line int) Date {
	if v.series == nil {
		v.series = make(map[string]series)
	}
	s := v.series[column]
	wall := d.String()
	noteFormat := ""
	moments, exists := momentsOf(d.Time, v.Zone)
	year, month, day := d.Time.Date()
	hour, minute, second := d.Time.Clock()
	d.former = time.Date(year, month, day, hour, minute, second, d.Time.Nanosecond(), v.Zone)
	d.Time = moments[0]
	d.Zoned = true
	switch {
	case !d.Clock: // a date without a time uses the earliest instant of the day
	case !exists:
		noteFormat = "the clocks of %s skip %s, so check --zone. It is read as %s"
	case len(moments) > 1:
		d.Time = s.choose(moments[0], moments[1])
		noteFormat = "the clocks of %s show %s twice. By the order of the lines it is read as %s"
	}

	s.add(d.Time)
	v.series[column] = s
	if noteFormat != "" {
		v.zoneNotes++
		if v.zoneNotes <= maxZoneNotes {
			v.note(line, fmt.Sprintf(noteFormat, v.Zone, wall, d))
		} else if v.zoneNotes == maxZoneNotes+1 {
			v.note(line, "more times fall in a daylight saving change, and are read in the same way")
		}
	}
	return d
}
