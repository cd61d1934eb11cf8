package expr

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"cairn/event"
)

// A timestamp or duration is stored as whole seconds in Value.bits, plus nanoseconds in Value.part that are never
// negative. For example, -0.25s is -1 second plus 750,000,000 nanoseconds.

// timeRange is the range of an engine's timestamps and durations.
type timeRange struct {
	first, last int64 // timestamp bounds, in Unix seconds
	duration    int64 // largest magnitude of a duration, in seconds
	err         error
}

// Engine 1 has the range of an int64 in nanoseconds, engine 2 that of the CEL specification.
var timeRanges = [...]timeRange{
	Doubles: {
		first:    -9_223_372_035,
		last:     9_223_372_035,
		duration: 9_223_372_036,
		err:      errors.New("the time is out of range: years 1678 to 2261, durations to 292 years"),
	},
	Decimals: calendar,
	Nulls:    calendar,
}

var calendar = timeRange{
	first:    -62_135_596_800,
	last:     253_402_300_799,
	duration: 315_576_000_000,
	err:      errors.New("the time is out of range: years 1 to 9999, durations to 10000 years"),
}

// timeValue returns a timestamp or duration from seconds and nanoseconds.
func timeValue(kind Kind, seconds, ns int64) Value {
	seconds += ns / 1e9
	ns %= 1e9
	if ns < 0 {
		seconds--
		ns += 1e9
	}
	return Value{head: head{kind: kind, part: int32(ns)}, bits: uint64(seconds)}
}

// shifted adds other to a timestamp or duration, or subtracts it if by is -1.
func shifted(kind Kind, v, other Value, by int64) Value {
	return timeValue(kind, int64(v.bits)+by*int64(other.bits), int64(v.part)+by*int64(other.part))
}

// parts returns seconds and nanoseconds with the same sign.
func (v Value) parts() (seconds, ns int64) {
	seconds, ns = int64(v.bits), int64(v.part)
	if seconds < 0 && ns > 0 {
		return seconds + 1, ns - 1e9
	}
	return seconds, ns
}

// inRange returns an error if a timestamp or duration is out of the engine's range.
func (f *frame) inRange(v Value) (Value, error) {
	bounds := &timeRanges[f.program.engine]
	isFirstEngine := f.program.engine == Doubles
	seconds, ns := v.parts()
	var ok bool
	switch {
	case v.kind == Duration:
		ok = -bounds.duration <= seconds && seconds <= bounds.duration
		totalNanos := seconds*1e9 + ns
		if isFirstEngine && ok && seconds != 0 {
			ok = (totalNanos < 0) == (seconds < 0) // otherwise the nanoseconds overflowed an int64
		}
	case isFirstEngine:
		ok = bounds.first <= seconds && seconds <= bounds.last
	default:
		ok = bounds.first <= int64(v.bits) && int64(v.bits) <= bounds.last
	}
	if !ok {
		return Value{}, bounds.err
	}
	return v, nil
}

// toTimestamp reads RFC 3339, or seconds since 1970.
func toTimestamp(f *frame, a []Value) (Value, error) {
	switch a[0].kind {
	case Timestamp:
		return a[0], nil
	case Number:
		s, err := f.program.integer(f, a[0])
		if err != nil {
			return Value{}, err
		}
		return f.inRange(timeValue(Timestamp, s, 0))
	}
	t, ok := parseTime(a[0].text(), f.program.engine)
	if !ok {
		return Value{}, fmt.Errorf("%s is not a time such as 2026-01-31T09:30:00Z (RFC 3339)", quoted(a[0].text()))
	}
	if _, err := f.inRange(timeValue(Timestamp, t.Unix(), 0)); err != nil {
		return Value{}, err
	}
	return timeValue(Timestamp, t.Unix(), int64(t.Nanosecond())), nil
}

// parseTime reads a time in the format of RFC 3339. Engine 1 refuses lower-case letters and leap
// seconds.
func parseTime(s string, engine int) (t time.Time, ok bool) {
	if engine >= Decimals {
		return event.RFC3339(s)
	}
	const afterHour = len("2006-01-02T15")
	const afterSeconds = len("2006-01-02T15:04:05")
	if len(s) <= afterSeconds || s[afterHour] != ':' || s[afterSeconds] == ',' { // time.Parse accepts an hour of one digit, and a comma
		return time.Time{}, false
	}
	t, err := time.Parse(time.RFC3339Nano, s)
	return t, err == nil
}

func toDuration(f *frame, a []Value) (Value, error) {
	if a[0].kind == Duration {
		return a[0], nil
	}
	s := a[0].text()
	if d, err := time.ParseDuration(s); err == nil {
		return timeValue(Duration, 0, int64(d)), nil
	}
	if f.program.engine >= Decimals && s != "" { // the duration may exceed the range of time.Duration
		n, err := strconv.ParseInt(s[:len(s)-1], 10, 48)
		unit := map[byte]int64{'h': 3600, 'm': 60, 's': 1}[s[len(s)-1]]
		if err == nil && unit > 0 {
			return f.inRange(timeValue(Duration, n*unit, 0))
		}
	}
	return Value{}, fmt.Errorf("%s is not a duration such as 1h30m or 0.5s", quoted(s))
}

// addTimeFunctions adds the functions that return a part of a timestamp, in UTC or at an offset
// such as '+02:00', or of a duration.
func addTimeFunctions(methods map[string]*function, text, number kinds) {
	parts := map[string]func(time.Time) int{
		"getFullYear":     time.Time.Year,
		"getMonth":        func(t time.Time) int { return int(t.Month()) - 1 },
		"getDate":         time.Time.Day,
		"getDayOfMonth":   func(t time.Time) int { return t.Day() - 1 },
		"getDayOfYear":    func(t time.Time) int { return t.YearDay() - 1 },
		"getDayOfWeek":    func(t time.Time) int { return int(t.Weekday()) },
		"getHours":        time.Time.Hour,
		"getMinutes":      time.Time.Minute,
		"getSeconds":      time.Time.Second,
		"getMilliseconds": func(t time.Time) int { return t.Nanosecond() / 1e6 },
	}

	units := map[string]int64{"getHours": 3600e9, "getMinutes": 60e9, "getSeconds": 1e9, "getMilliseconds": 1e6}
	for name, part := range parts {
		in := setOf(Timestamp)
		unit, ofDuration := units[name]
		if ofDuration {
			in |= setOf(Duration)
		}
		run := reading(func(_ *frame, a []Value) (Value, error) {
			if a[0].kind == Duration {
				if len(a) == 2 {
					return Value{}, errors.New("a duration has no time zone")
				}
				seconds, ns := a[0].parts()
				if unit < 1e9 {
					return NumberOf(seconds*(1e9/unit) + ns/unit), nil
				}
				return NumberOf(seconds / (unit / 1e9)), nil
			}
			t := a[0].time()
			if len(a) == 2 {
				zone, err := zoneOf(a[1].text())
				if err != nil {
					return Value{}, err
				}
				t = t.In(zone)
			}
			return NumberOf(int64(part(t))), nil
		})
		methods[name] = &function{in: []kinds{in, text}, optional: 1, out: number, run: run, literal: func(zone Value) error {
			_, err := zoneOf(zone.text())
			return err
		}}
	}
}

func (v Value) time() time.Time { return time.Unix(int64(v.bits), int64(v.part)).UTC() }

// zoneOf reads an offset. Names of time zones are refused, because their meaning depends on the
// machine's time zone database.
func zoneOf(s string) (*time.Location, error) {
	if s == "UTC" || s == "Z" {
		return time.UTC, nil
	}
	signed := s
	if s != "" && s[0] != '+' && s[0] != '-' {
		signed = "+" + s
	}
	t, err := time.Parse("-07:00", signed)
	if err != nil {
		return nil, fmt.Errorf("%s is not an offset such as +02:00, or UTC: what the name of a place means would depend on the node", quoted(s))
	}
	_, seconds := t.Zone()
	return time.FixedZone("", seconds), nil
}

// timeForm is RFC 3339 in UTC with nine digits for nanoseconds, like the time of an event. Such
// texts sort like the times.
const timeForm = "2006-01-02T15:04:05.000000000Z"

// timeText formats a timestamp with the time layout form, or a duration as seconds.
func (v Value) timeText(form string) string {
	if v.kind != Timestamp {
		return v.durationText()
	}
	t := v.time()
	fitsNanoseconds := magnitude(t.Unix()) < math.MaxInt64/uint64(time.Second)
	if form == timeForm && fitsNanoseconds {
		return event.FormatTime(t.UnixNano()) // several times faster
	}
	return t.Format(form)
}

// durationText returns the seconds with all digits of their fraction.
func (v Value) durationText() string {
	seconds, ns := v.parts()
	s := strconv.FormatInt(seconds, 10)
	if ns == 0 {
		return s + "s"
	}
	if ns < 0 {
		ns = -ns
		s = "-" + strings.TrimPrefix(s, "-") // for -0.5 the seconds are 0, without a sign
	}
	fraction := strconv.FormatInt(1e9+ns, 10)[1:] // nine digits, with leading zeros
	return s + "." + strings.TrimRight(fraction, "0") + "s"
}
