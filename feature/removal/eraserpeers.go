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

// nodeDownText is the error text reported for a node that is down.
const nodeDownText = "it is away"

// PeerProgress returns the other nodes' progress on an erasure.
func (eraser *Eraser) PeerProgress(ctx context.Context, erasureID string) []api.ErasureNode {
	others := task.AskOthers(ctx, eraser.cluster, eraser.serverID, func(m membership.Member, url string) api.ErasureNode {
		progress := api.ErasureNode{Error: nodeDownText}
		if url != "" {
			progress = eraser.fetchPeerProgress(ctx, url, erasureID)
		}
		progress.Node = nodeid.Of(m.ID)
		return progress
	})
	slices.SortFunc(others, func(a, b api.ErasureNode) int { return strings.Compare(a.Node, b.Node) })
	return others
}

// fetchPeerProgress fetches one node's progress. It reports no progress if that node has not applied the erasure yet.
func (eraser *Eraser) fetchPeerProgress(ctx context.Context, nodeURL, erasureID string) (progress api.ErasureNode) {
	var erasure api.Erasure
	if err := eraser.peers.Get(ctx, nodeURL+"/v1/erasures/"+url.PathEscape(erasureID)+"?nodes=self", &erasure); err != nil {
		progress.Error = err.Error()
	} else if len(erasure.Nodes) > 0 {
		progress = erasure.Nodes[0]
	}
	return progress
}
