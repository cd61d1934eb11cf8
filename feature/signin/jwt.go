package signin

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"

	"cairn/fsm/access"
)

// skew is the tolerated clock skew between a provider and the cluster.
const skew = time.Minute

// maxJWT is the maximum size of a JWT in bytes.
const maxJWT = 32 << 10

// algorithms lists the accepted signature algorithms, all asymmetric. With a symmetric one, anyone able to verify a JWT
// could forge one.
var algorithms = []string{oidc.RS256, oidc.RS384, oidc.RS512, oidc.ES256, oidc.ES384, oidc.ES512, oidc.PS256, oidc.PS384, oidc.PS512, oidc.EdDSA}

// IsJWT reports whether a token has the form of a JWT. Cairn's own tokens have no dots.
func IsJWT(token string) bool { return strings.Count(token, ".") == 2 }

// jwt is a parsed JWT. Its contents are untrusted until verify succeeds.
type jwt struct {
	text   string
	header struct {
		Algorithm string `json:"alg"`
		KeyID     string `json:"kid"`
		Type      string `json:"typ"`
	}
	claims claims
}

func refuse(format string, args ...any) error {
	return &access.Error{Reason: fmt.Sprintf(format, args...)}
}

func parse(text string) (*jwt, error) {
	if len(text) > maxJWT {
		return nil, refuse("the JWT has more than %d bytes", maxJWT)
	}
	t := &jwt{text: text}
	parts := strings.Split(text, ".")
	if len(parts) != 3 || decodePart(parts[0], &t.header) != nil || decodePart(parts[1], &t.claims) != nil {
		return nil, refuse("it is neither a Cairn token nor a JWT")
	}
	return t, nil
}

func decodePart(part string, to any) error {
	b, err := base64.RawURLEncoding.DecodeString(part)
	if err != nil {
		return err
	}
	d := json.NewDecoder(bytes.NewReader(b))
	d.UseNumber()
	return d.Decode(to)
}

// claim returns a string claim, or "".
func (t *jwt) claim(name string) string {
	value, _ := t.claims[name].(string)
	return value
}

// time returns a timestamp claim, or the zero time if it is missing.
func (t *jwt) time(name string) time.Time {
	number, _ := t.claims[name].(json.Number)
	seconds, err := number.Float64()
	if err != nil {
		return time.Time{}
	}
	return time.Unix(int64(max(0, min(seconds, 1<<34))), 0).UTC()
}

// errSignature and errKey are the failures that refreshing the provider's keys may resolve.
var (
	errSignature = refuse("the signature of the JWT is wrong")
	errKey       = refuse("the JWT has the signature of a key that its provider does not publish")
)

// verify validates the JWT, except for its time claims.
func (t *jwt) verify(ctx context.Context, p *access.Provider) error {
	if !slices.Contains(algorithms, t.header.Algorithm) {
		return refuse("the signature of the JWT has the algorithm %.20q, and only public-key algorithms are accepted", t.header.Algorithm)
	}
	keys := &oidc.StaticKeySet{PublicKeys: keysFor(&p.Published, t.header.KeyID)}
	if len(keys.PublicKeys) == 0 {
		return errKey
	}
	// This package checks the audience and times itself, to support several audiences per provider and to return
	// specific errors.
	config := &oidc.Config{
		SupportedSigningAlgs: algorithms,
		SkipClientIDCheck:    true,
		SkipExpiryCheck:      true,
	}
	verified, err := oidc.NewVerifier(p.Issuer, keys, config).Verify(ctx, t.text)
	if err != nil {
		if _, signatureErr := keys.VerifySignature(ctx, t.text); signatureErr != nil {
			return errSignature
		}
		return refuse("the JWT is malformed: %.200s", err.Error())
	}
	if t.claim("sub") == "" {
		return refuse("the JWT names no subject")
	}
	return t.checkRecipient(p, verified.Audience)
}

// checkTimes returns the JWT's expiry plus the allowed skew, or an error if the JWT is not valid at now.
func (t *jwt) checkTimes(now time.Time) (end time.Time, err error) {
	expires := t.time("exp")
	begins := t.time("nbf")
	if begins.IsZero() {
		begins = t.time("iat")
	}

	end = expires.Add(skew)
	switch {
	case expires.IsZero():
		err = refuse("the JWT has no expiration time (exp)")
	case !now.Before(end):
		err = refuse("the JWT expired at %s; here it is %s", expires.Format(time.RFC3339), now.UTC().Format(time.RFC3339))
	case now.Add(skew).Before(begins):
		err = refuse("the JWT is not valid before %s; here it is %s", begins.Format(time.RFC3339), now.UTC().Format(time.RFC3339))
	}
	return end, err
}
