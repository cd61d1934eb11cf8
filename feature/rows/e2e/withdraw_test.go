package e2e

import (
	"fmt"
	"testing"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/rows"
	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
	"cairn/server/node/nodetest"
)

// An erasure completes only when the projections that used the erased events have been recomputed. A pending change to a projection
// must not delay that forever:
//  1. A projection gets a new definition that cannot compute the row keys of existing events. Its guards would reject every append, so
//     the definition is blocked: it is never activated.
//  2. An erasure affects that projection.
//  3. The node withdraws the blocked definition and rebuilds the active one instead, so the erasure completes.
//  4. The projection's status reports the withdrawal until a user applies another definition.
//
// In the second case, the erasure affects only another projection, which a schema would activate together with the blocked one. The
// node abandons that schema instead.
func TestErase_CompletesDespiteBlockedDefinition(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	const guarded = `{"match":{"category":"%s"},"key":"%s","when":{"Named":"{'name': event.data.name}"},"guards":{"Named":[{"rule":"event.data.name != ''"}]}}`
	for name, category := range map[string]string{"of the same projection": "person", "of another, through a schema": "company"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := nodetest.Start(t, "n1", nodetest.OnFiles)
			w.Define("people", fmt.Sprintf(guarded, "person", "event.stream"))
			w.Define("blocked", fmt.Sprintf(guarded, category, "event.stream"))
			w.Name("Secretia", "customer:9", 1, 2)
			w.Name("Publica", "customer:8", 3)
			company := event.Append{Events: []event.Event{{Stream: "company-1", Type: "Named", ID: event.NewID(), Data: []byte(`{"name":"Publica"}`)}}}
			if out, err := w.Cluster().Propose(t.Context(), &company); err != nil || !out.OK() {
				t.Fatalf("%+v, %v", out, err)
			}
			// Bypass the API, whose dry run would reject the definition. In production, only events that arrive during the build
			// can block it.
			c, err := rows.DefineCommand(w.Machine(), "blocked", fmt.Appendf(nil, guarded, category, "event.data.nowhere"))
			if err != nil {
				t.Fatal(err)
			}
			out, err := w.Cluster().ProposeSystem(t.Context(), c)
			if err != nil || !out.OK() {
				t.Fatalf("%+v, %v", out, err)
			}
			var status api.Projection
			blocked := func() bool {
				status = api.Projection{}
				w.Ask(t, "GET", "/v1/projections/blocked", "", &status)
				return status.Next != nil && status.Next.Blocked != nil
			}
			eventually.True(t, "the definition to be blocked", blocked)
			if category == "company" {
				const schema = `{"schema":{"required":["name"]},"upcast":"{'name': data.name}","examples":[{"old":{"name":"a"},"new":{"name":"a"}}]}`
				if code := w.Ask(t, "PUT", "/v1/types/Named/schemas/1?stop_rows=true", schema, nil); code != 202 && code != 422 {
					t.Fatalf("status of the schema = %d, want 202 or 422", code)
				}
				eventually.True(t, "the schema to be abandoned", func() bool { return w.Machine().Catalog().Coming().Newest("Named") == 0 })
				w.AwaitGone(w.Erase("customer:9").ID, 1)
				nodetest.ExpectNowhere(t, w.Options.Dir, "Secretia")
				eventually.True(t, "the definition to be blocked still", blocked)
				return
			}
			by := status.Next.Blocked.Position

			e := w.Erase("customer:9")
			w.AwaitGone(e.ID, 1)
			nodetest.ExpectNowhere(t, w.Options.Dir, "Secretia")
			status = api.Projection{}
			w.Ask(t, "GET", "/v1/projections/blocked", "", &status)
			if got := status.Withdrawn; status.Next != nil || got == nil || got.Generation < out.First || got.BlockedBy < by {
				t.Errorf("status %+v, withdrawn %+v", status, got)
			}
			w.Expect("a blocked definition is withdrawn, because an erasure waits for the old one to be built again", 1)
			w.Name("Publica", "customer:8", 4)

			w.Define("blocked", fmt.Sprintf(guarded, category, "event.stream"))
			eventually.True(t, "the note to go", func() bool {
				status = api.Projection{}
				return w.Ask(t, "GET", "/v1/projections/blocked", "", &status) == 200 && status.State == api.StateLive && status.Next == nil && status.Withdrawn == nil
			})
		})
	}
}

func TestSchema_ActivatesDespiteBlockedFirstDefinition(t *testing.T) {
	t.Parallel()
	const guarded = `{"match":{"category":"person"},"key":"%s","when":{"Named":"{'name': event.data.name}"},"guards":{"Named":[{"rule":"event.data.name != ''"}]}}`
	w := nodetest.Start(t, "n1", nil)
	w.Define("people", fmt.Sprintf(guarded, "event.stream"))
	w.Name("Publica", "customer:8", 1)
	c, err := rows.DefineCommand(w.Machine(), "blocked", fmt.Appendf(nil, guarded, "event.data.nowhere")) // the API would reject this definition
	if err != nil {
		t.Fatal(err)
	}
	if out, err := w.Cluster().ProposeSystem(t.Context(), c); err != nil || !out.OK() {
		t.Fatalf("%+v, %v", out, err)
	}
	blocked := func() bool {
		var status api.Projection
		w.Ask(t, "GET", "/v1/projections/blocked", "", &status)
		return status.Blocked != nil && status.State != api.StateLive
	}
	eventually.True(t, "the definition to be blocked", blocked)
	const schema = `{"schema":{"required":["name"]},"upcast":"{'name': data.name}","examples":[{"old":{"name":"a"},"new":{"name":"a"}}]}`
	if code := w.Ask(t, "PUT", "/v1/types/Named/schemas/1?stop_rows=true", schema, nil); code >= 300 {
		t.Fatalf("schema: status %d", code)
	}
	if w.AwaitIdle(); w.Machine().Catalog().Types().Newest("Named") != 1 {
		t.Fatal("the schema is not active")
	}
	eventually.True(t, "the definition to be blocked still", blocked)
	w.Name("Publica", "customer:8", 2)
}
