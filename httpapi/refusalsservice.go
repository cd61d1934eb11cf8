package httpapi

import (
	"context"

	"cairn/httpapi/request"
)

// Peers are the other nodes of the cluster.
type Peers interface {
	// Ask sends a GET to all of them at the same time, and returns their responses by their ids; nil = a node didn't answer, or
	// doesn't know the route yet. They take it for a request of a node, which may see everything.
	Ask(ctx context.Context, path string) map[string][]byte
}

// refusalsService tells which appends were refused.
type refusalsService struct {
	*request.Node
	peers    Peers // nil = there are none
	refusals refusals
}

// newRefusals returns what tells of refused appends. peers may be nil.
func newRefusals(n *request.Node, peers Peers) *refusalsService {
	return &refusalsService{Node: n, peers: peers, refusals: refusals{since: n.ClusterTime().UTC(), now: n.ClusterTime}}
}

// Routes returns the routes of refusals.
func (s *refusalsService) Routes() []request.Route {
	return []request.Route{
		{
			Method: "GET", Path: "/v1/refusals", Handle: s.readRefusals, Traits: request.TakesParams | request.ForNodes,
			ID: "readRefusals", Summary: "Read what a node refused lately",
			Params: []request.Param{
				{Name: "code", Form: "string", Text: "Only refusals with this code, such as `guard-failed`."},
				{Name: "stream", Form: "string", Text: "Only refusals of appends to this stream."},
				{Name: "limit", Form: "uint min=1 max=1000 default=100", Text: "Most refusals in the answer."},
				{Name: "nodes", Form: "string enum=self|all default=self", Text: "`all`: the other nodes are asked, too."},
			},
			Answers: []request.Given{{Status: 200, Form: "Refusals", Text: "The last 1,000 appends that this node refused, without data: those whose streams the caller may all read.", Headers: "-"}},
			NoLog:   true,
		},
	}
}
