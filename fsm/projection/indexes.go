package projection

import (
	"bytes"
	"cmp"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"cairn/event"
	"cairn/fsm/projection/expr"
	"cairn/fsm/projection/sortkey"
)

// Limits of the secondary indexes of one projection.
const (
	MaxIndexes     = 8
	MaxIndexFields = 6
)

// Index is a compiled secondary index, which sorts the rows of a projection by fields of their state. Every row has
// exactly one entry in it, so an index can neither fail nor change a row.
type Index struct {
	Name   string
	number byte // rank of Name among the projection's indexes
	fields []indexField
}

// indexField is a field of the state, written as name, number(name), time(name) or nocase(name).
type indexField struct {
	name      string // member names, separated by dots
	collation string // how strings compare: asNumber, asTime, asNoCase, or "" for byte order
}

const (
	asNumber = "number"
	asTime   = "time"
	asNoCase = "nocase"
)

// These bound the time that Apply spends on a field. Stored entries depend on them, so they must never change.
const (
	maxFolded = 512 // leading characters whose case asNoCase ignores
	maxParsed = 64  // bytes of the longest text that asNumber and asTime parse
)

// decodeIndexes reads the member "indexes". An empty object leaves d.Indexes nil.
func (d *Definition) decodeIndexes(dec *event.Decoder) error {
	all := map[string][]string{}
	return object(dec, func(name string, dec *event.Decoder) error {
		var fields []string
		err := texts(dec, &fields)
		all[name] = fields
		d.Indexes = all
		return err
	})
}

// SameRows reports whether two definitions are equal except for their indexes.
func (d *Definition) SameRows(other *Definition) bool {
	if d == other {
		return true
	}
	a, b := *d, *other
	a.Indexes, b.Indexes = nil, nil
	return bytes.Equal(a.Canonical(), b.Canonical())
}

// SameFold reports whether two definitions compute the same rows if they receive the same data. Unlike SameRows, on which
// stored events depend, it ignores guards, schema versions and the edition.
func (d *Definition) SameFold(other *Definition) bool {
	if d == other {
		return true
	}
	rest := *d
	rest.Guards = other.Guards
	rest.Schemas = other.Schemas
	rest.Readers = other.Readers
	rest.Edition = other.Edition
	return rest.SameRows(other)
}

// reindexes returns the generation from whose definition d differs in its indexes and nothing else, or nil.
func (c *Catalog) reindexes(d *Definition) *Generation {
	g := c.names[d.Name].withSameRows(d)
	if g != nil && !maps.EqualFunc(g.def.Indexes, d.Indexes, slices.Equal) {
		return g
	}
	return nil
}

func compileIndexes(sources map[string][]string) (all []*Index, err error) {
	if len(sources) > MaxIndexes {
		return nil, wrong("indexes", "has %d indexes, the limit is %d", len(sources), MaxIndexes)
	}
	for number, name := range slices.Sorted(maps.Keys(sources)) {
		index := &Index{Name: name, number: byte(number)}
		path := "indexes." + name
		if err := event.CheckName(name); err != nil {
			return nil, DefinitionError(path, err)
		}
		if n := len(sources[name]); n == 0 || n > MaxIndexFields {
			return nil, wrong(path, "must have 1 to %d fields", MaxIndexFields)
		}
		for i, source := range sources[name] {
			field, ok := parseIndexField(source)
			if !ok {
				return nil, wrong(fmt.Sprintf("%s[%d]", path, i), "must be a field of the state without 'state.', "+
					"such as total, address.city, number(price), time(placed) or nocase(name); a query chooses the direction")
			}
			if index.has(field.name) {
				return nil, wrong(path, "lists the field %s twice", field.name)
			}
			index.fields = append(index.fields, field)
		}
		all = append(all, index)
	}
	return all, nil
}

func parseIndexField(source string) (f indexField, ok bool) {
	f.name = source
	for _, collation := range []string{asNumber, asTime, asNoCase} {
		if inner, ok := strings.CutPrefix(source, collation+"("); ok && strings.HasSuffix(inner, ")") {
			f = indexField{inner[:len(inner)-1], collation}
		}
	}
	// Reject the syntax of CEL and of other databases, which would silently index a field that no row has.
	foreign := strings.ContainsAny(f.name, "()[], ") || strings.HasPrefix(f.name, "state.") || strings.HasPrefix(f.name, "-")
	hasEmptyMember := slices.Contains(strings.Split(f.name, "."), "")
	return f, !foreign && !hasEmptyMember
}

func (x *Index) has(name string) bool {
	return slices.ContainsFunc(x.fields, func(f indexField) bool { return f.name == name })
}

// Indexes returns the projection's secondary indexes, sorted by name.
func (p *Projection) Indexes() []*Index { return p.indexes }

// StateOf returns the state that readers see for an existing row.
func (p *Projection) StateOf(row *Row) (expr.Value, error) {
	if row.State == nil {
		return p.init, nil
	}
	return expr.Parse(row.State)
}

// AppendEntry appends the entry of a row: the number of the index, the sort key of each field, and the row's key.
func (x *Index) AppendEntry(dst []byte, key string, state expr.Value) []byte {
	dst = append(dst, x.number)
	for _, f := range x.fields {
		dst = f.appendKey(dst, f.valueIn(state))
	}
	return append(dst, key...)
}

func (f indexField) valueIn(state expr.Value) expr.Value {
	for name := range strings.SplitSeq(f.name, ".") {
		state, _ = state.Member(name)
	}
	return state
}

// Warnings returns a message for each field of the index that has no usable value in any of the given row states.
func (x *Index) Warnings(states iter.Seq[expr.Value]) (warnings []string) {
	for _, f := range x.fields {
		if why := f.whyUnusable(states); why != "" {
			warnings = append(warnings, fmt.Sprintf("indexes.%s: matches none of the tested rows, because %s.", x.Name, why))
		}
	}
	return warnings
}

func (f indexField) whyUnusable(states iter.Seq[expr.Value]) (why string) {
	for state := range states {
		v := f.valueIn(state)
		_, isTime := sortkey.ParseTime(v.Text())
		parsed, _ := expr.Parse([]byte(v.Text())) // null if the text is not JSON
		switch {
		case v.Kind() == expr.Null:
			why = cmp.Or(why, "they have no field "+f.name)
		case v.Kind() == expr.List:
			why = f.name + " is a list: use parts to get one row for each element"
		case v.Kind() == expr.Map:
			why = f.name + " is an object: index one of its fields"
		case f.collation == asTime && !isTime:
			why = f.name + " is not a date or time in text form: index a number without time()"
		case f.collation == asNumber && v.Kind() != expr.Number && parsed.Kind() != expr.Number:
			why = f.name + " is not a number"
		default:
			return ""
		}
	}
	return why
}

// appendKey appends the sort key of a value that has a JSON form. It is the same for the value parsed from that form.
func (f indexField) appendKey(dst []byte, v expr.Value) []byte {
	switch v.Kind() {
	case expr.Null:
		return append(dst, sortkey.Null)
	case expr.Bool:
		return sortkey.AppendBool(dst, v.Truth())
	case expr.Number:
		text, _ := v.AppendJSON(nil, MaxState) // a state has at most that many bytes
		return sortkey.AppendNumber(dst, string(text))
	case expr.Timestamp, expr.Duration:
		quoted, _ := v.AppendJSON(make([]byte, 0, maxParsed), MaxState) // their texts need no escapes
		return f.appendKey(dst, expr.TextOf(string(quoted[1:len(quoted)-1])))
	case expr.String:
		if f.collation == asNumber && len(v.Text()) <= maxParsed {
			if n, err := expr.Parse([]byte(v.Text())); err == nil && n.Kind() == expr.Number {
				return f.appendKey(dst, n)
			}
		}
		if f.collation == asTime && len(v.Text()) <= maxParsed {
			if t, ok := sortkey.ParseTime(v.Text()); ok {
				return sortkey.AppendTime(dst, t)
			}
		}
		return sortkey.AppendText(dst, f.text(v))
	}
	return append(dst, sortkey.Other)
}

// text returns a string in the form in which the field compares it.
func (f indexField) text(v expr.Value) string {
	text := v.Text()
	if f.collation != asNoCase {
		return text
	}
	characters := 0
	for at := range text {
		characters++
		if characters > maxFolded {
			return sortkey.FoldCase(text[:at]) + text[at:]
		}
	}
	return sortkey.FoldCase(text)
}
