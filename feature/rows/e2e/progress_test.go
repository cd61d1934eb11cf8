package e2e

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"cairn/client/api"
	"cairn/feature/rows"
	"cairn/feature/task"
	"cairn/internal/testutil/eventually"
	"cairn/server/node"
	"cairn/server/node/nodetest"
)

// Every node reports the slowest voter of a build on request, also while a voter is down.
func TestBuildProgress_FromAnyNode(t *testing.T) {
	t.Parallel()
	neverActivate := func(o *node.Options) {
		o.InterceptTask = func(k *task.Task) {
			if k.Name == "activation" {
				k.Step = func(context.Context) error { return task.ErrDone }
			}
		}
	}
	first := nodetest.Start(t, "n1", neverActivate)
	nodes := []*nodetest.Node{first, nodetest.Start(t, "n2", neverActivate, first.Gossip), nodetest.Start(t, "n3", neverActivate, first.Gossip)}
	eventually.True(t, "three voters", func() bool { return first.Voters() == 3 })
	eventually.True(t, "the definition", func() bool { return first.Ask(t, "PUT", "/v1/projections/account", nodetest.Accounts, nil) < 300 })

	const path = "/v1/projections/account?consistency=local"
	expect := func(w *nodetest.Node, unreachable ...string) {
		t.Helper()
		eventually.Succeeds(t, func() error {
			var p api.Projection
			w.Ask(t, "GET", path+"&voters=true", "", &p)
			want := api.BuildProgress{Node: "n1", Progress: 1}
			if p.SlowestVoter == nil || *p.SlowestVoter != want || !slices.Equal(p.UnreachableVoters, unreachable) {
				return fmt.Errorf("slowest voter on %s = %+v without %v, want %+v without %v", w.Options.ID, p.SlowestVoter, p.UnreachableVoters, want, unreachable)
			}
			return nil
		})
	}
	for _, w := range nodes {
		expect(w)
	}
	var plain api.Projection
	if status := first.Ask(t, "GET", path, "", &plain); status != 200 || plain.SlowestVoter != nil {
		t.Errorf("ordinary request: status %d and slowest voter %+v, want 200 and none", status, plain.SlowestVoter)
	}

	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(rows.Collector(first.Machine()))
	eventually.True(t, "the metric to show a finished build", func() bool {
		families, err := registry.Gather()
		for _, f := range families {
			if f.GetName() == "cairn_projection_build_progress_ratio" {
				return err == nil && f.GetMetric()[0].GetGauge().GetValue() == 1
			}
		}
		return false
	})

	nodes[2].Stop()
	expect(nodes[1], "n3")
}
