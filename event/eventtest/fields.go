// Package eventtest lists the fields of an event. Tests of code that encodes, decodes or compares
// events use the list, so that no field is forgotten.
package eventtest

import (
	"fmt"
	"reflect"

	"cairn/event"
)

// Part classifies the fields of event.Event by their origin and purpose.
type Part int

// These are the classes of event fields.
const (
	Content Part = iota // sent by clients and compared for deduplication
	Naming              // sent by clients but not compared: ID, schema version, trace context and history mark
	Placing             // assigned by the cluster when it accepts the event
	Noting              // set when the event is read, and not stored
)

// parts classifies the fields of event.Event that are not Content. A new field is therefore tested as Content until it
// is listed here.
var parts = map[string]Part{
	"ID": Naming, "IDChosen": Naming, "Schema": Naming, "Trace": Naming, "History": Naming,
	"Position": Placing, "Version": Placing, "Time": Placing, "AppendSize": Placing, "AppendPlace": Placing, "AppendKey": Placing, "Settles": Placing, "ByNumber": Placing,
	"By": Noting, "Erased": Noting, "ErasedCopy": Noting, "UpcastError": Noting, "DataSize": Noting, "MetaSize": Noting,
}

// Fields maps the name of every field of event.Event to its Part.
var Fields = func() map[string]Part {
	fields := make(map[string]Part)
	for _, f := range reflect.VisibleFields(reflect.TypeFor[event.Event]()) {
		fields[f.Name] = parts[f.Name]
	}
	return fields
}()

// With returns an event in which every field of the given parts has a non-zero value.
func With(parts ...Part) event.Event {
	var e event.Event
	for name, part := range Fields {
		for _, p := range parts {
			if p == part {
				Fill(&e, name, "a")
			}
		}
	}
	return e
}

// Fill sets a field to a value that depends on text.
func Fill(e *event.Event, field, text string) {
	if field == "Trace" { // must be a valid W3C trace context
		e.Trace = fmt.Sprintf("00-%032x-%016x-01 a=%.500s", text[:1], text[:1], text)
		return
	}
	switch v := reflect.ValueOf(e).Elem().FieldByName(field); v.Interface().(type) {
	case string:
		v.SetString(field + text)
	case bool:
		v.SetBool(true)
	case int64:
		v.SetInt(1_000_000_000 + int64(text[0]))
	case uint32, uint64:
		v.SetUint(uint64(text[0]))
	case []string:
		v.Set(reflect.ValueOf([]string{field + text, "b"}))
	case []event.Settlement:
		v.Set(reflect.ValueOf([]event.Settlement{{Group: field + text, Position: 5, Fence: 7}}))
	case []byte:
		v.SetBytes([]byte(`{"` + field + `":"` + text + `"}`))
	}
}
