package event

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

// RFC3339 parses an RFC 3339 timestamp in any time zone. It accepts lower-case letters and leap seconds, which map to
// the start of the next minute. Unlike package time, it rejects single-digit hours, a comma before the fraction, and
// offsets of 24 hours or more.
func RFC3339(s string) (t time.Time, ok bool) {
	const (
		hourEnd   = len("2006-01-02T15")
		minuteEnd = len("2006-01-02T15:04")
		secondEnd = len("2006-01-02T15:04:05")
	)
	s = strings.ToUpper(s) // this can shorten text that is not ASCII, so it precedes the check of the length
	if len(s) <= secondEnd || s[hourEnd] != ':' || s[secondEnd] == ',' {
		return t, false
	}

	zone := s[len(s)-len("+07:00"):]
	hasOffset := zone[0] == '+' || zone[0] == '-'
	zoneHours, zoneMinutes := zone[1:3], zone[4:]
	if hasOffset && (zoneHours > "23" || zoneMinutes > "59") {
		return t, false
	}

	leap := s[minuteEnd:secondEnd] == ":60"
	if leap { // time.Parse rejects second 60
		s = s[:minuteEnd] + ":59" + s[secondEnd:]
	}
	t, err := time.Parse(time.RFC3339Nano, s)
	if err != nil {
		return t, false
	}
	if !leap {
		return t, true
	}

	// A leap second is valid only as the last second of a UTC day.
	t = t.Truncate(time.Second).Add(time.Second)
	hour, minute, _ := t.UTC().Clock()
	return t, hour == 0 && minute == 0
}

// firstTime and lastTime bound the range of event timestamps.
var (
	firstTime = time.Unix(0, 0)
	lastTime  = time.Date(2261, 12, 31, 23, 59, 59, 999_999_999, time.UTC)
)

// ParseTime parses an RFC 3339 timestamp and returns Unix nanoseconds. Times outside the range of event timestamps are
// clamped, which selects the same events. They are accepted because many applications use 9999-12-31T23:59:59Z to mean
// "never".
func ParseTime(s string) (int64, error) {
	t, ok := RFC3339(s)
	if !ok {
		return 0, fmt.Errorf("%q is not a time such as 2026-01-31T09:30:00Z (RFC 3339)", s)
	}
	switch {
	case t.Before(firstTime):
		t = firstTime
	case t.After(lastTime):
		t = lastTime
	}
	return t.UnixNano(), nil
}

const day = 24 * time.Hour

// ParseDuration is like [time.ParseDuration], but also accepts days of 24 hours, as in 2d or 1d12h.
func ParseDuration(text string) (time.Duration, error) {
	days, rest, ok := strings.Cut(text, "d")
	n, err := strconv.ParseUint(days, 10, 16)
	if !ok || err != nil {
		return time.ParseDuration(text)
	}
	sum := time.Duration(n) * day
	if rest == "" {
		return sum, nil
	}
	d, err := time.ParseDuration(rest)
	if err != nil || d < 0 || sum > math.MaxInt64-d {
		return 0, fmt.Errorf("%q is not a duration such as 90s, 12h or 30d", text)
	}
	return sum + d, nil
}
