package client

import (
	"context"
	"net/http"
	"net/url"

	"cairn/client/api"
)

type (
	// Expiry lists the stream expiry (retention) rules, and reports what keeps the disk space of deleted events from
	// being reclaimed.
	Expiry = api.Expiry

	// ExpiryRule deletes each stream of a category a fixed time after its last event.
	ExpiryRule = api.ExpiryRule
)

// Expire sets or replaces the expiry rule of a category. Each of its streams is deleted once its last event is older
// than after, a duration such as "12h" or "30d". Streams that are already that old are deleted immediately and
// permanently; [Client.PlanExpiry] counts them. Expire requires the admin permission.
func (c *Client) Expire(ctx context.Context, category, after string) (ExpiryRule, error) {
	r, err := fetch[ExpiryRule](ctx, c, expiryCall(category, after, false))
	return r, explainUnknown(err, "the rule was set; it is safe to retry")
}

// PlanExpiry is a dry run of [Client.Expire].
func (c *Client) PlanExpiry(ctx context.Context, category, after string) (ExpiryRule, error) {
	return fetch[ExpiryRule](ctx, c, expiryCall(category, after, true))
}

func expiryCall(category, after string, dry bool) *call {
	to := url.Values{}
	if dry {
		to.Set("dry_run", "true")
	}
	r := change(http.MethodPut, withQuery(expiryPath(category), to), api.ExpirySetting{After: after})
	r.write, r.limit = !dry, removalLimit
	return r
}

// EndExpiry removes the expiry rule of a category. If there is none, the error satisfies [IsNotFound].
func (c *Client) EndExpiry(ctx context.Context, category string) error {
	_, err := c.do(ctx, change(http.MethodDelete, expiryPath(category), nil))
	return explainUnknown(err, "the rule was removed; it is safe to retry")
}

// Expiry returns all expiry rules, and reports what keeps disk space from being reclaimed.
func (c *Client) Expiry(ctx context.Context) (Expiry, error) {
	return fetch[Expiry](ctx, c, c.read("/v1/expiry", &ReadOptions{}, nil))
}

// ExpiryRules returns all expiry rules. It is faster than [Client.Expiry], because the node does not count the streams
// that are due. Nodes up to release 0.8 count them anyway.
func (c *Client) ExpiryRules(ctx context.Context) ([]ExpiryRule, error) {
	expiry, err := fetch[Expiry](ctx, c, c.read("/v1/expiry", &ReadOptions{}, url.Values{"brief": {"true"}}))
	if isRefused(err, api.CodeInvalidRequest) { // an older node rejects the parameter
		expiry, err = c.Expiry(ctx)
	}
	return expiry.Rules, err
}

func expiryPath(category string) string { return "/v1/expiry/" + url.PathEscape(category) }
