package request

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"cairn/client/api"
	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/projection/schema"
)

// An event stays stored in the schema version with which it was appended. Reads upcast it, which means that they convert
// a copy to a later version. A client can pin a version, as in ?schema=OrderPlaced:2. It then gets version 1 events as
// version 2, even if version 3 exists.

// Upcasts converts stored events to the schema versions that a client reads. A *schema.Registry converts to the latest
// versions, and a *schema.Reader to the versions that the client supports. Implementations are immutable and safe for
// concurrent use.
type Upcasts interface {
	// NeedsUpcast reports whether events stored with the given type and schema version need conversion. It is called
	// for every event read.
	NeedsUpcast(typ string, schema uint32) bool
	// Upcast converts e, a copy of the stored event, by setting Type, Schema and Data. This package always passes 0 for
	// to. On error, e is unchanged and the message is human-readable. After a *schema.BeyondError the event must not be
	// sent to the client.
	Upcast(e *event.Event, to uint32) error
}

// NewestUpcasts returns the conversions for clients that specify no schema versions, or nil if no event needs
// conversion.
func (n *Node) NewestUpcasts() Upcasts {
	registry := n.Reads.Catalog().Types()
	switch unaware := registry.Unaware(); {
	case unaware != nil:
		return unaware
	case registry.Upcasting():
		return registry
	}
	return nil
}

// SchemaNumbers maps event types to the schema versions that a client declared.
type SchemaNumbers map[string]uint32

// Schemas parses the repeatable "schema" query parameter, whose values have the form Type:version.
func (p *Params) Schemas() SchemaNumbers {
	if !p.Has("schema") {
		return nil
	}
	pins := SchemaNumbers{}
	for _, text := range p.Values["schema"] {
		err := pins.Add(text)
		if err != nil {
			p.Fault("schema", err.Error())
		}
	}
	if p.Text("raw") == "true" {
		p.Fault("schema", "cannot be combined with raw=true")
	}
	return pins
}

// Add adds a pin of the form Type:version.
func (n SchemaNumbers) Add(pin string) error {
	colon := strings.LastIndexByte(pin, ':') // a type may contain colons
	number, err := strconv.ParseUint(pin[colon+1:], 10, 32)
	typ := pin[:max(colon, 0)]
	switch {
	case typ == "" || err != nil || number == 0:
		return errors.New("must be a type and its schema version, such as OrderPlaced:1")
	case n[typ] != 0 && n[typ] != uint32(number):
		return fmt.Errorf("names two schemas of type %q", typ)
	}
	n[typ] = uint32(number)
	return nil
}

// String returns a canonical encoding: equal maps yield equal strings.
func (n SchemaNumbers) String() string {
	var b strings.Builder
	for _, typ := range slices.Sorted(maps.Keys(n)) {
		fmt.Fprintf(&b, "%q:%d ", typ, n[typ])
	}
	return b.String()
}

// Stamp sets the client's declared schema version on each event that specifies none.
func (n SchemaNumbers) Stamp(m fsm.Reader, events []event.Event) {
	if len(n) == 0 {
		return
	}
	types := m.Catalog().Types()
	for i := range events {
		e := &events[i]
		if e.Schema == 0 {
			e.Schema = types.Pinned(e, n)
		}
	}
}

// SchemaReader returns the conversions for a client that specifies schema versions. It performs a read barrier before
// reporting that a version does not exist.
func (n *Node) SchemaReader(ctx context.Context, numbers SchemaNumbers) (reader *schema.Reader, err error) {
	err = n.Confirmed(ctx, func() (err error) {
		catalog := n.Reads.Catalog()
		reader, err = catalog.Types().Reader(numbers)
		var missingErr *schema.MissingError
		pending, _, _ := catalog.Pending()
		if errors.As(err, &missingErr) && pending.Has(missingErr.Type, missingErr.Schema) {
			return Problemf(api.CodeOverloaded, "schema %d of type %q is not active yet: projections are being built for it", missingErr.Schema, missingErr.Type)
		}
		return err
	})
	return reader, err
}

// TypeName returns the name under which x's client reads a type.
func (x *Exchange) TypeName(stored string) string {
	reader, err := x.Node.Reads.Catalog().Types().Reader(x.Schemas)
	if err != nil { // the client requests a version that does not exist, so it reads no name
		return stored
	}
	return reader.Name(stored)
}

// SentEvent is an event after schema conversion and truncation, ready to be sent to a client.
type SentEvent struct {
	*event.Event
	Upcast bool // the event was converted to another schema version or type name
	short  bool // the data or metadata was truncated for a preview
}

// Converter applies the schema conversion and truncation that a request asks for. The zero value leaves events
// unchanged. It is not safe for concurrent use.
type Converter struct {
	Upcasts Upcasts          // nil = events are sent as they are stored
	Types   *schema.Registry // resolves renamed event types in queries; if nil, only stored type names match
	Stops   bool             // conversion can stop the read at an event that is too new for the client
	Source  any              // identifies the schemas in use; equal values convert the same request identically
	preview int              // truncate event data to this many bytes; 0 disables truncation
	copy    event.Event
}

// Converter returns a Converter for q, based on the currently registered schemas.
func (n *Node) Converter(ctx context.Context, q ReadOptions) (Converter, error) {
	if q.Raw {
		return Converter{preview: q.Preview}, nil
	}
	converter := Converter{Upcasts: n.Upcasts(), Types: n.Reads.Catalog().Types(), preview: q.Preview}
	converter.Source = converter.Upcasts
	if len(q.Schemas) > 0 {
		reader, err := n.SchemaReader(ctx, q.Schemas)
		if err != nil {
			return Converter{}, err
		}
		converter.Upcasts = reader
		converter.Source = reader.Registry()
	}
	_, converter.Stops = converter.Upcasts.(*schema.Reader)
	return converter, nil
}

// Know makes f present renamed event types under the names that the client handles, as schema.Reader.Knowing does. It
// returns the names for which that changes the conversion.
func (f *Converter) Know(names []string) (adopted []string) {
	reader, ok := f.Upcasts.(*schema.Reader)
	if !ok {
		reader, _ = f.Types.Reader(nil) // only a requested version can be missing
	}
	reader, adopted = reader.Knowing(names)
	if len(adopted) > 0 {
		f.Upcasts = reader
		f.Source = reader
		f.Stops = true
	}
	return adopted
}

// Widen extends q to match events that are stored under other names of a renamed event type.
func (f *Converter) Widen(q event.Query) event.Query {
	if f.Types == nil {
		return q
	}
	return f.Types.Widen(q)
}

// Convert prepares e for sending. The result aliases e and is valid until the next call. After an error, neither e nor
// any later event may be sent to the client.
func (f *Converter) Convert(e *event.Event) (SentEvent, error) {
	sent, err := f.upcast(e)
	if err != nil {
		return sent, err
	}
	if f.preview == 0 || max(len(sent.Data), len(sent.Meta)) <= f.preview {
		return sent, nil
	}
	f.copy = *sent.Event
	f.copy.Shorten(f.preview)
	return SentEvent{Event: &f.copy, Upcast: sent.Upcast, short: true}, nil
}

// Converted is like Convert, but returns only the event.
func (f *Converter) Converted(e *event.Event) (*event.Event, error) {
	sent, err := f.Convert(e)
	return sent.Event, err
}

// upcast converts e to the requested schema version.
func (f *Converter) upcast(e *event.Event) (SentEvent, error) {
	if f.Upcasts == nil || !f.Upcasts.NeedsUpcast(e.Type, e.Schema) {
		return SentEvent{Event: e}, nil
	}
	f.copy = *e
	var err error
	if !e.Erased || f.Stops {
		err = f.Upcasts.Upcast(&f.copy, 0)
	}
	if err == nil && !f.Stops && f.Types != nil { // a schema.Reader has already chosen the name
		f.Types.RenameUnconverted(&f.copy)
	}
	if errors.As(err, new(*schema.BeyondError)) {
		return SentEvent{}, err
	}
	if err != nil {
		f.copy.UpcastError = err.Error()
	}
	changed := f.copy.Schema != e.Schema || f.copy.Type != e.Type
	return SentEvent{Event: &f.copy, Upcast: err == nil && changed}, nil
}

// IsStored reports whether the event is sent exactly as it is stored.
func (a SentEvent) IsStored() bool { return !a.Upcast && !a.short && a.UpcastError == "" }
