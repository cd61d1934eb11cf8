package bank

import (
	"fmt"
	"slices"
	"strings"
)

// version is one schema version.
type version struct {
	Type         string
	Number       uint32
	form         Form // the result of its upcast
	registration object
}

func (v version) file() string { return fmt.Sprintf("schemas/%s/%d.json", v.Type, v.Number) }

// addFirstSchema describes the original form of a kind. If repairs is set, an upcast supplies the currency that earlier
// events may lack.
func (d *Definitions) addFirstSchema(kind Kind, repairs bool) {
	form := d.original(kind)
	registration := object{"schema": jsonSchema(kind, form)}
	if repairs {
		registration["upcast"] = conversion(form, form, false)
		registration["examples"] = []object{{"old": object{"amount": 5}, "new": form.Data(5, "")}}
	}
	d.schemas[kind] = []version{{form.Type, 1, form, registration}}
}

// addVersion changes the form of a kind that has a schema. Clients without a pin keep the original form.
func (d *Definitions) addVersion(kind Kind, to Form, copies bool) {
	last := d.latest(kind)
	from := last.form
	v := version{Type: from.Type, Number: 1, form: to}
	if last.Type == from.Type {
		v.Number = last.Number + 1
	}
	v.registration = object{"schema": jsonSchema(kind, to), "upcast": "data", "examples": []object{{"old": from.Data(5, ""), "new": to.Data(5, "")}}}
	if !to.sameData(from) {
		v.registration["upcast"] = conversion(from, to, copies)
		v.registration["downcast"] = conversion(to, from, copies)
	}
	if to.Type != from.Type {
		v.registration["renamed"] = to.Type
	}
	if len(d.schemas[kind]) == 1 {
		v.registration["unnamed"] = 1
	}
	d.schemas[kind] = append(slices.Clip(d.schemas[kind]), v)
}

func jsonSchema(kind Kind, form Form) object {
	if kind == Scanned {
		return object{} // only this schema admits binary payloads
	}
	return object{"type": "object", "required": []string{form.Path[0], "currency"}}
}

// conversion returns an upcast or a downcast. If copies is set, it reads the fields that no business rule needs, and so
// fails for an event that lacks one.
func conversion(from, to Form, copies bool) string {
	value := Scaled("data."+strings.Join(from.Path, "."), from.Scale, to.Scale)
	for _, field := range slices.Backward(to.Path[1:]) {
		value = fmt.Sprintf("{'%s': %s}", field, value)
	}
	if copies {
		return fmt.Sprintf("{'%s': %s, 'currency': data.currency, 'note': data.note}", to.Path[0], value)
	}
	return fmt.Sprintf("{'%s': %s, 'currency': 'EUR', 'note': ''}", to.Path[0], value)
}

// Scaled returns an expression that converts a value between two scales.
func Scaled(value string, from, to int) string {
	switch {
	case to > from:
		return fmt.Sprintf("%s * %d", value, to/from)
	case to < from:
		return fmt.Sprintf("%s / %d", value, from/to)
	}
	return value
}
