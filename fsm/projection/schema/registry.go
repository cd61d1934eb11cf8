package schema

import (
	"bytes"
	"fmt"
	"iter"
	"maps"
	"slices"

	"cairn/event"
)

// Registry holds the schemas of all event types. It is immutable: With returns an updated copy.
//
// The schemas of a type are numbered from 1. An upcast is an expression that converts data of an older version to a
// newer one, and a downcast converts it back. Version 0 stands for events that predate the first schema.
type Registry struct {
	types map[string]*chain
	// older maps the new name of a renamed type to its previous name, for renames with Registration.Continues.
	older   map[string]string
	unaware *Reader // reader for clients that specify no schema version; see Unaware
	count   uint32  // total number of schemas
	cache   *cache
	// corrections holds the versions that replace conversions between earlier ones, in log order; see correction.go.
	corrections []correction
	newest      *addition // nil if there are no schemas
}

// addition is an entry in the immutable list of a registry's schemas, newest first.
type addition struct {
	*Registration
	older *addition
}

// chain holds the schema versions of one event type.
type chain struct {
	steps []*step // schema number n is steps[n-1]
	// from is the lowest version that may be upcast: 0 if that includes events that predate the first schema, and 1
	// otherwise.
	from uint32
	// unnamed is the schema version used for clients that do not specify one. Zero means the latest version.
	unnamed uint32
	// renamed is the type's new name, or "". entry is the schema version of the new type that the renaming upcast
	// produces.
	renamed string
	entry   uint32
}

// step is one schema version in a chain. Its schema and expressions are compiled on first use.
type step struct {
	*Registration
	document lazy[*document]
	formats  lazy[*document]           // variant that also validates "format"; used only with AssertFormat
	upcasts  map[uint32]*lazy[*upcast] // upcasts to this version, by source version
	downcast *lazy[*upcast]            // nil if this version has no downcast
}

func newStep(r *Registration, on *cache) *step {
	expression := func(path, source string) *lazy[*upcast] {
		return &lazy[*upcast]{cache: on, make: func() (*upcast, error) { return r.compileUpcast(path, source) }}
	}
	s := &step{
		Registration: r,
		document:     lazy[*document]{cache: on, make: func() (*document, error) { return compile(r.Engine, r.Schema, false) }},
		formats:      lazy[*document]{cache: on, make: func() (*document, error) { return compile(r.Engine, r.Schema, true) }},
		upcasts:      map[uint32]*lazy[*upcast]{},
	}
	for older, source := range r.From {
		s.upcasts[older] = expression(fmt.Sprintf("from.%d", older), source)
	}
	if r.Upcast != "" {
		s.upcasts[r.Number-1] = expression("upcast", r.Upcast)
	}
	if r.Downcast != "" {
		s.downcast = expression("downcast", r.Downcast)
	}
	return s
}

func (c *chain) newest() uint32 {
	if c == nil {
		return 0
	}
	return uint32(len(c.steps))
}

// Empty returns the registry of a log without schemas.
func Empty() *Registry {
	return &Registry{types: map[string]*chain{}, older: map[string]string{}, cache: &cache{most: maxCache}}
}

// With returns the registry with r added. The number is checked first. The error is ErrUnchanged if
// r is already there, and a *NumberError if r does not have the next number. If r is not valid, it
// is an *Error.
func (g *Registry) With(r *Registration) (*Registry, error) {
	if known := g.Registration(r.Type, r.Number); known != nil && r.sameAsRounded(known) {
		return g, ErrUnchanged
	}
	next, err := g.Restore(r)
	if err != nil {
		return next, err
	}
	return next, g.CheckNewest(next, r.Type)
}

// CheckNewest returns an *Error if the newest registration of a type is not valid. next is g with
// that registration.
func (g *Registry) CheckNewest(next *Registry, typ string) error {
	s := next.types[typ].steps[g.Newest(typ)]
	if err := s.checkForm(); err != nil {
		return err
	}
	if err := s.check(); err != nil {
		return err
	}
	if further, _ := g.Renamed(s.Renamed); further != "" {
		// Rejecting a rename to an already renamed type prevents cycles.
		return refusef("renamed", "type %s was itself renamed to %s: use that name", s.Renamed, further)
	}
	return g.checkExamples(s)
}

// Restore is With for a registration that was accepted before. It checks only the number.
func (g *Registry) Restore(r *Registration) (*Registry, error) {
	c := g.types[r.Type]
	newest := c.newest()
	if 0 < r.Number && r.Number <= newest && bytes.Equal(c.steps[r.Number-1].Canonical(), r.Canonical()) {
		return g, ErrUnchanged
	}
	if renamed, _ := g.Renamed(r.Type); r.Number != newest+1 || renamed != "" {
		return nil, &NumberError{Type: r.Type, Number: r.Number, Newest: newest, Renamed: renamed}
	}
	next := &chain{renamed: r.Renamed}
	if c != nil {
		next.steps = slices.Clip(c.steps)
		next.from = c.from
		next.unnamed = c.unnamed
	} else {
		next.from = 1
	}
	added := newStep(r, g.cache)
	next.steps = append(next.steps, added)
	if r.Unnamed != 0 {
		next.unnamed = r.Unnamed
	}
	if added.upcasts[0] != nil || r.Number > 1 && r.Version >= event.ClusterVersionForms {
		next.from = 0
	}
	if r.Renamed != "" {
		next.entry = g.Newest(r.Renamed)
	}
	result := &Registry{types: maps.Clone(g.types), older: g.older, count: g.count + 1, cache: g.cache}
	result.types[r.Type] = next
	result.newest = &addition{r, g.newest}
	result.corrections = withCorrection(g.corrections, next)
	if g.unaware != nil || r.Unnamed != 0 {
		result.unaware = &Reader{registry: result}
	}
	if r.Continues {
		result.older = maps.Clone(g.older)
		result.older[r.Renamed] = r.Type
	}
	return result, nil
}

// check compiles the schema and the expressions.
func (s *step) check() error {
	doc, err := s.document.get()
	if err != nil {
		return err
	}
	if s.AssertFormat {
		if err := s.checkFormats(); err != nil {
			return err
		}
	}
	for _, older := range slices.Sorted(maps.Keys(s.upcasts)) {
		u, err := s.upcasts[older].get()
		if err != nil {
			return err
		}
		path, _ := s.upcastFrom(older)
		if err := u.suits(path, doc); err != nil {
			return err
		}
	}
	if s.downcast != nil {
		_, err = s.downcast.get()
	}
	return err
}

// Types returns the names of the types that have schemas, sorted.
func (g *Registry) Types() []string { return slices.Sorted(maps.Keys(g.types)) }

// Any reports whether there is any schema.
func (g *Registry) Any() bool { return len(g.types) > 0 }

// Count returns the total number of schemas. Schemas are never removed, so two registries of the same log with equal
// counts are equal.
func (g *Registry) Count() uint32 { return g.count }

// History yields all schemas, beginning with the one that was added last.
func (g *Registry) History() iter.Seq[*Registration] {
	return func(yield func(*Registration) bool) {
		for a := g.newest; a != nil; a = a.older {
			if !yield(a.Registration) {
				return
			}
		}
	}
}

// Newest returns the number of the newest schema of a type, 0 if it has none.
func (g *Registry) Newest(typ string) uint32 { return g.types[typ].newest() }

// Renamed returns the new name of a type, and the schema version of the new type that the renaming upcast produces.
// name is "" if the type was not renamed.
func (g *Registry) Renamed(typ string) (name string, number uint32) {
	if g.types[typ] == nil {
		return "", 0
	}
	return g.types[typ].renamed, g.types[typ].entry
}

// IsNew reports whether a type name is unused in the registry: it has no schemas, and no type was renamed to it.
func (g *Registry) IsNew(name string) bool {
	for _, c := range g.types {
		if c.renamed == name {
			return false
		}
	}
	return g.types[name] == nil
}

// KeepsOldest reports whether a type has no upcast for events that predate its first schema. Such events may be read
// unchanged, under the old name if the type was renamed.
func (g *Registry) KeepsOldest(typ string) bool {
	c := g.types[typ]
	return c != nil && c.next(0, c.newest()) == nil && !c.onlyRenames()
}

// Current returns the current name of a type that may have been renamed.
func (g *Registry) Current(typ string) string {
	for next := typ; next != ""; next, _ = g.Renamed(typ) {
		typ = next
	}
	return typ
}

// Registration returns a schema of a type, or nil.
func (g *Registry) Registration(typ string, number uint32) *Registration {
	if number == 0 || number > g.Newest(typ) {
		return nil
	}
	return g.types[typ].steps[number-1].Registration
}

// Validate checks the data of a new event against a schema of its type. Number 0 means the newest.
// A type without schemas accepts any data, unless it inherits the schema that introduced its name.
//
// The error is a *Violation. It is also returned if there is no schema with that number, and if the
// schema renamed the type: events can have the old name only with an older schema.
func (g *Registry) Validate(typ string, number uint32, data []byte) error {
	newest := g.Newest(typ)
	if newest == 0 && g.IsAlias(typ) {
		return g.validateRenamed(typ, data)
	}
	if newest == 0 {
		return nil
	}
	if number == 0 {
		number = newest
	}
	c := g.types[typ]
	if number > newest {
		return &Violation{typ, number, []event.ViolationError{{Message: fmt.Sprintf("this schema does not exist: the newest is %d", newest)}}}
	}
	if c.steps[number-1].Renamed != "" {
		return &Violation{typ, number, []event.ViolationError{{Message: fmt.Sprintf("this schema renamed the type to %s: append events of that type", c.renamed)}}}
	}
	if found := c.steps[number-1].validate(data); found != nil {
		return &Violation{typ, number, found}
	}
	return nil
}
