package schema

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"cairn/event"
	"cairn/fsm/projection/expr"
)

// known are the formats that can be checked.
var known = []string{
	"date", "date-time", "duration", "email", "hostname", "ipv4", "ipv6", "iri", "iri-reference", "json-pointer", "relative-json-pointer",
	"time", "uri", "uri-reference", "uri-template", "uuid",
}

// checkFormats refuses a schema with an unknown format. Otherwise it would look as if the format
// were checked.
func (r *Registration) checkFormats() error {
	doc, _, err := decode(r.Schema)
	if err != nil {
		return refusef("schema", "%v", err)
	}
	if path, name := findFormat(doc, "schema", false /* isKnown */); name != "" {
		return refusef(path, "%q can't be checked: the known formats are %s", clip(name), strings.Join(known, ", "))
	}
	return nil
}

// isData reports whether a member of a schema contains data and not schemas.
func isData(member string) bool {
	return slices.Contains([]string{"const", "enum", "default", "examples"}, member)
}

// formatWarnings reports the first format that could be checked but is not.
func (r *Registration) formatWarnings(doc any) []string {
	path, name := findFormat(doc, "schema", true /* isKnown */)
	if name == "" || r.AssertFormat {
		return nil
	}
	return []string{fmt.Sprintf("%s is not checked, so any string is accepted as %q; add assert_format: true beside schema to check all formats", path, name)}
}

// findFormat returns the first known or the first unknown format in a schema, and its path.
func findFormat(v any, path string, isKnown bool) (at, name string) {
	switch v := v.(type) {
	case map[string]any:
		if name, ok := v["format"].(string); ok && slices.Contains(known, name) == isKnown {
			return path + "/format", name
		}
		// A property may have the name of a keyword. The search for unknown formats must still skip it, because Apply repeats that search.
		hasNames := isKnown && strings.HasSuffix(path, "/properties")
		for _, member := range slices.Sorted(maps.Keys(v)) {
			if isData(member) && !hasNames {
				continue
			}
			if at, name := findFormat(v[member], path+"/"+member, isKnown); name != "" {
				return at, name
			}
		}
	case []any:
		for i, element := range v {
			if at, name := findFormat(element, fmt.Sprintf("%s/%d", path, i), isKnown); name != "" {
				return at, name
			}
		}
	}
	return "", ""
}

// validate returns where data does not conform to the schema, including its formats if the
// registration asserts them; nil = it conforms. Apply never checks formats, because Go's rules for
// some of them, such as URIs, may differ between versions.
func (s *step) validate(data []byte) []event.ViolationError {
	if !s.AssertFormat {
		return s.plain(data)
	}
	return validate(&s.formats, data)
}

// plain is validate without formats.
func (s *step) plain(data []byte) []event.ViolationError { return validate(&s.document, data) }

// fits reports whether data conforms to the schema, without its formats, and how many steps that takes
// at most, as in expr.Program.EvalWithin. If there are not enough steps, it is false. parsed is the data, or null if the library had to validate it.
func (s *step) fits(data []byte, steps int) (parsed expr.Value, ok bool, took int) {
	d, err := s.document.get()
	if err != nil {
		return parsed, false, 1
	}
	took = 1 + len(data)>>4
	if v, work, ok := d.accepts(data); ok {
		took += int(work)
		return v, took <= steps, took
	}
	v, m, err := decode(data)
	if err != nil {
		return parsed, false, took
	}
	took += int(min(d.work(m), maxCost))
	return parsed, took <= steps && d.validateDecoded(v, m) == nil, took
}

func validate(by *lazy[*document], data []byte) []event.ViolationError {
	d, err := by.get()
	if err != nil {
		return []event.ViolationError{{Message: clip(err.Error())}}
	}
	return d.validate(data)
}

// CheckFormats returns an *Error for the first example whose new data does not conform to a format
// that the registration asserts. It is called before a schema is proposed. With can't check this,
// because its result must be the same on every node.
func (r *Registration) CheckFormats() error {
	if !r.AssertFormat {
		return nil
	}
	d, err := compile(r.Engine, r.Schema, true)
	if err != nil {
		return err
	}
	for i, ex := range r.Examples {
		if found := d.validate(ex.New); found != nil {
			return refusef(fmt.Sprintf("examples[%d].new", i), "is %v", &Violation{r.Type, r.Number, found})
		}
	}
	return nil
}
