package projection

import (
	"bytes"

	"github.com/go-json-experiment/json/jsontext"

	"cairn/event"
	"cairn/fsm/projection/expr"
)

// Reads is the set of payload fields that projections read from events of one type.
type Reads struct {
	data, meta map[string]bool // top-level field names
	all        bool            // an expression may read any field
}

// ReadsOf returns the payload fields that the given generations read from events of a type.
func ReadsOf(typ string, all []*Generation) *Reads {
	r := &Reads{data: map[string]bool{}, meta: map[string]bool{}}
	for _, g := range all {
		rules := g.rulesOf(typ)
		for _, p := range g.programs(rules) {
			r.all = p.AddReads(r.data, "event", "data") || p.AddReads(r.meta, "event", "meta") || r.all
		}
		r.all = r.all || g.Parted() && rules.parts == nil // without a parts rule, the part variable exposes all of event.data
	}
	return r
}

// Extract returns an event's data and metadata reduced to the fields in r. Every rule gives the same result for them as
// for the full payload. ok is false if the full payload is needed.
func (r *Reads) Extract(e *event.Event) (data, meta []byte, ok bool) {
	if r.all {
		return nil, nil, false
	}
	if e.ContentType == "" && len(r.data) > 0 {
		data, ok = membersOf(e.Data, r.data)
		if !ok {
			return nil, nil, false
		}
	}
	if len(e.Meta) > 0 && len(r.meta) > 0 {
		meta, ok = membersOf(e.Meta, r.meta)
		if !ok {
			return nil, nil, false
		}
	}
	return data, meta, true
}

// emptied holds a placeholder for each kind of non-object payload. The kind must be preserved, because evaluation
// errors mention it.
var emptied = map[expr.Kind]string{expr.Null: "null", expr.Bool: "false", expr.Number: "0", expr.String: `""`, expr.List: "[]"}

// membersOf returns the JSON object b with only the named members, whose values are copied verbatim. ok is false if
// expr.Parse rejects b.
func membersOf(b []byte, names map[string]bool) (part []byte, ok bool) {
	v, err := expr.Parse(b)
	if err != nil {
		return nil, false
	}
	if v.Kind() != expr.Map {
		return []byte(emptied[v.Kind()]), true
	}

	d := jsontext.NewDecoder(bytes.NewReader(b))
	_, err = d.ReadToken()
	part = []byte{'{'}
	for err == nil && d.PeekKind() == '"' {
		var token jsontext.Token
		token, err = d.ReadToken()
		if err != nil {
			break
		}
		name := token.String()
		var value jsontext.Value
		value, err = d.ReadValue()
		if err != nil || !names[name] {
			continue
		}
		if len(part) > 1 {
			part = append(part, ',')
		}
		part, err = jsontext.AppendQuote(part, name)
		if err != nil {
			break
		}
		part = append(part, ':')
		part = append(part, value...)
	}
	return append(part, '}'), err == nil
}
