package schema

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"cairn/event"
	"cairn/internal/testutil/sample"
)

var literalFields = []string{"a", "b", "c"}

// literal is an upcast that is a map literal. It holds the source of each entry by the entry's name.
type literal map[string]string

func (l literal) String() string {
	return "{" + strings.Join(slices.Sorted(maps.Values(l)), ", ") + "}"
}

// redraw replaces the entry with the given name by a random one, or removes it.
func (l literal) redraw(t *rapid.T, name string) {
	source := rapid.SampledFrom([]string{name, name, name, "a", "b", "c"}).Draw(t, "source")
	l[name] = rapid.SampledFrom([]string{
		fmt.Sprintf("?'%s': data.?%s", name, source), // rapid prefers the first, and harmless replacements need entries that cannot fail
		fmt.Sprintf("'%s': data.%s", name, source),
		fmt.Sprintf("'%s': data.?%s.orValue(0)", name, source),
		fmt.Sprintf("'%s': data.%s * 10", name, source),
		fmt.Sprintf("'%s': data.%s / 4", name, source),
		fmt.Sprintf("'%s': data.%s / 0", name, source),
		fmt.Sprintf("'%s': data.%s * data.c", name, source),
		fmt.Sprintf("'%s': 1", name),
		fmt.Sprintf("'%s': 2", name),
		"",
	}).Draw(t, "entry")
	if l[name] == "" {
		delete(l, name)
	}
}

func drawLiteral(t *rapid.T) literal {
	l := literal{}
	for _, name := range literalFields {
		l.redraw(t, name)
	}
	return l
}

// withReplacement returns a registry in which type T has a first version, one version per upcast, and a last one that replaces
// the upcasts of version from. It has no examples that could restrict the upcasts.
func withReplacement(t *rapid.T, upcasts []literal, from int, replacement literal) *Registry {
	bodies := []string{`{"schema":{}}`}
	for _, upcast := range upcasts {
		bodies = append(bodies, stepWith(fmt.Sprintf(`"upcast":%q`, upcast), `{}`, `{}`))
	}
	bodies = append(bodies, stepWith(fmt.Sprintf(`"upcast":"data","from":{"%d":%q}`, from, replacement), `{}`, `{}`))

	g := Empty()
	for _, body := range bodies {
		r, err := Parse("T", g.Newest("T")+1, []byte(body))
		if err == nil {
			r.Version = event.ClusterVersionReleases // readers of earlier versions do not receive such a correction
			g, err = g.Restore(r)
		}
		if err != nil {
			t.Fatalf("register %s: %v", body, err)
		}
	}
	return g
}

// everyPayload returns an object for each subset of literalFields, and objects in which one field is not a number.
func everyPayload() []string {
	payloads := []string{`{"a":"x","b":5,"c":7}`, `{"a":3,"b":"x","c":7}`, `{"a":3,"b":5,"c":"x"}`}
	members := []string{`"a":3`, `"b":5`, `"c":7`}
	for subset := range 1 << len(members) {
		var chosen []string
		for i, member := range members {
			if subset&(1<<i) != 0 {
				chosen = append(chosen, member)
			}
		}
		payloads = append(payloads, "{"+strings.Join(chosen, ",")+"}")
	}
	return payloads
}

// readAs returns the given fields of a payload of version stored, as a client that pins version pin receives them.
func readAs(t *rapid.T, g *Registry, payload string, stored, pin uint32, fields Fields) (values map[string]any, err error) {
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
	maps.DeleteFunc(values, func(name string, _ any) bool { return !fields.has(name) })
	return values, nil
}

// If a replacement is judged not to matter, the earlier version must convert every event that the later one does, to the same values.
func TestReplacesUpcastOf_AgreesWithConversions(t *testing.T) {
	var harmlessOverSeveralUpcasts int
	sample.CheckUntil(t, func(t *rapid.T) {
		upcasts := rapid.SliceOfN(rapid.Custom(drawLiteral), 1, 3).Draw(t, "upcasts")
		from := rapid.IntRange(1, len(upcasts)).Draw(t, "from")
		replacement := maps.Clone(rapid.SampledFrom(upcasts).Draw(t, "original"))
		replacement.redraw(t, rapid.SampledFrom(literalFields).Draw(t, "corrected"))
		fields := Fields{Names: rapid.SliceOfNDistinct(rapid.SampledFrom(literalFields), 0, 2, rapid.ID).Draw(t, "fields")}

		g := withReplacement(t, upcasts, from, replacement)
		later := g.Newest("T")
		earlier := later - 1
		if g.ReplacesUpcastOf(fields, Version{"T", earlier}, Version{"T", later}) {
			return
		}
		if from < len(upcasts) {
			harmlessOverSeveralUpcasts++
		}
		for stored := uint32(1); stored <= earlier; stored++ {
			for _, payload := range everyPayload() {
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
		upcasts := rapid.SliceOfN(rapid.Custom(drawLiteral), 1, 3).Draw(t, "upcasts")
		correction := rapid.SampledFrom(corrections).Draw(t, "correction")
		last := upcasts[len(upcasts)-1]
		last["price"] = "'price': " + correction[0]
		replacement := maps.Clone(last)
		replacement["price"] = "'price': " + correction[1]

		g := withReplacement(t, upcasts, len(upcasts), replacement)
		later := Version{"T", g.Newest("T")}
		earlier := Version{"T", later.Number - 1}
		if g.ReplacesUpcastOf(Fields{Names: literalFields}, earlier, later) {
			t.Fatalf("the replacement %s matters to rules that read only the other fields", replacement)
		}
		if !g.ReplacesUpcastOf(Fields{Names: []string{"price"}}, earlier, later) {
			t.Fatalf("the replacement %s does not matter to rules that read the corrected field", replacement)
		}
	})
}
