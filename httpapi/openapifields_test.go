package httpapi_test

import (
	"slices"
	"strings"
	"testing"

	"cairn/httpapi/apitest"
)

// Each request body accepts exactly the documented fields.
func TestOpenAPI_MembersAgree(t *testing.T) {
	d := apitest.OpenDocument(t)
	ts := apitest.Serve(t, apitest.Filled(20))
	described, all := map[string][]string{}, map[string]bool{}
	for path, item := range d["paths"].(map[string]any) {
		for verb := range item.(map[string]any) {
			schema := d.At(item, verb, "requestBody", "content", "application/json", "schema")
			members, _ := d.At(schema, "properties").(map[string]any)
			if members == nil || d.At(schema, "additionalProperties") == true {
				continue
			}
			key := strings.ToUpper(verb) + " " + path
			for name := range members {
				described[key], all[name] = append(described[key], name), true
			}
		}
	}
	for key, known := range described {
		method, path, _ := strings.Cut(key, " ")
		for name := range all {
			a := ts.Do(method, apitest.Concrete(path), `{"`+name+`":"\ud800"}`, apitest.IsJSON, ts.Operator()) // invalid for every field
			refused := strings.Contains(a.Body, "not a known member")
			if isKnown := slices.Contains(known, name); isKnown == refused {
				t.Errorf("%s: %s is described: %v, refused: %v (%d %.200s)", key, name, isKnown, refused, a.Status, a.Body)
			}
		}
	}
}
