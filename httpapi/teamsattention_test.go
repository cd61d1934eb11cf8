package httpapi_test

import (
	"strings"
	"testing"

	"cairn/event"
	"cairn/feature/rows"
	"cairn/httpapi/apitest"
	"cairn/internal/testutil/eventually"
)

// Another node narrows a projection to one team's streams. This node must not show that team a cached failure of the earlier,
// wider definition.
func TestTeams_AttentionOfAWiderProjection(t *testing.T) {
	ts := serveTeams(t)
	ts.must(ts.shop, "POST /v1/streams/shop-SECRET/events", `{"type":"T","data":{}}`)
	ts.must(ts.admin, "PUT /v1/projections/billing-x?force=true", `{"when":{"T":"{'n': event.data.n}"}}`)
	eventually.True(t, "the failure", func() bool { return strings.Contains(ts.must(ts.admin, "GET /v1/attention", "").Body, "SECRET") })
	ts.propose(t, apitest.Command(t, event.StreamProjections, event.TypeProjectionDeleted, event.ProjectionDeleted{Name: "billing-x"}))
	c, err := rows.DefineCommand(ts.Store.Machine, "billing-x", []byte(`{"match":{"category":"billing"}}`))
	if err != nil {
		t.Fatal(err)
	}
	ts.propose(t, c)
	if a := ts.must(ts.billing, "GET /v1/attention", ""); strings.Contains(a.Body, "SECRET") {
		t.Error(a.Body)
	}
}
