package signin

import (
	"cmp"
	"context"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/go-jose/go-jose/v4"

	"cairn/event"
)

const (
	askTimeout = 8 * time.Second // timeout for one request to a provider
	maxKeys    = 128 << 10       // maximum size of a provider's key set in bytes
)

// usualScopes are the default scopes, requested if the provider supports them.
var usualScopes = []string{"email", "profile", "groups", oidc.ScopeOfflineAccess}

// CheckProvider validates a provider's settings and returns the first error.
func CheckProvider(p *event.Provider) error {
	if err := event.CheckName(p.Name); err != nil {
		return &event.InvalidError{Field: "name", Reason: "must be 1 to 64 of the characters a-z, 0-9, '_', '.' and '-', the first a letter or digit"}
	}
	switch {
	case !isSafe(p.Issuer):
		return &event.InvalidError{Field: "issuer", Reason: "must be an address with https://, or with http:// on this machine"}
	case p.ClientID == "" && len(p.Audiences) == 0:
		return &event.InvalidError{Field: "body", Reason: "needs a client_id or audiences, because a JWT for another service must not work here"}
	case slices.Contains(p.Audiences, ""):
		return &event.InvalidError{Field: "audiences", Reason: "must not contain an empty value"}
	case p.ClientID != "" && p.Keys != "":
		return &event.InvalidError{Field: "keys", Reason: "can't be combined with a client_id, because interactive sign-in requires OpenID Connect discovery"}
	case p.CA != "" && !x509.NewCertPool().AppendCertsFromPEM([]byte(p.CA)):
		return &event.InvalidError{Field: "ca", Reason: "has no certificate"}
	}
	return nil
}

// isSafe reports whether a URL is safe from network tampering: it uses HTTPS, or HTTP on loopback.
func isSafe(address string) bool {
	u, err := url.Parse(address)
	if err != nil || u.Host == "" {
		return false
	}
	ip, _ := netip.ParseAddr(u.Hostname())
	isLocal := u.Hostname() == "localhost" || ip.IsLoopback()
	return u.Scheme == "https" || u.Scheme == "http" && isLocal
}

// withClient creates an HTTP client for a provider, and stores it in the context for packages oidc and oauth2.
func withClient(ctx context.Context, ca string) (context.Context, *http.Client) {
	// Requests to providers are rare, so keep-alives are disabled.
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true}
	if ca != "" {
		transport.TLSClientConfig = &tls.Config{RootCAs: x509.NewCertPool()}
		transport.TLSClientConfig.RootCAs.AppendCertsFromPEM([]byte(ca))
	}
	c := &http.Client{Transport: safeTransport{transport}, Timeout: askTimeout}
	return oidc.ClientContext(ctx, c), c
}

// safeTransport rejects non-HTTPS requests except to loopback, including redirects.
type safeTransport struct{ http.RoundTripper }

func (t safeTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if !isSafe(r.URL.String()) {
		return nil, errors.New("the address has no https://")
	}
	return t.RoundTripper.RoundTrip(r)
}

// Read fetches a provider's keys and endpoints through OpenID Connect discovery. It does not contact a provider that is
// configured with static keys.
func Read(ctx context.Context, p *event.Provider) (published event.Published, err error) {
	if p.Keys != "" {
		published.Keys, err = publicKeys([]byte(p.Keys))
		if err != nil {
			return published, fmt.Errorf("keys: %w", err)
		}
		return published, nil
	}

	published, err = discover(ctx, p)
	if err != nil {
		return published, fmt.Errorf("read the provider at %s: %.500s", p.Issuer, err.Error()) // truncated, because the error may contain an entire web page
	}
	return published, nil
}

func discover(ctx context.Context, p *event.Provider) (published event.Published, err error) {
	ctx, client := withClient(ctx, p.CA)
	provider, err := oidc.NewProvider(ctx, p.Issuer)
	if err != nil {
		return published, err
	}
	var metadata struct {
		Keys   string   `json:"jwks_uri"`
		Scopes []string `json:"scopes_supported"`
	}
	if err := provider.Claims(&metadata); err != nil {
		return published, err
	}

	if p.ClientID != "" {
		endpoint := provider.Endpoint()
		if !isSafe(endpoint.AuthURL) || !isSafe(endpoint.TokenURL) {
			return published, errors.New("it publishes no https:// sign-in endpoints; for applications, specify an audience instead of a client id")
		}
		published.AuthURL = endpoint.AuthURL
		published.TokenURL = endpoint.TokenURL
		published.DeviceURL = endpoint.DeviceAuthURL
		for _, scope := range usualScopes {
			if slices.Contains(metadata.Scopes, scope) {
				published.Scopes = append(published.Scopes, scope)
			}
		}
	}

	keys, err := get(ctx, client, metadata.Keys)
	if err == nil {
		published.Keys, err = publicKeys(keys)
	}
	if err != nil {
		return published, fmt.Errorf("its keys at %s: %w", metadata.Keys, err)
	}
	return published, nil
}

func get(ctx context.Context, client *http.Client, address string) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Cache-Control", "no-cache")
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()

	if resp.StatusCode != http.StatusOK {
		return nil, errors.New(resp.Status)
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxKeys+1))
	if len(body) > maxKeys {
		return nil, fmt.Errorf("they have more than %d bytes", maxKeys)
	}
	return body, err
}

// publicKeys extracts the public signing keys from a JSON Web Key Set, in a canonical encoding.
func publicKeys(set []byte) (json.RawMessage, error) {
	var all struct{ Keys []json.RawMessage }
	if err := json.Unmarshal(set, &all); err != nil {
		return nil, fmt.Errorf("invalid JSON Web Key Set: %w", err)
	}

	var signing jose.JSONWebKeySet
	for _, raw := range all.Keys {
		var key jose.JSONWebKey
		if key.UnmarshalJSON(raw) != nil || key.Use == "enc" { // skip unsupported keys rather than rejecting the set
			continue
		}
		public := key.Public()
		if public.Valid() {
			signing.Keys = append(signing.Keys, jose.JSONWebKey{Key: public.Key, KeyID: key.KeyID})
		}
	}
	if len(signing.Keys) == 0 {
		return nil, errors.New("there is no public key for signatures")
	}

	slices.SortStableFunc(signing.Keys, func(a, b jose.JSONWebKey) int { return cmp.Compare(a.KeyID, b.KeyID) })
	return json.Marshal(signing)
}

// keysFor returns the keys of a provider that may have signed a JWT with a key id.
func keysFor(published *event.Published, id string) (keys []crypto.PublicKey) {
	var set jose.JSONWebKeySet
	_ = json.Unmarshal(published.Keys, &set) // written by publicKeys; on failure there are no keys, so every JWT is rejected
	for _, key := range set.Keys {
		if id == "" || key.KeyID == "" || key.KeyID == id {
			keys = append(keys, key.Key)
		}
	}
	return keys
}
