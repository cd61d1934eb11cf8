package importer

import (
	"encoding/json/jsontext"
	"fmt"
	"maps"
	"slices"
	"strings"

	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/importer/sheet"
	"cairn/event"
	"cairn/internal/jsonparts"
)

// rowContent is an event's data in a normalized form, for detecting duplicates that are formatted differently.
type rowContent struct {
	e       *event.Event
	exact   map[string]string // canonical JSON by field name
	plain   map[string]string // like exact, but also normalizes numbers, dates and phrases inside strings
	figures []string          // the plain values that are numbers or dates
	hasDate bool
}

// fieldsOf returns the non-null fields of data. A value that is not an object counts as one field.
func fieldsOf(data jsontext.Value) []jsonparts.Part {
	if data.Kind() == '{' {
		if all, err := jsonparts.Of(data); err == nil {
			return slices.DeleteFunc(all, func(p jsonparts.Part) bool { return p.Value.Kind() == 'n' })
		}
	}
	return []jsonparts.Part{{Value: data}}
}

func contentOf(e *event.Event) rowContent {
	c := rowContent{e: e, exact: make(map[string]string), plain: make(map[string]string)}
	for _, p := range fieldsOf(e.Data) {
		exact := exactJSON(p.Value)
		c.exact[p.Name], c.plain[p.Name] = exact, exact
		isFigure := p.Value.Kind() == '0'
		if text, err := jsontext.AppendUnquote(nil, p.Value); err == nil {
			plain, isDate := sheet.Plain(string(text))
			c.plain[p.Name] = plainPhrase(plain)
			c.hasDate = c.hasDate || isDate
			isFigure = isDate || sheet.IsNumber(string(text))
		}
		if isFigure {
			c.figures = append(c.figures, c.plain[p.Name])
		}
	}
	return c
}

// plainPhrase lowercases a phrase and collapses its whitespace. A single word is unchanged, because it may be a case-sensitive code.
func plainPhrase(text string) string {
	if words := strings.Fields(text); len(words) > 1 {
		return strings.ToLower(strings.Join(words, " "))
	}
	return text
}

// exactJSON returns a canonical form of v that keeps all significant digits.
func exactJSON(v jsontext.Value) string {
	switch kind := v.Kind(); kind {
	case '"':
		if text, err := jsontext.AppendUnquote(nil, v); err == nil {
			return string(cli.AppendQuoted(nil, string(text)))
		}
	case '0':
		if strings.Contains(string(v), ".") && !strings.ContainsAny(string(v), "eE") {
			return strings.TrimSuffix(strings.TrimRight(string(v), "0"), ".")
		}
	case '{', '[':
		all, err := jsonparts.Of(v)
		if err != nil {
			break
		}
		texts := make([]string, len(all)) // array elements are named by their index
		for i, p := range all {
			texts[i] = string(cli.AppendQuoted(nil, p.Name)) + exactJSON(p.Value)
		}
		slices.Sort(texts)
		return fmt.Sprint(kind, texts)
	}
	return string(v)
}

func (c *rowContent) names() []string { return slices.Sorted(maps.Keys(c.exact)) }

// sameKey is equal for events with the same content. The strings "1.1" and "1.10" may be different version numbers, so they count as equal
// only if the events also share a date.
func (c *rowContent) sameKey() countKey {
	values := c.exact
	if c.hasDate {
		values = c.plain
	}
	tags := strings.Join(slices.Sorted(slices.Values(c.e.Tags)), " ")
	return c.key(values, c.names(), "same", tags, c.e.CorrelationID, c.e.CausationID, exactJSON(withoutOriginalTime(*c.e).Meta))
}

// alikeKey is equal for events that agree in the named fields.
func (c *rowContent) alikeKey(names []string) countKey { return c.key(c.plain, names, "alike") }

// figuresKey is equal for events with the same dates and numbers, regardless of other strings and of field names. ok is false unless the
// event has a date and at least one other date or number.
func (c *rowContent) figuresKey() (key countKey, ok bool) {
	parts := append([]string{"figures", c.e.Stream, c.e.Type}, slices.Sorted(slices.Values(c.figures))...)
	return keyOf(parts...), c.hasDate && len(c.figures) > 1
}

func (c *rowContent) key(values map[string]string, names []string, parts ...string) countKey {
	parts = append(parts, c.e.Stream, c.e.Type)
	for _, name := range names {
		parts = append(parts, name, values[name])
	}
	return keyOf(parts...)
}
