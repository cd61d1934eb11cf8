package schema

import (
	"cmp"
	"fmt"
	"strings"

	"cairn/event"
)

// Schemas describe only JSON, but a rename needs one. A type whose schemas neither constrain nor convert the data
// therefore accepts any content type, like a type without schemas.

// acceptsBinary reports whether a type has schemas, and they do nothing but rename it.
func (g *Registry) acceptsBinary(typ string) bool {
	version := uint32(0)
	for _, name := range g.Names(typ) {
		for number := range g.Newest(name) {
			r := g.Registration(name, number+1)
			if !r.ignoresData() {
				return false
			}
			version = max(version, r.Version)
		}
	}
	return version >= event.ClusterVersionPlainRenames
}

// ignoresData reports whether r accepts all data and passes it on unchanged.
func (r *Registration) ignoresData() bool {
	merges := r.Renamed != "" && !r.Continues // the schemas of the other type would apply
	upcasts := r.Converts() && !r.KeepsData()
	downcasts := r.Downcast != "" && strings.TrimSpace(r.Downcast) != "data"
	return string(r.Schema) == "{}" && !merges && !upcasts && !downcasts
}

// ValidateEvent is Validate for an event of any content type.
func (g *Registry) ValidateEvent(e *event.Event, number uint32) error {
	if e.ContentType != "" && g.acceptsBinary(e.Type) {
		return g.Validate(e.Type, number, []byte("null")) // any JSON conforms, so this checks only the version
	}
	return g.Validate(e.Type, number, e.Data)
}

// CheckBinary returns an error if e has a content type, and could not be appended again under both its stored name and the
// latest name of its type.
func (g *Registry) CheckBinary(e *event.Event) error {
	if e.ContentType == "" {
		return nil
	}
	renamed := *e
	renamed.Type = g.Current(e.Type)
	_, storedErr := g.Choose(e)
	_, renamedErr := g.Choose(&renamed)
	if cmp.Or(storedErr, renamedErr) == nil {
		return nil
	}
	return fmt.Errorf("appends of type %s with content type %s would be rejected, because schemas describe JSON: "+
		`give such a type only versions with "schema: {}" and "upcast: data", which can rename it from cluster version %d`,
		e.Type, e.ContentType, event.ClusterVersionPlainRenames)
}
