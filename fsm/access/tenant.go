package access

import (
	"fmt"
	"slices"
	"strings"

	"cairn/event"
)

// A tenant is a prefix such as 'acme.'. A tenant's token stores ordinary permissions for the streams and rows with that
// prefix. Its Rights.Tenants additionally confine what it appends there to the tenant's part of the names that all
// streams share, which are tags and timer keys.

// TenantSeparators are the characters with which a tenant's prefix may end. Without one, 'acme' would include 'acme2'.
const TenantSeparators = ".:/"

// maxTenant is the maximum length of a tenant's prefix in bytes. It leaves room for a timer's key.
const maxTenant = 128

// IsTenantPrefix reports whether prefix ends with one of TenantSeparators.
func IsTenantPrefix(prefix string) bool {
	return strings.TrimRight(prefix, TenantSeparators) != prefix
}

// IsTenantTag reports whether a tag belongs to a tenant. The text after its first colon must begin with the tenant's
// prefix, or the whole tag if it has no colon.
func IsTenantTag(tenant, tag string) bool {
	return strings.HasPrefix(tag[strings.IndexByte(tag, ':')+1:], tenant)
}

// WithTenant returns name with the tenant's prefix, which it adds unless name already has it.
func WithTenant(tenant, name string) string {
	return tenant + strings.TrimPrefix(name, tenant)
}

// TenantOf returns the tenant that confines the caller's appends to a stream, or "" if there is none.
func (c *Caller) TenantOf(stream string) string {
	for _, tenant := range c.Rights.Tenants {
		if strings.HasPrefix(stream, tenant) {
			return tenant
		}
	}
	return ""
}

// NestedTenant returns a tenant of r that lies strictly within the prefix outer, or "". It returns "" if r also covers all of
// outer, because the longer prefix then is no separate tenant.
func NestedTenant(r *event.Rights, outer string) (nested string) {
	for _, tenant := range r.Tenants {
		if strings.HasPrefix(outer, tenant) {
			return ""
		}
		if strings.HasPrefix(tenant, outer) {
			nested = tenant
		}
	}
	return nested
}

// GrantTenants adds to a new token's permissions those that its tenants imply.
func GrantTenants(r *event.Rights) {
	var implied event.Rights
	for _, tenant := range r.Tenants {
		implied.Read = append(implied.Read, tenant+"*")
		implied.Append = append(implied.Append, tenant+"*")
		if len(r.Projections) == 0 {
			implied.Projections = append(implied.Projections, "*:"+tenant+"*")
		}
	}
	addRights(r, &implied)
}

// checkTenants returns an error if a tenant's prefix is invalid, or if another permission would let a tenant's token
// affect other tenants.
func checkTenants(r *event.Rights) error {
	if len(r.Tenants) == 0 {
		return nil
	}
	for i, tenant := range r.Tenants {
		if err := checkTenant(fmt.Sprintf("tenants[%d]", i), tenant); err != nil {
			return err
		}
	}

	caller := Caller{Rights: *r}
	isOtherAppend := func(right string) bool { return right != caller.TenantOf(right)+"*" || right == "*" }
	isOutside := func(pattern string) bool { return caller.TenantOf(pattern) == "" }
	switch {
	case r.Admin || r.Backup || r.Condition || len(r.Define) > 0:
		return &event.InvalidError{Field: "tenants", Reason: "cannot be combined with admin, backup, condition or define, which span all tenants"}
	case slices.Contains(r.Work, "*"):
		return &event.InvalidError{Field: "work", Reason: "must name the tenant's own consumer groups, because '*' spans all tenants"}
	case slices.ContainsFunc(r.Append, isOtherAppend):
		return &event.InvalidError{Field: "append", Reason: "must be omitted, because a tenant's token appends to all of the tenant's streams and to no others"}
	case slices.ContainsFunc(r.Delete, isOutside):
		return &event.InvalidError{Field: "delete", Reason: "must begin with the tenant's prefix"}
	}
	return nil
}

func checkTenant(field, tenant string) error {
	switch {
	case len(tenant) > maxTenant:
		return &event.TooLargeError{Field: field, Size: len(tenant), Limit: maxTenant}
	case !IsTenantPrefix(tenant) || strings.Contains(tenant, "*") || event.IsSystem(tenant):
		return &event.InvalidError{Field: field, Reason: "must be a stream prefix such as 'acme.', which ends with '.', ':' or '/', has no '*' and does not begin with '$'"}
	}
	return renamed(field, event.CheckStreamName(tenant))
}

// confiningTenants returns the tenants that confine a user with these roles. Roles only ever add permissions, so a tenant
// is omitted if a role without tenants may append anything to its streams.
func confiningTenants(roles []*Caller) (tenants []string) {
	for _, role := range roles {
		for _, tenant := range role.Rights.Tenants {
			lifts := func(other *Caller) bool {
				return len(other.Rights.Tenants) == 0 && other.MissingToAppend([]string{tenant + "*"}) == ""
			}
			if !slices.Contains(tenants, tenant) && !slices.ContainsFunc(roles, lifts) {
				tenants = append(tenants, tenant)
			}
		}
	}
	return tenants
}
