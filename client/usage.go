package client

import (
	"context"
	"time"

	"cairn/client/api"
)

type (
	// Usage reports resource consumption by token and by projection.
	Usage = api.Usage
	// TokenUsage is the usage of one token name, summed over all nodes.
	TokenUsage = api.TokenUsage
	// Used holds the usage counters of a token.
	Used = api.Used
	// ProjectionUsage is the processing time that a node spends on a projection.
	ProjectionUsage = api.ProjectionUsage
	// Spent is a projection's processing time in seconds.
	Spent = api.Spent
)

// Usage samples all nodes for the given duration, up to a minute, and returns resource consumption by token and by
// projection. With the metrics or admin permission the result covers all of them. Otherwise it covers the client's own
// token and the projections that it may read.
func (c *Client) Usage(ctx context.Context, during time.Duration) (Usage, error) {
	const asking = 10 * time.Second // extra time for the node to query its peers, some of which may not respond
	return fetch[Usage](ctx, c, &call{target: "/v1/usage?during=" + during.String(), limit: during + asking})
}
