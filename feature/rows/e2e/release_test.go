package e2e

import (
	"fmt"
	"strings"
	"testing"

	"cairn/client/api"
	"cairn/event"
	"cairn/fsm/projection/schema"
	"cairn/internal/testutil/eventually"
	"cairn/server/node/nodetest"
)

// A release that would have to wait for a redefinition that can never go live is abandoned, and blocks no other.
func TestRelease_BlockedRedefinition(t *testing.T) {
	t.Parallel()
	w := nodetest.Start(t, "n1", nil)
	w.Define("all", `{}`)
	w.Propose("a-1", "A", 1)
	w.Propose("b-1", "B", 1)
	const blocked = `{"match":{"types":["A"]},"key":"event.data.missing","guards":{"A":[{"rule":"true"}]}}`
	if got := w.Ask(t, "PUT", "/v1/projections/all?force=true", blocked, nil); got != 202 {
		t.Fatalf("status of the redefinition = %d, want 202", got)
	}
	release := func() (status api.ReleaseStatus) {
		const body = `{"steps":[{"kind":"schema","name":"B","number":1,"definition":{"schema":{},"upcast":"{}","examples":[{"old":{},"new":{}}]}}]}`
		if got := w.Ask(t, "POST", "/v1/releases", body, &status); got != 202 {
			t.Fatalf("status of the release = %d, want 202", got)
		}
		eventually.True(t, "the release to end", func() bool {
			w.Ask(t, "GET", fmt.Sprint("/v1/releases/", status.ID), "", &status)
			return status.State != api.StateBuilding
		})
		return status
	}
	if got := release(); !strings.Contains(got.Reason, "projection all cannot compute a key") {
		t.Errorf("got %+v, want a release that is abandoned for the blocked projection", got)
	}
	w.Define("all", `{}`)
	if got := release(); got.State != api.StateLive {
		t.Errorf("got %+v after the correction, want a live release", got)
	}
}

// A projection that has applied no event of a renamed type keeps its rows, and its guards still recognize the type.
func TestRelease_RenameWithoutRebuild(t *testing.T) {
	t.Parallel()
	w := nodetest.Start(t, "n1", nil)
	w.Define("closed", `{"guards":{"*":[{"rule":"event.type != 'Old'"}]}}`)
	want := w.Machine().Catalog().Newest("closed").ID
	const rename = `{"schema":{},"renamed":"New","upcast":"data","examples":[{"old":{},"new":{}}]}`
	w.Ask(t, "POST", "/v1/releases", `{"steps":[{"kind":"schema","name":"Old","number":1,"definition":`+rename+`}]}`, nil)
	eventually.True(t, "the rename to be active", func() bool { return w.Machine().Catalog().Types().IsAlias("New") })
	if got := w.Machine().Catalog().Newest("closed").ID; got != want {
		t.Errorf("generation after the rename = %d, want %d", got, want)
	}
	if got := w.Ask(t, "POST", "/v1/streams/a-1/events", `{"type":"New","data":{}}`, nil); got != 409 {
		t.Errorf("status of a forbidden append = %d, want 409", got)
	}
}

// Cluster version 10 registered a schema without a release, so one that left an event without a key was pending for ever.
func TestSchema_PendingWithoutReleaseIsAbandoned(t *testing.T) {
	t.Parallel()
	w := nodetest.Start(t, "n1", nil)
	const guarded = `{"key":"string(event.data.amount)","when":{"A":"{}"},"guards":{"A":[{"rule":"true"}]}}`
	w.Define("amounts", guarded)
	w.Propose("a-1", "A", 1)
	for wantNewest, upcast := range []string{"{}", "data"} {
		r, err := schema.Parse("A", 1, fmt.Appendf(nil, `{"schema":{},"upcast":%q,"examples":[{"old":{},"new":{}}]}`, upcast))
		if err != nil {
			t.Fatal(err)
		}
		c, err := event.SystemCommand(event.StreamTypes, event.TypeSchemaRegistered, r.Event())
		if err != nil {
			t.Fatal(err)
		}
		if out, err := w.Cluster().ProposeSystem(t.Context(), c); err != nil || !out.OK() {
			t.Fatalf("register the upcast %s: got %+v, %v; want success", upcast, out, err)
		}
		eventually.True(t, "nothing to be pending", func() bool { return w.Machine().Catalog().Complete() })
		if got := w.Machine().Catalog().Types().Newest("A"); int(got) != wantNewest {
			t.Errorf("newest version after the upcast %s = %d, want %d", upcast, got, wantNewest)
		}
	}
}

func TestRedefinition_IsAbandoned(t *testing.T) {
	t.Parallel()
	w := nodetest.Start(t, "n1", nil)
	w.Define("account", nodetest.Accounts)
	w.Propose("account-1", "Deposited", 1)
	w.Propose("account-2", "Deposited", 0)
	w.Ask(t, "PUT", "/v1/projections/account", strings.Replace(nodetest.Accounts, "+ event", "+ 1 / event", 1), nil)
	eventually.True(t, "the redefinition to be abandoned", func() bool {
		var status api.Projection
		w.Ask(t, "GET", "/v1/projections/account", "", &status)
		return status.Abandoned != nil
	})
	if got := w.Propose("account-2", "Deposited", 1); !got.OK() {
		t.Errorf("deposit after the abandonment: got %+v, want success", got)
	}
}
