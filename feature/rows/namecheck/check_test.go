package namecheck

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"cairn/fsm/projection"
	"cairn/fsm/projection/schema"
	"cairn/internal/yamljson"
)

func toJSON(t *testing.T, members string) []byte {
	t.Helper()
	documents, err := yamljson.Split([]byte("{"+members+"}"), math.MaxInt)
	if err != nil {
		t.Fatalf("%s: %v", members, err)
	}
	return documents[0]
}

// withSchemas returns definitions with the given versions, each written as its type and the members of its file.
func withSchemas(t *testing.T, versions ...string) Definitions {
	t.Helper()
	d := Definitions{Types: schema.Empty()}
	for _, version := range versions {
		typ, members, _ := strings.Cut(version, " ")
		if strings.Contains(members, "upcast") {
			members += ", examples: [{old: {}, new: {}}]"
		}
		r, err := schema.Parse(typ, d.Types.Newest(typ)+1, toJSON(t, members))
		if err == nil {
			r.Continues = r.Renamed != ""
			d.Types, err = d.Types.Restore(r)
		}
		if err != nil {
			t.Fatalf("%s: %v", version, err)
		}
		d.Schemas = append(d.Schemas, Schema{Registration: r})
	}
	return d
}

func withProjection(t *testing.T, d Definitions, members string) Definitions {
	t.Helper()
	parsed, err := projection.ParseDefinition("p", toJSON(t, members))
	if err == nil {
		_, err = projection.Compile(parsed, projection.Engine) // an invalid expression would have no findings
	}
	if err != nil {
		t.Fatalf("%s: %v", members, err)
	}
	d.Projections = []Projection{{Definition: parsed}}
	return d
}

// wantFindings compares the IDs of the findings, without the names of their definitions.
func wantFindings(t *testing.T, what string, d Definitions, want string) {
	t.Helper()
	var ids []string
	for _, f := range Check(d) {
		ids = append(ids, strings.NewReplacer("projection p uses ", "", "schema Sent/", "").Replace(f.ID))
	}
	if got := strings.Join(ids, "; "); got != want {
		t.Errorf("%s: got findings %q, want %q", what, got, want)
	}
}

const sent = `Sent schema: {properties: {weight: {}, due: {}, to: {properties: {city: {}, zip: {}}}, lines: {items: {properties: {sku: {}, n: {}}}}}}`

func TestCheck_Expressions(t *testing.T) {
	d := withSchemas(t, sent)
	for source, path := range map[string]string{
		"event.data.wieght.x":                                  "wieght",
		"event['data'][?'wieght']":                             "wieght",
		"has(event.data.to.cty)":                               "to.cty",
		"'cty' in event.data.to":                               "to.cty",
		"event.data.?to.orValue({}).?cty":                      "to.cty",
		"event.data.?to.optMap(a, a.cty)":                      "to.cty",
		"cel.bind(d, event.data, d.to.cty)":                    "to.cty",
		"event.data.lines[0].sk":                               "lines[].sk",
		"event.data.lines.first().value().sk":                  "lines[].sk",
		"event.data.?lines.orValue([]).all(i, l, l.sk)":        "lines[].sk",
		"event.data.lines.filter(l, l.n > 0).map(l, l.sk)":     "lines[].sk",
		"event.data.to.city + event.meta.x + event.data.due.x": "",
		"event.data[event.id].x":                               "",
		"event.data.to.all(k, v, v.x)":                         "",
		"'x' in event.data.to.filter(k, true)":                 "",
		"event.tags.map(event, event.data.x)":                  "",
		"event.tags.transformMap(state, v, state.x)":           "",
	} {
		want := ""
		if path != "" {
			want = "event.data." + path + " in when.Sent"
		}
		wantFindings(t, source, withProjection(t, d, `when: {Sent: "{'v': `+source+`}"}`), want)
	}
}

func TestCheck_Schemas(t *testing.T) {
	const missing = "event.data.a in key"
	for keywords, want := range map[string]string{
		"properties: {b: {}}":           missing,
		"properties: {a: false, b: {}}": missing,
		"properties: {b: {$ref: '#'}}":  missing,
		"$ref: '#/$defs/d', $defs: {d: {properties: {b: {}}, additionalProperties: false}}": missing,

		"required: [b]":                                         "",
		"$ref: '#'":                                             "",
		"properties: {b: {}}, required: [a]":                    "",
		"properties: {b: {}}, $ref: '#anchor'":                  "",
		"properties: {b: {}}, additionalProperties: true":       "",
		"properties: {b: {}}, patternProperties: {'^a': {}}":    "",
		"properties: {b: {}}, then: {properties: {a: {}}}":      "",
		"properties: {b: {}}, dependentRequired: {b: [a]}":      "",
		"properties: {b: {}}, $dynamicRef: '#'":                 "",
		"oneOf: [{properties: {b: {}}}, {properties: {a: {}}}]": "",
	} {
		d := withSchemas(t, "A schema: {"+keywords+"}")
		wantFindings(t, keywords, withProjection(t, d, "match: {types: [A]}, key: event.data.a"), want)
	}
}

func TestCheck_Projections(t *testing.T) {
	d := withSchemas(t, sent, "Paid schema: {properties: {euros: {}}}",
		`Paid schema: {properties: {cents: {}}}, renamed: Settled, upcast: "{'cents': data.euros * 100}"`)
	d.Stored = []string{"ParcelCollected", "Locked", "ItemV1"}
	for _, c := range []struct{ members, want string }{
		{`when: {Settled: "{'a': event.data.euros, 'b': event.data.cents}"}`, ""},
		{`schemas: {Paid: 2}, when: {Settled: "{'a': event.data.euros, 'b': event.data.cents}"}`, "event.data.euros in when.Settled"},
		{`schemas: {Paid: 1}, when: {Paid: "{'a': event.data.euros, 'b': event.data.cents}"}`, "event.data.cents in when.Paid"},
		{`key: event.data.due, when: {Sent: "{}", Paid: "{}"}`, "event.data.due in key"},
		{`key: "event.data.?due.orValue('')", when: {Sent: "{}", Paid: "{}"}`, ""},
		{`key: "event.data.?du.orValue('')", when: {Sent: "{}", Paid: "{}"}`, "event.data.du in key"},
		{`key: "event.type == 'Other' ? event.data.x : null", when: {Sent: "{}"}`, ""},
		{`when: {Sent: "{}", "*": "{'x': event.data.x}"}`, ""},
		{`when: {Sent: "{}"}, guards: {"*": [{rule: "!has(event.data.x)"}]}`, ""},
		{`parts: {Sent: event.data.lines}, key: part.sku, when: {Sent: "{'n': part.m}"}`, "event.data.lines[].m in when.Sent"},

		{`when: {A: "{'parcel': 1}"}, guards: {A: [{rule: "!has(state.parcle)"}]}`, "state.parcle"},
		{`when: {A: "{'parcel': 1}", B: "{'parcle': null}"}`, "state.parcle"},
		{`init: {a: {b: 1}, n: null}, when: {A: "state.a.b > state.a.c ? {'a': {'d': state.n}} : null"}, ends: {A: state.a.d}`, "state.a.c"},
		{`when: {Sent: event.data}, ends: {A: state.due == state.du}`, "state.du"},
		{`when: {A: "{'a': {'b': 1}}"}, indexes: {i: [nocase(a.b), time(a.c)]}`, "state.a.c"},
		{`init: {m: {}}, when: {A: "{'m': {event.id: state.m.x}}"}`, ""},
		{`when: {A: "{event.id: state.x}"}`, ""},
		{`ends: {A: state.x}`, ""},

		{`when: {ParcelColected: "{}", Setteld: "{}", locked: "{}"}`, "type ParcelColected; type Setteld; type locked"},
		{`ends: {"*": "event.type in ['Lokced']"}`, "type Lokced"},
		{`when: {Booked: "{}"}, guards: {Boked: [{rule: "true"}]}`, "type Boked"},
		{`match: {types: [Unlocked, ItemV2, Lent, ItemAdded, ItemsAdded]}`, ""},
	} {
		wantFindings(t, c.members, withProjection(t, d, c.members), c.want)
	}
}

func TestCheck_Conversions(t *testing.T) {
	inGrams := strings.Replace(sent, "weight", "grams", 1) + ", "
	const lossy = `"{'to': data.to, 'lines': data.lines}"`
	for _, c := range []struct{ members, want string }{
		{`upcast: "data.with({'grams': data.weight * 1000}).without('weight')"`, ""},
		{`upcast: "data.with({'grams': data.?grams.orValue(0)})"`, ""},
		{`upcast: "has(data.due) ? data : {}"`, ""},
		{`upcast: "data.transformMap(k, v, v)"`, ""},
		{`upcast: "data.with({'grams': 1}).without('wieght')"`, "2 upcast uses data.wieght"},
		{`upcast: "data.with({?'due': data.?deu})"`, "2 upcast uses data.deu"},
		{`upcast: "data.with({'to': {'city': 'x'}})"`, "2 upcast loses data.to.zip"},
		{`upcast: "data.with({'lines': data.lines.map(l, l.without('n'))})"`, "2 upcast loses data.lines[].n"},
		{"upcast: " + lossy + ", downcast: " + lossy, "2 upcast loses data.due; 2 downcast loses data.due"},
	} {
		wantFindings(t, c.members, withSchemas(t, sent, inGrams+c.members), c.want)
	}
	faulty := inGrams + "upcast: " + lossy + ", downcast: " + lossy
	wantFindings(t, "a correction", withSchemas(t, sent, faulty, inGrams+"upcast: data, downcast: data, from: {'1': data}"), "")
	wantFindings(t, "a faulty correction", withSchemas(t, sent, faulty, inGrams+"upcast: data, from: {'1': "+lossy+"}"),
		"2 downcast loses data.due; 3 from.1 loses data.due")
}

func TestWarnings_Limit(t *testing.T) {
	sum := "0"
	for i := range 2 * maxWarnings {
		sum += fmt.Sprintf(" + state.f%d", i)
	}
	d := withProjection(t, withSchemas(t), `when: {A: "{'v': `+sum+`}"}`)
	if got := Warnings(*d.Projections[0].Definition, d.Types, nil); len(got) != maxWarnings {
		t.Errorf("got %d warnings, want %d", len(got), maxWarnings)
	}
}
