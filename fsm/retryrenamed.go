package fsm

import (
	"cairn/event"
	"cairn/fsm/projection"
	"cairn/internal/eventtype"
)

// clusterVersionRenamedRetries is the first cluster version in which a retry may use another name of an event's type.
// During a deployment, new code may repeat a command that old code has completed.
const clusterVersionRenamedRetries = 10

// retryTypes returns the type identities by which a cluster version deduplicates appends.
func retryTypes(c *projection.Catalog, version uint32) eventtype.Resolver {
	if version < clusterVersionRenamedRetries {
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
