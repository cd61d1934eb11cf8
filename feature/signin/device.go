package signin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"time"

	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"cairn/client/api"
	"cairn/internal/sleep"
)

// pollStep is both the default polling interval and its increase after slow_down (RFC 8628, sections 3.2 and 3.5).
const pollStep = 5 * time.Second

// Device runs the device authorization flow. It calls show with the verification URL and user code, and returns once
// the user has entered the code.
func (f Flow) Device(ctx context.Context, show func(address, code string)) (api.Session, error) {
	ctx, _ = withClient(ctx, f.CA)
	// Some providers require PKCE in the device flow too. The others ignore it.
	verifier := oauth2.GenerateVerifier()
	auth, err := f.config("").DeviceAuth(ctx, oauth2.S256ChallengeOption(verifier))
	if err != nil {
		return f.session(nil, err)
	}
	show(cmp.Or(auth.VerificationURIComplete, auth.VerificationURI), auth.UserCode)
	return f.poll(ctx, auth, verifier)
}

// poll requests the session until the user has decided or the code has expired. It replaces the loop in package oauth2,
// which gives up after the first network error.
func (f Flow) poll(ctx context.Context, auth *oauth2.DeviceAuthResponse, verifier string) (api.Session, error) {
	const expired = "the code expired before the sign-in was completed; run 'cairn login --device' again for a new one"
	// Package clientcredentials sends a single token request with any grant type.
	request := clientcredentials.Config{
		ClientID: f.ClientID, TokenURL: f.TokenURL, Scopes: f.Scopes, AuthStyle: oauth2.AuthStyleInParams,
		EndpointParams: url.Values{
			"grant_type": {"urn:ietf:params:oauth:grant-type:device_code"}, "device_code": {auth.DeviceCode}, "code_verifier": {verifier},
		},
	}

	interval := time.Duration(auth.Interval) * time.Second
	if interval <= 0 {
		interval = pollStep
	}

	reason := expired
	for auth.Expiry.IsZero() || time.Until(auth.Expiry) > interval {
		if err := sleep.For(ctx, interval); err != nil {
			return api.Session{}, err
		}
		token, err := request.Token(ctx)
		code := ""
		if response, ok := errors.AsType[*oauth2.RetrieveError](err); ok {
			code = response.ErrorCode
		}
		reason = expired
		switch {
		case code == "authorization_pending":
		case code == "slow_down":
			interval += pollStep
		case code == "expired_token":
			return api.Session{}, &RefusedError{f.Name, expired}
		case isTransient(err):
			interval *= 2
			reason += fmt.Sprintf(" (the last request failed: %.300s)", err.Error())
		default:
			return f.session(token, err)
		}
	}
	if err := sleep.For(ctx, time.Until(auth.Expiry)); err != nil {
		return api.Session{}, err
	}
	return api.Session{}, &RefusedError{f.Name, reason}
}

// isTransient reports whether a request failed because of a timeout, a broken connection or an unavailable provider.
func isTransient(err error) bool {
	if response, ok := errors.AsType[*oauth2.RetrieveError](err); ok {
		return !isFinal(response.Response.StatusCode)
	}
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, io.EOF) || errors.As(err, new(*net.OpError))
}
