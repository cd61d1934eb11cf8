package schema

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"cairn/event"
	"cairn/fsm/projection/expr"
)

// The limits of a registration, in bytes.
const (
	MaxSchema   = 32 << 10  // size of the JSON Schema in canonical form
	MaxUpcast   = 4 << 10   // size of one upcast or downcast expression
	MaxBody     = 512 << 10 // size of the whole request body
	maxExamples = 64
)

// Registration is one schema version of an event type. It must not be modified. The order of the JSON fields determines
// the canonical encoding that is stored in the log.
type Registration struct {
	Type   string `json:"-"`
	Number uint32 `json:"-"` // schema version, starting at 1
	Engine int    `json:"-"` // version of the expression engine
	// Version is the cluster version whose rules apply. Continues means that events with the name Renamed count as
	// later versions of Type. Both come from event.SchemaRegistered.
	Version   uint32 `json:"-"`
	Continues bool   `json:"-"`
	Position  uint64 `json:"-"` // of the event that added the schema to a catalog, or 0

	Schema jsontext.Value `json:"schema"` // canonical JSON: an object
	// AssertFormat enables validation of the "format" keyword, which is otherwise only an annotation.
	AssertFormat bool `json:"assert_format,omitzero"`
	// Upcast is a CEL expression that converts data of the previous schema to data of this one.
	// Only the first schema may have none ("").
	Upcast  string `json:"upcast,omitzero"`
	Renamed string `json:"renamed,omitzero"` // new name of the type; "" = unchanged
	// Examples test the upcast.
	Examples []Example `json:"examples,omitempty"`

	// Downcast is an optional CEL expression that converts data of this version for clients that read an older one; see
	// Reader.
	Downcast string `json:"downcast,omitzero"`
	// Unnamed is the schema version used for clients that do not specify one. Zero keeps the previous registration's
	// setting, which defaults to the latest version.
	Unnamed uint32 `json:"unnamed,omitzero"`
	// From maps older schema versions to upcasts that convert their data directly to this version. Key 0 is for data
	// that predates the first schema.
	From map[uint32]string `json:"from,omitempty"`
}

// Example is data before an upcast and after it, in canonical JSON.
type Example struct {
	Old jsontext.Value `json:"old"`
	New jsontext.Value `json:"new"`
	// Schema is the schema version of Old. nil means the previous version.
	Schema *uint32 `json:"schema,omitempty"`
}

// Converts reports whether the schema changes how older events are read.
func (r *Registration) Converts() bool { return r.Upcast != "" || len(r.From) > 0 }

// upcastFrom returns the expression that converts data of an older schema directly to this one, or
// "", and its path in the registration.
func (r *Registration) upcastFrom(older uint32) (path, source string) {
	source = r.From[older]
	if source == "" && older == r.Number-1 {
		return "upcast", r.Upcast
	}
	return fmt.Sprintf("from.%d", older), source
}

// Restored decodes the registration stored in a SchemaRegistered event.
func Restored(body *event.SchemaRegistered) (*Registration, error) {
	r, err := Parse(body.Type, body.Number, body.Body)
	if err != nil {
		return nil, err
	}
	r.Engine = body.Engine
	r.Version = body.Version
	r.Continues = body.Continues
	return r, nil
}

// Event returns the event that registers the schema.
func (r *Registration) Event() event.SchemaRegistered {
	return event.SchemaRegistered{
		Type:      r.Type,
		Number:    r.Number,
		Engine:    r.Engine,
		Body:      r.Canonical(),
		Version:   r.Version,
		Continues: r.Continues,
	}
}

// Parse reads a registration from JSON:
//
//	{"schema":{…},"assert_format":true,"upcast":"…","renamed":"…","examples":[{"old":…,"new":…}],
//	 "downcast":"…","unnamed":1,"from":{"1":"…"}}
//
// Only schema is required. The result uses the newest expression engine and the rules of the newest cluster
// version; the caller sets others if necessary. Unknown members, duplicate names and exceeded limits are errors,
// each an *Error. With checks the content.
func Parse(typ string, number uint32, body []byte) (*Registration, error) {
	r := &Registration{Type: typ, Number: number, Engine: expr.Newest, Version: event.ClusterVersionNewest}
	if err := checkType("type", typ); err != nil {
		return nil, err
	}
	if number == 0 {
		return nil, refusef("number", "must be 1 or more")
	}
	if len(body) > MaxBody {
		return nil, refusef("", "has %d bytes, the limit is %d", len(body), MaxBody)
	}

	err := event.DecodeObject(body, func(name string, d *event.Decoder) error {
		switch name {
		case "schema":
			return canonical(&r.Schema, d.Object)
		case "assert_format":
			return d.Bool(&r.AssertFormat)
		case "upcast":
			return d.Text(&r.Upcast)
		case "renamed":
			return d.Text(&r.Renamed)
		case "examples":
			return d.Array("must be an array of examples", func() error { return r.addExample(d) })
		case "downcast":
			return d.Text(&r.Downcast)
		case "unnamed":
			return d.Uint32(&r.Unnamed)
		case "from":
			return r.addFrom(d)
		}
		return event.ErrUnknownMember
	})
	if err != nil {
		return nil, formError(err)
	}
	if err := r.checkForm(); err != nil {
		return nil, err
	}
	return r, nil
}

func (r *Registration) addFrom(d *event.Decoder) error {
	var raw []byte
	if err := d.Object(&raw); err != nil {
		return err
	}
	r.From = map[uint32]string{}
	return event.DecodeObject(raw, func(name string, d *event.Decoder) error {
		older, err := strconv.ParseUint(name, 10, 32)
		if err != nil || strconv.FormatUint(older, 10) != name || older >= uint64(r.Number) {
			return fmt.Errorf("must be the number of an older schema, 0 to %d", r.Number-1)
		}
		var source string
		if err := d.Text(&source); err != nil {
			return err
		}
		if source == "" {
			return errors.New("must not be empty")
		}
		r.From[uint32(older)] = source
		return nil
	})
}

func (r *Registration) addExample(d *event.Decoder) error {
	var ex Example
	var raw []byte
	if err := d.Object(&raw); err != nil {
		return err
	}

	at := fmt.Sprintf("[%d]", len(r.Examples))
	err := event.DecodeObject(raw, func(name string, d *event.Decoder) error {
		switch name {
		case "old":
			return canonical(&ex.Old, d.Value)
		case "new":
			return canonical(&ex.New, d.Value)
		case "schema":
			ex.Schema = new(uint32)
			return d.Uint32(ex.Schema)
		}
		return event.ErrUnknownMember
	})
	switch {
	case err != nil:
		return fmt.Errorf("%s.%w", at, err)
	case ex.Old == nil || ex.New == nil:
		return fmt.Errorf(`%s must have "old" and "new"`, at)
	}
	r.Examples = append(r.Examples, ex)
	return nil
}

// canonical reads a JSON value with read and stores it in canonical form: sorted members, no white space and no
// unnecessary escapes. Numbers stay unchanged, because a schema may contain numbers that a float64 cannot represent.
func canonical(to *jsontext.Value, read func(*[]byte) error) error {
	var raw []byte
	if err := read(&raw); err != nil {
		return err
	}
	v := jsontext.Value(raw)
	if err := v.Canonicalize(jsontext.CanonicalizeRawInts(false), jsontext.CanonicalizeRawFloats(false)); err != nil {
		return err
	}
	*to = v
	return nil
}

func (r *Registration) checkForm() error {
	if err := r.checkOlder(); err != nil {
		return err
	}
	_, previousUpcast := r.upcastFrom(r.Number - 1)
	switch {
	case r.Schema == nil:
		return refusef("schema", "is missing")
	case len(r.Schema) > MaxSchema:
		return refusef("schema", "has %d bytes, the limit is %d", len(r.Schema), MaxSchema)
	case r.AssertFormat && r.Engine < expr.Decimals:
		return refusef("assert_format", "needs cluster version %d: see 'cairn cluster upgrade'", event.ClusterVersionDecimals)
	case len(r.Upcast) > MaxUpcast:
		return refusef("upcast", "has %d bytes, the limit is %d", len(r.Upcast), MaxUpcast)
	case len(r.Examples) > maxExamples:
		return refusef("examples", "has %d elements, the limit is %d", len(r.Examples), maxExamples)
	case previousUpcast == "" && r.Renamed != "":
		return refusef("upcast", `is missing: a renamed type needs one; "data" leaves the data unchanged`)
	case !r.Converts() && len(r.Examples) > 0:
		return refusef("upcast", "is missing, but there are examples, which are for an upcast")
	case previousUpcast == "" && r.Number > 1:
		return refusef("upcast", `is missing: it must convert data of schema %d to this one; "data" leaves the data unchanged`, r.Number-1)
	case r.Converts() && len(r.Examples) == 0:
		return refusef("examples", "must have at least one example to test the upcast")
	case r.Renamed == r.Type:
		return refusef("renamed", "is already the name of the type")
	case r.Renamed != "":
		return checkType("renamed", r.Renamed)
	}
	return nil
}

// checkOlder validates the backward compatibility fields: Downcast, Unnamed, From and Example.Schema.
func (r *Registration) checkOlder() error {
	hasExampleSchema := slices.ContainsFunc(r.Examples, func(ex Example) bool { return ex.Schema != nil })
	usesCompatibility := r.Downcast != "" || r.Unnamed != 0 || r.From != nil || hasExampleSchema
	if usesCompatibility && r.Version < event.ClusterVersionForms { // older nodes reject these fields
		return refusef("", `"downcast", "unnamed", "from" and "schema" of an example need cluster version %d: see 'cairn cluster upgrade'`, event.ClusterVersionForms)
	}

	size := len(r.Downcast)
	for _, source := range r.From {
		size = max(size, len(source))
	}
	switch {
	case size > MaxUpcast:
		return refusef("downcast", "it or an expression in \"from\" has %d bytes, the limit is %d", size, MaxUpcast)
	case r.Upcast != "" && r.From[r.Number-1] != "":
		return refusef(fmt.Sprintf("from.%d", r.Number-1), `is for the same data as "upcast": give one of them`)
	case r.Unnamed > r.Number:
		return refusef("unnamed", "must be this schema or an older one, 1 to %d", r.Number)
	case r.Unnamed == r.Number && r.Renamed != "":
		return refusef("unnamed", "must be an older schema: events of this one are of type %s", r.Renamed)
	}

	for i, ex := range r.Examples {
		if ex.Schema == nil {
			continue
		}
		_, source := r.upcastFrom(*ex.Schema)
		if source == "" || *ex.Schema >= r.Number {
			return refusef(fmt.Sprintf("examples[%d].schema", i), `must be the previous schema, or one in "from"`)
		}
	}
	return nil
}

// checkType returns an error if no event can have a type with that name.
func checkType(path, name string) error {
	err := event.CheckType(name)
	var invalid *event.InvalidError
	var large *event.TooLargeError
	switch {
	case errors.As(err, &invalid):
		return refusef(path, "%s", invalid.Reason)
	case errors.As(err, &large):
		return refusef(path, "has %d bytes, the limit is %d", large.Size, large.Limit)
	}
	return err
}

// formError converts an error of event.DecodeObject to an *Error.
func formError(err error) error {
	if invalid, ok := errors.AsType[*event.InvalidError](err); ok {
		return refusef(invalid.Field, "%s", invalid.Reason)
	}
	return refusef("", "%v", err)
}

// Canonical returns the registration as JSON for Parse, without its type and number. Equal
// registrations give equal bytes.
func (r *Registration) Canonical() []byte {
	b, err := json.Marshal(r, json.Deterministic(true))
	if err != nil {
		panic(fmt.Sprintf("schema: encode a parsed registration: %v", err))
	}
	return b
}
