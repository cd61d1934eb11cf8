package e2e

import (
	"fmt"
	"strings"
	"testing"

	"cairn/client/api"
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
		const body = `{"steps":[{"kind":"schema","name":"B","number":1,"definition":{"schema":{},"upcast":"data","examples":[{"old":{},"new":{}}]}}]}`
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
