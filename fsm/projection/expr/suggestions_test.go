package expr

import (
	"strings"
	"testing"
)

// The compile error suggests a fix, and the suggested expression works.
func TestCompile_SuggestsFix(t *testing.T) {
	for _, test := range []struct{ wrong, way, right string }{
		{"event.time.substring(0, 7)", "write string(event.time).substring(…)", "string(event.time).substring(0, 7) == '2026-01'"},
		{"event.time.year", "write getFullYear()", "event.time.getFullYear() == 2026"},
		{"event.time.getYear()", "write getFullYear()", "event.time.getFullYear() == 2026"},
		{"int(event.time - timestamp('2025-12-31T00:00:00Z'))", "(b - a).getSeconds()", "(event.time - timestamp('2025-12-31T00:00:00Z')).getSeconds() == 86400"},
		{"(event.time - timestamp('2025-12-31T00:00:00Z')) / 86400", "getHours() / 24 for days", "(event.time - timestamp('2025-12-31T00:00:00Z')).getHours() / 24 == 1"},
		{"(event.time - timestamp('2025-12-31T00:00:00Z')).getDays()", "getHours() / 24", "(event.time - timestamp('2025-12-31T00:00:00Z')).getHours() / 24 == 1"},
		{"event.time - timestamp('2025-12-31T00:00:00Z') > 3", "duration('72h')", "event.time - timestamp('2025-12-31T00:00:00Z') < duration('72h')"},
		{"event.time + 86400", "duration('24h')", "event.time + duration('24h') > event.time"},
		{"event.time > '2026-01-01'", "write timestamp('…')", "event.time >= timestamp('2026-01-01T00:00:00Z')"},
		{"event.time.getFullYear() + '-'", "write string(…)", "string(event.time.getFullYear()) + '-' == '2026-'"},
		{"event.stream.length()", "write size()", "event.stream.size() == 9"},
		{"round(1.5)", "write math.round(…)", "math.round(1.5) == 2"},
	} {
		if got := golden(Newest, test.wrong, "null"); !strings.HasPrefix(got, "? ") || !strings.Contains(got, test.way) {
			t.Errorf("%s: %s\nwant %s", test.wrong, got, test.way)
		}
		if got := golden(Newest, test.right, "null"); got != "= true" {
			t.Errorf("%s: %s", test.right, got)
		}
	}
}

func TestEval_SuggestsFix(t *testing.T) {
	state := `{"placed":"2025-12-31T00:00:00Z"}`
	for wrong, right := range map[string]string{
		"event.time - state.placed": "(event.time - timestamp(state.placed)).getHours()",
		"state.total + 1":           "state.?total.orValue(0)",
	} {
		stored := golden(Newest, wrong, state)
		if shown := Way(stored); !strings.HasPrefix(shown, stored+"; ") || !strings.Contains(right, strings.Split(strings.Split(shown, "write ")[1], ",")[0]) {
			t.Errorf("%s: %s", wrong, shown)
		}
		if got := golden(Newest, right, state); !strings.HasPrefix(got, "= ") {
			t.Errorf("%s: %s", right, got)
		}
	}
	for _, other := range []string{"state.placed.total", "{'a': state}.a.total", "state['a b'].c.total"} {
		if stored := golden(Newest, other, `{"placed":null,"a b":{"c":{}}}`); !strings.Contains(stored, "has no member") || Way(stored) != stored {
			t.Errorf("%s: %s", other, Way(stored))
		}
	}
}
