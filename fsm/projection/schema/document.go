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
//
// The validator has no work limit of its own. So validate first measures the data, and rejects it if the estimated work
// exceeds maxCost or maxMatching.
type document struct {
	schema *jsonschema.Schema
	// cost[n] is the maximum number of subschema evaluations on the path from the root of the data to a value at depth
	// n.
	cost     [event.MaxDepth + 1]float64
	matches  bool // whether the schema has patterns
	weight   int  // of its heaviest pattern
	isSimple bool // see accepts
	memory   int  // approximate, in bytes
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
	doc, measured, err := decode(source)
	if err != nil {
		return nil, refusef(at, "%v", err)
	}
	if measured.number != "" {
		return nil, refusef(at, "has a number with too many digits, or with too large an exponent: %s", clip(measured.number))
	}

	draft, ok := doc.(map[string]any)["$schema"]
	if ok && strings.TrimSuffix(fmt.Sprint(draft), "#") != jsonschema.Draft2020.String() {
		return nil, refusef(at+".$schema", "must be %s", jsonschema.Draft2020)
	}
	compiler := jsonschema.NewCompiler()
	compiler.DefaultDraft(jsonschema.Draft2020)
	compiler.UseLoader(closed{})
	if formats {
		compiler.AssertFormat()
	}

	regexps := &patterns{engine: engine, known: map[string]*expr.Pattern{}}
	compiler.UseRegexpEngine(regexps.compile)
	if err := compiler.AddResource(baseURL, doc); err != nil {
		return nil, refusef(at, "%v", err)
	}

	root, err := compiler.Compile(baseURL)
	if regexps.fault != nil {
		return nil, regexps.fault
	}
	if err != nil {
		return nil, compileError(err)
	}

	d := &document{schema: root, matches: len(regexps.known) > 0}
	parts, err := d.weigh()
	if err != nil {
		return nil, err
	}

	d.memory = parts*partMemory + len(source)*textMemory
	for _, re := range regexps.known {
		d.memory += re.Weight() * patternMemory
		d.weight = max(d.weight, re.Weight())
	}
	return d, nil
}

// compileError converts an error of the schema compiler to one with a plain message.
func compileError(err error) *Error {
	var loadErr *jsonschema.LoadURLError
	var schemaErr *jsonschema.SchemaValidationError
	var validationErr *jsonschema.ValidationError
	switch {
	case errors.As(err, &loadErr):
		return refusef("schema", "refers to %s, which is another document: copy that schema into \"$defs\"", clip(loadErr.URL))
	case errors.As(err, &schemaErr) && errors.As(schemaErr.Err, &validationErr):
		if violations := flatten(validationErr); len(violations) > 0 {
			var texts []string // anyOf and oneOf produce one message per alternative
			for _, f := range violations {
				if f.Path == violations[0].Path {
					texts = append(texts, f.Message)
				}
			}
			return refusef("schema"+violations[0].Path, "%s", strings.Join(texts, ", or "))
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
	parsed, err := expr.Parse(data)
	v := parsed.Any()
	if err != nil { // the library's much slower decoder accepts more, and its error texts are stored
		v, err = jsonschema.UnmarshalJSON(bytes.NewReader(data))
	}
	if err != nil {
		return nil, nil, fmt.Errorf("is not valid JSON: %w", err)
	}
	m := new(measure)
	m.visit(v, make([]string, 0, 8))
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
			m.number = v.String()
			m.path = append([]string(nil), path...)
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
	if _, _, ok := d.accepts(data); ok {
		return nil
	}
	v, measured, err := decode(data)
	if err != nil {
		return []event.ViolationError{{Message: clip(err.Error())}}
	}
	return d.validateDecoded(v, measured)
}

func (d *document) validateDecoded(v any, measured *measure) []event.ViolationError {
	switch {
	case measured.number != "":
		return []event.ViolationError{{Path: pointer(measured.path), Message: "the number " + clip(measured.number) + " has too many digits or too large an exponent to be checked"}}
	case d.work(measured) > maxCost:
		return []event.ViolationError{{Message: fmt.Sprintf("has %d values, nested up to %d levels deep. That is too much work for this schema, which applies itself several times to the same value",
			measured.values, measured.depth)}}
	}
	budget := matching{left: maxMatching}
	if d.matches && !budget.affords(d.schema, v) {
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
