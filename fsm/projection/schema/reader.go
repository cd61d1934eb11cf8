package schema

import (
	"fmt"
	"maps"
	"math"

	"cairn/event"
)

// The schema versions of an event type form a chain. Upcasts convert data forward along it, and downcasts convert it
// backward. A rename can continue the chain (Registration.Continues), in which case events with the new name count as
// later versions.
//
// A client reads all events of a chain at one target version:
//
//   - the latest version that the client specifies;
//   - otherwise, the latest default that a registration sets with "unnamed";
//   - otherwise, the latest version.
//
// An older event is upcast. A newer event is converted down one version at a time, by a downcast, or unchanged if
// upcasting its data reproduces it. If that fails, the conversion is retried by way of the latest version, which may
// repair earlier ones. If that fails too, the read ends with a *BeyondError, because skipping the event would give the
// client an incomplete history that looks complete. An event whose conversion has been corrected is first upcast to the
// correction (see correction.go).

// Reader converts events to the schema versions that one client expects. It is immutable and safe for concurrent use.
type Reader struct {
	registry *Registry
	named    map[string]uint32 // schema version that the client requested, by event type
}

// BeyondError reports that an event cannot be downcast to the older schema version that a client reads.
type BeyondError struct {
	Type     string // stored type of the event
	Schema   uint32 // stored schema version of the event
	Position uint64
	Known    string // type name that the client expects
	Number   uint32 // schema version that the client expects
}

func (e *BeyondError) Error() string {
	return fmt.Sprintf("the event at position %d has schema %d of type %s, and its data can't be converted to schema %d of type %s, "+
		"which the client reads: update the client to request a later schema, or register a schema with a downcast and \"from\" for schema %d", e.Position, e.Schema, e.Type, e.Number, e.Known, e.Number)
}

// MissingError reports that a client requested a schema version that is not active, or one that merged its type
// into an existing one.
type MissingError struct {
	Type    string
	Schema  uint32
	Renamed string        // new type name set by that version; "" if the version does not exist
	instead *Registration // the version that introduced the name Type, or nil
}

func (e *MissingError) Error() string {
	if e.Renamed != "" {
		return fmt.Sprintf("schema %d of type %s renamed it to %s: name a schema of that type", e.Schema, e.Type, e.Renamed)
	}
	if r := e.instead; r != nil {
		return fmt.Sprintf("type %s has no schema %d: request %s:%d, the version that introduced this name", e.Type, e.Schema, r.Type, r.Number)
	}
	return fmt.Sprintf("type %s has no schema %d", e.Type, e.Schema)
}

// Reader returns a Reader for a client that requests the given schema versions, by event type. Any error is a
// *MissingError.
func (g *Registry) Reader(named map[string]uint32) (*Reader, error) {
	places := maps.Clone(named)
	for typ, number := range named {
		r := g.Registration(typ, number)
		if r == nil {
			return nil, &MissingError{Type: typ, Schema: number, instead: g.Renaming(typ)}
		}
		if r.Continues {
			places[r.Renamed] = named[r.Renamed]
		} else if r.Renamed != "" {
			return nil, &MissingError{Type: typ, Schema: number, Renamed: r.Renamed}
		}
	}
	return &Reader{g, places}, nil
}

// Registry returns the schemas that the reader uses.
func (r *Reader) Registry() *Registry { return r.registry }

// Unaware returns the Reader for clients that specify no schema versions. It is nil if they read the latest version of
// every type, for which Registry.Upcast suffices. A Registry always returns the same Reader.
func (g *Registry) Unaware() *Reader { return g.unaware }

// place returns the type name and schema version to which the reader converts events of the given type. An empty typ
// means the latest version.
func (r *Reader) place(storedType string) (typ string, number uint32) {
	first := r.registry.Identity(storedType).Original()
	for name := first; name != ""; name, _ = r.registry.Renamed(name) {
		if n, ok := r.named[name]; ok {
			typ, number = name, n
		}
	}
	if typ != "" {
		return typ, number
	}
	for name := first; name != ""; name, _ = r.registry.Renamed(name) {
		if c := r.registry.types[name]; c != nil && c.unnamed != 0 {
			typ, number = name, c.unnamed
		}
	}
	return typ, number
}

// NeedsUpcast reports whether events with this stored type and schema version may need conversion for the reader.
func (r *Reader) NeedsUpcast(typ string, schema uint32) bool {
	targetType, targetVersion := r.place(typ)
	if targetType == "" {
		return r.registry.NeedsUpcast(typ, schema)
	}
	return typ != targetType || schema != targetVersion
}

// Upcast converts e, a copy of a stored event, up or down to the reader's schema version. Non-JSON and erased data is
// left unchanged. On failure e is not modified, and the error is a *BeyondError or comes from Registry.Upcast.
func (r *Reader) Upcast(e *event.Event, _ uint32) error {
	g := r.registry
	targetType, targetVersion := r.place(e.Type)
	switch {
	case event.IsSystem(e.Stream):
		return nil
	case e.Erased && targetType == "":
		g.RenameUnconverted(e)
		return nil
	case targetType == "":
		if err := g.Upcast(e, 0); err != nil {
			return err
		}
		g.RenameUnconverted(e)
		return nil
	case e.ContentType != "" || e.Erased:
		if g.leads(e.Type, targetType) {
			g.renameUnconverted(e, targetType, targetVersion)
		} else {
			e.Type, e.Schema = targetType, targetVersion
		}
		return nil
	}

	converted := *e
	goal := Version{targetType, targetVersion}
	if correction := g.CorrectionOf(Version{e.Type, e.Schema}, goal); correction.Ordinal > 0 {
		goal = correction.Version
	}
	if _, err := g.UpcastTo(&converted, g.Goal(goal), math.MaxInt); err != nil {
		return err
	}
	if g.leads(converted.Type, targetType) && converted.Type != targetType {
		g.renameUnconverted(e, targetType, targetVersion) // the event predates the first schema and has no upcast
		return nil
	}

	beforeDowncast := converted
	if !g.down(&converted, targetType, targetVersion) {
		// Retry by way of the latest version, which may repair earlier ones.
		converted = beforeDowncast
		if g.Upcast(&converted, 0) != nil || !g.down(&converted, targetType, targetVersion) {
			return &BeyondError{Type: e.Type, Schema: e.Schema, Position: e.Position, Known: targetType, Number: targetVersion}
		}
	}

	e.Type = converted.Type
	e.Schema = converted.Schema
	e.Data = converted.Data
	return nil
}

// leads reports whether typ equals to, or was renamed to it directly or indirectly.
func (g *Registry) leads(typ, to string) bool {
	for typ != to && typ != "" {
		typ, _ = g.Renamed(typ)
	}
	return typ == to
}
