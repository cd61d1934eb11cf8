// Package jsondiff compares JSON values field by field. Scalars are compared as written, so 1.0 differs from 1. All
// functions are pure.
package jsondiff

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/go-json-experiment/json/jsontext"

	"cairn/internal/jsonparts"
)

// Change is a member or element in which two JSON values differ.
type Change struct {
	Path string         `json:"path"`         // JSON pointer (RFC 6901); "" = the whole value
	Old  jsontext.Value `json:"old,omitzero"` // nil if the member or element was added
	New  jsontext.Value `json:"new,omitzero"`
}

// Of returns the differences of two values: members of objects in the order of the old value,
// then new members; elements of arrays by index. nil is a missing value.
func Of(old, new jsontext.Value) ([]Change, error) {
	return appendChanges(nil, "", old, new)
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
	return strings.NewReplacer("~", "~0", "/", "~1").Replace(name)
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
