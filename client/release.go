package client

import (
	"context"
	"net/http"
	"time"

	"cairn/client/api"
)

// TryRelease predicts the result of storing several definitions in order, and stores nothing. The node starts no further
// step after a minute. It requires release 0.7.
func (c *Client) TryRelease(ctx context.Context, release api.Release) (api.ReleaseTrial, error) {
	r := change(http.MethodPost, "/v1/releases/try", release)
	r.write, r.limit = false, time.Minute+c.cfg.AttemptTimeout
	return fetch[api.ReleaseTrial](ctx, c, r)
}
