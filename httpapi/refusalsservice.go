package httpapi

import (
	"context"

	"cairn/httpapi/request"
)

// Peers are the other nodes of the cluster.
type Peers interface {
	// Ask sends a GET request to all other nodes concurrently and returns the response bodies by node ID. A body is nil
	// if the node did not respond or does not support the route. Peers treat the request as internal and apply no
	// permission checks.
	Ask(ctx context.Context, path string) map[string][]byte
}

// refusalsService serves the list of recently rejected appends.
type refusalsService struct {
	*request.Node
	peers    Peers // nil if there are no other nodes
	refusals refusals
}

// newRefusals returns a refusalsService with an empty list. peers may be nil.
func newRefusals(n *request.Node, peers Peers) *refusalsService {
	return &refusalsService{Node: n, peers: peers, refusals: refusals{since: n.ClusterTime().UTC(), now: n.ClusterTime}}
}

// Routes returns the route that lists rejected appends.
func (s *refusalsService) Routes() []request.Route {
	return []request.Route{
		{
			Method: "GET", Path: "/v1/refusals", Handle: s.readRefusals, Traits: request.TakesParams | request.ForNodes,
			ID: "readRefusals", Summary: "List recently rejected appends",
			Params: []request.Param{
				{Name: "code", Form: "string", Text: "Return only rejections with this problem code, such as `guard-failed`."},
				{Name: "stream", Form: "string", Text: "Return only rejected appends to this stream."},
				{Name: "limit", Form: "uint min=1 max=1000 default=100", Text: "Maximum number of rejections to return."},
				{Name: "nodes", Form: "string enum=self|all default=self", Text: "With `all`, include the rejections of the other nodes."},
			},
			Answers: []request.Given{{Status: 200, Form: "Refusals", Text: "Rejected appends, without payloads. Each node retains the last 1,000. An append is listed only if the caller may read all of its streams.", Headers: "-"}},
			NoLog:   true,
		},
	}
}
