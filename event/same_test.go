package event

import (
	"strconv"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func TestSameContent(t *testing.T) {
	base := Event{Stream: "a", Type: "T", ID: "1", Schema: 1, Tags: []string{"x", "y"}, Data: []byte(`{"a":1,"b":["é",100]}`)}
	for name, test := range map[string]struct {
		edit func(*Event)
		want bool
	}{
		"members in another order": {func(e *Event) { e.Data = []byte(`{"b":["é",100],"a":1}`) }, true},
		"numbers":                  {func(e *Event) { e.Data = []byte(`{"a":1.0,"b":["é",1E+2]}`) }, true},
		"escapes":                  {func(e *Event) { e.Data = []byte(`{"\u0061":1,"b":["\u00e9",100]}`) }, true},
		"tags in another order":    {func(e *Event) { e.Tags = []string{"y", "x"} }, true},
		"an empty meta":            {func(e *Event) { e.Meta = []byte(`{}`) }, true},
		"id, schema and place":     {func(e *Event) { e.ID, e.Schema, e.Position, e.Time = "2", 2, 7, 9 }, true},

		"elements in another order": {func(e *Event) { e.Data = []byte(`{"a":1,"b":[100,"é"]}`) }, false},
		"a number as text":          {func(e *Event) { e.Data = []byte(`{"a":"1","b":["é",100]}`) }, false},
		"a member more":             {func(e *Event) { e.Data = []byte(`{"a":1,"b":["é",100],"c":null}`) }, false},
		"an element less":           {func(e *Event) { e.Data = []byte(`{"a":1,"b":["é"]}`) }, false},
		"a tag less":                {func(e *Event) { e.Tags = []string{"x"} }, false},
		"another tag":               {func(e *Event) { e.Tags = []string{"x", "z"} }, false},
		"meta":                      {func(e *Event) { e.Meta = []byte(`{"a":1}`) }, false},
		"bytes":                     {func(e *Event) { e.ContentType = "text/plain" }, false},
		"another cause":             {func(e *Event) { e.CausationID = "c" }, false},
	} {
		other := base
		test.edit(&other)
		if SameContent(&base, &other) != test.want || SameContent(&other, &base) != test.want {
			t.Errorf("%s: want %v", name, test.want)
		}
	}
}

func TestSameContent_Media(t *testing.T) {
	for _, test := range []struct {
		typeA, a, typeB, b string
		want               bool
	}{
		{"text/plain; charset=utf-8", "x", "Text/Plain;charset=UTF-8", "x", true},
		{"text/plain", "1", "text/plain", "1.0", false},
		{"application/problem+json", `{"a":1,"b":2}`, "application/problem+json", `{ "b":2, "a":1 }`, true},
		{"application/problem+json", `{`, "application/problem+json", `{ `, false},
		{"image/png", "x", "image/gif", "x", false},
	} {
		a, b := Event{ContentType: test.typeA, Data: []byte(test.a)}, Event{ContentType: test.typeB, Data: []byte(test.b)}
		if SameContent(&a, &b) != test.want {
			t.Errorf("%+v", test)
		}
	}
}

// Numbers are compared as decimals, never as doubles.
func TestSameNumber(t *testing.T) {
	for _, test := range []struct {
		a, b string
		want bool
	}{
		{"1", "1.0", true}, {"1", "10e-1", true}, {"0.5", "5E-1", true}, {"0.05", "0.5e-1", true}, {"100", "1e+02", true}, {"0", "-0.0e7", true},
		{"0e99999999999999999999", "0", true}, {"1e400", "10e399", true}, {"1e-400", "0.1e-399", true},
		{"9007199254740993", "9007199254740992", false}, {"0.1", "0.10000000000000000001", false}, {"1e400", "1e401", false}, {"1e-400", "0", false},
		{"1", "-1", false}, {"10", "1", false}, {"0.1", "1", false}, {"1e99999999999999999999", "1e99999999999999999998", false},
	} {
		if sameNumber(test.a, test.b) != test.want || sameNumber(test.b, test.a) != test.want {
			t.Errorf("%s and %s: want %v", test.a, test.b, test.want)
		}
	}
}

// Shifting the decimal point and adjusting the exponent yields an equal number.
func TestSameNumber_AnyExponent(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		digits := rapid.StringMatching(`[1-9][0-9]{0,30}`).Draw(t, "digits")
		zeros := rapid.IntRange(0, 20).Draw(t, "zeros")
		text := digits + strings.Repeat("0", zeros)
		if at := rapid.IntRange(1, len(text)).Draw(t, "point"); at < len(text) {
			if moved := text[:at] + "." + text[at:] + "e" + strconv.Itoa(len(text)-at); !sameNumber(text, moved) {
				t.Fatalf("%s is not %s", text, moved)
			}
		}
	})
}
