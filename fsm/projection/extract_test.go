package projection

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"cairn/event"
)

// An extract keeps only the event fields that a projection's rules read. A rule must give the same result for the extract as for
// the whole event. There is no extract if a rule may read any field.
func TestReads_SameResults(t *testing.T) {
	rules := []struct {
		rule string
		data string // the extract's data; "" if the whole payload is needed
	}{
		{"{'a': event.data.a}", `{"a":1}`},
		{"{'a': event.data.a + event.data.b.c}", `{"a":1,"b":{"c":2,"d":3}}`},
		{"{'a': has(event.data.a), 'z': has(event.data.z)}", `{"a":1}`},
		{"{'a': event.data.?a.orValue(0), 'z': event.data.?z.orValue(7)}", `{"a":1}`},
		{"{'a': event.data.items.map(i, i.n)}", `{"items":[{"n":1}]}`},
		{"{'a': event.data.items.exists(event, event.n == 1)}", `{"items":[{"n":1}]}`},
		{"{'a': [event.data.b].map(data, data.c)}", `{"b":{"c":2,"d":3}}`},
		{"{'a': event.data['a']}", `{"a":1}`},
		{"{'a': 'a' in event.data}", ""},
		{"{'a': size(event.data)}", ""},
		{"{'a': [event.data][0].a}", ""},
		{"{'a': cel.bind(d, event.data, d.a)}", ""},
		{"{'a': cel.bind(e, event, e.data.a)}", ""},
		{"{'a': event['data'].a}", ""},
		{"event.data", ""},
		{"{'n': 1}", " "},
		{"{'n': event.meta.who, 'm': event.tags}", " "},
	}
	e := event.Event{Stream: "s-1", Type: "T", Data: []byte(`{"a":1,"b":{"c":2,"d":3},"items":[{"n":1}],"text":"long"}`), Meta: []byte(`{"who":"me","text":"long"}`)}
	for _, r := range rules {
		quoted, _ := json.Marshal(r.rule)
		g := generation(t, fmt.Sprintf(`{"match":{"category":"s"},"when":{"T":%s}}`, quoted))
		data, meta, ok := ReadsOf("T", []*Generation{g}).Extract(&e)
		switch {
		case !ok:
			if r.data != "" {
				t.Errorf("%s: no extract", r.rule)
			}
			continue
		case string(data) != r.data && string(data)+" " != r.data:
			t.Errorf("%s: extract %s, want %s", r.rule, data, r.data)
		}
		part := e
		part.Data, part.Meta = data, meta
		expectSameStep(t, g, &e, &part)
	}
}

func generation(t testing.TB, definition string) *Generation {
	t.Helper()
	g, err := NewGeneration(&event.ProjectionDefined{Name: "p", Definition: []byte(definition), Engine: 3, Version: 5})
	if err != nil {
		t.Fatalf("%s: %v", definition, err)
	}
	return g
}

func expectSameStep(t interface {
	Helper()
	Errorf(string, ...any)
}, g *Generation, whole, part *event.Event) {
	t.Helper()
	say := func(e *event.Event) string {
		in := NewInput(e)
		var said string
		for more := true; more; more = in.NextPart() {
			key, ok, failed := g.Key(in)
			next, changed, v, err := g.Step(nil, in, true)
			said += fmt.Sprintf("%q %v %v: %s %v %+v %v\n", key, ok, failed, next, changed, v, err)
		}
		return said
	}
	if a, b := say(whole), say(part); a != b {
		t.Errorf("%s\nof %s: %s\nof %s: %s", g.Definition().Canonical(), whole.Data, a, part.Data, b)
	}
}

// For random rules and data, an event reduced to the fields that the rules read gives the same result as the whole event. That
// includes error texts, because they are stored.
func TestReads_AnyData(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		value := rapid.SampledFrom([]string{`1`, `1.50`, `-0`, `"x"`, `null`, `true`, `[1, 2]`, `{"c":1}`, `{"c":"\u00e9"}`})
		data := rapid.SampledFrom([]string{"object", "object", "object", `[1]`, `"text"`, `7`, `null`, `false`}).Draw(t, "data")
		if data == "object" {
			data = "{"
			for i, name := range []string{"a", "b", "c d", `\u0061b`, "text"} {
				if rapid.Bool().Draw(t, name) {
					if len(data) > 1 {
						data += " , "
					}
					data += fmt.Sprintf(`"%s" : %s`, name, value.Draw(t, fmt.Sprint("value ", i)))
				}
			}
			data += "}"
		}
		terms := []string{"event.data.a", "event.data.ab", "event.data.b.c", "event.data.?b.?c.orValue(3)", "has(event.data.a)", "event.meta.a", "event.time", "state.?n.orValue(1)", "event.data.`c d`"}
		term := func(name string) string { return rapid.SampledFrom(terms).Draw(t, name) }
		of := map[string]any{
			"match": map[string]any{"category": "s"}, "key": fmt.Sprintf("string(%s)", term("key")),
			"when": map[string]string{"T": fmt.Sprintf("{'n': %s, 'm': [%s, %s]}", term("n"), term("m"), term("o"))},
		}
		if rapid.Bool().Draw(t, "ends") {
			of["ends"] = map[string]string{"*": fmt.Sprintf("%s == %s", term("ends"), term("with"))}
		}
		if rapid.Bool().Draw(t, "guards") {
			of["guards"] = map[string]any{"T": []any{map[string]string{"rule": fmt.Sprintf("%s != %s", term("guard"), term("and"))}}}
		}
		definition, err := json.Marshal(of)
		if err != nil {
			t.Fatalf("%v", err)
		}
		g, err := NewGeneration(&event.ProjectionDefined{Name: "p", Definition: definition, Engine: 3, Version: 5})
		if err != nil {
			t.Skip(err)
		}
		whole := event.Event{Stream: "s-1", Type: "T", Data: []byte(data)}
		if rapid.Bool().Draw(t, "meta") {
			whole.Meta = []byte(`{"a":1,"b":2}`)
		}
		part := whole
		var ok bool
		if part.Data, part.Meta, ok = ReadsOf("T", []*Generation{g}).Extract(&whole); !ok {
			t.Fatalf("no extract for %s", definition)
		}
		if slices.Contains([]string{"[1]", "7"}, data) && len(part.Data) > 2 {
			t.Fatalf("extract %s", part.Data)
		}
		expectSameStep(t, g, &whole, &part)
	})
}
