package task

import (
	"context"
	"encoding/json"
	"slices"

	"cairn/cluster/membership"
	"cairn/internal/nodeid"
	"cairn/internal/parallel"
)

// Members provides the cluster membership. *cluster.Node implements it.
type Members interface {
	// Status returns this node's view of the membership.
	Status(context.Context) membership.Status
	// Peers returns the URLs of the other live nodes by id.
	Peers() map[string]string
}

// Others queries the other nodes for their local state.
type Others struct {
	cluster Members
	peers   *PeerClient
	id      string // this server's ID
}

// NewOthers returns an Others for the server with the given ID.
func NewOthers(cluster Members, peers *PeerClient, id string) *Others {
	return &Others{cluster, peers, id}
}

// AskOthers calls f concurrently for every member except own. url is empty for members that are down.
func AskOthers[R any](ctx context.Context, c Members, own string, f func(m membership.Member, url string) R) []R {
	urls := c.Peers()
	others := slices.DeleteFunc(c.Status(ctx).Members, func(m membership.Member) bool { return m.ID == own })
	return parallel.Map(others, func(m membership.Member) R {
		if !m.Alive {
			return f(m, "")
		}
		return f(m, urls[m.ID])
	})
}

// Ask sends a GET request to all other nodes and returns the response bodies by node. A body is nil if the node is
// down, responds with 404 or fails.
func (o *Others) Ask(ctx context.Context, path string) map[string][]byte {
	type answer struct {
		node string
		body json.RawMessage
	}
	responses := AskOthers(ctx, o.cluster, o.id, func(m membership.Member, url string) answer {
		a := answer{node: nodeid.Of(m.ID)}
		if url != "" && o.peers.Get(ctx, url+path, &a.body) != nil {
			a.body = nil // discard a partial response
		}
		return a
	})

	answers := map[string][]byte{}
	for _, a := range responses {
		answers[a.node] = a.body
	}
	return answers
}
