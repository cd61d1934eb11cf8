package intent

import (
	"encoding/json"
	"fmt"
	"maps"
	"testing"

	"pgregory.net/rapid"

	"cairn/event"
	"cairn/fsm/projection/schema"
	"cairn/internal/testutil/sample"
	"cairn/internal/testutil/upcasts"
)

// withReplacement returns a registry in which type T has a first version, one version per upcast, and a last one that replaces
// the upcasts of version from. It has no examples that could restrict the upcasts.
func withReplacement(t *rapid.T, chain []upcasts.Literal, from int, replacement upcasts.Literal) *schema.Registry {
	members := append(upcastMembers(chain...), fmt.Sprintf(`"upcast":"data","from":{"%d":%q}`, from, replacement))
	return withVersions(t, event.ClusterVersionReleases, members) // readers of earlier versions do not receive such a correction
}

func upcastMembers[T any](sources ...T) (members []string) {
	for _, source := range sources {
		members = append(members, fmt.Sprintf(`"upcast":%q`, fmt.Sprint(source)))
	}
	return members
}

// withVersions returns a registry in which type T has a first version, and one version for each list of JSON members.
func withVersions(t rapid.TB, clusterVersion uint32, members []string) *schema.Registry {
	bodies := []string{`{"schema":{}}`}
	for _, m := range members {
		bodies = append(bodies, `{"schema":{},`+m+`,"examples":[{"old":{},"new":{}}]}`)
	}
	g := schema.Empty()
	for _, body := range bodies {
		r, err := schema.Parse("T", g.Newest("T")+1, []byte(body))
		if err == nil {
			r.Version = clusterVersion
			g, err = g.Restore(r)
		}
		if err != nil {
			t.Fatalf("register %s: %v", body, err)
		}
	}
	return g
}

// readAs returns the given fields of a payload of version stored, as a client that pins version pin receives them.
func readAs(t *rapid.T, g *schema.Registry, payload string, stored, pin uint32, fields schema.Fields) (values map[string]any, err error) {
	reader, err := g.Reader(map[string]uint32{"T": pin})
	if err != nil {
		t.Fatal(err)
	}
	e := &event.Event{Stream: "s", Type: "T", Schema: stored, Data: []byte(payload)}
	if err := reader.Upcast(e, 0); err != nil {
		return nil, err
	}
	if err := json.Unmarshal(e.Data, &values); err != nil {
		t.Fatal(err)
	}
	maps.DeleteFunc(values, func(name string, _ any) bool { return !fields.Has(name) })
	return values, nil
}

// If a replacement is judged not to matter, the earlier version must convert every event that the later one does, to the same values.
func TestReplacesUpcastOf_AgreesWithConversions(t *testing.T) {
	var harmlessOverSeveralUpcasts int
	sample.CheckUntil(t, func(t *rapid.T) {
		chain := rapid.SliceOfN(rapid.Custom(upcasts.Draw), 1, 3).Draw(t, "upcasts")
		from := rapid.IntRange(1, len(chain)).Draw(t, "from")
		replacement := maps.Clone(rapid.SampledFrom(chain).Draw(t, "original"))
		replacement.Redraw(t, rapid.SampledFrom(upcasts.Fields).Draw(t, "corrected"))
		fields := schema.Fields{Names: rapid.SliceOfNDistinct(rapid.SampledFrom(upcasts.Fields), 0, 2, rapid.ID).Draw(t, "fields")}

		g := withReplacement(t, chain, from, replacement)
		later := g.Newest("T")
		earlier := later - 1
		if replacesUpcastOf(g, fields, schema.Version{Type: "T", Number: earlier}, schema.Version{Type: "T", Number: later}) {
			return
		}
		if from < len(chain) {
			harmlessOverSeveralUpcasts++
		}
		for stored := uint32(1); stored <= earlier; stored++ {
			for _, payload := range upcasts.Payloads() {
				want, err := readAs(t, g, payload, stored, later, fields)
				if err != nil {
					continue
				}
				if got, err := readAs(t, g, payload, stored, earlier, fields); err != nil || !maps.Equal(got, want) {
					t.Fatalf("%s of version %d = %v, %v without the replacement %s; want %v", payload, stored, got, err, replacement, want)
				}
			}
		}
	}, func() bool { return harmlessOverSeveralUpcasts >= 30 })
	if !t.Failed() && harmlessOverSeveralUpcasts < 30 {
		t.Errorf("%d harmless replacements bypassed several upcasts, want at least 30", harmlessOverSeveralUpcasts)
	}
}

// A replacement that only corrects a constant or a unit must not matter to rules that do not read that field.
func TestReplacesUpcastOf_UnreadField(t *testing.T) {
	corrections := [][2]string{
		{"'USD'", "'EUR'"},
		{"data.a * 10", "data.a * 100"},
		{"data.a / 100", "100.0 * data.a"},
		{"data.a", "data['a'] * 100"},
	}
	rapid.Check(t, func(t *rapid.T) {
		chain := rapid.SliceOfN(rapid.Custom(upcasts.Draw), 1, 3).Draw(t, "upcasts")
		correction := rapid.SampledFrom(corrections).Draw(t, "correction")
		last := chain[len(chain)-1]
		last["price"] = "'price': " + correction[0]
		replacement := maps.Clone(last)
		replacement["price"] = "'price': " + correction[1]

		g := withReplacement(t, chain, len(chain), replacement)
		later := schema.Version{Type: "T", Number: g.Newest("T")}
		earlier := schema.Version{Type: "T", Number: later.Number - 1}
		if replacesUpcastOf(g, schema.Fields{Names: upcasts.Fields}, earlier, later) {
			t.Fatalf("the replacement %s matters to rules that read only the other fields", replacement)
		}
		if !replacesUpcastOf(g, schema.Fields{Names: []string{"price"}}, earlier, later) {
			t.Fatalf("the replacement %s does not matter to rules that read the corrected field", replacement)
		}
	})
}

func TestSameResults_Edits(t *testing.T) {
	steps := func(upcast string) []schema.Step {
		g := withVersions(t, event.ClusterVersionUpcastChanges, upcastMembers(upcast))
		return g.Between(schema.Version{Type: "T", Number: 1}, schema.Version{Type: "T", Number: 2}).Steps()
	}
	both := schema.Fields{Names: []string{"a", "b"}}
	for _, c := range []struct {
		replacement string
		fields      schema.Fields
		want        bool
	}{
		{"data.with({'a': 1, 'c': 2})", both, true},
		{"data.with({'a': 2})", both, false},
		{"data.with({'a': 1}).without('b')", both, false},
		{"{'a': 1}", both, false},
		{"data.with({'a': 1}).without('c')", schema.Fields{All: true}, false},
	} {
		if got := sameResults(steps("data.with({'a': 1})"), steps(c.replacement), c.fields); got != c.want {
			t.Errorf("%s has the same results for %v: got %t, want %t", c.replacement, c.fields, got, c.want)
		}
	}
}
