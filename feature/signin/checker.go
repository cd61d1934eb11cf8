package signin

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"cairn/event"
	"cairn/fsm/access"
)

// Log reads and appends to the '$access' system stream.
type Log interface {
	// Access returns the access-control state that this node has applied.
	Access() *access.Registry
	// CatchUp waits until this node has applied everything acknowledged before the call, and returns the applied
	// position.
	CatchUp(ctx context.Context) (uint64, error)
	// Append appends an event without a caller identity. It returns once this node has applied the event or, for a
	// duplicate, the original.
	Append(ctx context.Context, typ string, body any) error
}

// Options configures a Checker. All fields are required.
type Options struct {
	Log    Log
	Now    func() time.Time
	Logger *slog.Logger
	// Go starts a goroutine that queries an identity provider. The owner waits for these goroutines after cancelling
	// Ending.
	Go     func(func())
	Ending context.Context
}

// Checker authenticates callers by their JWTs. Create one with NewChecker.
type Checker struct {
	Options

	mu       sync.Mutex
	verified map[string]*verified // cache by raw JWT; checking a signature costs more than the rest of a request
	bytes    int                  // total size of the cached JWTs
	readings map[string]*reading  // latest key fetch, by provider name
}

// verified is a JWT that has passed verification. It remains valid until it expires or its provider changes.
type verified struct {
	*jwt
	provider *access.Provider
	subject  []byte
}

const (
	maxVerified = 8 << 20         // capacity of the JWT cache in bytes
	patience    = 2 * time.Second // timeout for each wait for the leader or for new keys
)

// NewChecker returns a Checker. It does not contact any provider.
func NewChecker(o Options) *Checker {
	return &Checker{Options: o, verified: map[string]*verified{}, readings: map[string]*reading{}}
}

// Caller authenticates a JWT and returns its caller. It returns an *access.Error if the JWT is rejected. Any other
// error means that this node cannot currently decide.
func (c *Checker) Caller(ctx context.Context, text string) (*access.Caller, error) {
	caller, err := c.caller(ctx, text, 0)
	if !errors.Is(err, errBehind) {
		return caller, err
	}
	waiting, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	current, err := c.Log.CatchUp(waiting)
	if err != nil {
		return nil, err
	}
	return c.caller(ctx, text, max(current, 1))
}

// errBehind indicates that the result may change once this node has caught up.
var errBehind = errors.New("this node may be behind")

// caller authenticates against this node's applied state. current is the position to which the node has just caught up,
// or 0 if it has not.
func (c *Checker) caller(ctx context.Context, text string, current uint64) (*access.Caller, error) {
	token, err := c.verify(ctx, text, current > 0)
	if err != nil {
		return nil, err
	}

	now := c.Now()
	registry := c.Log.Access()
	end, err := token.checkTimes(now)
	if err != nil {
		return nil, err
	}

	var roles []uint64
	for _, role := range registry.Roles(token.provider.Name, now) {
		if token.claims.pick(&role.Role) {
			roles = append(roles, role.Number)
			if role.Expired(end) {
				end = role.Expires
			}
		}
	}

	grant := registry.Grant(registry.User(token.subject), roles)
	if grant == nil && current == 0 {
		return nil, errBehind
	}
	if grant == nil {
		grant, err = c.grant(ctx, token, roles, current)
		if err != nil {
			return nil, err
		}
	}
	caller := *grant
	caller.Expires = end
	return &caller, nil
}

// grant records the user's roles in the log, and first adds the user if it is new.
func (c *Checker) grant(ctx context.Context, v *verified, roles []uint64, current uint64) (*access.Caller, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*patience)
	defer cancel()
	registry := c.Log.Access()
	name := userName(&v.provider.Provider, v.claims, v.subject)
	user := registry.User(v.subject)
	switch {
	case user != 0 && !registry.IsValid(user):
		return nil, refuse("the user %q was revoked", registry.Name(user))
	case len(roles) == 0:
		return nil, refuse("%q has signed in, but the claims match no role: %s", name, v.claims.explainNoRole(registry.Roles(v.provider.Name, c.Now())))
	case user == 0:
		added := event.UserAdded{Name: FreeName(name, v.subject, registry), Subject: v.subject, Checked: current}
		if err := c.Log.Append(ctx, event.TypeUserAdded, added); err != nil {
			return nil, err
		}
		user = c.Log.Access().User(v.subject)
	}
	if err := c.Log.Append(ctx, event.TypeRolesGranted, event.RolesGranted{User: user, Roles: roles}); err != nil {
		return nil, err
	}
	if grant := c.Log.Access().Grant(user, roles); grant != nil {
		return grant, nil
	}
	return nil, errors.New("the user or a role was revoked meanwhile")
}

// verify validates a JWT, except for its time claims.
func (c *Checker) verify(ctx context.Context, text string, isCurrent bool) (*verified, error) {
	c.mu.Lock()
	v := c.verified[text]
	c.mu.Unlock()
	if v != nil && c.kept(ctx, c.Log.Access().Provider(v.provider.Name)) == v.provider {
		return v, nil
	}

	token, err := parse(text)
	if err != nil {
		return nil, err
	}
	provider := c.kept(ctx, c.providerOf(token))
	if provider == nil {
		err = refuse("the JWT has the issuer %.200q, which is not a provider of this cluster", token.claim("iss"))
	} else {
		err = token.verify(ctx, provider)
	}
	if err != nil && !isCurrent {
		return nil, errBehind
	}

	// Without a key ID in the JWT, an unknown key is indistinguishable from a bad signature.
	keyIsUnknown := errors.Is(err, errKey) || errors.Is(err, errSignature) && token.header.KeyID == ""
	mayAsk := provider != nil && provider.Keys == ""
	switch {
	case mayAsk && keyIsUnknown:
		provider, err = c.verifyWithNewKeys(ctx, token, provider)
	case mayAsk && errors.Is(err, errSignature): // some providers reuse the key ID when they rotate keys
		refreshed, retryErr := c.verifyWithNewKeys(ctx, token, provider)
		if retryErr == nil {
			provider = refreshed
			err = nil
		}
	}
	if err != nil {
		return nil, err
	}
	v = &verified{token, provider, subjectOf(provider.Issuer, token.claim("sub"))}
	c.cacheVerified(text, v)
	return v, nil
}

// cacheVerified adds a JWT to the cache, and empties the cache first if it is full.
func (c *Checker) cacheVerified(text string, v *verified) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.bytes += len(text)
	if c.bytes > maxVerified {
		c.verified = map[string]*verified{}
		c.bytes = len(text)
	}
	c.verified[text] = v
}

// providerOf returns the provider that matches the JWT's issuer, or nil.
func (c *Checker) providerOf(t *jwt) *access.Provider {
	for _, p := range c.Log.Access().Providers() {
		if p.Issuer == t.claim("iss") {
			return p
		}
	}
	return nil
}
