package appends

import (
	"cairn/client/api"
	"cairn/event"
	"cairn/feature/process"
	"cairn/fsm/access"
	"cairn/httpapi/request"
)

// checkTenant returns an error if an append by a tenant's token could affect other tenants. Every route prepares its appends
// and timers with prepareLine, which calls this before it fills in schema versions. The problems name no missing
// permission, because none that the token could be given would help. Conditions may have any tags, because
// authorizeAppend confines their queries to streams that the token may read.
func checkTenant(c *access.Caller, a *event.Append) error {
	if len(c.Rights.Tenants) == 0 {
		return nil
	}
	for i := range a.Events {
		e := &a.Events[i]
		tenant := c.TenantOf(e.Stream)
		if tenant == "" {
			continue // authorizeAppend rejects the event, unless another role of the user allows it
		}
		if e.Position > 0 {
			continue // restoreOriginals has replaced a duplicate by the stored event
		}
		if field := importField(e); field != "" {
			return request.Problemf(api.CodeForbidden, "%s%s: token %q belongs to a tenant, and cannot use this import field, which skips schemas, guards or workers; "+
				"import with a token that has no tenant", eventPrefix(len(a.Events), i), field, c.Name)
		}
		if err := checkTags(c, tenant, e.Tags); err != nil {
			return err
		}
	}
	return nil
}

// importField returns the name of a field of e that exists for copying events from another log, or "".
func importField(e *event.Event) string {
	switch {
	case e.Erased:
		return "erased"
	case e.Schema == event.BeforeSchemas:
		return "before_schemas"
	case e.History:
		return "history"
	}
	return ""
}

// checkTags returns an error for a tag that does not belong to the tenant. It accepts the two markers that nodes add to
// the events of a tenant's own workflow, because they identify nothing.
func checkTags(c *access.Caller, tenant string, tags []string) error {
	for _, tag := range tags {
		if !access.IsTenantTag(tenant, tag) && tag != process.ToldTag && tag != process.RowTag {
			return request.Problemf(api.CodeForbidden, "token %q may use only tags whose value begins with its tenant's prefix, such as %q, and not %q",
				c.Name, "order:"+tenant+"7", request.Clip(tag))
		}
	}
	return nil
}
