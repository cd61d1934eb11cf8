package schema

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"cairn/event"
	"cairn/internal/testutil/upcasts"
)

// withUpcasts returns a registry in which type T has a first version, and one version for each list of JSON members.
func withUpcasts(t rapid.TB, members ...string) *Registry {
	bodies := []string{`{"schema":{}}`}
	for _, m := range members {
		bodies = append(bodies, stepWith(m, `{}`, `{}`))
	}
	g := Empty()
	for _, body := range bodies {
		r, err := Parse("T", g.Newest("T")+1, []byte(body))
		if err == nil {
			g, err = g.Restore(r)
		}
		if err != nil {
			t.Fatalf("register %s: %v", body, err)
		}
	}
	return g
}

func upcastMember(source any) string { return fmt.Sprintf(`"upcast":%q`, source) }

func TestEdit_Results(t *testing.T) {
	for _, c := range []struct{ upcast, old, want string }{
		{"data.with({'g': data.w * 1000}).without('w')", `{"a":1.50,"w":2,"z":null}`, `{"a":1.50,"g":2000,"z":null}`},
		{"data.with({'a': null, 'b': {'x': 1}})", `{"a":1,"b":{"y":2}}`, `{"a":null,"b":{"x":1}}`},
		{"data.with({'b': data.b.with({'x': 1})})", `{"b":{"y":2}}`, `{"b":{"x":1,"y":2}}`},
		{"data.with({'l': data.l.map(x, x.without('b', 'a'))})", `{"l":[{"a":1,"c":2}]}`, `{"l":[{"c":2}]}`},
		{"data.with({?'a': data.?b})", `{"a":1}`, `{}`},
		{"data.with({'a': 1}).without('a')", `{"b":1}`, `{"b":1}`},
		{"data.with({'a': 1})", `null`, `{"a":1}`},
		{"data.without('a')", `[]`, "without() needs a map, but data is a list"},
		{"data.with(data)", `{}`, "needs literal names"},
		{"data.with({data.a: 1})", `{}`, "needs literal names"},
		{"data.without()", `{}`, "needs literal names"},
		{"data + {'a': 1}", `{}`, "write data.with({…})"},
	} {
		g := withUpcasts(t, upcastMember(c.upcast))
		e := stored("T", 1, c.old)
		partial, _ := g.Between(Version{"T", 1}, Version{"T", 2}).Apply(&e, Whole(e.Data))
		byField := string(partial.Select(nil, true /* all */))
		if err := g.Upcast(&e, 0); err != nil {
			if !strings.Contains(err.Error(), c.want) || byField != "" {
				t.Errorf("%s of %s: got %v, and %q field by field; want %s", c.upcast, c.old, err, byField, c.want)
			}
		} else if string(e.Data) != c.want || byField != c.want {
			t.Errorf("%s of %s = %s, and %s field by field; want %s", c.upcast, c.old, e.Data, byField, c.want)
		}
	}
}

func TestEdit_NeedsClusterVersion(t *testing.T) {
	g := withUpcasts(t)
	for _, members := range []string{
		`"upcast":"data.without('a')"`, `"upcast":"data","downcast":"data.with({'a': 1})"`, `"upcast":"data","from":{"0":"data.without('a')"}`,
	} {
		r, err := Parse("T", 2, []byte(stepWith(members, `{}`, `{}`)))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := g.With(r); err != nil {
			t.Errorf("%s: got %v, want no error", members, err)
		}
		r.Version = event.ClusterVersionUpcastChanges - 1
		if _, err := g.With(r); err == nil || !strings.Contains(err.Error(), "cluster version 12") {
			t.Errorf("%s in an older cluster: got %v, want an error that names the version", members, err)
		}
	}
}

// analyses describes everything that g derives about some fields from the upcasts of T.
func analyses(g *Registry, fields Fields) (lines []string) {
	add := func(values ...any) { lines = append(lines, fmt.Sprintln(values...)) }
	first, last := Version{"T", 1}, g.Latest("T")
	up, down := g.Between(first, last), g.Between(last, first)
	name := fields.Names[0]
	add("effects", up.Keeps(fields), down.Keeps(fields), up.reads(name))
	add("units", g.SameUnits(fields, first, last), g.SameUnits(fields, last, first))
	for _, payload := range upcasts.Payloads() {
		e := stored("T", 1, payload)
		for _, data := range []Partial{Whole(e.Data), Retained(e.Data, map[string]bool{"a": true})} {
			converted, _ := up.Apply(&e, data)
			add("partial upcast of", payload, string(converted.Select(fields.Names, false /* all */)))
		}
		add("origins in", payload, g.Origins(&e, last, fields, Partial{}))
		if g.Upcast(&e, 0) == nil {
			reversed, _ := g.Between(last, Version{"T", last.Number - 1}).Convert(&e, fields)
			add("upcast of", payload, string(e.Data), "reversed", string(reversed))
		}
	}
	return lines
}

func TestEdit_AnalysedLikeLiteral(t *testing.T) {
	nonEmpty := rapid.Custom(upcasts.Draw).Filter(func(l upcasts.Literal) bool { return len(l) > 0 })
	rapid.Check(t, func(t *rapid.T) {
		chain := rapid.SliceOfN(nonEmpty, 1, 3).Draw(t, "upcasts")
		fields := Fields{Names: rapid.SliceOfNDistinct(rapid.SampledFrom(upcasts.Fields), 1, 3, rapid.ID).Draw(t, "fields")}
		var literals, edits []string
		for _, l := range chain {
			literals = append(literals, upcastMember(l))
			edits = append(edits, upcastMember(l.AsEdit()))
		}
		got, want := analyses(withUpcasts(t, edits...), fields), analyses(withUpcasts(t, literals...), fields)
		for i := range min(len(got), len(want)) {
			if got[i] != want[i] {
				t.Fatalf("%v of %s:\ngot  %swant %s", fields.Names, edits, got[i], want[i])
			}
		}
		if !slices.Equal(got, want) {
			t.Fatalf("%s: got %d results, want %d", edits, len(got), len(want))
		}
	})
}
