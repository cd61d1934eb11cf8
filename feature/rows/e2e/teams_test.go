package e2e

import (
	"fmt"
	"testing"

	"cairn/event"
	"cairn/feature/rows"
	"cairn/fsm/access"
	"cairn/fsm/projection"
	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
	"cairn/server/node/nodetest"
)

// A schema with an upcast waits until the affected projections are rebuilt, and later schemas wait behind it. A team's blocked
// definition could thus delay the schemas of all teams. Once a team owns the projection, the node must withdraw that definition and
// activate the schema.
func TestSchema_ActivatesDespiteBlockedTeamChange(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	const guarded = `{"match":{"category":"person"},"key":"%s","when":{"Named":"{'name': event.data.name}"},"guards":{"Named":[{"rule":"event.data.name != ''"}]}}`
	w := nodetest.Start(t, "n1", nil)
	propose := func(c event.Command, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		c.Append.ByNumber = event.ByOperator
		if out, err := w.Cluster().ProposeSystem(t.Context(), c); err != nil || !out.OK() {
			t.Fatalf("%+v, %v", out, err)
		}
	}
	token := func(name string, r event.Rights) {
		propose(event.SystemCommand(event.StreamAccess, event.TypeTokenCreated, event.TokenCreated{Name: name, Hash: access.NewSecret().Hash(), Rights: r}))
	}
	own := []string{"person*"}
	token("reader", event.Rights{Define: own, Read: own}) // this token may not change guards
	token("other", event.Rights{Define: []string{"other*"}, Read: own, Append: own})
	w.Define("persons", fmt.Sprintf(guarded, "event.stream"))
	w.Name("Publica", "customer:8", 1)
	propose(rows.DefineCommand(w.Machine(), "persons", fmt.Appendf(nil, guarded, "event.data.nowhere"))) // the API would reject this definition
	const schema = `{"schema":{"required":["name"]},"upcast":"{'name': data.name}","examples":[{"old":{"name":"a"},"new":{"name":"a"}}]}`
	w.Ask(t, "PUT", "/v1/types/Named/schemas/1?stop_rows=true", schema, nil)
	eventually.True(t, "the schema to be abandoned, because the projection is no team's yet", func() bool {
		return w.Machine().Catalog().Coming().Newest("Named") == 0
	})

	propose(event.SystemCommand(event.StreamAccess, event.TypeAuthRequired, event.AuthRequired{}))
	token("team", event.Rights{Define: own, Read: own, Append: own})
	version := w.Machine().ClusterVersion()
	registered := event.SchemaRegistered{Type: "Named", Number: 1, Engine: projection.EngineAt(version), Body: []byte(schema)}
	propose(event.SystemCommand(event.StreamTypes, event.TypeReleaseStaged, event.ReleaseStaged{Single: true, Schemas: []event.SchemaRegistered{registered}}))
	if w.AwaitIdle(); w.Machine().Catalog().Types().Newest("Named") != 1 {
		t.Fatal("the schema is not active")
	}
	if live, next := w.Machine().Catalog().Find("persons"); live == nil || live.Withdrawn == nil || next != nil {
		t.Errorf("in force %+v, next %+v", live, next)
	}
}
