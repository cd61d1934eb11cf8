package agents

import (
	"context"
	"errors"
	"slices"
	"strings"

	"cairn/client"
	"cairn/event"
	"cairn/fsm/access"
)

// tenantsOf returns the tenant of each draft, which is "" unless the token is confined to the tenant of that stream.
func (b *toolset) tenantsOf(ctx context.Context, drafts []newEvent) ([]string, error) {
	tenants := make([]string, len(drafts))
	mayBeOfTenant := func(draft newEvent) bool { return strings.ContainsAny(draft.Stream, access.TenantSeparators) }
	if !slices.ContainsFunc(drafts, mayBeOfTenant) {
		return tenants, nil
	}

	me, err := b.c.WhoAmI(ctx)
	if p, ok := errors.AsType[*client.Problem](err); ok && p.Code == client.CodeUnauthenticated {
		return tenants, nil // the append ignores an invalid token while authentication is off, and otherwise reports it
	}
	caller := access.Caller{Rights: me.Rights}
	for i := range drafts {
		tenants[i] = caller.TenantOf(drafts[i].Stream)
	}
	return tenants, err
}

// releasedTagGuard is the rule with which the manual of release 0.8 kept tags within their tenant.
const releasedTagGuard = "event.tags.all(t, t.substring(t.indexOf(':') + 1).startsWith(event.stream.split('.')[0] + '.'))"

// append appends an agent's events. If releasedTagGuard rejects them, it tries again with the tenant's prefix in the tag
// of the agent's name. Only that rejection reveals the tenant of an ordinary token. It never retries after another guard,
// which may be meant to reject this agent.
func (b *toolset) append(ctx context.Context, agentName string, a event.Append) (client.Result, error) {
	result, err := b.c.AppendMany(ctx, a)
	p, ok := errors.AsType[*client.Problem](err)
	if !ok || client.IsUnknown(err) || withoutSpace(p.Guard) != withoutSpace(releasedTagGuard) {
		return result, err
	}

	changed := false
	for _, e := range a.Events {
		id, _, hasDot := strings.Cut(e.Stream, ".")
		tag := agentTag + access.WithTenant(id+".", agentName)
		at := slices.Index(e.Tags, agentTag+agentName)
		if hasDot && !strings.Contains(id, "-") && at >= 0 && !slices.Contains(e.Tags, tag) {
			e.Tags[at] = tag
			changed = true
		}
	}
	if !changed {
		return result, err
	}
	return b.c.AppendMany(ctx, a)
}

func withoutSpace(rule string) string { return strings.Join(strings.Fields(rule), "") }
