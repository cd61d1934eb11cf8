package signin

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"cairn/event"
	"cairn/fsm/access"
)

// Log is the stream '$access'.
type Log interface {
	// Access returns what this node has applied.
	Access() *access.Registry
	// CatchUp returns when this node has applied all that was acknowledged before the call, and the position that it has then.
	CatchUp(ctx context.Context) (uint64, error)
	// Append appends an event in nobody's name, and returns when this node has applied it, or the event that it repeats.
	Append(ctx context.Context, typ string, body any) error
}

// Options are those of a Checker. All are required.
type Options struct {
	Log    Log
	Now    func() time.Time
	Logger *slog.Logger
	// Go starts a goroutine that asks a provider. The owner waits for these after Ending is done.
	Go     func(func())
	Ending context.Context
}

// Checker finds out who has a JWT. NewChecker makes it.
type Checker struct {
	Options

	mu       sync.Mutex
	verified map[string]*verified // by the text of the JWT, because a signature costs more than the rest of a request
	bytes    int                  // of these texts
	readings map[string]*reading  // the last one of each provider, by name
}

// verified is a JWT that is good, as long as its time lasts and its provider stays the same.
type verified struct {
	*jwt
	provider *access.Provider
	subject  []byte
}

const (
	maxVerified = 8 << 20         // bytes of JWTs that are remembered
	patience    = 2 * time.Second // for each wait of a request: for the leader, or for new keys
)

// NewChecker returns a Checker that has asked no provider yet.
func NewChecker(o Options) *Checker {
	return &Checker{Options: o, verified: map[string]*verified{}, readings: map[string]*reading{}}
}

// Caller returns the caller with a JWT. An *access.Error says why it is refused. Any other error means that this node can't tell now.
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

// errBehind means that the outcome may be another one when this node has caught up.
var errBehind = errors.New("this node may be behind")

// caller is Caller with what this node has applied. current is the position to which it has just caught up; 0 = it has not.
func (c *Checker) caller(ctx context.Context, text string, current uint64) (*access.Caller, error) {
	v, err := c.verify(ctx, text, current > 0)
	if err != nil {
		return nil, err
	}
	now, known := c.Now(), c.Log.Access()
	end, err := v.checkTimes(now)
	if err != nil {
		return nil, err
	}
	var roles []uint64
	for _, role := range known.Roles(v.provider.Name, now) {
		if v.claims.pick(&role.Role) {
			roles = append(roles, role.Number)
			if role.Expired(end) {
				end = role.Expires
			}
		}
	}
	grant := known.Grant(known.User(v.subject), roles)
	if grant == nil && current == 0 {
		return nil, errBehind
	}
	if grant == nil {
		if grant, err = c.grant(ctx, v, roles, current); err != nil {
			return nil, err
		}
	}
	caller := *grant
	caller.Expires = end
	return &caller, nil
}

// grant has a user with some roles added to the log.
func (c *Checker) grant(ctx context.Context, v *verified, roles []uint64, current uint64) (*access.Caller, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*patience)
	defer cancel()
	known := c.Log.Access()
	name, user := userName(&v.provider.Provider, v.claims, v.subject), known.User(v.subject)
	switch {
	case user != 0 && !known.IsValid(user):
		return nil, refuse("the user %q was revoked", known.Name(user))
	case len(roles) == 0:
		return nil, refuse("%q has signed in, but has the claims of no role: %s", name, shown(v.claims, known.Roles(v.provider.Name, c.Now())))
	case user == 0:
		added := event.UserAdded{Name: FreeName(name, v.subject, known), Subject: v.subject, Checked: current}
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

// shown returns what a JWT says about the claims that roles ask for. It does not tell which values they ask for.
func shown(c claims, roles []*access.Caller) string {
	var parts []string
	for _, role := range roles {
		for _, claim := range role.Role.Claims {
			name, _, _ := strings.Cut(claim, "=")
			values := c.values(name)
			part := name + " is " + strings.Join(values[:min(len(values), 20)], ", ")
			if len(values) == 0 && name == "email" {
				part = "email is missing or not verified"
			} else if len(values) == 0 {
				part = name + " is missing"
			}
			if !slices.Contains(parts, part) {
				parts = append(parts, part)
			}
		}
	}
	if len(parts) == 0 {
		return "its provider has none yet"
	}
	return strings.Join(parts, "; ")
}

// verify checks all of a JWT but its times.
func (c *Checker) verify(ctx context.Context, text string, isCurrent bool) (*verified, error) {
	c.mu.Lock()
	v := c.verified[text]
	c.mu.Unlock()
	if v != nil && c.kept(ctx, c.Log.Access().Provider(v.provider.Name)) == v.provider {
		return v, nil
	}
	t, err := parse(text)
	if err != nil {
		return nil, err
	}
	p := c.kept(ctx, c.providerOf(t))
	if p == nil {
		err = refuse("the JWT has the issuer %.200q, which is no provider of this cluster", t.claim("iss"))
	} else {
		err = t.verify(ctx, p)
	}
	if err != nil && !isCurrent {
		return nil, errBehind
	}
	// If a JWT does not name its key, an unknown key looks like a wrong signature.
	keyIsUnknown := errors.Is(err, errKey) || errors.Is(err, errSignature) && t.header.KeyID == ""
	switch mayAsk := p != nil && p.Keys == ""; {
	case mayAsk && keyIsUnknown:
		p, err = c.verifyWithNewKeys(ctx, t, p)
	case mayAsk && errors.Is(err, errSignature): // some providers give a new key the name of the old one
		if newer, again := c.verifyWithNewKeys(ctx, t, p); again == nil {
			p, err = newer, nil
		}
	}
	if err != nil {
		return nil, err
	}
	v = &verified{t, p, subjectOf(p.Issuer, t.claim("sub"))}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.bytes += len(text); c.bytes > maxVerified {
		c.verified, c.bytes = map[string]*verified{}, len(text)
	}
	c.verified[text] = v
	return v, nil
}

// providerOf returns the provider that a JWT names, nil if there is none.
func (c *Checker) providerOf(t *jwt) *access.Provider {
	for _, p := range c.Log.Access().Providers() {
		if p.Issuer == t.claim("iss") {
			return p
		}
	}
	return nil
}
