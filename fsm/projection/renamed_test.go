package projection

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"cairn/event"
)

// history applies events to a catalog and reports their outcomes.
type history struct {
	t       *testing.T
	version uint32
	catalog *Catalog
	at      uint64
}

func (h *history) take(stream, typ string, body any) error {
	h.t.Helper()
	command, err := event.SystemCommand(stream, typ, body)
	if err != nil {
		h.t.Fatal(err)
	}
	h.at++
	e := command.Append.Events[0]
	e.Position = h.at
	next, _, err := h.catalog.Decide(&e, h.version)
	if err == nil {
		h.catalog = next
	}
	return err
}

func (h *history) define(definition string) error {
	h.t.Helper()
	d, err := ParseDefinition("p", []byte(definition))
	if err != nil {
		h.t.Fatal(err)
	}
	return h.take(event.StreamProjections, event.TypeProjectionDefined, event.ProjectionDefined{
		Name: "p", Definition: d.Canonical(), Engine: Engine, Schemas: h.catalog.Pins(mustCompile(h.t, definition)),
	})
}

func (h *history) rename(old, now string, number uint32) error {
	h.t.Helper()
	body := fmt.Appendf(nil, `{"schema":{},"upcast":"data","renamed":%q,"examples":[{"old":{},"new":{}}]}`, now)
	return h.take(event.StreamTypes, event.TypeSchemaRegistered, event.SchemaRegistered{Type: old, Number: number, Engine: Engine, Body: body})
}

// A projection with rules only for the old name of a renamed type conflicts with the rename, whichever is applied first.
func TestDecide_RulesOfRenamedTypes(t *testing.T) {
	const rule = `[{"rule":"false"}]`
	for _, test := range []struct {
		definition string
		missing    string // "" if no rule is missing
	}{
		{`{"when":{"Old":"null"},"guards":{"Old":` + rule + `}}`, "a rule for type Old, but its events are now read as type New"},
		{`{"when":{"Old":"null","New":"null"},"guards":{"Old":` + rule + `}}`, "guards for type Old, but its events are now read as type New"},
		{`{"when":{"*":"null"},"guards":{"Old":` + rule + `}}`, "guards for type Old, but its events are now read as type New"},
		{`{"when":{"*":"null"},"guards":{"Old":` + rule + `,"*":` + rule + `}}`, "guards for type Old, but its events are now read as type New"},
		{`{"when":{"Old":"null"},"guards":{"Old":` + rule + `,"New":` + rule + `}}`, "a rule for type Old, but its events are now read as type New"},
		{`{"match":{"types":["Old"]},"guards":{"*":` + rule + `}}`, "only one of Old and New"},
		{`{"match":{"types":["New"]},"guards":{"New":` + rule + `}}`, "only one of Old and New"},
		{`{"match":{"types":["New","Old"]},"guards":{"*":` + rule + `}}`, ""},
		{`{"match":{"types":["New"]}}`, ""},
		{`{"when":{"Old":"null","New":"null"},"guards":{"Old":` + rule + `,"New":` + rule + `}}`, ""},
		{`{"when":{"New":"null"},"guards":{"New":` + rule + `}}`, ""},
		{`{"guards":{"*":` + rule + `}}`, ""},
	} {
		expect := func(order string, err error) {
			t.Helper()
			var refusal *event.Refusal
			if test.missing == "" && err != nil || test.missing != "" && !errors.As(err, &refusal) {
				t.Errorf("%s, %s: %v", test.definition, order, err)
			}
			if refusal != nil && !strings.Contains(refusal.Reason, test.missing) && !strings.Contains(refusal.Reason, "rules for type Old, but its events would be read as type New") {
				t.Errorf("%s, %s: %s; want %s", test.definition, order, refusal.Reason, test.missing)
			}
		}
		h := &history{t: t, version: event.ClusterVersionNewest, catalog: NewCatalog()}
		if err := h.rename("Old", "New", 1); err != nil {
			t.Fatal(err)
		}
		expect("defined after", h.define(test.definition))
		h = &history{t: t, version: event.ClusterVersionNewest, catalog: NewCatalog()}
		if err := h.define(test.definition); err != nil {
			t.Fatal(err)
		}
		expect("defined before", h.rename("Old", "New", 1))
	}
}

func TestDecide_RulesOfTypesRenamedTwice(t *testing.T) {
	h := &history{t: t, version: event.ClusterVersionNewest, catalog: NewCatalog()}
	if err := errors.Join(h.rename("Old", "Between", 1), h.rename("Between", "New", 1)); err != nil {
		t.Fatal(err)
	}
	for rules, ok := range map[string]bool{`"Old":"null","Between":"null"`: false, `"Between":"null"`: false, `"Old":"null","New":"null"`: true} {
		if err := h.define(`{"when":{` + rules + `}}`); (err == nil) != ok {
			t.Errorf("rules for %s: %v", rules, err)
		}
	}
}

// A definition accepted under an older cluster version stays valid, and does not block other changes.
func TestDecide_KeepsPreviouslyAcceptedDefinitions(t *testing.T) {
	const definition = `{"when":{"Old":"null"},"guards":{"Old":[{"rule":"false"}]}}`
	h := &history{t: t, version: event.ClusterVersionRenamed - 1, catalog: NewCatalog()}
	if err := errors.Join(h.rename("Old", "New", 1), h.define(definition)); err != nil {
		t.Fatalf("before the version: %v", err)
	}
	h.version = event.ClusterVersionRenamed
	if err := h.rename("Other", "Another", 1); err != nil {
		t.Errorf("another schema: %v", err)
	}
	// Rebuild the projection, which the pending schema is waiting for.
	if err := h.define(definition); err != nil {
		t.Errorf("the same definition for a schema that is pending: %v", err)
	}
	if err := h.define(strings.Replace(definition, "false", "true", 1)); err == nil {
		t.Error("another definition with the same fault was let in")
	}
}
