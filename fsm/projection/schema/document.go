package schema

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"cairn/event"
	"cairn/fsm/projection/expr"
)

// document is a compiled JSON Schema.
type document struct {
	schema *jsonschema.Schema
	// cost[n] is the maximum number of subschema evaluations on the path from the root of the data to a value at depth
	// n.
	cost    [event.MaxDepth + 1]float64
	matches bool // whether the schema has patterns
	memory  int  // approximate, in bytes
}

func (d *document) size() int { return d.memory }

// Estimated memory of a compiled schema, in bytes: per subschema, per byte of source, and per unit of pattern weight.
const (
	partMemory    = 1000
	textMemory    = 20
	patternMemory = 64
)

// baseURL is the URL of a document without an "$id".
const baseURL = "cairn://schema/"

// maxCost limits the subschema evaluations of one Validate call, as estimated in advance. If a schema applies itself
// twice to the same value, its cost doubles with each level of nesting.
const maxCost = 2e7

// closed is a loader that loads nothing. So the meaning of a schema never depends on the network.
type closed struct{}

var errOutside = errors.New("refers to another document")

func (closed) Load(string) (any, error) { return nil, errOutside }

// compile compiles a schema from canonical JSON. engine determines the regular expression syntax. If formats is true,
// "format" is an assertion instead of an annotation. Any error is an *Error.
func compile(engine int, source []byte, formats bool) (*document, error) {
	const at = "schema"
	doc, m, err := decode(source)
	if err != nil {
		return nil, refusef(at, "%v", err)
	}
	if m.number != "" {
		return nil, refusef(at, "has a number with too many digits, or with too large an exponent: %s", clip(m.number))
	}
	if named, ok := doc.(map[string]any)["$schema"]; ok && strings.TrimSuffix(fmt.Sprint(named), "#") != jsonschema.Draft2020.String() {
		return nil, refusef(at+".$schema", "must be %s", jsonschema.Draft2020)
	}
	c := jsonschema.NewCompiler()
	c.DefaultDraft(jsonschema.Draft2020)
	c.UseLoader(closed{})
	if formats {
		c.AssertFormat()
	}
	p := &patterns{engine: engine, known: map[string]*expr.Pattern{}}
	c.UseRegexpEngine(p.compile)
	if err := c.AddResource(baseURL, doc); err != nil {
		return nil, refusef(at, "%v", err)
	}
	s, err := c.Compile(baseURL)
	if p.fault != nil {
		return nil, p.fault
	}
	if err != nil {
		return nil, compileError(err)
	}
	d := &document{schema: s, matches: len(p.known) > 0}
	parts, err := d.weigh()
	if err != nil {
		return nil, err
	}
	d.memory = parts*partMemory + len(source)*textMemory
	for _, re := range p.known {
		d.memory += re.Weight() * patternMemory
	}
	return d, nil
}

// compileError converts an error of the schema compiler to one with a plain message.
func compileError(err error) *Error {
	var outside *jsonschema.LoadURLError
	var form *jsonschema.SchemaValidationError
	var invalid *jsonschema.ValidationError
	switch {
	case errors.As(err, &outside):
		return refusef("schema", "refers to %s, which is another document: copy that schema into \"$defs\"", clip(outside.URL))
	case errors.As(err, &form) && errors.As(form.Err, &invalid):
		if found := flatten(invalid); len(found) > 0 {
			var texts []string // anyOf and oneOf produce one message per alternative
			for _, f := range found {
				if f.Path == found[0].Path {
					texts = append(texts, f.Message)
				}
			}
			return refusef("schema"+found[0].Path, "%s", strings.Join(texts, ", or "))
		}
	}
	return refusef("schema", "%s", clip(strings.ReplaceAll(err.Error(), baseURL, "")))
}

// measure describes a JSON value before it is validated.
type measure struct {
	values int    // number of values, including nested ones
	depth  int    // maximum nesting depth; the root is 0
	number string // the first number that is too long or large to calculate with; "" = none
	path   []string
}

// Limits of JSON numbers. The validator converts each number to a big rational, whose size grows with the exponent.
const (
	maxDigits   = 1000
	maxExponent = 1000
)

// decode reads JSON without loss of precision, and measures it.
func decode(data []byte) (any, *measure, error) {
	if err := event.CheckDepth(data); err != nil {
		return nil, nil, err
	}
	v, err := jsonschema.UnmarshalJSON(bytes.NewReader(data))
	if err != nil {
		return nil, nil, fmt.Errorf("is not valid JSON: %w", err)
	}
	m := new(measure)
	m.visit(v, nil)
	return v, m, nil
}

func (m *measure) visit(v any, path []string) {
	m.values++
	m.depth = max(m.depth, len(path))
	switch v := v.(type) {
	case map[string]any:
		for name, member := range v {
			m.visit(member, append(path, name))
		}
	case []any:
		for i, element := range v {
			m.visit(element, append(path, strconv.Itoa(i)))
		}
	case json.Number:
		if !countable(v.String()) && m.number == "" {
			m.number, m.path = v.String(), append([]string(nil), path...)
		}
	}
}

// countable reports whether a JSON number is within maxDigits and maxExponent.
func countable(n string) bool {
	digits, exponent := n, "0"
	if i := strings.IndexAny(n, "eE"); i >= 0 {
		digits, exponent = n[:i], n[i+1:]
	}
	e, err := strconv.Atoi(exponent)
	return err == nil && len(digits) <= maxDigits && -maxExponent <= e && e <= maxExponent
}

// work returns an upper bound on the subschema evaluations needed to validate the measured data.
func (d *document) work(m *measure) float64 {
	return float64(m.values) * d.cost[min(m.depth, event.MaxDepth)]
}

// validate returns where data does not conform to the schema; nil = it conforms.
func (d *document) validate(data []byte) []event.ViolationError {
	v, m, err := decode(data)
	switch {
	case err != nil:
		return []event.ViolationError{{Message: clip(err.Error())}}
	case m.number != "":
		return []event.ViolationError{{Path: pointer(m.path), Message: "the number " + clip(m.number) + " has too many digits or too large an exponent to be checked"}}
	case d.work(m) > maxCost:
		return []event.ViolationError{{Message: fmt.Sprintf("has %d values, nested up to %d levels deep. That is too much work for this schema, which applies itself several times to the same value",
			m.values, m.depth)}}
	}
	if work := (matching{maxMatching}); d.matches && !work.affords(d.schema, v) {
		return []event.ViolationError{{Message: "has too much text for the patterns of this schema"}}
	}
	if invalid, ok := errors.AsType[*jsonschema.ValidationError](d.schema.Validate(v)); ok {
		return flatten(invalid)
	}
	return nil
}

// clip shortens a text for a message.
func clip(s string) string {
	const limit = 200
	if len(s) <= limit {
		return s
	}
	return strings.ToValidUTF8(s[:limit], "") + "…"
}
