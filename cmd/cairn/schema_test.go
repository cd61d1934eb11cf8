package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"cairn/cmd/cairn/cli"
	"cairn/event"
	"cairn/fsm/projection/schema"
)

const (
	itemFile1 = `{"schema":{"type":"object","required":["sku","amount"]}}`
	itemFile2 = `
schema:
  type: object
  required: [sku, price]
  properties:
    price: {required: [amount, currency], properties: {amount: {type: number}}}
upcast: |
  {'sku': data.sku, 'price': {'amount': data.amount, 'currency': 'EUR'}}
examples:
- old: {sku: a, amount: 3}
  new: {sku: a, price: {amount: 3, currency: EUR}}
`
	itemFile3 = `
schema: {required: [count]}
renamed: ItemPut
upcast: "{'sku': data.sku, 'count': data.count}"
examples:
- {old: {sku: a, price: {amount: 1, currency: EUR}, count: 2}, new: {sku: a, count: 2}}
`
)

// files writes temporary files and returns their paths.
func files(t *testing.T, contents ...string) (names []string) {
	t.Helper()
	for i, content := range contents {
		name := filepath.Join(t.TempDir(), "item-"+strconv.Itoa(i+1))
		if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		names = append(names, name)
	}
	return names
}

// While projections are rebuilt for a new schema, 'schema list' and a non-waiting 'schema put' both report it as pending.
func TestSchema_PutPending(t *testing.T) {
	f := newTestNode(t)
	file := files(t, itemFile1, itemFile2)
	f.ok(t, "", "schema", "put", "ItemAdded", "1", "-f", file[0])
	f.ok(t, "name: carts", "projection", "apply", "-f", "-")
	f.Add(event.Event{Stream: "cart-1", Type: "ItemAdded", ID: "1", Schema: 1, Data: []byte(`{"sku":"a","amount":1}`)})
	f.Paused.Store(true)
	const told = "cairn: schema 2 of ItemAdded is registered; it takes effect when "
	if code, out, errs := f.run(t, "", "schema", "put", "ItemAdded", "2", "-f", file[1], "--timeout", "1500ms"); code != 1 || out != "" || !strings.HasPrefix(errs, told) {
		t.Errorf("exit %d\n%s%s", code, out, errs)
	}
	if out := f.ok(t, "", "schema", "list", "-o", "text"); !strings.Contains(out, "1  ItemAdded  schema 2") {
		t.Errorf("got %s", out)
	}
}

func TestSchema_PutListGet(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	file := files(t, itemFile1, itemFile2, itemFile3)
	if code, _, errs := f.run(t, "", "schema", "get", "ItemAdded"); code != 1 || !strings.Contains(errs, `type "ItemAdded" has no schema`) {
		t.Errorf("get of none: %d, %s", code, errs)
	}
	if got := f.ok(t, "", "schema", "put", "ItemAdded", "1", "-f", file[0], "-o", "text"); got != "schema 1 of ItemAdded is registered\n" {
		t.Errorf("put: %q", got)
	}
	if got := f.ok(t, itemFile2, "schema", "put", "ItemAdded", "2", "-f", "-"); got != `{"type":"ItemAdded","number":2,"changed":true}`+"\n" {
		t.Errorf("put of stdin: %q", got)
	}
	if got := f.ok(t, "", "schema", "get", "ItemAdded", "1"); got != `{"schema":{"required":["sku","amount"],"type":"object"}}`+"\n" {
		t.Errorf("get: %q", got)
	}
	if got := f.ok(t, "", "schema", "get", "ItemAdded", "-o", "text"); !strings.HasPrefix(got, "{\n  \"schema\": {") || !strings.Contains(got, "EUR") {
		t.Errorf("get for people: %s", got)
	}
	f.ok(t, "", "schema", "put", "ItemAdded", "3", "-f", file[2])
	if got := f.ok(t, "", "schema", "list"); got != `{"type":"ItemAdded","newest":3,"schemas":[1,2,3],"renamed":"ItemPut","names":["ItemAdded","ItemPut"],"read_as":"ItemPut"}`+"\n" {
		t.Errorf("list: %q", got)
	}
	if got := f.ok(t, "", "schema", "list", "-o", "text"); !strings.Contains(got, "ItemAdded       3  ItemPut") {
		t.Errorf("list for people: %s", got)
	}
	for _, c := range []struct {
		name string
		args []string
		code int
		want string
	}{
		{"a taken number", []string{"put", "ItemAdded", "1", "-f", file[1]}, 1, "schema 3 renamed type ItemAdded to ItemPut"},
		{"a bad upcast", []string{"put", "T", "1", "-f", files(t, `{"schema":{},"upcast":"data.\n a b","examples":[{"old":1,"new":1}]}`)[0]}, 1, "upcast, line 2, column"},
		{"two documents", []string{"put", "T", "1", "-f", files(t, "{}\n{}")[0]}, 1, "must hold one schema, not 2 documents"},
		{"no file", []string{"put", "T", "1"}, 2, "--file"},
		{"no number", []string{"put", "T", "x", "-f", file[0]}, 2, "1 or more"},
		{"unknown number", []string{"get", "ItemAdded", "9"}, 1, "there is no schema 9"},
	} {
		if code, _, errs := f.run(t, "", append([]string{"schema"}, c.args...)...); code != c.code || !strings.Contains(errs, c.want) {
			t.Errorf("%s: exit %d, %s", c.name, code, errs)
		}
	}
}

func TestSchema_Check(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	file := files(t, itemFile1, itemFile2, itemFile3)
	if code, _, errs := f.run(t, "", "schema", "check"); code != 1 || !strings.Contains(errs, "no type has a schema") {
		t.Errorf("without schemas: %d, %s", code, errs)
	}
	f.ok(t, "", "schema", "put", "ItemAdded", "1", "-f", file[0])
	for i, data := range []string{`{"sku":"a","amount":1}`, `{"sku":"b","amount":"2"}`, `{"sku":"c","amount":3,"count":1}`} {
		f.Add(event.Event{Stream: "cart-1", Type: "ItemAdded", ID: strconv.Itoa(i), Schema: 1, Data: []byte(data)})
	}
	f.Add(event.Event{Stream: "cart-2", Type: "Other", ID: "other", Data: []byte(`1`)})
	if got := f.ok(t, "", "schema", "check", "-o", "text"); got != "checked 3 events: all match the newest schema\n" {
		t.Errorf("all is well: %q", got)
	}
	if len(f.Requests("raw=true")) == 0 {
		t.Error("it looks at events that were upcast")
	}
	// Before registration, the check finds one event that violates the second schema.
	code, out, errs := f.run(t, "", "schema", "check", "ItemAdded", "-f", file[1])
	want := `{"position":4,"stream":"cart-1","version":2,"type":"ItemAdded","schema":1,"why":"not valid under schema 2 of type ItemAdded: /price/amount: got string, want number"}` + "\n"
	if code != 1 || out != want || !strings.Contains(errs, "1 of 3 events don't match") {
		t.Errorf("second schema: exit %d, %s, %s", code, out, errs)
	}
	f.ok(t, "", "schema", "put", "--stop-rows", "ItemAdded", "2", "-f", file[1])
	if code, again, _ := f.run(t, "", "schema", "check", "ItemAdded", "-f", file[1]); code != 1 || again != out {
		t.Errorf("once it is registered: exit %d, %s", code, again)
	}
	// The third schema renames the type, so a check of the new name includes the old events.
	f.ok(t, "", "schema", "put", "ItemAdded", "3", "-f", file[2])
	code, out, errs = f.run(t, "", "schema", "check", "ItemPut", "-f", files(t, `{"schema":{"required":["count"]}}`)[0], "-o", "text")
	if code != 1 || !strings.Contains(out, "upcast of type ItemAdded to schema 3") || !strings.Contains(errs, "3 of 3 events") {
		t.Errorf("third schema: exit %d, %s, %s", code, out, errs)
	}
	code, _, errs = f.run(t, "", "schema", "check", "ItemAdded", "-f", file[1])
	if code != 1 || !strings.Contains(errs, "schema 3 renamed type ItemAdded to ItemPut") {
		t.Errorf("after a new name: exit %d, %s", code, errs)
	}
}

// A new schema changes what clients read if they specify no schema version. Both 'schema check' and 'schema put' show that with a
// stored event.
func TestSchema_ShowsUnnamedReads(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	f.ok(t, "", "schema", "put", "Paid", "1", "-f", files(t, `{"schema":{"required":["total"]}}`)[0])
	f.ok(t, "", "append", "order-1", "--type", "Paid", "--data", `{"total":5,"by":"Ann"}`)
	const cents = `{"schema":{"required":["cents"]},"upcast":"{'cents': data.total * 100, 'by': data.by}","downcast":"{'total': data.cents / 100, 'by': data.by}",` +
		`"examples":[{"old":{"total":1,"by":"B"},"new":{"cents":100,"by":"B"}}]%s}`
	file := files(t, fmt.Sprintf(cents, ""), fmt.Sprintf(cents, `,"unnamed":1`))
	want := []string{"stream order-1", `now:  {"total":5}`, `then: {"cents":500}`, `"unnamed": 1`}
	expect := func(errs string) {
		t.Helper()
		for _, part := range want {
			if !strings.Contains(errs, part) {
				t.Errorf("%s is missing: %s", part, errs)
			}
		}
	}
	code, out, errs := f.run(t, "", "schema", "check", "Paid", "-f", file[0], "-o", "json")
	if expect(errs); code != 0 || !strings.Contains(out, `"unnamed":{"stream":"order-1"`) || !strings.Contains(out, `"after":{"by":"Ann","cents":500}`) {
		t.Errorf("check: exit %d, %s", code, out)
	}
	if code, out, errs = f.run(t, "", "schema", "check", "Paid", "-f", file[1], "-o", "json"); code != 0 || out != "" || strings.Contains(errs, "specify no schema version will") {
		t.Errorf("with unnamed: exit %d, %s, %s", code, out, errs)
	}
	code, out, errs = f.run(t, "", "schema", "put", "Paid", "2", "-f", file[0], "-o", "text")
	if expect(errs); code != 0 {
		t.Errorf("put: exit %d, %s", code, out)
	}
	if got := f.ok(t, "", "read", "order-1"); !strings.Contains(got, `"cents":500`) {
		t.Errorf("such a program reads %s", got)
	}
}

// Every event matches the schema, but a projection that enforces invariants (guards) could not process it. 'schema put' rejects
// the schema, and 'schema check' predicts that.
func TestSchema_CheckAgreesWithPut(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	f.Add(event.Event{Stream: "a-1", Type: "Paid", ID: "1", Data: []byte(`{"amount":1}`)})
	f.ok(t, `{"name":"account","when":{"Paid":"{'n': event.data.amount}"},"guards":{"Paid":[{"rule":"event.data.amount > 0"}]}}`, "projection", "apply", "-f", "-")
	cents := files(t, `{"schema":{},"upcast":"{'cents': data.amount}","examples":[{"old":{"amount":1},"new":{"cents":1}}]}`)[0]
	const why = `it would stop rows of projections with guards, which then accept no more events: projection account, row "a-1" at position 2`
	if code, _, errs := f.run(t, "", "schema", "put", "Paid", "1", "-f", cents); code != 1 || !strings.Contains(errs, why) {
		t.Errorf("put: exit %d, %s", code, errs)
	}
	if code, _, errs := f.run(t, "", "schema", "check", "Paid", "-f", cents); code != 1 || !strings.Contains(errs, "'cairn schema put' would reject the schema: "+why) {
		t.Errorf("check: exit %d, %s", code, errs)
	}
	unknown := files(t, `{"schema":{"format":"iban"},"assert_format":true}`)[0]
	if code, _, errs := f.run(t, "", "schema", "check", "Paid", "-f", unknown); code != 1 || !strings.Contains(errs, "iban") {
		t.Errorf("check of what is no schema for the node: exit %d, %s", code, errs)
	}
}

func TestRaw(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	f.Add(event.Event{Stream: "a", Type: "T", ID: "1"}, event.Event{Stream: "a", Type: "T", ID: "2"})
	for _, args := range [][]string{{"read", "a", "--raw"}, {"read", "--all", "--raw"}, {"read", "--position", "2", "--raw"}, {"export"}, {"export", "a"}} {
		before := len(f.Requests("raw=true"))
		f.ok(t, "", args...)
		if len(f.Requests("raw=true")) == before {
			t.Errorf("%q does not ask for events as they are stored", args)
		}
	}
	before := len(f.Requests("raw"))
	f.ok(t, "", "read", "a")
	if len(f.Requests("raw")) > before {
		t.Error("read asks for events as they are stored")
	}
}

// The schemas in the documentation can be registered in order.
func TestSchema_Docs(t *testing.T) {
	t.Parallel()
	rest, err := os.ReadFile("../../docs/schemas.md")
	if err != nil {
		t.Fatal(err)
	}
	rest = bytes.Replace(rest, []byte("```yaml\n# definitions/cairn.yaml\nedition: 2027\n```"), nil, 1)
	types := schema.Empty()
	for typ, body := range map[string]string{"Paid": `{"schema":{"properties":{"amount":{"type":"number"}}}}`, "Charged": `{"schema":{}}`} {
		first, err := schema.Parse(typ, 1, []byte(body))
		if err == nil {
			types, err = types.With(first)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	for i, document := range []struct {
		typ    string
		number uint32
	}{{"ProductAdded", 1}, {"ProductAdded", 2}, {"Paid", 2}, {"Charged", 2}, {"Paid", 3}, {"ParcelPickedUp", 1}, {"ParcelPickedUp", 2}, {"ProductAdded", 3}} {
		_, after, begun := bytes.Cut(rest, []byte("```yaml\n"))
		text, after, ended := bytes.Cut(after, []byte("```"))
		rest = after
		documents, err := cli.SplitDocuments(text)
		if !begun || !ended || err != nil || len(documents) != 1 {
			t.Fatalf("document %d: got %d, %v", i+1, len(documents), err)
		}
		r, err := schema.Parse(document.typ, document.number, documents[0])
		if err == nil {
			types, err = types.With(r)
		}
		if err != nil {
			t.Fatalf("document %d: %v", i+1, err)
		}
	}
	back, err := schema.Parse("Paid", 4, []byte(`{"schema":{"properties":{"amount":{"type":"number"}}},"upcast":"{'amount': data.amount / 100}","from":{"1":"data"},"downcast":"data","unnamed":2,
		"examples":[{"old":{"amount":500},"new":{"amount":5}},{"schema":1,"old":{"amount":5.5},"new":{"amount":5.5}}]}`))
	if err == nil {
		_, err = types.With(back)
	}
	if err != nil {
		t.Errorf("a step back: %v", err)
	}
	if bytes.Contains(rest, []byte("```yaml")) || bytes.Contains(rest, []byte("```json")) {
		t.Error("there are documents that nobody tried")
	}
}
