package client

import (
	"context"
	"net/http"
	"net/url"

	"cairn/client/api"
	"cairn/event"
)

// SetProvider adds an OpenID Connect provider, or replaces the one with the same name. The node first fetches the
// provider's signing keys. Grant permissions to its users by creating tokens with a Role.
func (c *Client) SetProvider(ctx context.Context, p event.Provider) error {
	_, err := c.do(ctx, change(http.MethodPost, "/v1/providers", p))
	return explainUnknown(err, "the provider was set; it is safe to retry")
}

// Providers returns the OpenID Connect providers, sorted by name.
func (c *Client) Providers(ctx context.Context) ([]event.Provider, error) {
	all, err := fetch[api.Providers](ctx, c, c.read("/v1/providers", &ReadOptions{}, nil))
	return all.Providers, err
}

// RemoveProvider removes an OpenID Connect provider. Its roles must be revoked first.
func (c *Client) RemoveProvider(ctx context.Context, name string) error {
	_, err := c.do(ctx, change(http.MethodDelete, "/v1/providers/"+url.PathEscape(name), nil))
	return explainUnknown(err, "the provider was removed; it is safe to retry")
}

// AdmitUser lets a revoked user sign in again.
func (c *Client) AdmitUser(ctx context.Context, name string) error {
	_, err := c.do(ctx, change(http.MethodPost, "/v1/tokens/"+url.PathEscape(name)+"/admit", nil))
	return explainUnknown(err, "the user was admitted; look at the list of tokens")
}

// SignInProviders returns the providers that support interactive sign-in. It does not require a token.
func (c *Client) SignInProviders(ctx context.Context) ([]api.SignInProvider, error) {
	all, err := fetch[api.SignIn](ctx, c, &call{target: "/v1/sign-in"})
	return all.Providers, err
}
