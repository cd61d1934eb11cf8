// Package signintest provides a minimal OpenID Connect provider on loopback for tests. It approves every sign-in
// without prompting.
package signintest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"encoding/pem"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"golang.org/x/oauth2"
)

// ClientID is the default audience of the test provider's JWTs.
const ClientID = "cairn"

// Claims is the payload of a JWT.
type Claims = map[string]any

// Provider is a test provider that serves HTTPS with its own CA. Create one with Start.
type Provider struct {
	Issuer, CA string
	Browser    *http.Client // HTTP client that trusts the CA
	Away       atomic.Bool  // simulates an outage: every response is 503
	Readings   atomic.Int64 // number of discovery requests, including those during an outage

	IDToken atomic.Pointer[string] // if set, replaces the valid ID token in sessions

	t   testing.TB
	now func() time.Time

	mu        sync.Mutex
	key       jose.JSONWebKey
	challenge string // PKCE challenge of the latest authorization code
	refresh   string // the only refresh token that works
}

// Start starts a provider that is shut down when the test ends.
func Start(t testing.TB, now func() time.Time) *Provider {
	p := &Provider{t: t, now: now}
	p.ChangeKey()
	s := httptest.NewTLSServer(p)
	t.Cleanup(s.Close)
	p.Issuer = s.URL
	p.Browser = s.Client()
	p.CA = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}))
	return p
}

// ChangeKey rotates the signing key and withdraws the old one.
func (p *Provider) ChangeKey() {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		p.t.Fatal(err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.key = jose.JSONWebKey{Key: key, KeyID: rand.Text()}
}

// ReplaceKey is like ChangeKey, but reuses the key ID.
func (p *Provider) ReplaceKey() {
	p.mu.Lock()
	name := p.key.KeyID
	p.mu.Unlock()
	p.ChangeKey()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.key.KeyID = name
}

// Keys returns a JSON Web Key Set with the public key and one key of an unsupported type.
func (p *Provider) Keys() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	key, _ := p.key.Public().MarshalJSON() // cannot fail for a valid key
	return `{"keys":[{"kty":"new"},` + string(key) + `]}`
}

// JWT returns a JWT that is valid for an hour. The given claims override the defaults, and a nil value removes a claim.
func (p *Provider) JWT(subject string, given Claims) string { return p.TypedJWT("", subject, given) }

// TypedJWT is like JWT, but sets the typ header unless typ is empty.
func (p *Provider) TypedJWT(typ, subject string, given Claims) string {
	options := new(jose.SignerOptions)
	if typ != "" {
		options.WithType(jose.ContentType(typ))
	}
	claims := Claims{"iss": p.Issuer, "aud": ClientID, "sub": subject, "iat": p.now().Unix(), "exp": p.now().Add(time.Hour).Unix()}
	maps.Copy(claims, given)
	maps.DeleteFunc(claims, func(_ string, value any) bool { return value == nil })
	p.mu.Lock()
	defer p.mu.Unlock()
	return sign(jose.SigningKey{Algorithm: jose.ES256, Key: p.key}, options, claims)
}

// Sign returns a JWT signed with the given key.
func Sign(key jose.SigningKey, claims Claims) string { return sign(key, nil, claims) }

func sign(key jose.SigningKey, options *jose.SignerOptions, claims Claims) string {
	signer := must(jose.NewSigner(key, options))
	payload := must(json.Marshal(claims))
	signed := must(signer.Sign(payload))
	return must(signed.CompactSerialize())
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func (p *Provider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	const discovery = "/.well-known/openid-configuration"
	if r.URL.Path == discovery {
		p.Readings.Add(1)
	}
	answer := func(status int, body any) {
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(status)
		_ = json.NewEncoder(w).Encode(body) // the client may have disconnected
	}
	switch {
	case p.Away.Load():
		w.WriteHeader(http.StatusServiceUnavailable)
	case r.URL.Path == discovery:
		answer(http.StatusOK, Claims{
			"issuer": p.Issuer, "jwks_uri": p.Issuer + "/keys", "authorization_endpoint": p.Issuer + "/auth", "token_endpoint": p.Issuer + "/token",
			"scopes_supported": []string{"openid", "email", "phone"},
		})
	case r.URL.Path == "/keys":
		answer(http.StatusOK, json.RawMessage(p.Keys()))
	case r.URL.Path == "/auth":
		p.mu.Lock()
		defer p.mu.Unlock()
		p.challenge = r.FormValue("code_challenge")
		http.Redirect(w, r, r.FormValue("redirect_uri")+"?"+url.Values{"code": {"a code"}, "state": {r.FormValue("state")}}.Encode(), http.StatusFound)
	case r.URL.Path == "/token":
		answer(p.session(r))
	default:
		w.WriteHeader(http.StatusNotFound)
	}
}

// session handles the token endpoint. It issues a JWT for user "ann" in group "staff".
func (p *Provider) session(r *http.Request) (status int, body Claims) {
	jwt := p.JWT("ann", Claims{"groups": []string{"staff"}})
	if other := p.IDToken.Load(); other != nil {
		jwt = *other
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	hasCode := oauth2.S256ChallengeFromVerifier(r.FormValue("code_verifier")) == p.challenge
	mayRenew := p.refresh != "" && r.FormValue("refresh_token") == p.refresh
	if !hasCode && !mayRenew {
		return http.StatusBadRequest, Claims{"error": "invalid_grant", "error_description": "that was used already"}
	}
	p.challenge = ""
	p.refresh = rand.Text()
	return http.StatusOK, Claims{"access_token": "unused", "token_type": "Bearer", "id_token": jwt, "refresh_token": p.refresh}
}
