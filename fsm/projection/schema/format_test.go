package schema

import (
	"errors"
	"strings"
	"testing"

	"cairn/fsm/projection/expr"
)

// Every supported format is validated if the registration sets assert_format.
func TestAssertFormat(t *testing.T) {
	body := func(assert, format string) []byte {
		return []byte(`{"schema":{"properties":{"x":{"format":"` + format + `"}}}` + assert + `}`)
	}
	for _, format := range known {
		for assert, want := range map[string]bool{`,"assert_format":true`: true, `,"assert_format":false`: false, ``: false} {
			r, err := Parse("T", 1, body(assert, format))
			if err != nil {
				t.Fatal(err)
			}
			g, err := Empty().With(r)
			if err != nil {
				t.Fatal(err)
			}
			data := `{"x":"{ %"}`
			if err := g.Validate("T", 1, []byte(data)); (err != nil) != want {
				t.Errorf("%s of %s%s: %v", data, format, assert, err)
			}
			if again, err := Parse("T", 1, r.Canonical()); err != nil || again.AssertFormat != want {
				t.Errorf("%s is read again as %+v, %v", r.Canonical(), again, err)
			}
		}
	}
	r, err := Parse("T", 1, body(`,"assert_format":true`, "date-time"))
	if err != nil {
		t.Fatal(err)
	}
	g, err := Empty().With(r)
	if err != nil {
		t.Fatal(err)
	}
	for data, want := range map[string]string{`{"x":"2026-01-31T09:30:00Z"}`: "", `{"x":5}`: "", `{"x":"2026-01-31"}`: "date-time"} {
		if err := g.Validate("T", 0, []byte(data)); want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: %v, want %q", data, err, want)
		}
	}
}

func TestAssertFormat_Rejects(t *testing.T) {
	refused := func(body string, engine int, want string) {
		t.Helper()
		r, err := Parse("T", 1, []byte(body))
		if err == nil {
			r.Engine = engine
			if _, err = Empty().With(r); err == nil {
				err = r.CheckFormats()
			}
		}
		var e *Error
		if !errors.As(err, &e) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", body, err, want)
		}
	}
	refused(`{"schema":{"prefixItems":[{"format":"datetime"}],"allOf":[{"format":"datetime"}]},"assert_format":true}`, expr.Newest, `schema/allOf/0/format: "datetime" can't be checked: the known formats are date, date-time, `)
	refused(`{"schema":{"properties":{"format":{"format":"regex"}}},"assert_format":true}`, expr.Newest, `schema/properties/format/format: "regex"`)
	refused(`{"schema":{"format":"date"},"assert_format":true}`, expr.Doubles, "needs cluster version 3")
	refused(`{"schema":{"format":"date"},"assert_format":true,"upcast":"data","examples":[{"old":"x","new":"x"}]}`, expr.Newest, "examples[0].new: is not valid")
	r, err := Parse("T", 1, []byte(`{"schema":{"enum":[{"format":"x"}],"default":{"format":"y"}},"assert_format":true}`))
	if err == nil {
		_, err = Empty().With(r)
	}
	if err != nil {
		t.Errorf("data that has a member called format: %v", err)
	}
}

// A format without assert_format looks like a constraint, but accepts every string.
func TestWarnings_UncheckedFormat(t *testing.T) {
	const due = `"schema":{"properties":{"due":{"format":"date-time"}}}`
	for body, want := range map[string]string{
		due:                                      `schema/properties/due/format is not checked, so any string is accepted as "date-time"; add assert_format`,
		due + `,"assert_format":true`:            "",
		`"schema":{"format":"int64"}`:            "", // no setting would check it
		`"schema":{"default":{"format":"date"}}`: "",

		`"schema":{"properties":{"default":{"format":"date"}}}`: "schema/properties/default/format is not checked",
	} {
		r, err := Parse("T", 1, []byte("{"+body+"}"))
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(r.Warnings(), "\n"); !strings.HasPrefix(got, want) || want == "" && got != "" {
			t.Errorf("warnings for %s = %q, want %q", body, got, want)
		}
	}
}
