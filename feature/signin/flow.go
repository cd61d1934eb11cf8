package signin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"cairn/client/api"
	"cairn/fsm/access"
)

// Flow obtains sessions from an OpenID Connect provider, as an OAuth 2.0 public client.
type Flow api.SignInProvider

// RefusedError indicates that the provider did not issue a usable session. Retrying the same request will not help.
type RefusedError struct{ Provider, Reason string }

func (e *RefusedError) Error() string {
	return fmt.Sprintf("the provider %q did not issue a session: %s", e.Provider, e.Reason)
}

// ForPeople returns the provider settings that clients need for interactive sign-in.
func ForPeople(p *access.Provider) api.SignInProvider {
	scopes := p.Scopes
	if len(scopes) == 0 {
		scopes = p.Published.Scopes
	}
	return api.SignInProvider{
		Name: p.Name, Issuer: p.Issuer, ClientID: p.ClientID, Scopes: append([]string{oidc.ScopeOpenID}, scopes...), CA: p.CA,
		AuthURL: p.Published.AuthURL, TokenURL: p.Published.TokenURL, DeviceURL: p.Published.DeviceURL,
	}
}

func (f Flow) config(redirect string) *oauth2.Config {
	return &oauth2.Config{ClientID: f.ClientID, Scopes: f.Scopes, RedirectURL: redirect, Endpoint: oauth2.Endpoint{
		AuthURL: f.AuthURL, TokenURL: f.TokenURL, DeviceAuthURL: f.DeviceURL, AuthStyle: oauth2.AuthStyleInParams,
	}}
}

// Address returns the authorization URL to open in a browser, and the PKCE verifier to pass to Exchange. The provider
// sends the browser to redirect with state and an authorization code.
func (f Flow) Address(redirect, state string, options ...oauth2.AuthCodeOption) (address, verifier string, err error) {
	if !isSafe(f.AuthURL) {
		return "", "", fmt.Errorf("the provider %q has no address with https://", f.Name)
	}
	verifier = oauth2.GenerateVerifier()
	options = append([]oauth2.AuthCodeOption{oauth2.S256ChallengeOption(verifier)}, options...)
	return f.config(redirect).AuthCodeURL(state, options...), verifier, nil
}

// Exchange returns the session for an authorization code.
func (f Flow) Exchange(ctx context.Context, code, verifier, redirect string) (api.Session, error) {
	ctx, _ = withClient(ctx, f.CA)
	return f.session(f.config(redirect).Exchange(ctx, code, oauth2.VerifierOption(verifier)))
}

// Renew exchanges a refresh token for a new session. The refresh token may be single-use.
func (f Flow) Renew(ctx context.Context, refresh string) (api.Session, error) {
	ctx, _ = withClient(ctx, f.CA)
	return f.session(f.config("").TokenSource(ctx, &oauth2.Token{RefreshToken: refresh}).Token())
}

// session converts the provider's token response to a session or a descriptive error.
func (f Flow) session(given *oauth2.Token, err error) (api.Session, error) {
	if refusal, ok := errors.AsType[*oauth2.RetrieveError](err); ok && refusal.ErrorCode != "" && isFinal(refusal.Response.StatusCode) {
		return api.Session{}, &RefusedError{f.Name, fmt.Sprintf("%.300s (%.50s)", refusal.ErrorDescription, refusal.ErrorCode)}
	}
	if err != nil {
		return api.Session{}, fmt.Errorf("ask the provider %q: %.300s", f.Name, err.Error())
	}

	s := api.Session{Refresh: given.RefreshToken}
	s.Token, _ = given.Extra("id_token").(string)
	t, err := parse(s.Token)
	switch {
	case s.Token == "":
		return api.Session{}, &RefusedError{f.Name, "its response has no ID token"}
	case len(s.Token) > maxJWT:
		return api.Session{}, &RefusedError{f.Name, fmt.Sprintf("its ID token has %d bytes, and the limit is %d; configure it to include fewer groups", len(s.Token), maxJWT)}
	case err != nil:
		return api.Session{}, &RefusedError{f.Name, "its ID token is not a signed JWT; it must not be encrypted"}
	}

	// Use the provider's timestamps, so that the lifetime does not depend on the local clock.
	issued := cmp.Or(t.time("iat"), time.Now())
	lifetime := t.time("exp").Sub(issued)
	renewAfter := min(lifetime*3/4, 24*time.Hour)
	s.RenewAfter = uint32(max(time.Second, renewAfter).Seconds())
	return s, nil
}

func isFinal(status int) bool {
	return status < http.StatusInternalServerError && status != http.StatusTooManyRequests
}
