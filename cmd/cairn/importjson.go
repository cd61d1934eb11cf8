package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/go-json-experiment/json/jsontext"

	"cairn/internal/jsonparts"
)

// syntaxFault says what is wrong with JSON. It leaves out the offset, because people need the line.
func syntaxFault(err *jsontext.SyntacticError) error {
	switch {
	case errors.Is(err, jsontext.ErrDuplicateName):
		return fmt.Errorf("an object has the name %q twice", err.JSONPointer.LastToken())
	case errors.Is(err, io.ErrUnexpectedEOF):
		return errors.New("it is not valid JSON: it ends before all brackets and quotes are closed")
	}
	return fmt.Errorf("it is not valid JSON: %w", err.Err)
}

// whyNoObject returns the reason why isObject refuses a text.
func whyNoObject(text jsontext.Value) error {
	if text.Kind() != '{' {
		return errors.New("it is not a JSON object")
	}
	var syntax *jsontext.SyntacticError
	if _, err := jsontext.NewDecoder(bytes.NewReader(text)).ReadValue(); errors.As(err, &syntax) {
		return syntaxFault(syntax)
	}
	return errors.New("there is something after the JSON object; give each object a line of its own")
}

// checkWrapped returns an error if an object is no record itself, but contains the records: as {"items":[{…},{…}]} does, or
// {"17":{…},"18":{…}}.
func (m *mapping) checkWrapped(r jsonRecord) error {
	fields := m.fields()
	isRecord := func(p jsonparts.Part) bool {
		return p.Value.Kind() == '{' && slices.ContainsFunc(fields, func(name string) bool {
			value, _ := member(p.Value, name) // it is valid
			return value != nil
		})
	}
	if isRecord(jsonparts.Part{Value: r.text}) {
		return nil
	}
	const wrapped = "the fields of --map are not in this object, but in the objects inside of it: unpack them first, as with jq -c '%s'"
	parts, _ := jsonparts.Of(r.text) // it is valid
	for _, p := range parts {
		if p.Value.Kind() != '[' {
			continue
		}
		if items, _ := jsonparts.Of(p.Value); slices.ContainsFunc(items, isRecord) {
			return fmt.Errorf(wrapped, fmt.Sprintf(".%s[]", quote(nil, p.Name)))
		}
	}
	hasOther := slices.ContainsFunc(parts, func(p jsonparts.Part) bool { return !isRecord(p) })
	if len(parts) > 1 && !hasOther {
		return fmt.Errorf(wrapped, ".[]")
	}
	return nil
}
