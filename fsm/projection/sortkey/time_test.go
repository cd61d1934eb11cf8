package sortkey

import "testing"

// Stored index entries depend on ParseTime, so its shortcut must not change a result.
func TestParseTime_ShortcutMatchesPattern(t *testing.T) {
	for _, valid := range []string{"2026-03-05T08:00:59Z", "2024-02-29T23:59:00.123456789012Z", "0000-01-01T00:00:00.5Z"} {
		if !isUTCTimestamp(valid) {
			t.Errorf("%q does not take the shortcut", valid)
		}
		for at := range valid {
			for _, replacement := range []string{"", "0", "5", "6", "9", ":", "/", "-", "+", ".", ",", " ", "T", "t", "A", "Z", "z", "00", "٣"} {
				text := valid[:at] + replacement + valid[at+1:]
				got, gotOK := ParseTime(text)
				want, wantOK := parseAnyTime(text)
				if gotOK != wantOK || gotOK && !got.Equal(want) {
					t.Errorf("ParseTime(%q) = %v, %v; want %v, %v", text, got, gotOK, want, wantOK)
				}
			}
		}
	}
}
