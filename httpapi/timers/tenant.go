package timers

import (
	"cmp"
	"strings"

	"cairn/feature/work"
	"cairn/fsm/access"
	"cairn/httpapi/request"
	"cairn/internal/idempotency"
)

// All timers share one set of IDs, so the keys of a tenant's token get the tenant's prefix. Nodes add a missing prefix
// instead of rejecting the key, because clients generate and derive keys that have none.

// tenant returns the prefix that t's key gets, or "". t must be validated.
func (t *Scheduled) tenant(c *access.Caller) string {
	if t.Key == "" || t.OfWorkflow {
		return ""
	}
	return c.TenantOf(t.Append.Events[0].Stream)
}

// StoredKey returns the key from which the ID of the caller's timer t derives. t must be validated.
func (t *Scheduled) StoredKey(c *access.Caller) string { return access.WithTenant(t.tenant(c), t.Key) }

// idOf returns the ID of the caller's timer with t's key or, if none exists, the next unused ID.
func (s *Service) idOf(c *access.Caller, t *Scheduled) (id string, exists bool, err error) {
	if stored := t.StoredKey(c); stored != t.Key && len(stored) > request.MaxIdempotencyKey {
		return "", false, request.OverLimit("the timer's key with the tenant's prefix", len(stored), request.MaxIdempotencyKey, "bytes")
	}
	return s.idOfKey(c, t.tenant(c), t.Key)
}

// idOfKey is like work.TimerID for a key within a tenant, which may be "". It also finds a timer of the tenant that an
// ordinary token has set under the bare key, so that retries and cancellations survive the change to a tenant's token.
func (s *Service) idOfKey(c *access.Caller, tenant, key string) (id string, exists bool, err error) {
	stored := access.WithTenant(tenant, key)
	id, exists, err = work.TimerID(s.Reads, stored, c.MayAppend)
	if err != nil || exists || stored == key {
		return id, exists, err
	}

	bare, err := s.bareID(c, key)
	return cmp.Or(bare, id), bare != "", err
}

// bareID returns the ID of the caller's timer under a key without a tenant's prefix, or "". Unlike work.TimerID, it counts an
// erased timer only if a token with the caller's name has set it, because any other may be another tenant's.
func (s *Service) bareID(c *access.Caller, key string) (string, error) {
	erased := "" // returned only if no later timer belongs to the caller
	for n := 0; ; n++ {
		switch t, err := work.TimerByID(s.Reads, idempotency.ID(key, n)); {
		case request.IsNotFound(err):
			return erased, nil
		case err != nil:
			return "", err
		case isOwnErased(c, &t):
			erased = cmp.Or(erased, t.ID)
		case t.Append != nil && !t.IsForeign(c.MayAppend):
			return t.ID, nil
		}
	}
}

// isOwnErased reports whether t is an erased timer of the caller. It has no streams, so only its creator shows whose it is.
func isOwnErased(c *access.Caller, t *work.Timer) bool { return t.Append == nil && t.By == c.Name }

// idForKey returns the ID of the caller's existing timer with a key, in any of the caller's tenants.
func (s *Service) idForKey(c *access.Caller, key string) (id string, exists bool, err error) {
	if len(c.Rights.Tenants) == 0 {
		return s.idOfKey(c, "", key)
	}
	for _, tenant := range c.Rights.Tenants {
		if id, exists, err = s.idOfKey(c, tenant, key); exists || err != nil {
			break
		}
	}
	return id, exists, err
}

// resolveID returns the ID of the timer that id denotes for the caller. Clients derive the ID k/0 from their key k, but the
// caller's timer has another one if k got a tenant's prefix, or if another team used k first.
func (s *Service) resolveID(c *access.Caller, id string) (string, error) {
	key, isDerived := strings.CutSuffix(id, "/0")
	if !isDerived || c.Rights.Admin {
		return id, nil
	}
	own, exists, err := s.idForKey(c, key)
	if !exists {
		return id, err
	}
	return own, err
}
