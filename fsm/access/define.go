package access

import (
	"slices"
	"strings"

	"cairn/internal/pattern"
)

// The define permission covers the names of definitions, and grants no access to events. The streams that a definition
// can match are checked against the caller's other permissions. The methods here take those streams as patterns.

// DefinesSome reports whether the caller is a non-admin with the define permission.
func (c *Caller) DefinesSome() bool { return !c.Rights.Admin && len(c.Rights.Define) > 0 }

// MayDefine reports whether the caller may define a projection, consumer group or event type with this name.
func (c *Caller) MayDefine(name string) bool {
	return c.Rights.Admin || pattern.AnyCovers(c.Rights.Define, name)
}

// MissingToRead returns a permission that the caller lacks to read all streams matching the patterns, or "".
func (c *Caller) MissingToRead(streams []string) string {
	return c.missing("read", streams, c.Rights.Read)
}

// MissingToAppend returns a permission that the caller lacks to append any event type to all streams matching the
// patterns, or "".
func (c *Caller) MissingToAppend(streams []string) string {
	return c.missing("append", streams, c.appendsAnyType())
}

// MissingToChange returns a permission that the caller lacks to change a projection over the given streams, or "".
// Guards can reject appends, so they also require the append permission.
func (c *Caller) MissingToChange(streams []string, hasGuards bool) string {
	right := c.MissingToRead(streams)
	if right != "" || !hasGuards {
		return right
	}
	return c.MissingToAppend(streams)
}

// MissingToKeep returns a permission that the caller lacks to delay the expiry of the given streams, or "". Either
// append or delete suffices: appending already postpones expiry, and delete controls a stream's lifetime.
func (c *Caller) MissingToKeep(streams []string) string {
	return c.missing("delete", streams, slices.Concat(c.Rights.Delete, c.appendsAnyType()))
}

// missing returns a permission, such as "read order-*", for a pattern in streams that allowed does not cover, or "".
func (c *Caller) missing(verb string, streams, allowed []string) string {
	uncovered := pattern.Beyond(streams, allowed)
	if uncovered != "" && !c.Rights.Admin {
		return verb + " " + uncovered
	}
	return ""
}

// appendsAnyType returns the caller's append permissions that are not restricted to one event type.
func (c *Caller) appendsAnyType() []string {
	return slices.DeleteFunc(slices.Clone(c.Rights.Append), func(right string) bool { return strings.Contains(right, "*:") })
}

// MayAppendToSome reports whether the caller may append to at least one stream that matches the patterns.
func (c *Caller) MayAppendToSome(streams []string) bool {
	return c.Rights.Admin || slices.ContainsFunc(c.Rights.Append, func(right string) bool {
		allowed, _ := splitType(right)
		return len(pattern.Both([]string{allowed}, streams)) > 0
	})
}

// Readable returns patterns for all streams that the caller may read, without system streams. It is never nil.
func (c *Caller) Readable() []string {
	if c.MayReadAll() {
		return []string{"*"}
	}
	return pattern.Both(c.Rights.Read, []string{"*"})
}

// OnlyMetrics reports whether metrics is the caller's only permission.
func (c *Caller) OnlyMetrics() bool {
	r := &c.Rights
	lists := len(r.Read) + len(r.Append) + len(r.Projections) + len(r.Work) + len(r.Delete) + len(r.Define)
	return r.Metrics && lists == 0 && !r.Condition && !r.Backup && !r.Admin
}
