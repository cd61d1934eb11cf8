package intent

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"regexp"
	"strings"
	"testing"

	"cairn/event"
	"cairn/fsm/projection"
	"cairn/fsm/projection/expr"
)

var update = flag.Bool("update", false, "write the current answers into the golden file")

const (
	goldenFile    = "testdata/golden.txt"
	goldenVersion = 12 // the cluster version of release 0.10
)

// The golden file holds the answers of release 0.10 for generated deployments. The analysis shares code with packages that still
// change, so a difference means that such a change has reached released programs. Update the file only for a new generator.
func TestGolden(t *testing.T) {
	var got strings.Builder
	for seed := range uint64(300) {
		fmt.Fprintf(&got, "# %d\n", seed)
		d := &deployment{t: t, random: rand.New(rand.NewPCG(seed, 1)), catalog: projection.NewCatalog(), out: &got}
		d.run()
	}
	if *update {
		if err := os.WriteFile(goldenFile, []byte(got.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(goldenFile)
	if err != nil {
		t.Fatal(err)
	}
	gotLines, wantLines := strings.Split(got.String(), "\n"), strings.Split(string(want), "\n")
	for i := range min(len(gotLines), len(wantLines)) {
		if gotLines[i] != wantLines[i] {
			t.Fatalf("%s:%d:\n got %s\nwant %s", goldenFile, i+1, gotLines[i], wantLines[i])
		}
	}
	if len(gotLines) != len(wantLines) {
		t.Errorf("got %d lines, want %d", len(gotLines), len(wantLines))
	}
}

// payment is one schema version of type Paid.
type payment struct {
	typ, field string
	example    map[string]any
	kinds      string // the allowed values of the field kind
}

// deployment is a random sequence of schemas for one type, and of definitions for one projection.
type deployment struct {
	t        *testing.T
	random   *rand.Rand
	catalog  *projection.Catalog
	position uint64
	out      *strings.Builder

	versions []payment
	earlier  []ruleSet // the rules that were submitted before
}

// ruleSet selects a definition.
type ruleSet struct {
	version, rule, guard int // version is an index into deployment.versions
	hasRefunds           bool
}

func (d *deployment) run() {
	d.register("first", payment{"Paid", "amount", map[string]any{"amount": 5, "kind": "card"}, `"card"`}, map[string]any{})
	for range 9 {
		mayEvolve := len(d.versions) < 4 && d.latest().typ == "Paid"
		if mayEvolve && d.random.IntN(3) == 0 {
			d.evolve()
		} else {
			d.submit()
		}
	}
}

func (d *deployment) latest() payment { return d.versions[len(d.versions)-1] }

// conversion returns an upcast or a downcast that computes one field, and copies the others.
func conversion(field, value string) string {
	return fmt.Sprintf("{'%s': %s, 'kind': data.kind, ?'fee': data.?fee}", field, value)
}

// evolve registers the next schema version.
func (d *deployment) evolve() {
	old := d.latest()
	next := old
	next.example = maps.Clone(old.example)
	members := map[string]any{"upcast": "data"}
	amount := "data." + old.field
	change := []string{"same", "units", "move", "fee", "no-fee", "kind", "rename", "correct"}[d.random.IntN(8)]
	downcast := "data"
	var examples []any
	switch change {
	case "units":
		next.example[old.field] = old.example[old.field].(int) * 100
		members["upcast"], downcast = conversion(old.field, amount+" * 100"), conversion(old.field, amount+" / 100")
	case "move":
		next.field = old.field + "2"
		next.example[next.field] = old.example[old.field]
		delete(next.example, old.field)
		members["upcast"], downcast = conversion(next.field, amount), conversion(old.field, "data."+next.field)
	case "fee":
		next.example["fee"] = 1
		members["upcast"] = fmt.Sprintf("{'%s': %s, 'kind': data.kind, 'fee': 1}", old.field, amount)
		downcast = ""
	case "no-fee":
		delete(next.example, "fee")
		members["upcast"] = fmt.Sprintf("{'%s': %s, 'kind': data.kind}", old.field, amount)
		downcast = ""
	case "kind":
		next.kinds = `"card","gift"`
	case "rename":
		next.typ = "Settled"
		members["renamed"] = next.typ
	case "correct":
		if len(d.versions) > 1 {
			corrected := map[string]any{old.field: 50, "kind": "card"}
			members["from"] = map[string]string{"1": conversion(old.field, "data.amount * 10")}
			examples = append(examples, map[string]any{"schema": 1, "old": d.versions[0].example, "new": corrected})
		}
	}
	if d.random.IntN(2) == 0 && downcast != "" {
		members["downcast"] = downcast
		change += ", downcast"
	}
	if d.random.IntN(3) == 0 && len(d.versions) == 1 {
		members["unnamed"] = 1
		change += ", unnamed"
	}
	members["examples"] = append(examples, map[string]any{"old": old.example, "new": next.example})
	d.register(change, next, members)
}

// register activates a schema, and rebuilds the projection if that is needed.
func (d *deployment) register(change string, p payment, members map[string]any) {
	d.versions = append(d.versions, p)
	number := uint32(len(d.versions))
	fmt.Fprintf(d.out, "schema %d: %s\n", number, change)
	members["schema"] = json.RawMessage(`{"properties":{"kind":{"enum":[` + p.kinds + `]}}}`)
	d.apply(event.StreamTypes, event.TypeSchemaRegistered, event.SchemaRegistered{
		Type: "Paid", Number: number, Engine: expr.Nulls, Body: d.encode(members), Version: goldenVersion, Continues: p.typ != "Paid",
	})
	pending, lacking, _ := d.catalog.Pending()
	if pending == nil {
		return
	}
	for _, name := range lacking {
		g := d.catalog.Newest(name)
		d.define(g.Definition(), g.ID)
	}
	d.apply(event.StreamTypes, event.TypeSchemaLive, event.SchemaLive{Type: "Paid", Number: number})
}

func (d *deployment) encode(v any) []byte {
	data, err := json.Marshal(v)
	if err != nil {
		d.t.Fatal(err)
	}
	return data
}

func (d *deployment) apply(stream, typ string, body any) {
	d.position++
	next, err := d.catalog.With(&event.Event{Stream: stream, Type: typ, Position: d.position, Data: d.encode(body)})
	if err != nil {
		d.t.Fatalf("apply %s %s: %v", typ, d.encode(body), err)
	}
	d.catalog = next
}

func (d *deployment) define(definition *projection.Definition, replaces uint64) {
	d.apply(event.StreamProjections, event.TypeProjectionDefined, event.ProjectionDefined{
		Name: definition.Name, Definition: definition.Canonical(), Engine: expr.Nulls, Version: goldenVersion,
		Schemas: d.generation(definition).Schemas, Replaces: replaces,
	})
}

func (d *deployment) generation(definition *projection.Definition) *projection.Generation {
	p, err := projection.Compile(definition, expr.Nulls)
	if err != nil {
		d.t.Fatal(err)
	}
	return &projection.Generation{Projection: d.catalog.WithAliases(p), Name: definition.Name, Engine: expr.Nulls, Schemas: d.catalog.Pins(p), Version: goldenVersion}
}

var (
	goldenRules = []string{
		"{'sum': state.sum + event.data.FIELD}",
		"{'sum': state.sum + event.data.FIELD - event.data.?fee.orValue(0)}",
		"{'sum': state.sum + (event.data.kind == 'card' ? event.data.FIELD : 0)}",
		"{'n': state.n + 1}",
		"{'last': event.data}",
	}
	goldenGuards = []string{"true", "state.sum < 1000", "event.data.FIELD <= 500", "event.data.FIELD <= 50000 && state.n < 9"}
)

// drawRules returns earlier rules, an edit of them, or new ones.
func (d *deployment) drawRules() ruleSet {
	r := ruleSet{len(d.versions) - 1, d.random.IntN(len(goldenRules)), d.random.IntN(len(goldenGuards)), d.random.IntN(3) == 0}
	if len(d.earlier) > 0 {
		switch earlier := d.earlier[d.random.IntN(len(d.earlier))]; d.random.IntN(5) {
		case 0, 1:
			r = earlier
		case 2:
			r.version, r.guard = earlier.version, earlier.guard
		case 3:
			r.rule = earlier.rule
		}
	}
	d.earlier = append(d.earlier, r)
	return r
}

func (d *deployment) bodyOf(r ruleSet) []byte {
	p := d.versions[r.version]
	when := map[string]string{p.typ: strings.ReplaceAll(goldenRules[r.rule], "FIELD", p.field)}
	if r.hasRefunds {
		when["Refunded"] = "{'sum': state.sum - event.data.amount}"
	}
	guard := map[string]string{"rule": strings.ReplaceAll(goldenGuards[r.guard], "FIELD", p.field)}
	return d.encode(map[string]any{"init": map[string]int{"sum": 0, "n": 0}, "when": when, "guards": map[string]any{p.typ: []any{guard}}})
}

// submit records the answers for a definition from a folder, from a pinned client or from one without pins, and activates it.
func (d *deployment) submit() {
	r := d.drawRules()
	source := []string{"folder", "client", "unpinned"}[d.random.IntN(3)]
	var offered map[string]uint32
	if source != "unpinned" {
		offered = map[string]uint32{"Paid": uint32(r.version + 1)}
		if d.random.IntN(3) == 0 {
			offered["Paid"] = uint32(len(d.versions))
		}
		source += fmt.Sprint(" ", offered["Paid"])
	}
	fmt.Fprintf(d.out, "%s, rules %v: ", source, r)
	definition, err := d.complete(d.bodyOf(r), offered, strings.HasPrefix(source, "folder"))
	if err != nil {
		fmt.Fprintln(d.out, question.ReplaceAllString(err.Error(), "asks {$2} or {$3}: $1"))
		return
	}

	fmt.Fprintf(d.out, "pins %s", d.encode(definition.Schemas))
	if KeepsRules(d.catalog, definition) {
		d.out.WriteString(", same rules")
	}
	if rollback := RollbackTo(d.catalog, d.generation(definition)); rollback.ReplacedPosition > 0 {
		fmt.Fprintf(d.out, ", rollback to %d forgets %v reverts %v", rollback.ReplacedPosition, rollback.Forgotten, rollback.Reverted)
		gift := maps.Clone(d.latest().example)
		gift["kind"] = "gift"
		if field := rollback.UnknownText(&event.Event{Type: "Paid", Schema: uint32(len(d.versions)), Data: d.encode(gift)}); field != "" {
			d.out.WriteString(" misreads " + field)
		}
	}
	d.out.WriteString("\n")

	if !d.catalog.Defines(definition) {
		d.define(definition, 0)
		d.apply(event.StreamProjections, event.TypeProjectionLive, event.ProjectionLive{Name: definition.Name, Generation: d.position})
	}
}

var question = regexp.MustCompile(`.*does not say, and (.*)\. Add "schemas: \{(.*?)\}".*"schemas: \{(.*?)\}".*`)

// complete adds the pins to a definition as 'cairn apply' does for a folder, and then as a node does.
func (d *deployment) complete(body []byte, offered map[string]uint32, isFolder bool) (*projection.Definition, error) {
	const name = "total"
	if isFolder {
		sources := PinSources{Types: d.catalog.Coming(), Offered: offered, FromFolder: true, CurrentTypes: d.catalog.Types()}
		if current := d.catalog.Newest(name); current != nil {
			sources.Current = current.Definition()
		}
		definition, err := projection.ParseDefinition(name, body)
		if err == nil {
			definition, err = sources.Complete(definition)
		}
		if err != nil {
			return nil, err
		}
		body, offered = definition.Canonical(), nil
	}
	body, err := Pin(d.catalog, name, body, offered)
	if err != nil {
		return nil, err
	}
	return projection.ParseDefinition(name, body)
}
