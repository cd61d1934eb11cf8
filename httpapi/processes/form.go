package processes

import (
	"bytes"
	"encoding/json/v2"
	"reflect"
	"strings"

	"cairn/event"
	"cairn/event/appendjson"
	"cairn/httpapi/request"
)

// readForm decodes a JSON request body into the struct that to points to. It rejects unknown fields. Decoded lists can be many times
// larger than their JSON, so it checks their lengths first. Reading the body reserves their memory.
func readForm(x *request.Exchange, limit int, to any) error {
	form := reflect.ValueOf(to).Elem()
	var listErr error // ReadObject would report it as malformed JSON
	err := x.Body.ReadObject(limit, func(member string, d *event.Decoder) error {
		field, ok := fieldOf(form.Type(), member)
		if !ok {
			return event.ErrUnknownMember
		}
		raw, err := d.Raw()
		if err != nil {
			return err
		}
		listErr = checkLists(member, field.Type, raw)
		if listErr != nil {
			return listErr
		}
		target := form.FieldByIndex(field.Index).Addr().Interface()
		return json.Unmarshal(raw, target, json.RejectUnknownMembers(true))
	})
	if listErr != nil {
		return listErr
	}
	return err
}

// fieldOf returns the field of a struct that has the JSON name member.
func fieldOf(form reflect.Type, member string) (reflect.StructField, bool) {
	for field := range form.Fields() {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		if name == member {
			return field, true
		}
	}
	return reflect.StructField{}, false
}

// checkLists rejects the valid JSON raw, a value of type typ, if one of its lists has more elements than an append has events. A list of
// positions is exempt, because it grows with the workflow's history.
func checkLists(path string, typ reflect.Type, raw []byte) error {
	isObject := typ.Kind() == reflect.Pointer && typ.Elem().Kind() == reflect.Struct && bytes.HasPrefix(raw, []byte("{"))
	if isObject {
		return appendjson.EachMember(raw, func(member string, raw []byte) error {
			if field, ok := fieldOf(typ.Elem(), member); ok {
				return checkLists(path+"."+member, field.Type, raw)
			}
			return nil // decoding rejects the member
		})
	}

	isMapOfLists := typ.Kind() == reflect.Map && typ.Elem().Kind() == reflect.Slice && bytes.HasPrefix(raw, []byte("{"))
	if isMapOfLists {
		return checkMapOfLists(path, raw)
	}

	isList := typ.Kind() == reflect.Slice && typ.Elem().Kind() != reflect.Uint8 && bytes.HasPrefix(raw, []byte("["))
	if !isList {
		return nil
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
	return nil
}

// checkMapOfLists applies the limit of checkLists to the members of the object raw and their elements together.
func checkMapOfLists(path string, raw []byte) error {
	count := 0
	err := appendjson.EachMember(raw, func(_ string, list []byte) error {
		count++
		if !bytes.HasPrefix(list, []byte("[")) {
			return nil
		}
		return appendjson.EachElement(path, list, func([]byte) error {
			count++
			return nil
		})
	})
	if err == nil && count > event.MaxAppendEvents {
		return request.OverLimit(path, count, event.MaxAppendEvents, "names")
	}
	return err
}
