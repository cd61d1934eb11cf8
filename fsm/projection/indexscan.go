package projection

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"cairn/fsm/projection/expr"
	"cairn/fsm/projection/sortkey"
)

// IndexQuery selects a range of a secondary index.
type IndexQuery struct {
	Name string
	// Match maps leading fields of the index to scalar values. The zero Value selects all rows.
	Match expr.Value
	// Range maps the next field to an object with the operators gt, gte, lt, lte and prefix. It is separate from Match,
	// so that user input in place of a value can never select a range.
	Range      expr.Value
	Descending bool
}

// QueryError is the reason why a query does not fit the indexes of a projection.
type QueryError struct{ Parameter, Reason string }

// Error implements error.
func (e *QueryError) Error() string { return e.Parameter + ": " + e.Reason }

func badQuery(parameter, format string, args ...any) error {
	return &QueryError{parameter, fmt.Sprintf(format, args...)}
}

// Scan is the range [From, To) of index entries that a query has yet to read.
//
// Entries sort by their fields in order, so a query is one contiguous range of keys. In an index on (city, total), matching
// the city "Rome" narrows the range to the prefix index │ "Rome". Adding gte 10 for total moves From to index │ "Rome" │ 10.
type Scan struct {
	*Index
	From, To   []byte
	Descending bool
	Equal      []byte // common prefix of the entries: the number of the index, and the fields with a single value
}

// Scan returns the entries that q selects. The error is a *QueryError.
func (p *Projection) Scan(q IndexQuery) (*Scan, error) {
	number := slices.IndexFunc(p.indexes, func(x *Index) bool { return x.Name == q.Name })
	if number < 0 {
		names := slices.Sorted(maps.Keys(p.def.Indexes))
		return nil, badQuery("index", "the projection has no index %q (it has %s): add it to the definition",
			q.Name, cmp.Or(strings.Join(names, ", "), "none"))
	}

	s := &Scan{Index: p.indexes[number], Descending: q.Descending, Equal: []byte{byte(number)}}
	s.From, s.To = s.Equal, sortkey.End(s.Equal)
	checkFields := func(parameter string, fields expr.Value) error {
		for name := range fields.Members() {
			if !s.has(name) {
				return badQuery(parameter, "index %s has no field %q, only %v: filter other fields with where", s.Name, name, p.def.Indexes[s.Name])
			}
		}
		return nil
	}
	if err := cmp.Or(checkFields("match", q.Match), checkFields("range", q.Range)); err != nil {
		return nil, err
	}
	if err := s.applyMatch(q.Match); err != nil {
		return nil, err
	}
	return s, s.applyRange(q)
}

// applyMatch limits each leading field to its value.
func (s *Scan) applyMatch(match expr.Value) error {
	for _, f := range s.fields[:match.Len()] {
		v, given := match.Member(f.name)
		if !given {
			return badQuery("match", "needs a value for %q, because it also has a later field of index %s", f.name, s.Name)
		}
		if v.Kind() == expr.Map || v.Kind() == expr.List {
			return badQuery("match."+f.name, "must be a string, a number, a boolean or null: to select several values, use range or where")
		}
		key, err := f.operand("match."+f.name, v)
		if err != nil {
			return err
		}
		s.Equal = slices.Concat(s.Equal, key)
		s.within(s.Equal)
	}
	return nil
}

// applyRange limits the field that follows those of q.Match.
func (s *Scan) applyRange(q IndexQuery) error {
	for name, bounds := range q.Range.Members() {
		if _, matched := q.Match.Member(name); matched {
			return badQuery("range."+name, "is also in match: remove one of them")
		}
		f := s.fields[q.Match.Len()]
		if f.name != name {
			return badQuery("range."+name, "needs a value in match for %q, which comes earlier in index %s: add it, or use where", f.name, s.Name)
		}
		if bounds.Kind() != expr.Map {
			return badQuery("range."+name, "must be an object with gt, gte, lt, lte or prefix: pass a single value in match")
		}
		for operator, v := range bounds.Members() {
			if err := s.bound(f, operator, v); err != nil {
				return err
			}
		}
	}
	return nil
}

// bound applies one operator of a range.
func (s *Scan) bound(f indexField, operator string, v expr.Value) error {
	path := "range." + f.name + "." + operator
	switch {
	case v.Kind() == expr.Null:
		return badQuery(path, "must not be null: omit it for an open range")
	case len(f.text(v)) > sortkey.MaxText:
		return badQuery(path, "is longer than the %d bytes by which an index sorts text: shorten it", sortkey.MaxText)
	case operator == "prefix" && (v.Kind() != expr.String || f.collation == asTime || f.collation == asNumber):
		return badQuery(path, "applies only to text: use gte and lt")
	}

	key, err := f.operand(path, v)
	if err != nil {
		return err
	}
	s.within(slices.Concat(s.Equal, key[:1])) // a range excludes missing fields and values of other types
	key = slices.Concat(s.Equal, key)
	switch operator {
	case "gt":
		s.narrow(sortkey.End(key), s.To)
	case "gte":
		s.narrow(key, s.To)
	case "lt":
		s.narrow(s.From, key)
	case "lte":
		s.narrow(s.From, sortkey.End(key))
	case "prefix":
		s.within(sortkey.AppendPrefix(slices.Clone(s.Equal), f.text(v)))
	default:
		return badQuery(path, "is not an operator: use gt, gte, lt, lte or prefix")
	}
	return nil
}

// operand returns the sort key of a value in a query.
func (f indexField) operand(path string, v expr.Value) ([]byte, error) {
	key := f.appendKey(nil, v)
	switch {
	case key[0] == sortkey.Other:
		return nil, badQuery(path, "must be a string, a number or a boolean")
	case key[0] == sortkey.Text && f.collation == asNumber:
		return nil, badQuery(path, "must be a number, such as 9.5")
	case key[0] != sortkey.Time && key[0] != sortkey.Null && f.collation == asTime:
		return nil, badQuery(path, "must be a time, such as 2026-03-05 or 2026-03-05T08:00:00+01:00")
	}
	return key, nil
}

func (s *Scan) within(prefix []byte) { s.narrow(prefix, sortkey.End(prefix)) }

// narrow intersects the range with [from, to).
func (s *Scan) narrow(from, to []byte) {
	if bytes.Compare(from, s.From) > 0 {
		s.From = from
	}
	if bytes.Compare(to, s.To) < 0 {
		s.To = to
	}
}

// Pass removes an entry, and all that the scan reads before it, from the range.
func (s *Scan) Pass(entry []byte) {
	if s.Descending {
		s.narrow(s.From, entry)
	} else {
		s.narrow(append(slices.Clip(entry), 0), s.To)
	}
}

// Identity is the same for all scans of indexes with the same fields that match the same values.
func (s *Scan) Identity() []byte { return append([]byte(expr.Quote(s.fields)), s.Equal[1:]...) }
