package schema

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"cairn/event"
)

// Schema 1 has payments in euros, and schema 2 in cents. Data of schema 2 is also valid under schema 1.
const (
	paid1 = `Paid 1 {"schema":{"type":"object","required":["amount"],"properties":{"amount":{"type":"number"}}}}`
	paid2 = `Paid 2 {"schema":{"type":"object","required":["amount"],"properties":{"amount":{"type":"integer"}}},"upcast":"{'amount': data.amount * 100}",
		"unnamed":1,"downcast":"{'amount': data.amount / 100}","examples":[{"old":{"amount":5},"new":{"amount":500}}]}`
	paid3 = `Paid 3 {"schema":{"type":"object","required":["amount","method"],"properties":{"amount":{"type":"integer"}}},"upcast":"{'amount': data.amount, 'method': 'card'}",
		"examples":[{"old":{"amount":5},"new":{"amount":5,"method":"card"}}]}`
)

// continued registers a schema that renames an event type to a name without earlier events.
func continued(t *testing.T, g *Registry, text string) *Registry {
	t.Helper()
	r, err := parsed(text)
	if err == nil {
		r.Continues = true
		g, err = g.With(r)
	}
	if err != nil {
		t.Fatal(err)
	}
	return g
}

func TestReader(t *testing.T) {
	without := func(text, member string) string { return strings.Replace(text, member, "", 1) }
	plain2 := without(without(paid2, `"unnamed":1,`), `"downcast":"{'amount': data.amount / 100}",`)
	named := func(typ string, n uint32) map[string]uint32 { return map[string]uint32{typ: n} }
	const stops = "stops"
	for _, c := range []struct {
		name   string
		types  []string
		as     map[string]uint32
		stored event.Event
		want   string
	}{
		{"as it is stored", []string{paid1, paid2}, named("Paid", 1), stored("Paid", 1, `{"amount":5}`), `Paid 1 {"amount":5}`},
		{"a later one, by the downcast", []string{paid1, paid2}, named("Paid", 1), stored("Paid", 2, `{"amount":500}`), `Paid 1 {"amount":5}`},
		{"euros are never cents", []string{paid1, plain2}, named("Paid", 1), stored("Paid", 2, `{"amount":500}`), stops},
		{"nothing is nothing in both", []string{paid1, plain2}, named("Paid", 1), stored("Paid", 2, `{"amount":0}`), `Paid 1 {"amount":0}`},
		{"the next schema says how", []string{paid1, plain2, `Paid 3 {"schema":{},"upcast":"data","from":{"1":"{'amount': data.amount * 100}"},"downcast":"{'amount': data.amount / 100}",
			"examples":[{"old":{"amount":5},"new":{"amount":5}}]}`}, named("Paid", 1), stored("Paid", 2, `{"amount":500}`), `Paid 1 {"amount":5}`},
		{"two schemas later", []string{paid1, paid2, paid3}, named("Paid", 1), stored("Paid", 3, `{"amount":500,"method":"card"}`), `Paid 1 {"amount":5}`},
		{"what the older one would not say", []string{paid1, paid2, paid3}, named("Paid", 2), stored("Paid", 3, `{"amount":500,"method":"cash"}`), stops},
		{"an older one", []string{paid1, paid2, paid3}, named("Paid", 2), stored("Paid", 1, `{"amount":5}`), `Paid 2 {"amount":500}`},
		{"names none, and a schema says which", []string{paid1, paid2, paid3}, nil, stored("Paid", 3, `{"amount":500,"method":"card"}`), `Paid 1 {"amount":5}`},
		{"names none", []string{paid1, plain2}, nil, stored("Paid", 1, `{"amount":5}`), `Paid 2 {"amount":500}`},
		{"another type", []string{paid1, paid2}, named("Paid", 1), stored("Other", 0, `7`), `Other 0 7`},
		{"from before the first", []string{paid1, paid2}, named("Paid", 1), stored("Paid", 0, `{"amount":5}`), `Paid 1 {"amount":5}`},
		{"from before the first, and another form", []string{paid1, paid2}, named("Paid", 1), stored("Paid", 0, `7`), `Paid 0 7`},
		{"a schema that does not exist", []string{paid1}, named("Paid", 1), stored("Paid", 7, `{"amount":5}`), stops},
		{"a picture", []string{paid1, paid2}, named("Paid", 1), func() event.Event { e := stored("Paid", 2, "\x89"); e.ContentType = "image/png"; return e }(), "Paid 2 \x89"},
	} {
		t.Run(c.name, func(t *testing.T) {
			r, err := registered(t, c.types...).Reader(c.as)
			if err != nil {
				t.Fatal(err)
			}
			expectForm(t, r, c.stored, c.want)
		})
	}
}

func expectForm(t *testing.T, r *Reader, stored event.Event, want string) {
	t.Helper()
	e, got := stored, ""
	var beyond *BeyondError
	switch err := r.Upcast(&e, 0); {
	case errors.As(err, &beyond):
		if got = "stops"; beyond.Type != stored.Type || beyond.Schema != stored.Schema || beyond.Position != stored.Position {
			t.Errorf("it names another event: %+v", beyond)
		}
	case err != nil:
		got = err.Error()
	default:
		got = describe(&e)
	}
	if got != want {
		t.Errorf("%s: got %s, want %s", describe(&stored), got, want)
	}
	if got != describe(&stored) && !r.NeedsUpcast(stored.Type, stored.Schema) {
		t.Errorf("%s: it would not be asked for", describe(&stored))
	}
}

// If a type is renamed to an unused name, that name acts as a later schema version, so readers of the old name also receive its
// events.
func TestReader_NewName(t *testing.T) {
	const renamed = `Paid 2 {"schema":{},"renamed":"Received","upcast":"{'sum': data.amount}","examples":[{"old":{"amount":5},"new":{"sum":5}}]}`
	const down = `Paid 2 {"schema":{},"renamed":"Received","upcast":"{'sum': data.amount}","downcast":"{'amount': data.sum}","unnamed":1,"examples":[{"old":{"amount":5},"new":{"sum":5}}]}`
	const received1 = `Received 1 {"schema":{"required":["sum"]}}`
	const received2 = `Received 2 {"schema":{"required":["sum","at"]},"upcast":"{'sum': data.sum, 'at': 'shop'}","examples":[{"old":{"sum":5},"new":{"sum":5,"at":"shop"}}]}`
	g := continued(t, registered(t, paid1), down)
	for _, text := range []string{received1, received2} {
		r, err := parsed(text)
		if err == nil {
			g, err = g.With(r)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if names := g.Names("Received"); !slices.Equal(names, []string{"Paid", "Received"}) || !slices.Equal(names, g.Names("Paid")) {
		t.Errorf("names: %q", names)
	}
	reader := func(g *Registry, as map[string]uint32) *Reader {
		r, err := g.Reader(as)
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	old, none, late := reader(g, map[string]uint32{"Paid": 1}), reader(g, nil), reader(g, map[string]uint32{"Received": 2})
	for _, c := range []struct {
		stored    event.Event
		old, late string
	}{
		{stored("Paid", 1, `{"amount":5}`), `Paid 1 {"amount":5}`, `Received 2 {"at":"shop","sum":5}`},
		{stored("Received", 0, `{"sum":5}`), `Paid 1 {"amount":5}`, `Received 2 {"at":"shop","sum":5}`},
		{stored("Received", 2, `{"sum":5,"at":"shop"}`), `Paid 1 {"amount":5}`, `Received 2 {"sum":5,"at":"shop"}`},
		{stored("Received", 2, `{"sum":5,"at":"market"}`), "stops", `Received 2 {"sum":5,"at":"market"}`},
	} {
		expectForm(t, old, c.stored, c.old)
		expectForm(t, none, c.stored, c.old)
		expectForm(t, late, c.stored, c.late)
	}
	erased := stored("Received", 2, `null`)
	erased.Erased = true
	expectForm(t, old, erased, `Paid 1 null`)

	// If the new name was already in use, its events remain a separate type.
	g = registered(t, paid1, renamed)
	if names := g.Names("Paid"); !slices.Equal(names, []string{"Paid"}) {
		t.Errorf("names: %q", names)
	}
	expectForm(t, reader(g, map[string]uint32{"Paid": 1}), stored("Received", 0, `{"sum":5}`), `Received 0 {"sum":5}`)
	for _, n := range []uint32{2, 3} {
		var missing *MissingError
		if _, err := g.Reader(map[string]uint32{"Paid": n}); !errors.As(err, &missing) || (missing.Renamed != "") != (n == 2) {
			t.Errorf("schema %d: %v", n, err)
		}
	}
}

// Schema 2 dropped the cents. Schema 3 converts directly from the first version, which restores them for old events.
func TestFrom(t *testing.T) {
	const wrong = `Paid 2 {"schema":{"type":"object","required":["sum"]},"upcast":"{'sum': int(data.amount)}","examples":[{"old":{"amount":5},"new":{"sum":5}}]}`
	const mended = `Paid 3 {"schema":{"type":"object","required":["amount"],"properties":{"amount":{"type":"number"}}},"upcast":"{'amount': data.sum}",
		"from":{"0":"{'amount': double(data)}","1":"data"},"examples":[{"old":{"sum":5},"new":{"amount":5}},{"schema":1,"old":{"amount":5.5},"new":{"amount":5.5}}]}`
	g := registered(t, paid1, wrong, mended)
	for _, c := range []struct {
		stored event.Event
		to     uint32
		want   string
	}{
		{stored("Paid", 1, `{"amount":5.5}`), 0, `Paid 3 {"amount":5.5}`},
		{stored("Paid", 1, `{"amount":5.5}`), 2, `Paid 2 {"sum":5}`}, // as read by a projection built with schema 2
		{stored("Paid", 2, `{"sum":5}`), 0, `Paid 3 {"amount":5}`},
		{stored("Paid", 0, `{"amount":5.5}`), 0, `Paid 3 {"amount":5.5}`}, // unversioned data that is valid under schema 1
		{stored("Paid", 0, `"5.5"`), 0, `Paid 3 {"amount":5.5}`},
		{stored("Paid", 0, `"5.5"`), 2, `Paid 0 "5.5"`},
	} {
		e := c.stored
		if err := g.Upcast(&e, c.to); err != nil || describe(&e) != c.want {
			t.Errorf("%s to %d: got %s, %v; want %s", describe(&c.stored), c.to, describe(&e), err, c.want)
		}
	}
	old, err := g.Reader(map[string]uint32{"Paid": 1})
	if err != nil {
		t.Fatal(err)
	}
	expectForm(t, old, stored("Paid", 3, `{"amount":5.5}`), `Paid 1 {"amount":5.5}`)
}

// At an older cluster version, events that predate their type's first schema are not upcast.
func TestUpcast_OlderClusterVersion(t *testing.T) {
	r1, _ := parsed(paid1)
	r2, _ := parsed(strings.Replace(paid3, "Paid 3", "Paid 2", 1))
	r3, _ := parsed(`Paid 3 {"schema":{},"upcast":"data","examples":[{"old":{"amount":5,"method":"card"},"new":{"amount":5,"method":"card"}}]}`)
	r1.Version, r2.Version = 0, 0
	g := Empty()
	for _, r := range []*Registration{r1, r2, r3} {
		var err error
		if g, err = g.With(r); err != nil {
			t.Fatal(err)
		}
		for to := range r.Number + 1 {
			e := stored("Paid", 0, `{"amount":5}`)
			if err := g.Upcast(&e, to); err != nil {
				t.Fatal(err)
			}
			want := `Paid 0 {"amount":5}`
			if r.Number == 3 && (to == 0 || to == 3) {
				want = `Paid 3 {"amount":5,"method":"card"}`
			}
			if got := describe(&e); got != want {
				t.Errorf("to schema %d of %d: got %s, want %s", to, r.Number, got, want)
			}
		}
	}
}

func TestChoose(t *testing.T) {
	base := []string{item1, item2}
	renamed := `Old 1 {"schema":{},"renamed":"New","upcast":"{'n': data.m}","examples":[{"old":{"m":1},"new":{"n":1}}]}`
	for _, c := range []struct {
		name  string
		types []string
		typ   string
		data  string
		want  string
	}{
		{"the newest", base, "ItemAdded", `{"sku":"a","price":{"amount":1,"currency":"EUR"}}`, "2"},
		{"the one before", base, "ItemAdded", `{"sku":"a","amount":3}`, "1"},
		{"none", base, "ItemAdded", `{"sku":"a"}`, "not valid under schema 2"},
		{"the one that a schema says", []string{paid1, paid2}, "Paid", `{"amount":5}`, "1"},
		{"also two later", []string{paid1, paid2, paid3}, "Paid", `{"amount":5}`, "1"},
		{"it can't be upcast", []string{`T 1 {"schema":{}}`, `T 2 {"schema":{"type":"object"},"upcast":"data.a","examples":[{"old":{"a":{}},"new":{}}]}`}, "T", `1`, "not valid under schema 2"},
		{"the old name", []string{item1, item2, item3}, "ItemAdded", `{"sku":"a","price":{"amount":1,"currency":"EUR"}}`, "2"},
		{"the old name without schemas", []string{renamed}, "Old", `{"m":1}`, fmt.Sprint(uint32(event.BeforeSchemas))},
		{"not even that", []string{renamed}, "Old", `{}`, "renamed the type"},
		{"no schemas", nil, "Other", `1`, "0"},
	} {
		e := event.Event{Stream: "s", Type: c.typ, Data: []byte(c.data)}
		n, err := registered(t, c.types...).Choose(&e)
		got := fmt.Sprint(n)
		if err != nil {
			got = err.Error()
		}
		if got != c.want && (err == nil || !strings.Contains(got, c.want)) {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}
	r1, _ := parsed(item1)
	r2, _ := parsed(item2)
	r2.Version = 0
	g, _ := Empty().With(r1)
	g, err := g.With(r2)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := g.Choose(&event.Event{Stream: "s", Type: "ItemAdded", Data: []byte(`{"sku":"a","amount":3}`)}); err == nil {
		t.Error("by the rules of an older cluster version only the newest counts")
	}
}

func TestWith_RejectsOlder(t *testing.T) {
	for _, c := range []struct{ registration, path, want string }{
		{`Paid 2 {"schema":{},"upcast":"data","unnamed":3,"examples":[{"old":{"amount":1},"new":{"amount":1}}]}`, "unnamed", "1 to 2"},
		{`Paid 2 {"schema":{},"upcast":"data","renamed":"U","unnamed":2,"examples":[{"old":{"amount":1},"new":{"amount":1}}]}`, "unnamed", "an older schema"},
		{`Paid 2 {"schema":{},"upcast":"data","from":{"2":"data"},"examples":[{"old":{"amount":1},"new":{"amount":1}}]}`, "from.2", "0 to 1"},
		{`Paid 2 {"schema":{},"upcast":"data","from":{"1":"data"},"examples":[{"old":{"amount":1},"new":{"amount":1}}]}`, "from.1", `"upcast"`},
		{`Paid 2 {"schema":{},"from":{"0":"data"},"examples":[{"old":{"amount":1},"new":{"amount":1}}]}`, "upcast", "must convert data of schema 1"},
		{`Paid 2 {"schema":{},"upcast":"data","from":{"0":"dat"},"examples":[{"old":{"amount":1},"new":{"amount":1}}]}`, "from.0", "dat"},
		{`Paid 2 {"schema":{},"upcast":"data","downcast":"dat","examples":[{"old":{"amount":1},"new":{"amount":1}}]}`, "downcast", "dat"},
		{`Paid 2 {"schema":{},"upcast":"data","downcast":"{}","examples":[{"old":{"amount":1},"new":{"amount":1}}]}`, "downcast", "not valid under schema 1"},
		{`Paid 2 {"schema":{},"upcast":"data","downcast":"data.none","examples":[{"old":{"amount":1},"new":{"amount":1}}]}`, "examples[0].new", "the downcast fails"},
		{`Paid 2 {"schema":{},"upcast":"data","examples":[{"schema":0,"old":1,"new":1}]}`, "examples[0].schema", `in "from"`},
	} {
		g := registered(t, paid1)
		r, err := parsed(c.registration)
		if err == nil {
			_, err = g.With(r)
		}
		var e *Error
		if !errors.As(err, &e) || e.Path != c.path || !strings.Contains(e.Message, c.want) {
			t.Errorf("%s: got %v, want %s: %s", c.registration, err, c.path, c.want)
		}
	}
	r, _ := parsed(paid2)
	r.Version = event.ClusterVersionForms - 1
	if _, err := registered(t, paid1).With(r); err == nil || !strings.Contains(err.Error(), "cluster version 4") {
		t.Errorf("under cluster version 3: %v", err)
	}
}

// While the cluster may contain older nodes, a registration cannot use fields that they reject.
func TestRegistration_OlderNodes(t *testing.T) {
	first, err := Parse("T", 1, []byte(`{"schema":{}}`))
	if err != nil {
		t.Fatal(err)
	}
	types, err := Empty().With(first)
	if err != nil {
		t.Fatal(err)
	}
	for _, member := range []string{
		`"unnamed":1,"examples":[{"old":1,"new":1}]`, `"downcast":"data","examples":[{"old":1,"new":1}]`, `"examples":[{"schema":1,"old":1,"new":1}]`,
	} {
		r, err := Parse("T", 2, []byte(`{"schema":{},"upcast":"data",`+member+`}`))
		if err != nil {
			t.Fatal(err)
		}
		r.Version = 0
		if _, err := types.With(r); err == nil || !strings.Contains(err.Error(), "need cluster version 4") {
			t.Errorf("%s: %v", member, err)
		}
		r.Version = event.ClusterVersionForms
		if _, err := types.With(r); err != nil {
			t.Errorf("%s at version 4: %v", member, err)
		}
	}
}
