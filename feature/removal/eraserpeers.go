package removal

import (
	"context"
	"net/url"
	"slices"
	"strings"

	"cairn/client/api"
	"cairn/cluster/membership"
	"cairn/feature/task"
	"cairn/internal/nodeid"
)

// awayError is the error text reported for a node that is down.
const awayError = "it is away"

// Others returns the other nodes' progress on an erasure.
func (r *Eraser) Others(ctx context.Context, id string) []api.ErasureNode {
	others := task.AskOthers(ctx, r.cluster, r.id, func(m membership.Member, url string) api.ErasureNode {
		n := api.ErasureNode{Error: awayError}
		if url != "" {
			n = r.askOne(ctx, url, id)
		}
		n.Node = nodeid.Of(m.ID)
		return n
	})
	slices.SortFunc(others, func(a, b api.ErasureNode) int { return strings.Compare(a.Node, b.Node) })
	return others
}

// askOne fetches one node's progress. It reports no progress if that node has not applied the erasure yet.
func (r *Eraser) askOne(ctx context.Context, node, id string) (n api.ErasureNode) {
	var e api.Erasure
	if err := r.peers.Get(ctx, node+"/v1/erasures/"+url.PathEscape(id)+"?nodes=self", &e); err != nil {
		n.Error = err.Error()
	} else if len(e.Nodes) > 0 {
		n = e.Nodes[0]
	}
	return n
}
