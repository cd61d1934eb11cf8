// Package jsonparts splits JSON objects and arrays into their members and elements.
package jsonparts

import (
	"bytes"
	"encoding/json/jsontext"
	"strconv"
)

// Part is a member of an object, or an element of an array with its index as name.
type Part struct {
	Name  string
	Value jsontext.Value
}

// Of returns the parts of an object or array. Their values alias v.
func Of(v jsontext.Value) ([]Part, error) {
	dec := jsontext.NewDecoder(bytes.NewReader(v))
	open, err := dec.ReadToken()
	if err != nil {
		return nil, err
	}
	var all []Part
	for dec.PeekKind() != '}' && dec.PeekKind() != ']' {
		p := Part{Name: strconv.Itoa(len(all))}
		if open.Kind() == '{' {
			name, err := dec.ReadToken()
			if err != nil {
				return nil, err
			}
			p.Name = name.String()
		}
		value, err := dec.ReadValue()
		if err != nil {
			return nil, err
		}
		end := dec.InputOffset()
		p.Value = v[end-int64(len(value)) : end : end]
		all = append(all, p)
	}
	return all, nil
}
