// Package jsondiff compares JSON values field by field. All functions are pure.
package jsondiff

import (
	"bytes"
	"encoding/json/jsontext"
	"fmt"
	"slices"
	"strings"

	"cairn/event"
	"cairn/internal/jsonparts"
)

// Change is a member or element in which two JSON values differ.
type Change struct {
	Path string         `json:"path"`         // JSON pointer (RFC 6901); "" = the whole value
	Old  jsontext.Value `json:"old,omitzero"` // nil if the member or element was added
	New  jsontext.Value `json:"new,omitzero"`
}

// Of returns the differences of two values: members of objects in the order of the old value,
// then new members; elements of arrays by index. nil is a missing value. Scalars are compared as written,
// so 1.0 differs from 1.
func Of(old, new jsontext.Value) ([]Change, error) {
	return appendChanges(nil, "", old, new)
}

// OfValues is like Of, but compares numbers and strings by value.
func OfValues(old, new jsontext.Value) ([]Change, error) {
	changes, err := Of(old, new)
	return slices.DeleteFunc(changes, func(c Change) bool {
		return c.Old != nil && c.New != nil && event.SameContent(&event.Event{Data: c.Old}, &event.Event{Data: c.New})
	}), err
}

func appendChanges(list []Change, path string, old, new jsontext.Value) ([]Change, error) {
	kind := old.Kind()
	switch {
	case old == nil && new == nil, bytes.Equal(old, new):
		return list, nil
	case old == nil || new == nil || kind != new.Kind() || kind != '{' && kind != '[':
		return append(list, Change{path, old, new}), nil
	}
	before, err := jsonparts.Of(old)
	if err != nil {
		return nil, err
	}
	after, err := jsonparts.Of(new)
	if err != nil {
		return nil, err
	}
	values := make(map[string]jsontext.Value, len(after))
	for _, p := range after {
		values[p.Name] = p.Value
	}
	for _, p := range before {
		if list, err = appendChanges(list, path+"/"+pointerToken(p.Name), p.Value, values[p.Name]); err != nil {
			return nil, err
		}
		delete(values, p.Name)
	}
	for _, p := range after {
		if _, came := values[p.Name]; came {
			list = append(list, Change{path + "/" + pointerToken(p.Name), nil, p.Value})
		}
	}
	return list, nil
}

// pointerToken escapes a name for a JSON pointer.
func pointerToken(name string) string {
	return strings.ReplaceAll(strings.ReplaceAll(name, "~", "~0"), "/", "~1")
}

// Text returns changes as one line.
func Text(list []Change) string {
	var b strings.Builder
	for i, c := range list {
		if i > 0 {
			b.WriteString(", ")
		}
		if c.Path != "" {
			b.WriteString(c.Path + " ")
		}
		switch {
		case c.Old == nil:
			fmt.Fprintf(&b, "= %s", c.New)
		case c.New == nil:
			b.WriteString("removed")
		default:
			fmt.Fprintf(&b, "%s -> %s", c.Old, c.New)
		}
	}
	return b.String()
}

// Excerpt is like Text, but shows at most ten changes, and of long values only the part where they begin to differ.
func Excerpt(list []Change) string {
	const maxChanges, maxBytes, leadBytes = 10, 60, 20
	list = slices.Clone(list[:min(len(list), maxChanges)])
	for i, c := range list {
		same := 0
		for same < min(len(c.Old), len(c.New)) && c.Old[same] == c.New[same] {
			same++
		}
		clip := func(value []byte) []byte {
			if len(value) > maxBytes && same > leadBytes {
				value = append([]byte("…"), value[same-leadBytes:]...)
			}
			if len(value) > maxBytes {
				value = append(value[:maxBytes:maxBytes], "…"...)
			}
			return value
		}
		list[i] = Change{c.Path, clip(c.Old), clip(c.New)}
	}
	return strings.ToValidUTF8(Text(list), "")
}
