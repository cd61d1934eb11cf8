package importer

import (
	"cmp"
	"crypto/sha256"
	"encoding/json/jsontext"
	"fmt"
	"regexp"
	"strings"

	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/importer/sheet"
	"cairn/cmd/cairn/words"
	"cairn/internal/jsonparts"
)

type tableRow struct {
	columns []string
	cells   []sheet.Cell
}

func (r tableRow) field(name string) (string, jsontext.Value, error) {
	i := sheet.Find(r.columns, name)
	if i < 0 { // an optional field of a store
		return "", nil, nil
	}
	return r.cells[i].Text, cellValue(&r.cells[i]), nil
}

// cellValue returns a cell as JSON. It is a string even if it looks like a number, because it may be a
// postcode. Empty cells have no value.
func cellValue(c *sheet.Cell) jsontext.Value {
	switch {
	case c.Text == "" && !c.EmptyText:
		return nil
	case c.Number:
		return jsontext.Value(c.Text)
	}
	return cli.AppendQuoted(nil, c.Text)
}

func (r tableRow) all() (jsontext.Value, error) {
	var o object
	for i := range r.cells {
		value := cellValue(&r.cells[i])
		if r.columns[i] == "" && r.cells[i].EmptyText {
			continue
		}
		if r.columns[i] == "" && value != nil {
			return nil, fmt.Errorf("column %d has no name in the header, but here it contains %q; if the header is another line, name it with --header", i+1, words.Truncate(r.cells[i].Raw, 40))
		}
		o.add(r.columns[i], value)
	}
	return o.end(), nil
}

func (r tableRow) filled() (names []string) {
	for i := range r.cells {
		if r.cells[i].Text != "" {
			names = append(names, r.columns[i])
		}
	}
	return names
}

// digest identifies a row by its raw cells, regardless of column types. Stored event IDs are derived from it, so it must never change.
// earlierImports detects rows that differ only in formatting.
func (r tableRow) digest() [sha256.Size]byte {
	var o object
	for i := range r.cells {
		if raw := cmp.Or(r.cells[i].OldRaw, r.cells[i].Raw); raw != "" {
			o.add(r.columns[i], cli.AppendQuoted(nil, raw))
		}
	}
	return sha256.Sum256(o)
}

type jsonRecord struct {
	text  jsontext.Value
	parts []jsonparts.Part
}

func (r jsonRecord) field(name string) (string, jsontext.Value, error) {
	value, err := memberOf(r.parts, name)
	switch {
	case err != nil || value == nil:
		return "", nil, err
	case value.Kind() == '"':
		text, err := jsontext.AppendUnquote(nil, value)
		return string(text), value, err
	case value.Kind() == '0':
		return wholeNumber.ReplaceAllString(string(value), "$1"), value, nil
	}
	return string(value), value, nil
}

// wholeNumber matches an integer written as 7.0, which must yield the same stream name as 7.
var wholeNumber = regexp.MustCompile(`^(-?\d+)\.0+$`)

func (r jsonRecord) all() (jsontext.Value, error) { return r.text, nil }

func (r jsonRecord) filled() (names []string) {
	for _, p := range r.parts {
		if p.Value.Kind() != 'n' {
			names = append(names, p.Name)
		}
	}
	return names
}

func (r jsonRecord) digest() [sha256.Size]byte { return sha256.Sum256(r.text) }

// member returns the value at a dotted path such as customer.name, or nil if it is missing or null. It also descends into objects that are
// encoded as JSON strings.
func member(object jsontext.Value, path string) (jsontext.Value, error) {
	if object.Kind() == '"' {
		text, err := jsontext.AppendUnquote(nil, object)
		object = text
		if err != nil || !isObject(object) {
			return nil, err
		}
	}
	if object.Kind() != '{' {
		return nil, nil
	}
	all, err := jsonparts.Of(object)
	if err != nil {
		return nil, err
	}
	return memberOf(all, path)
}

func memberOf(all []jsonparts.Part, path string) (found jsontext.Value, err error) {
	for _, p := range all {
		rest, inside := strings.CutPrefix(path, p.Name+".")
		switch {
		case p.Name == path && p.Value.Kind() == 'n':
			return nil, nil
		case p.Name == path:
			return p.Value, nil
		case inside && found == nil:
			if found, err = member(p.Value, rest); err != nil {
				return nil, err
			}
		}
	}
	return found, err
}
