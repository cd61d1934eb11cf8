package access

import (
	"cmp"
	"crypto/subtle"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"cairn/event"
)

// Error reports why a token was rejected.
type Error struct{ Reason string }

func (e *Error) Error() string { return "the token is not valid: " + e.Reason }

func refuse(format string, args ...any) error { return &Error{fmt.Sprintf(format, args...)} }

// Registry holds the tokens, roles, users and identity providers defined by the '$access' stream.
//
// A token's number is the position of the event that created it.
type Registry struct {
	mu       sync.RWMutex
	required bool
	tokens   map[uint64]*token
	names    map[uint64]string // token names by number; kept after revocation, because events refer to their authors by number
	makers   map[uint64]uint64 // number of each token's creator; kept after revocation

	providers   map[string]*Provider
	roles       []*Caller                      // the tokens that are roles, oldest first
	users       map[string]uint64              // latest user number for each OpenID Connect subject, even if revoked
	grants      map[uint64]*event.RolesGranted // every grant of roles to a user, including revoked ones
	lastRevoked uint64                         // position of the last revocation
}

type token struct {
	Caller
	hash   []byte
	limit  event.Limit // under Registry.mu
	grants []*Caller   // for a user: its role grants, including revoked ones; guarded by Registry.mu
}

// NewRegistry returns an empty Registry.
func NewRegistry() *Registry {
	return &Registry{
		tokens: map[uint64]*token{}, names: map[uint64]string{event.ByOperator: OperatorName}, makers: map[uint64]uint64{},
		providers: map[string]*Provider{}, users: map[string]uint64{}, grants: map[uint64]*event.RolesGranted{},
	}
}

// Required reports whether the cluster requires tokens.
func (r *Registry) Required() bool {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.required
}

// Name returns the token name for the number in an event, "" for 0.
func (r *Registry) Name(number uint64) string {
	if number == 0 {
		return ""
	}
	r.mu.RLock()
	defer r.mu.RUnlock()
	if g := r.grants[number]; g != nil {
		number = g.User
	}
	if name := r.names[number]; name != "" {
		return name
	}
	return "#" + strconv.FormatUint(number, 10)
}

// IsNamed reports whether number is that of a token or user whose name has not been erased.
func (r *Registry) IsNamed(number uint64) bool {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.names[number] != ""
}

// IsValid reports whether a token is valid: it exists and was not revoked.
func (r *Registry) IsValid(number uint64) bool {
	if number == event.ByOperator {
		return true
	}
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.tokens[number] != nil
}

// Numbered returns the caller with a number, nil if it is not valid.
func (r *Registry) Numbered(number uint64) *Caller {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if t := r.tokens[number]; t != nil {
		return &t.Caller
	}
	return nil
}

// Limit returns a token's rate limit and pause state. The operator has no limit. A signed-in caller gets the strictest
// limit among its user and its roles.
func (r *Registry) Limit(number uint64) event.Limit {
	r.mu.RLock()
	defer r.mu.RUnlock()
	t := r.tokens[number]
	switch {
	case t == nil:
		return event.Limit{}
	case t.User == 0:
		return t.limit
	}
	strictest := r.tokens[t.User].limit
	for _, role := range t.Roles {
		roleLimit := r.tokens[role].limit
		strictest.Paused = strictest.Paused || roleLimit.Paused
		if roleLimit.Rate > 0 && (strictest.Rate == 0 || roleLimit.Rate < strictest.Rate) {
			strictest.Rate = roleLimit.Rate
		}
	}
	return strictest
}

// changed returns l with the fields that change sets.
func changed(l event.Limit, change *event.TokenLimited) event.Limit {
	if change.Rate != nil {
		l.Rate = *change.Rate
	}
	if change.Paused != nil {
		l.Paused = *change.Paused
	}
	return l
}

// Caller authenticates a token and returns its caller. Any error is an *Error.
func (r *Registry) Caller(text string, o *Operator, now time.Time) (*Caller, error) {
	if IsOperator(text) {
		return o.check(text, now)
	}
	number, secret, ok := Split(text)
	if !ok {
		return nil, refuse("it is not a Cairn token")
	}
	r.mu.RLock()
	t := r.tokens[number]
	r.mu.RUnlock()
	switch {
	case t == nil || t.IsRole() || subtle.ConstantTimeCompare(t.hash, secret.Hash()) != 1:
		return nil, refuse("it is unknown, or it was revoked")
	case t.Expired(now):
		return nil, refuse("it expired at %s", t.Expires.UTC().Format(time.RFC3339))
	}
	return &t.Caller, nil
}

// Expired reports whether the caller's token has expired.
func (c *Caller) Expired(now time.Time) bool { return !c.Expires.IsZero() && !now.Before(c.Expires) }

// Forget removes the names of revoked tokens whose creation events were erased. An erased user can sign in again as a
// new user, unless a later event carries the ban (event.UserAdded.Banned).
func (r *Registry) Forget(numbers []uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, number := range numbers {
		if r.names[number] != "" {
			delete(r.names, number)
			maps.DeleteFunc(r.users, func(_ string, user uint64) bool { return user == number })
		}
	}
}

// Callers returns all unrevoked tokens, roles and users, oldest first. It excludes grants (a user combined with roles).
func (r *Registry) Callers() []*Caller {
	r.mu.RLock()
	defer r.mu.RUnlock()
	var all []*Caller
	for _, t := range r.tokens {
		if t.User == 0 {
			all = append(all, &t.Caller)
		}
	}
	slices.SortFunc(all, func(a, b *Caller) int { return cmp.Compare(a.Number, b.Number) })
	return all
}

// HasCallers reports whether Callers would return any.
func (r *Registry) HasCallers() bool {
	r.mu.RLock()
	defer r.mu.RUnlock()
	for _, t := range r.tokens { // the order does not matter
		if t.User == 0 {
			return true
		}
	}
	return false
}

// Find returns the newest token with a name, nil if there is none.
func (r *Registry) Find(name string) *Caller {
	for _, c := range slices.Backward(r.Callers()) {
		if c.Name == name {
			return c
		}
	}
	return nil
}

// Decide validates and applies e, whose position must be set. It returns an *event.Refusal if e is invalid, and an
// *event.Unchanged if e has no effect. now is the log's time.
func (r *Registry) Decide(e *event.Event, now int64) error {
	body, err := bodyOf(e)
	if err != nil {
		return err
	}
	switch body := body.(type) {
	case *event.AuthRequired:
		if r.Required() {
			return &event.Unchanged{Position: 1}
		}
	case *event.TokenCreated:
		for _, c := range r.Callers() {
			if subtle.ConstantTimeCompare(r.tokens[c.Number].hash, body.Hash) == 1 { // duplicate proposal
				return &event.Unchanged{Position: c.Number}
			}
			if c.Name == body.Name && !c.Expired(time.Unix(0, now)) {
				return event.Refuse("there is a token %q already: revoke it, or choose another name", body.Name)
			}
		}
		if body.Provider != "" && r.Provider(body.Provider) == nil {
			return event.Refuse("there is no provider %q: add it with 'cairn token provider set'", body.Provider)
		}
	case *event.TokenRevoked:
		if !r.IsValid(body.Number) {
			return &event.Unchanged{Position: body.Number}
		}
	case *event.TokenLimited:
		if body.Number == event.ByOperator || !r.IsValid(body.Number) {
			return event.Refuse("there is no token with the number %d, or it was revoked", body.Number)
		}
		if before := r.Limit(body.Number); changed(before, body) == before {
			return &event.Unchanged{Position: body.Number}
		}
	default:
		if err := r.decideSignIn(body, time.Unix(0, now)); err != nil {
			return err
		}
	}
	r.update(e, body)
	return nil
}

// Apply applies an event of '$access' or '$log'. A log that was restored from a backup has no
// tokens, unless the restore kept them.
func (r *Registry) Apply(e *event.Event) error {
	if e.Erased { // only the events of revoked tokens are erased; see Forget
		r.mu.Lock()
		defer r.mu.Unlock()
		if e.Type == event.TypeTokenCreated {
			r.makers[e.Position] = e.ByNumber
		}
		return nil
	}
	body, err := bodyOf(e)
	if err != nil {
		return err
	}
	r.update(e, body)
	return nil
}

// newBody maps each '$access' event type to a constructor for its payload.
var newBody = map[string]func() any{
	event.TypeAuthRequired:    func() any { return &event.AuthRequired{} },
	event.TypeTokenCreated:    func() any { return &event.TokenCreated{} },
	event.TypeTokenRevoked:    func() any { return &event.TokenRevoked{} },
	event.TypeTokenLimited:    func() any { return &event.TokenLimited{} },
	event.TypeProviderSet:     func() any { return &event.ProviderSet{} },
	event.TypeProviderRead:    func() any { return &event.ProviderRead{} },
	event.TypeProviderRemoved: func() any { return &event.ProviderRemoved{} },
	event.TypeUserAdded:       func() any { return &event.UserAdded{} },
	event.TypeRolesGranted:    func() any { return &event.RolesGranted{} },
}

// bodyOf decodes an '$access' or '$log' event. It returns nil for events that do not affect the Registry.
func bodyOf(e *event.Event) (body any, err error) {
	switch {
	case e.Stream == event.StreamAccess && newBody[e.Type] != nil:
		body = newBody[e.Type]()
	case e.Stream == event.StreamLog && e.Type == event.TypeLogRestored:
		body = &event.LogRestored{}
	case e.Stream == event.StreamLog:
		return nil, nil
	default:
		return nil, fmt.Errorf("unknown system event of stream %s and type %q: %w", e.Stream, e.Type, event.ErrMalformed)
	}
	if err := json.Unmarshal(e.Data, body); err != nil {
		return nil, fmt.Errorf("%s of %s: %w", e.Type, e.Stream, err)
	}
	return body, nil
}

func (r *Registry) update(e *event.Event, body any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch body := body.(type) {
	case *event.AuthRequired:
		r.required = true
	case *event.TokenCreated:
		r.names[e.Position] = body.Name
		r.makers[e.Position] = e.ByNumber
		r.tokens[e.Position] = &token{hash: body.Hash, limit: body.Limit, Caller: Caller{
			Number: e.Position, Name: body.Name, Rights: body.Rights, Expires: body.Expires, Created: time.Unix(0, e.Time).UTC(), Maker: e.ByNumber,
			Role: body.Role,
		}}
		if c := &r.tokens[e.Position].Caller; c.IsRole() {
			r.roles = append(r.roles, c)
		}
	case *event.TokenRevoked:
		r.lastRevoked = e.Position
		maps.DeleteFunc(r.tokens, func(_ uint64, t *token) bool { return t.Is(body.Number) })
		r.roles = slices.DeleteFunc(r.roles, func(c *Caller) bool { return c.Number == body.Number })
	case *event.TokenLimited:
		if t := r.tokens[body.Number]; t != nil {
			t.limit = changed(t.limit, body)
		}
	case *event.LogRestored:
		if !body.Recovered && !body.KeepsTokens {
			clear(r.tokens)
			clear(r.users)
			r.roles = nil
		}
	default:
		r.updateSignInLocked(e, body)
	}
}
