package projection

import (
	"bytes"
	"encoding/json/jsontext"
	"maps"

	"cairn/event"
	"cairn/fsm/projection/expr"
	"cairn/fsm/projection/schema"
)

// Reads is the set of payload fields that projections read from events of one type.
//
// It determines an event's extract: the fields that are retained when the event is deleted, so that rows can be rebuilt.
// If the rules read only event.data.total, the extract of {"name":"Ann","total":5} is {"total":5}.
type Reads struct {
	data, meta map[string]bool // top-level field names
	all        bool            // an expression may read any field
}

// ReadsOf returns the payload fields that the given generations read from events of a type.
func ReadsOf(typ string, all []*Generation) *Reads {
	r := newReads()
	for _, g := range all {
		r.add(g.reads(g.rulesOf(typ)))
	}
	return r
}

func newReads() *Reads { return &Reads{data: map[string]bool{}, meta: map[string]bool{}} }

// reads returns the payload fields that the key and the given rules read.
func (p *Projection) reads(rules *rules) *Reads { return p.readsBy(p.programs(rules), rules) }

// readsBy returns the payload fields that some of the expressions for the given rules read.
func (p *Projection) readsBy(programs []*program, rules *rules) *Reads {
	r := newReads()
	for _, program := range programs {
		r.all = program.AddReads(r.data, "event", "data") || program.AddReads(r.meta, "event", "meta") || r.all
	}
	r.all = r.all || p.Parted() && rules.parts == nil // without a parts rule, the part variable exposes all of event.data
	return r
}

// FieldsRead returns the data fields on which the rules and guards for a type depend.
func (p *Projection) FieldsRead(typ string) schema.Fields {
	if folds, guarded := p.Concerns(typ); !folds && !guarded {
		return schema.Fields{}
	}
	return p.reads(p.rulesOf(typ)).fields()
}

// foldReads returns the payload fields that g needs to apply an accepted event of a type, for which no guard runs.
func (g *Generation) foldReads(typ string) *Reads {
	rules := *g.rulesOf(typ)
	if !rules.folds() && g.Version >= event.ClusterVersionStranded {
		return newReads()
	}
	rules.guards = nil
	return g.reads(&rules)
}

func (r *Reads) add(other *Reads) {
	maps.Copy(r.data, other.data)
	maps.Copy(r.meta, other.meta)
	r.all = r.all || other.all
}

// covers reports whether r includes all fields of other.
func (r *Reads) covers(other *Reads) bool {
	return r.all || !other.all && isSubset(other.data, r.data) && isSubset(other.meta, r.meta)
}

func isSubset(part, whole map[string]bool) bool {
	for name := range part {
		if !whole[name] {
			return false
		}
	}
	return true
}

func (r *Reads) fields() schema.Fields { return schema.Fields{Names: r.dataFields(), All: r.all} }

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
func membersOf(b []byte, names map[string]bool) (reduced []byte, ok bool) {
	v, err := expr.Parse(b)
	if err != nil {
		return nil, false
	}
	if v.Kind() != expr.Map {
		return []byte(emptied[v.Kind()]), true
	}

	decoder := jsontext.NewDecoder(bytes.NewReader(b))
	_, err = decoder.ReadToken()
	reduced = []byte{'{'}
	for err == nil && decoder.PeekKind() == '"' {
		var token jsontext.Token
		token, err = decoder.ReadToken()
		if err != nil {
			break
		}
		name := token.String()
		var value jsontext.Value
		value, err = decoder.ReadValue()
		if err != nil || !names[name] {
			continue
		}
		if len(reduced) > 1 {
			reduced = append(reduced, ',')
		}
		reduced, err = jsontext.AppendQuote(reduced, name)
		if err != nil {
			break
		}
		reduced = append(reduced, ':')
		reduced = append(reduced, value...)
	}
	return append(reduced, '}'), err == nil
}
