package schema

import (
	"cmp"
	"math/big"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"cairn/fsm/projection/expr"
)

// Nearly all data is valid, and most schemas use only a few keywords. The validator library needs its own copy of the data, and
// allocates for every value, which would dominate a build or the check of a release. This file recognizes the common case from the
// parsed data alone. It never rejects data, so the library remains the only source of violations.

// commonKeywords are the fields of a jsonschema.Schema that conforms evaluates, followed by those that restrict no data.
var commonKeywords = []string{
	"Bool", "Ref", "AllOf", "AnyOf", "Types", "Enum", "Const", "Format", "Required", "Properties", "AdditionalProperties",
	"Items2020", "MinItems", "MaxItems", "MinLength", "MaxLength", "Pattern", "Minimum", "Maximum", "ExclusiveMinimum", "ExclusiveMaximum",
	"DraftVersion", "Location", "ID", "Anchor", "Title", "Description", "Default", "Comment", "ReadOnly", "WriteOnly", "Examples", "Deprecated",
}

// hasRareKeyword reports whether s sets any other field, including one that a later version of the library adds.
func hasRareKeyword(s *jsonschema.Schema) bool {
	for field, value := range reflect.ValueOf(s).Elem().Fields() {
		if field.IsExported() && !value.IsZero() && !slices.Contains(commonKeywords, field.Name) {
			return true
		}
	}
	return false
}

// accepts reports whether data is certain to be valid and within all limits. If so, v is its parsed form, and work is the result of
// document.work for it.
func (d *document) accepts(data []byte) (v expr.Value, work float64, ok bool) {
	if !d.isSimple {
		return v, 0, false
	}
	v, err := expr.Parse(data)
	if err != nil {
		return v, 0, false
	}
	var m measure
	m.visitParsed(v, 0)
	work = d.work(&m)
	mostMatching := work * float64(len(data)+1) * float64(d.weight) // each evaluation matches at most one pattern against one string
	isAffordable := m.number == "" && work <= maxCost && mostMatching <= maxMatching
	return v, work, isAffordable && conforms(d.schema, v)
}

// visitParsed is like visit, but does not set m.path.
func (m *measure) visitParsed(v expr.Value, depth int) {
	m.values++
	m.depth = max(m.depth, depth)
	if v.Kind() == expr.Number && !countable(v.NumberText()) {
		m.number = v.NumberText()
	}
	for _, member := range v.Members() {
		m.visitParsed(member, depth+1)
	}
	for i := 0; v.Kind() == expr.List && i < v.Len(); i++ {
		m.visitParsed(v.Element(i), depth+1)
	}
}

// conforms reports whether v is certain to be valid under a schema with only commonKeywords. A nil schema accepts everything.
func conforms(s *jsonschema.Schema, v expr.Value) bool {
	switch {
	case s == nil:
		return true
	case s.Bool != nil:
		return *s.Bool
	case s.Types != nil && !hasType(*s.Types, v),
		s.Const != nil && !isAmong(v, *s.Const),
		s.Enum != nil && !isAmong(v, s.Enum.Values...),
		s.Format != nil && s.Format.Validate(v.Any()) != nil,
		!conforms(s.Ref, v),
		slices.ContainsFunc(s.AllOf, func(part *jsonschema.Schema) bool { return !conforms(part, v) }),
		len(s.AnyOf) > 0 && !slices.ContainsFunc(s.AnyOf, func(choice *jsonschema.Schema) bool { return conforms(choice, v) }):
		return false
	}

	switch v.Kind() {
	case expr.Map:
		return objectConforms(s, v)
	case expr.List:
		return listConforms(s, v)
	case expr.String:
		return textConforms(s, v.Text())
	case expr.Number:
		return numberConforms(s, v)
	}
	return true
}

func typeNamed(name string) (t jsonschema.Types) {
	t.Add(name)
	return t
}

var (
	integerType = typeNamed("integer")
	typeOfKind  = [...]jsonschema.Types{
		expr.Null: typeNamed("null"), expr.Bool: typeNamed("boolean"), expr.Number: typeNamed("number"),
		expr.String: typeNamed("string"), expr.List: typeNamed("array"), expr.Map: typeNamed("object"),
	}
)

// hasType leaves integers such as 1.0 to the library.
func hasType(types jsonschema.Types, v expr.Value) bool {
	if types&typeOfKind[v.Kind()] != 0 {
		return true
	}
	return types&integerType != 0 && v.Kind() == expr.Number && !strings.ContainsAny(v.NumberText(), ".eE")
}

// isAmong leaves lists, maps and other spellings of a number to the library.
func isAmong(v expr.Value, values ...any) bool {
	return v.Kind() != expr.List && v.Kind() != expr.Map && slices.Contains(values, v.Any())
}

func isWithin(count int, least, most *int) bool {
	return (least == nil || count >= *least) && (most == nil || count <= *most)
}

func objectConforms(s *jsonschema.Schema, v expr.Value) bool {
	for _, name := range s.Required {
		if _, ok := v.Member(name); !ok {
			return false
		}
	}
	additional, _ := s.AdditionalProperties.(*jsonschema.Schema)
	for name, member := range v.Members() {
		listed := s.Properties[name]
		isForbidden := listed == nil && s.AdditionalProperties == false
		if isForbidden || !conforms(cmp.Or(listed, additional), member) {
			return false
		}
	}
	return true
}

func listConforms(s *jsonschema.Schema, v expr.Value) bool {
	for i := range v.Len() {
		if !conforms(s.Items2020, v.Element(i)) {
			return false
		}
	}
	return isWithin(v.Len(), s.MinItems, s.MaxItems)
}

func textConforms(s *jsonschema.Schema, text string) bool {
	limitsLength := s.MinLength != nil || s.MaxLength != nil
	if limitsLength && !isWithin(utf8.RuneCountInString(text), s.MinLength, s.MaxLength) {
		return false
	}
	return s.Pattern == nil || s.Pattern.MatchString(text)
}

func numberConforms(s *jsonschema.Schema, v expr.Value) bool {
	isOutside := s.Minimum != nil && compareNumber(v, s.Minimum) < 0 ||
		s.Maximum != nil && compareNumber(v, s.Maximum) > 0 ||
		s.ExclusiveMinimum != nil && compareNumber(v, s.ExclusiveMinimum) <= 0 ||
		s.ExclusiveMaximum != nil && compareNumber(v, s.ExclusiveMaximum) >= 0
	return !isOutside
}

// compareNumber compares a countable number with a limit exactly.
func compareNumber(v expr.Value, limit *big.Rat) int {
	text := v.NumberText()
	if n, err := strconv.ParseInt(text, 10, 64); err == nil && limit.IsInt() && limit.Num().IsInt64() {
		return cmp.Compare(n, limit.Num().Int64())
	}
	exact, _ := new(big.Rat).SetString(text)
	return exact.Cmp(limit)
}
