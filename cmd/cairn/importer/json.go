package importer

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"slices"

	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/textfile"
	"cairn/internal/jsonparts"
)

// whyNoObject explains why isObject rejects text.
func whyNoObject(text jsontext.Value) error {
	if text.Kind() != '{' {
		return errors.New("it is not a JSON object")
	}
	var syntax *jsontext.SyntacticError
	if _, err := jsontext.NewDecoder(bytes.NewReader(text)).ReadValue(); errors.As(err, &syntax) {
		return textfile.SyntaxFault(syntax)
	}
	return errors.New("unexpected text after the JSON object; put each object on its own line")
}

// checkWrapped returns an error if an object wraps the records instead of being one, like {"items":[{…},{…}]} or {"17":{…},"18":{…}}.
func (m *mapping) checkWrapped(r jsonRecord) error {
	fields := m.fields()
	isRecord := func(p jsonparts.Part) bool {
		return p.Value.Kind() == '{' && slices.ContainsFunc(fields, func(name string) bool {
			value, _ := member(p.Value, name) // the JSON has been validated
			return value != nil
		})
	}
	if isRecord(jsonparts.Part{Value: r.text}) {
		return nil
	}
	const wrapped = "the fields of --map are not in this object, but in the objects inside of it: unpack them first, as with jq -c '%s'"
	parts, _ := jsonparts.Of(r.text) // the JSON has been validated
	for _, p := range parts {
		if p.Value.Kind() != '[' {
			continue
		}
		if items, _ := jsonparts.Of(p.Value); slices.ContainsFunc(items, isRecord) {
			return fmt.Errorf(wrapped, fmt.Sprintf(".%s[]", cli.AppendQuoted(nil, p.Name)))
		}
	}
	hasOther := slices.ContainsFunc(parts, func(p jsonparts.Part) bool { return !isRecord(p) })
	if len(parts) > 1 && !hasOther {
		return fmt.Errorf(wrapped, ".[]")
	}
	return nil
}
