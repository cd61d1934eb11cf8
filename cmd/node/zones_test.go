package main

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"testing"

	"cairn/client/api"
	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
)

// A node in a third zone takes the vote of a node in a crowded one, and then leadership, because its zone is preferred.
func TestProcess_Zones(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	c := newCluster(t, 3, "-leader-zone", "z")
	for i, zone := range []string{"x", "x", "y"} {
		c.nodes[i].start("-zone", zone)
	}
	c.ready()
	observer := c.nodes[2]
	sees := func(what string, holds func(leader string, z *api.Zones) bool) {
		t.Helper()
		eventually.TrueOr(t, func() bool {
			var s api.Cluster
			err := json.Unmarshal(observer.mustGet("/v1/cluster").body, &s)
			return err == nil && s.Zones != nil && holds(s.Leader, s.Zones)
		}, func() string { return "want " + what + ", got " + string(observer.mustGet("/v1/cluster").body) })
	}
	sees("a critical zone", func(_ string, z *api.Zones) bool {
		return !z.SurvivesLoss && slices.Equal(z.Critical, []string{"x"}) && strings.Contains(z.Notice, "no voter has")
	})
	preferred := c.add()
	preferred.start("-zone", "z")
	sees("the leader in z", func(leader string, z *api.Zones) bool {
		return leader == preferred.name && z.SurvivesLoss && z.LeaderZone == "z" && z.Notice == ""
	})
	if a, err := preferred.request(t.Context(), http.MethodPost, "/v1/cluster/transfer", `{"to":"node-3"}`); err != nil || a.status != http.StatusNoContent {
		t.Fatalf("transfer: %s, %v", a, err)
	}
	sees("the operator's choice", func(_ string, z *api.Zones) bool { return strings.Contains(z.Notice, "an operator chose") })
	preferred.kill()
	sees("two critical zones", func(_ string, z *api.Zones) bool { return slices.Equal(z.Critical, []string{"x", "y"}) })
}
