package schema

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// These are the keywords of JSON Schema 2020-12, grouped by what their values contain.
var (
	schemaKeywords = strings.Fields(`additionalProperties allOf anyOf contains contentSchema else if items not oneOf prefixItems
		propertyNames then unevaluatedItems unevaluatedProperties`)
	namedSchemaKeywords = strings.Fields(`$defs definitions dependencies dependentSchemas patternProperties properties`)
	valueKeywords       = strings.Fields(`$anchor $comment $dynamicAnchor $dynamicRef $id $ref $schema $vocabulary const contentEncoding
		contentMediaType default dependentRequired deprecated description enum examples exclusiveMaximum exclusiveMinimum format
		maxContains maxItems maxLength maxProperties maximum minContains minItems minLength minProperties minimum multipleOf
		pattern readOnly required title type uniqueItems writeOnly`)
)

// Warnings lists the unknown keywords of the schema. JSON Schema ignores them, so a misspelled constraint is legal but
// not enforced. Keywords that begin with "x-" are taken to be deliberate. It also reports formats that are not
// checked, and a suspicious downcast of a correction.
func (r *Registration) Warnings() []string {
	doc, _, err := decode(r.Schema)
	if err != nil {
		return nil // With rejects the schema
	}
	return slices.Concat(unknownKeywords(doc, "schema"), r.formatWarnings(doc), r.correctionWarnings())
}

func unknownKeywords(v any, path string) (warnings []string) {
	list, _ := v.([]any)
	for i, element := range list {
		warnings = append(warnings, unknownKeywords(element, fmt.Sprintf("%s/%d", path, i))...)
	}
	object, _ := v.(map[string]any)
	for _, keyword := range slices.Sorted(maps.Keys(object)) {
		switch at := path + "/" + keyword; {
		case slices.Contains(schemaKeywords, keyword):
			warnings = append(warnings, unknownKeywords(object[keyword], at)...)
		case slices.Contains(namedSchemaKeywords, keyword):
			named, _ := object[keyword].(map[string]any)
			for _, name := range slices.Sorted(maps.Keys(named)) {
				warnings = append(warnings, unknownKeywords(named[name], at+"/"+name)...)
			}
		case !slices.Contains(valueKeywords, keyword) && !strings.HasPrefix(keyword, "x-"):
			warnings = append(warnings, at+" is not a JSON Schema 2020-12 keyword and has no effect; check its spelling and indentation")
		}
	}
	return warnings
}
