package schema

import (
	"encoding/json"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"cairn/fsm/projection/expr"
)

const (
	orderSchema = `{"$schema":"https://json-schema.org/draft/2020-12/schema","title":"Order","type":"object","additionalProperties":false,
		"required":["id","state","total","lines"],
		"properties":{"id":{"type":"string","pattern":"^o-[0-9]+$"},"state":{"enum":["open","paid"],"default":"open"},
			"total":{"type":"number","exclusiveMinimum":0},"email":{"anyOf":[{"type":"null"},{"type":"string","format":"email","maxLength":99}]},
			"lines":{"type":"array","minItems":1,"items":{"$ref":"#/$defs/line"}}},
		"$defs":{"line":{"description":"One product.","properties":{"sku":{"type":"string"},"count":{"type":"integer","minimum":1}}}}}`
	orderData = `{"id":"o-17","state":"paid","total":19.99,"email":"ann@example.com","lines":[{"sku":"a","count":1},{"sku":"b","count":3}]}`
)

func TestAccepts_TypicalSchema(t *testing.T) {
	if _, _, ok := compiled(t, orderSchema).accepts([]byte(orderData)); !ok {
		t.Error("a typical event is left to the library, want it accepted")
	}
}

// Valid data that exceeds a limit of the validation is a violation too.
func TestAccepts_KeepsLimits(t *testing.T) {
	for _, c := range []struct{ source, data, want string }{
		{`{}`, `[1e1001]`, "too large an exponent"},
		{`{"pattern":"^(a{1,50}){1,9}"}`, `"` + strings.Repeat("a", 500_000) + `"`, "too much text"},
		{`{"anyOf":[{"items":{"$ref":"#"}},{"items":{"$ref":"#"}}]}`, strings.Repeat("[", 30) + strings.Repeat("]", 30), "too much work"},
		{`{}`, strings.Repeat("[", 129) + strings.Repeat("]", 129), "nested deeper"},
	} {
		if found := compiled(t, c.source).validate([]byte(c.data)); len(found) != 1 || !strings.Contains(found[0].Message, c.want) {
			t.Errorf("%s: got %v, want %q", c.source, found, c.want)
		}
	}
}

var (
	anyNumber = rapid.SampledFrom([]json.Number{"0", "-0", "1", "1.0", "1.5", "2", "2e0", "1E-1", "-1", "9223372036854775807", "9223372036854775808"})
	anyName   = rapid.SampledFrom([]string{"a", "b", "c"})
)

func anyData(t *rapid.T, depth int) any {
	element := rapid.Custom(func(t *rapid.T) any { return anyData(t, depth+1) })
	switch kind := rapid.IntRange(0, 5).Draw(t, "kind"); {
	case kind == 0 && depth < 2:
		return rapid.MapOfN(anyName, element, 0, 3).Draw(t, "object")
	case kind == 1 && depth < 2:
		return rapid.SliceOfN(element, 0, 3).Draw(t, "list")
	case kind <= 3:
		return anyNumber.Draw(t, "number")
	}
	return rapid.SampledFrom([]any{"", "a", "ab", "éé", "1", "2027-01-04", true, false, nil}).Draw(t, "scalar")
}

func anySchema(t *rapid.T, depth int) any {
	if depth > 0 && rapid.IntRange(0, 9).Draw(t, "form") == 9 {
		return rapid.Bool().Draw(t, "boolean")
	}
	subschema := rapid.Custom(func(t *rapid.T) any { return anySchema(t, depth+1) })
	data := rapid.Custom(func(t *rapid.T) any { return anyData(t, 1) })
	types := rapid.SampledFrom([]string{"null", "boolean", "integer", "number", "string", "array", "object"})
	keywords := []struct {
		names string
		value *rapid.Generator[any]
	}{
		{"type", rapid.SliceOfNDistinct(types, 1, 3, rapid.ID).AsAny()},
		{"const", data},
		{"enum", rapid.SliceOfN(data, 1, 3).AsAny()},
		{"required", rapid.SliceOfNDistinct(anyName, 1, 2, rapid.ID).AsAny()},
		{"minItems maxItems minLength maxLength minProperties", rapid.IntRange(0, 3).AsAny()},
		{"minimum maximum exclusiveMinimum exclusiveMaximum", anyNumber.AsAny()},
		{"pattern", rapid.SampledFrom([]any{"^a", "b$"})},
		{"format", rapid.Just[any]("date")},
		{"$ref", rapid.Just[any]("#/$defs/tree")},
		{"properties", rapid.MapOfN(anyName, subschema, 1, 2).AsAny()},
		{"items additionalProperties not", subschema},
		{"allOf anyOf oneOf prefixItems", rapid.SliceOfN(subschema, 1, 2).AsAny()},
	}
	if depth == 2 {
		keywords = keywords[:len(keywords)-3] // these have subschemas
	}
	s := map[string]any{}
	for range rapid.IntRange(1, 2).Draw(t, "keywords") {
		keyword := rapid.SampledFrom(keywords).Draw(t, "keyword")
		s[rapid.SampledFrom(strings.Fields(keyword.names)).Draw(t, "name")] = keyword.value.Draw(t, "value")
	}
	if depth == 0 {
		s["$defs"] = json.RawMessage(`{"tree":{"type":["array","integer"],"items":{"$ref":"#/$defs/tree"}}}`)
	}
	return s
}

// Apply validates events, so nodes of different releases would diverge if accepts disagreed with the library.
func TestAccepts_AgreesWithLibrary(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		encode := func(v any) []byte {
			text, err := json.Marshal(v)
			if err != nil {
				t.Fatal(err)
			}
			return text
		}
		for range 10 {
			source := encode(anySchema(t, 0))
			d, err := compile(expr.Newest, source, true /* formats */)
			if err != nil {
				t.Fatalf("%s: %v", source, err)
			}
			for range 20 {
				data := encode(anyData(t, 0))
				_, work, ok := d.accepts(data)
				v, measured, err := decode(data)
				if err != nil {
					t.Fatal(err)
				}
				if found := d.validateDecoded(v, measured); ok && (found != nil || work != d.work(measured)) {
					t.Fatalf("%s accepts %s with the work %v, but the library finds %v with the work %v", source, data, work, found, d.work(measured))
				}
			}
		}
	})
}

func BenchmarkValidate(b *testing.B) {
	d := compiled(b, orderSchema)
	data := []byte(orderData)
	for name, isSimple := range map[string]bool{"accepts": true, "library": false} {
		b.Run(name, func(b *testing.B) {
			d.isSimple = isSimple
			b.ReportAllocs()
			for b.Loop() {
				if found := d.validate(data); found != nil {
					b.Fatal(found)
				}
			}
		})
	}
}
