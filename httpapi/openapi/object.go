package openapi

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"reflect"
	"slices"
	"strings"
)

// Object is a JSON object with its members in order.
type Object []Member

// Member is one name and value in an Object.
type Member struct {
	Name  string
	Value any
}

// MarshalJSONTo encodes the object with its members in order.
func (o Object) MarshalJSONTo(enc *jsontext.Encoder) error {
	if err := enc.WriteToken(jsontext.BeginObject); err != nil {
		return err
	}
	for _, m := range o {
		if err := enc.WriteToken(jsontext.String(m.Name)); err != nil {
			return err
		}
		if err := json.MarshalEncode(enc, m.Value); err != nil {
			return err
		}
	}
	return enc.WriteToken(jsontext.EndObject)
}

// Add appends a member, unless its value is "" or nil.
func (o *Object) Add(name string, value any) {
	if v := reflect.ValueOf(value); v.Kind() == reflect.Slice && v.IsNil() || value == "" {
		return
	}
	*o = append(*o, Member{name, value})
}

// Sort sorts the members by name.
func (o Object) Sort() {
	slices.SortFunc(o, func(a, b Member) int { return strings.Compare(a.Name, b.Name) })
}
