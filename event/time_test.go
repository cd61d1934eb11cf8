package event

import (
	"testing"
	"time"
)

func TestParseTime(t *testing.T) {
	for s, want := range map[string]string{
		"2026-01-31T09:30:00Z":                "2026-01-31T09:30:00.000000000Z",
		"2026-01-31t09:30:00.5z":              "2026-01-31T09:30:00.500000000Z",
		"2026-01-31T09:30:00.123456789+01:30": "2026-01-31T08:00:00.123456789Z",
		"2016-12-31T23:59:60Z":                "2017-01-01T00:00:00.000000000Z",
		"2017-01-01T05:29:60.9+05:30":         "2017-01-01T00:00:00.000000000Z",
		"1970-01-01T00:00:00Z":                "1970-01-01T00:00:00.000000000Z",
		// Times outside the range of event times are clamped.
		"1969-12-31T23:59:59Z": "1970-01-01T00:00:00.000000000Z", "1970-01-01T00:30:00+01:00": "1970-01-01T00:00:00.000000000Z",
		"0001-01-01T00:00:00Z": "1970-01-01T00:00:00.000000000Z", "9999-12-31T23:59:59Z": "2261-12-31T23:59:59.999999999Z",
		// The upper case of a dotless i has fewer bytes.
		"ııaaaaaaaaa:aaaaaa": "",
		// Not RFC 3339, or not a time.
		"2026-01-31T9:30:00Z": "", "2026-01-31T09:30:00,5Z": "", "2026-01-31 09:30:00Z": "", "2026-01-31T09:30:00": "", "2026-01-31": "", "": "",
		"2026-01-31T09:30:60Z": "", "2026-02-30T09:30:00Z": "", "2026-01-31T24:00:00Z": "",
		"2026-01-31T09:30:00+24:00": "", "2026-01-31T09:30:00.5-01:60": "", "2026-01-31T09:30:00-23:59": "2026-02-01T09:29:00.000000000Z",
	} {
		ns, err := ParseTime(s)
		if (err != nil) != (want == "") || err == nil && FormatTime(ns) != want {
			t.Errorf("%q: %s, %v; want %q", s, FormatTime(ns), err, want)
		}
	}
}

func TestParseDuration(t *testing.T) {
	for text, want := range map[string]time.Duration{"90s": 90 * time.Second, "2d": 48 * time.Hour, "1d12h30m": 36*time.Hour + 30*time.Minute, "0": 0, "-1h": -time.Hour} {
		if got, err := ParseDuration(text); err != nil || got != want {
			t.Errorf("%s: %v, %v; want %v", text, got, err, want)
		}
	}
	for _, text := range []string{"", "d", "2", "-2d", "1.5d", "12h1d", "2d-1h", "70000d", "65535d2000000h"} {
		if got, err := ParseDuration(text); err == nil {
			t.Errorf("%q is %v", text, got)
		}
	}
}
