package processes

import (
	"bytes"
	"reflect"
	"strings"

	"github.com/go-json-experiment/json"

	"cairn/event"
	"cairn/event/appendjson"
	"cairn/httpapi/request"
)

// readForm decodes a JSON request body into the struct that to points to. It rejects unknown fields. Decoded lists can be many times
// larger than their JSON, so it checks their lengths and reserves their memory first.
func readForm(x *request.Exchange, limit int, to any) error {
	form := reflect.ValueOf(to).Elem()
	var refused error // ReadObject would report it as malformed JSON
	err := x.Body.ReadObject(limit, func(member string, d *event.Decoder) error {
		field, ok := fieldOf(form.Type(), member)
		if !ok {
			return event.ErrUnknownMember
		}
		raw, err := d.Raw()
		if err != nil {
			return err
		}
		refused = reserve(x, member, field.Type, raw)
		if refused != nil {
			return refused
		}
		return json.Unmarshal(raw, form.FieldByIndex(field.Index).Addr().Interface(), json.RejectUnknownMembers(true))
	})
	if refused != nil {
		return refused
	}
	return err
}

// fieldOf returns the field of a struct that has the JSON name member.
func fieldOf(form reflect.Type, member string) (reflect.StructField, bool) {
	for field := range form.Fields() {
		if name, _, _ := strings.Cut(field.Tag.Get("json"), ","); name == member {
			return field, true
		}
	}
	return reflect.StructField{}, false
}

// listCopies bounds how many copies of a list a request allocates, as the list grows and is sorted or indexed.
const listCopies = 6

// reserve counts the memory for decoding the valid JSON raw into a value of type typ against the request budget. It rejects a list with
// more elements than an append has events, except for a list of positions, which grows with the workflow's history.
func reserve(x *request.Exchange, path string, typ reflect.Type, raw []byte) error {
	isObject := typ.Kind() == reflect.Pointer && typ.Elem().Kind() == reflect.Struct && bytes.HasPrefix(raw, []byte("{"))
	if isObject {
		return appendjson.EachMember(raw, func(member string, raw []byte) error {
			if field, ok := fieldOf(typ.Elem(), member); ok {
				return reserve(x, path+"."+member, field.Type, raw)
			}
			return nil // decoding rejects the member
		})
	}
	isList := typ.Kind() == reflect.Slice && typ.Elem().Kind() != reflect.Uint8 && bytes.HasPrefix(raw, []byte("["))
	if !isList {
		return x.Hold(len(raw))
	}
	count := 0
	err := appendjson.EachElement(path, raw, func([]byte) error {
		count++
		return nil
	})
	if err != nil {
		return err
	}
	if count > event.MaxAppendEvents && typ.Elem().Kind() != reflect.Uint64 {
		return request.OverLimit(path, count, event.MaxAppendEvents, "elements")
	}
	return x.Hold(len(raw) + listCopies*count*int(typ.Elem().Size()))
}
