package fsm

import (
	"cairn/event"
	"cairn/fsm/projection"
	"cairn/fsm/projection/schema"
	"cairn/internal/eventtype"
)

// retryTypes returns the type identities by which a cluster version deduplicates appends.
func retryTypes(c *projection.Catalog, version uint32) eventtype.Resolver {
	if version < event.ClusterVersionRenamedRetries {
		return eventtype.NoRenames{}
	}
	return c.Types()
}

// sameContent is event.SameContent, but compares types by identity, and data across schema versions.
func (s ids) sameContent(stored, sent *event.Event) bool {
	renamed := *sent
	renamed.Type = stored.Type
	if s.types.Identity(stored.Type) != s.types.Identity(sent.Type) {
		return false
	}
	// The sender must be able to read back what it has sent. Converting the sent event instead could drop what makes it a new one.
	return event.SameContent(stored, &renamed) || s.versions.convertsTo(stored, sent)
}

// maxComparisonSteps limits the conversions for deduplicating one append. It decides outcomes, so a change needs a new
// cluster version.
const maxComparisonSteps = 1 << 22

// versionComparer compares events in different schema versions. During a deployment, a message may first reach the old code
// and then the new, or the reverse.
type versionComparer struct {
	schemas *schema.Registry
	steps   int // spent so far
}

func newVersionComparer(c *projection.Catalog, version uint32) *versionComparer {
	if version < event.ClusterVersionConvertedRetries || !c.Types().Any() {
		return nil
	}
	return &versionComparer{schemas: c.Types()}
}

// convertsTo reports whether e has the content of other once it is converted to the version of other. It is false for nil.
func (c *versionComparer) convertsTo(e, other *event.Event) bool {
	if c == nil || c.steps > maxComparisonSteps || e.ContentType != "" || e.Erased || other.Erased {
		return false
	}
	from, to := versionOf(e), versionOf(other)
	if from == to || c.schemas.CheckPin(from) != nil || c.schemas.CheckPin(to) != nil {
		return false
	}
	data, steps := c.schemas.Corrected(from, to).Convert(e, schema.Fields{All: true})
	c.steps += steps
	converted := *e
	converted.Type = other.Type
	converted.Data = data
	return data != nil && event.SameContent(&converted, other)
}

// versionOf returns the schema version of a stored or proposed event.
func versionOf(e *event.Event) schema.Version {
	if e.Schema == event.BeforeSchemas {
		return schema.Version{Type: e.Type}
	}
	return schema.Version{Type: e.Type, Number: e.Schema}
}
