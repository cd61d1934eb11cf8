package access

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"cairn/event"
)

// OpenID Connect sign-in is modelled with three kinds of tokens, none of which has a secret:
//
//	role   has permissions, and the claims that select it. An admin creates it.
//	user   has a name and no permissions. It is added on a subject's first request.
//	grant  combines a user with the roles that a JWT selects. It has the user's name and the roles' permissions.
//
// The caller of a signed-in request is a grant. As with any token, its permissions never change. Revoking its user or
// any of its roles revokes it. Only the event that adds the user contains personal data.

// Provider is an OpenID Connect identity provider. It is immutable.
type Provider struct {
	event.Provider
	Published event.Published
	Position  uint64 // position of the latest event that changed the provider
}

// IsRole reports whether c is a role: a set of permissions granted to users whose JWT has matching claims.
func (c *Caller) IsRole() bool { return c.Role.Provider != "" }

// Providers returns the providers, ordered by name.
func (r *Registry) Providers() []*Provider {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return slices.SortedFunc(maps.Values(r.providers), func(a, b *Provider) int { return cmp.Compare(a.Name, b.Name) })
}

// Provider returns the provider with a name, nil if there is none.
func (r *Registry) Provider(name string) *Provider {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.providers[name]
}

// Roles returns the roles of a provider that have not expired, oldest first.
func (r *Registry) Roles(provider string, now time.Time) (roles []*Caller) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	for _, c := range r.roles {
		if c.Role.Provider == provider && !c.Expired(now) {
			roles = append(roles, c)
		}
	}
	return roles
}

// User returns the number of the latest user with an OpenID Connect subject, even if revoked, or 0 if there is none.
func (r *Registry) User(subject []byte) uint64 {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.users[string(subject)]
}

// RevokedUser returns the subject of a revoked user with a name, nil if there is none. If there are several, it is the newest.
func (r *Registry) RevokedUser(name string) (subject []byte) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	newest := uint64(0)
	for key, number := range r.users {
		isRevoked := r.tokens[number] == nil
		if r.names[number] == name && isRevoked && number > newest {
			subject = []byte(key)
			newest = number
		}
	}
	return subject
}

// Grant returns the caller that represents a user with exactly these roles, or nil if there is none yet.
func (r *Registry) Grant(user uint64, roles []uint64) *Caller {
	r.mu.RLock()
	defer r.mu.RUnlock()
	t := r.tokens[user]
	if t == nil {
		return nil
	}
	for _, c := range t.grants {
		if slices.Equal(c.Roles, roles) && r.tokens[c.Number] != nil {
			return c
		}
	}
	return nil
}

// decideSignIn validates provider, user and role grant events for Decide.
func (r *Registry) decideSignIn(body any, now time.Time) error {
	switch body := body.(type) {
	case *event.ProviderSet:
		for _, p := range r.Providers() {
			if p.Name != body.Name && p.Issuer == body.Issuer {
				return event.Refuse("the provider %q has this issuer already", p.Name)
			}
		}
		p := r.Provider(body.Name)
		roles := r.roleNames(body.Name, now)
		changesIssuer := p != nil && p.Issuer != body.Issuer
		if changesIssuer && roles != "" {
			return event.Refuse("the provider %q has the issuer %s. With a different issuer, all users count as new users, and revoked users can sign in again. "+
				"If you want that, revoke its roles first, and create them again afterwards: %s", p.Name, p.Issuer, roles)
		}
	case *event.ProviderRead:
		p := r.Provider(body.Name)
		switch {
		case p == nil:
			return &event.Unchanged{Position: 1}
		case p.Position != body.Replaces:
			return &event.Unchanged{Position: p.Position}
		}
	case *event.ProviderRemoved:
		if r.Provider(body.Name) == nil {
			return &event.Unchanged{Position: 1}
		}
		roles := r.roleNames(body.Name, now)
		if roles != "" {
			return event.Refuse("the provider %q still has roles; revoke them first: %s", body.Name, roles)
		}
	case *event.UserAdded:
		number := r.User(body.Subject)
		if r.IsValid(number) { // another node has already added the user
			return &event.Unchanged{Position: number}
		}
		// Apply cannot check deterministically whether the user was revoked, because some nodes may already have
		// overwritten the user's erased event. It relies on the proposer's check, provided that nothing was revoked
		// since.
		if r.lastRevoked > body.Checked {
			return event.RefuseForNow("a token was revoked meanwhile")
		}
		if !body.Banned && r.Find(body.Name) != nil {
			return event.RefuseForNow("the name %q was taken meanwhile", body.Name)
		}
	case *event.RolesGranted:
		existing := r.Grant(body.User, body.Roles)
		if existing != nil {
			return &event.Unchanged{Position: existing.Number}
		}
		if !r.mayGrant(body) {
			return event.RefuseForNow("the user or a role was revoked meanwhile")
		}
	}
	return nil
}

// roleNames lists the roles of a provider; "" = it has none.
func (r *Registry) roleNames(provider string, now time.Time) string {
	var names []string
	for _, role := range r.Roles(provider, now) {
		names = append(names, role.Name)
	}
	return strings.Join(names, ", ")
}

// mayGrant reports whether a user and its roles are valid. Only the goroutine that changes the Registry calls it.
func (r *Registry) mayGrant(g *event.RolesGranted) bool {
	user := r.tokens[g.User]
	if user == nil || !user.IsUser {
		return false
	}
	return !slices.ContainsFunc(g.Roles, func(number uint64) bool {
		return r.tokens[number] == nil || !r.tokens[number].IsRole()
	})
}

// updateSignInLocked applies provider, user and role grant events for update. r.mu must be held.
func (r *Registry) updateSignInLocked(e *event.Event, body any) {
	switch body := body.(type) {
	case *event.ProviderSet:
		r.providers[body.Name] = &Provider{body.Provider, body.Published, e.Position}
	case *event.ProviderRead:
		p := r.providers[body.Name]
		if p != nil {
			r.providers[body.Name] = &Provider{p.Provider, body.Published, e.Position}
		}
	case *event.ProviderRemoved:
		delete(r.providers, body.Name)
	case *event.UserAdded:
		r.names[e.Position] = body.Name
		r.users[string(body.Subject)] = e.Position
		if body.Banned {
			return
		}
		r.tokens[e.Position] = &token{Caller: Caller{Number: e.Position, Name: body.Name, Created: time.Unix(0, e.Time).UTC(), IsUser: true}}
	case *event.RolesGranted:
		r.grants[e.Position] = body
		if !r.mayGrant(body) { // on replay: the user or a role is missing because it was later revoked and erased
			return
		}
		user := r.tokens[body.User]
		grant := &token{Caller: Caller{Number: e.Position, Name: user.Name, Created: user.Created, User: body.User, Roles: body.Roles}}
		var roles []*Caller
		for _, number := range body.Roles {
			role := &r.tokens[number].Caller
			roles = append(roles, role)
			addRights(&grant.Rights, &role.Rights)
		}
		grant.Rights.Tenants = confiningTenants(roles)
		r.tokens[e.Position] = grant
		user.grants = append(user.grants, &grant.Caller)
	}
}

// addRights merges the permissions in more into to. It skips Tenants, which also restrict.
func addRights(to, more *event.Rights) {
	add := func(list *[]string, patterns []string) {
		for _, pattern := range patterns {
			if !slices.Contains(*list, pattern) {
				*list = append(*list, pattern)
			}
		}
	}
	add(&to.Read, more.Read)
	add(&to.Append, more.Append)
	add(&to.Projections, more.Projections)
	add(&to.Work, more.Work)
	add(&to.Delete, more.Delete)
	add(&to.Define, more.Define)
	to.Condition = to.Condition || more.Condition
	to.Backup = to.Backup || more.Backup
	to.Metrics = to.Metrics || more.Metrics
	to.Admin = to.Admin || more.Admin
}

// Is reports whether number identifies the caller's token, its user or one of its roles.
func (c *Caller) Is(number uint64) bool {
	return c.Number == number || c.User != 0 && c.User == number || slices.Contains(c.Roles, number)
}
