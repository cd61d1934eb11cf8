package projection

import (
	"crypto/sha256"
	"slices"
)

// Earlier clients and single files offer no schema versions. The catalog therefore remembers which versions a projection's
// replaced definitions received, so that rules which return after a rollback do not silently get other values.

// maxRetired is the number of replaced definitions that the catalog remembers for each projection.
const maxRetired = 64

// RetiredRules records the schema versions that a definition received when it was replaced.
type RetiredRules struct {
	Digest           [sha256.Size]byte
	Pins, Latest     map[string]uint32 // Definition.Schemas and Generation.Schemas
	ReplacedPosition uint64            // the position at which its successor was submitted
}

// RulesDigest identifies a definition regardless of its edition, pins, readers and indexes.
func (d *Definition) RulesDigest() [sha256.Size]byte {
	rules := *d
	rules.Edition = 0
	rules.Schemas = nil
	rules.Readers = nil
	rules.Indexes = nil
	return sha256.Sum256(rules.Canonical())
}

// SameExceptPins reports whether two definitions differ at most in their edition, pins, readers and indexes.
func (d *Definition) SameExceptPins(other *Definition) bool {
	return d.RulesDigest() == other.RulesDigest()
}

// retiredWith returns the value of n.retired once live has replaced n.live.
func (n named) retiredWith(live *Generation) *[]RetiredRules {
	if n.live == nil || live == nil || n.live.Defined == live.Defined {
		return n.retired
	}
	all := []RetiredRules{{n.live.def.RulesDigest(), n.live.def.Schemas, n.live.Schemas, live.Defined}}
	if n.retired != nil {
		all = append(all, (*n.retired)[:min(len(*n.retired), maxRetired-1)]...)
	}
	return &all
}

// Retired returns the records of the replaced definitions with the rules of d, newest first. If withNewest is true, the
// projection's newest generation counts as live, even if it is still being built.
func (c *Catalog) Retired(d *Definition, withNewest bool) []RetiredRules {
	entry := c.names[d.Name]
	if withNewest {
		entry.retired = entry.retiredWith(entry.newest())
	}
	if entry.retired == nil {
		return nil
	}
	digest := d.RulesDigest()
	return slices.DeleteFunc(slices.Clone(*entry.retired), func(r RetiredRules) bool { return r.Digest != digest })
}
