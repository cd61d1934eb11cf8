package fsm

import (
	"cairn/event"
	"cairn/fsm/projection"
	"cairn/internal/eventtype"
)

// retryTypes returns the type identities by which a cluster version deduplicates appends.
func retryTypes(c *projection.Catalog, version uint32) eventtype.Resolver {
	if version < event.ClusterVersionRenamedRetries {
		return eventtype.NoRenames{}
	}
	return c.Types()
}

// sameContent is event.SameContent, but compares types by identity.
func (s ids) sameContent(stored, sent *event.Event) bool {
	renamed := *sent
	renamed.Type = stored.Type
	return s.types.Identity(stored.Type) == s.types.Identity(sent.Type) && event.SameContent(stored, &renamed)
}
