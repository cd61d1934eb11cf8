package schema

import (
	"errors"
	"fmt"
	"regexp/syntax"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"cairn/fsm/projection/expr"
)

// The limits of the patterns of one schema.
const (
	maxPattern  = 512                  // bytes per pattern
	maxPatterns = 64                   // distinct patterns per schema
	maxWeight   = 4 * expr.MaxPatterns // total weight (complexity) of a schema's patterns
)

// patterns compiles the patterns of one schema. When they are too many or too complex, it refuses
// them and compiles no more.
type patterns struct {
	engine int // with engine 1, patterns have the syntax of RE2
	known  map[string]*expr.Pattern
	weight int
	fault  *Error // why a pattern was rejected, or nil
	bad    string // the pattern that caused fault; "" if a limit on all patterns did
}

// compile is the regular expression engine of the schema's compiler.
func (p *patterns) compile(source string) (jsonschema.Regexp, error) {
	if p.fault != nil && p.bad == "" {
		return nil, p.fault
	}
	if known := p.known[source]; known != nil {
		return known, nil
	}
	if len(p.known) == maxPatterns {
		return p.refuse("has more than %d different patterns", maxPatterns)
	}

	re, err := p.translated(source)
	if err != nil {
		// The schema compiler reports syntax errors itself, with their path. Patterns arrive in random order, so report
		// the alphabetically first bad one to stay deterministic.
		var syntaxError *syntax.Error
		if !errors.As(err, &syntaxError) && (p.bad == "" || source < p.bad) {
			p.bad = source
			p.fault = refusef("schema", "has the pattern %q: %v", clip(source), err)
		}
		return nil, err
	}

	p.weight += re.Weight()
	if p.weight > maxWeight {
		return p.refuse("has patterns that are too complex together: their total weight exceeds %d. The weight of a pattern is its length times its counted repeats, such as {2,5}", maxWeight)
	}
	p.known[source] = re
	return re, nil
}

func (p *patterns) translated(source string) (*expr.Pattern, error) {
	if p.engine < expr.Decimals {
		return expr.CompilePattern(source, maxPattern)
	}
	if len(source) > maxPattern {
		return nil, fmt.Errorf("the pattern has %d bytes, the most is %d", len(source), maxPattern)
	}
	re2, classes, err := fromECMA(source)
	if errors.Is(err, errOnlyRE2) {
		return expr.CompilePattern(source, maxPattern)
	}
	if err != nil {
		return nil, err
	}
	return expr.CompileTranslated(source, re2, maxPattern, classes)
}

func (p *patterns) refuse(format string, args ...any) (jsonschema.Regexp, error) {
	p.fault = refusef("schema", format, args...)
	p.bad = ""
	return nil, p.fault
}

// maxMatching limits the work of one Validate for patterns: bytes of text times the weight of the
// pattern.
const maxMatching = 3e7

// matching estimates the cost of regular expression matching before a validation runs, and tracks the remaining budget.
// It visits a superset of the subschemas that the validation would apply; maxCost bounds their number.
type matching struct{ left float64 }

// affords charges the pattern matching cost of validating v against s, and reports whether the budget suffices.
func (m *matching) affords(s *jsonschema.Schema, v any) bool {
	if m.left < 0 || s.Bool != nil {
		return m.left >= 0
	}
	for _, subschema := range inPlace(s) {
		if !m.affords(subschema, v) {
			return false
		}
	}

	switch v := v.(type) {
	case string:
		if s.Pattern != nil {
			m.match(s.Pattern, v)
		}
	case map[string]any:
		for name, member := range v {
			if !m.member(s, name, member) {
				return false
			}
		}
	case []any:
		for i, element := range v {
			var subschemas []*jsonschema.Schema
			if i < len(s.PrefixItems) {
				subschemas = append(subschemas, s.PrefixItems[i])
			}
			for _, subschema := range append(subschemas, s.Items2020, s.Contains, s.UnevaluatedItems) {
				if subschema != nil && !m.affords(subschema, element) {
					return false
				}
			}
		}
	}
	return m.left >= 0
}

// member charges the pattern matching cost of one object member, and reports whether the budget suffices.
func (m *matching) member(s *jsonschema.Schema, name string, member any) bool {
	if s.PropertyNames != nil && !m.affords(s.PropertyNames, name) {
		return false
	}
	additional, _ := s.AdditionalProperties.(*jsonschema.Schema)
	subschemas := []*jsonschema.Schema{s.Properties[name], additional, s.UnevaluatedProperties}
	for re, subschema := range s.PatternProperties {
		m.match(re, name)
		subschemas = append(subschemas, subschema)
	}
	for _, subschema := range subschemas {
		if subschema != nil && !m.affords(subschema, member) {
			return false
		}
	}
	return m.left >= 0
}

func (m *matching) match(re jsonschema.Regexp, text string) {
	p, ok := re.(*expr.Pattern)
	if !ok {
		panic(fmt.Sprintf("schema: a pattern of another engine: %T", re))
	}
	m.left -= float64(len(text)+1) * float64(p.Weight())
}
