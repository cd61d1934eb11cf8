// Package eventtype defines the identity of an event type.
//
// A renamed type has several names, and stored events, definitions and requests may each use any of them. Comparing two
// names therefore does not tell whether they mean the same type. The server resolves names to IDs and compares those, and
// chooses a name again only when it presents an event to a client.
//
// A rename never changes the ID of a name that has events or schemas. It does change the ID of the name that it introduces,
// which a filter may have listed in advance, so resolve both sides of a comparison with the same Resolver.
//
// All values are immutable and safe for concurrent use.
package eventtype

// ID identifies an event type under all of its names. IDs are comparable with each other, but not with strings.
type ID struct{ original string }

// FromOriginal returns the ID of the type whose first name is original. Only a Resolver should call it.
func FromOriginal(original string) ID { return ID{original} }

// Original returns the first name of the type, for keys that must survive a rename.
func (id ID) Original() string { return id.original }

// Resolver maps names to identities. On a node, it is the *schema.Registry of the active schemas.
type Resolver interface {
	// Identity returns the same ID for all names of a type, and different IDs for different types.
	Identity(name string) ID
}

// NoRenames is the Resolver of a log in which every type has one name.
type NoRenames struct{}

// Identity implements Resolver.
func (NoRenames) Identity(name string) ID { return ID{name} }

// Set is a set of event types. The zero value is empty.
type Set struct{ ids map[ID]bool }

// NewSet returns the set of the types that have the given names.
func NewSet(types Resolver, names ...string) Set {
	ids := make(map[ID]bool, len(names))
	for _, name := range names {
		ids[types.Identity(name)] = true
	}
	return Set{ids}
}

// Has reports whether the set contains a type.
func (s Set) Has(id ID) bool { return s.ids[id] }

// Len returns the number of types in the set.
func (s Set) Len() int { return len(s.ids) }
