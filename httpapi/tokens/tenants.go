package tokens

import (
	"context"
	"slices"
	"strings"

	"cairn/client/api"
	"cairn/fsm/access"
	"cairn/httpapi/request"
)

// checkOverlap rejects a new tenant whose prefix contains that of another token's tenant, or lies within it. A tenant that
// already has a token is accepted, so that tokens which overlap can still be rotated. Two concurrent requests can both pass,
// so offboarding checks again.
func (s *Service) checkOverlap(ctx context.Context, tenants []string) error {
	if len(tenants) == 0 {
		return nil
	}
	if err := s.AwaitCurrent(ctx); err != nil {
		return s.ChangeError(err)
	}
	callers := s.Reads.Access().Callers()
	for _, tenant := range tenants {
		if slices.ContainsFunc(callers, func(c *access.Caller) bool { return slices.Contains(c.Rights.Tenants, tenant) }) {
			continue
		}
		for _, c := range callers {
			for _, other := range c.Rights.Tenants {
				if strings.HasPrefix(tenant, other) || strings.HasPrefix(other, tenant) {
					return request.Problemf(api.CodeInvalidRequest, "tenants: %q overlaps %q of token %q, so one tenant could read the other, and "+
						"offboarding it would erase both. Choose an ID without a separator, such as 'acme_eu.'; for a part of one tenant, "+
						"use read and append permissions instead", tenant, other, c.Name)
				}
			}
		}
	}
	return nil
}
