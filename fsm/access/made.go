package access

import (
	"slices"
	"time"
)

// MadeBy returns the valid tokens that were created by the named token, oldest first. It includes tokens created
// indirectly, even through tokens since revoked or erased, and those created by earlier tokens of the same name. If
// name is a user or a role, it returns the tokens created by callers signed in as that user or with that role.
func (r *Registry) MadeBy(name string, now time.Time) []*Caller {
	all := r.Callers()
	r.mu.RLock()
	defer r.mu.RUnlock()
	hasName := func(number uint64) bool { return r.names[number] == name }
	return slices.DeleteFunc(all, func(c *Caller) bool {
		if c.Expired(now) {
			return true
		}
		for maker := c.Maker; maker != 0; maker = r.makers[maker] { // terminates, because a token's creator is always older than the token
			g := r.grants[maker]
			if hasName(maker) || g != nil && (hasName(g.User) || slices.ContainsFunc(g.Roles, hasName)) {
				return false
			}
		}
		return true
	})
}
