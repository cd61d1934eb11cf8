package fileschemas

import (
	"bytes"
	"encoding/json"
	"flag"
	"maps"
	"math"
	"os"
	"path"
	"testing"

	"cairn/internal/yamljson"
)

var writeReference = flag.Bool("write-reference", false, "regenerate json/*.json")

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func readFile(t *testing.T, file string) []byte {
	t.Helper()
	content, err := os.ReadFile(file)
	must(t, err)
	return content
}

// expand replaces the references in an OpenAPI schema with their targets, and drops formats such as int64, which editors do not know.
func expand(v any, components map[string]any) any {
	switch v := v.(type) {
	case []any:
		list := make([]any, len(v))
		for i := range v {
			list[i] = expand(v[i], components)
		}
		return list
	case map[string]any:
		members := map[string]any{}
		for name, member := range v {
			if _, isText := member.(string); !isText || name != "$ref" && name != "format" {
				members[name] = expand(member, components)
			}
		}
		if reference, ok := v["$ref"].(string); ok {
			return patched(expand(components[path.Base(reference)], components), members)
		}
		return members
	}
	return v
}

// patched applies a JSON Merge Patch.
func patched(target, patch any) any {
	members, isObject := target.(map[string]any)
	changes, isPatch := patch.(map[string]any)
	if !isObject || !isPatch {
		return patch
	}
	for name, change := range changes {
		members[name] = patched(members[name], change)
	}
	maps.DeleteFunc(members, func(_ string, member any) bool { return member == nil })
	return members
}

func TestReference_FileSchemas(t *testing.T) {
	var api struct {
		Components struct{ Schemas map[string]any }
	}
	must(t, json.Unmarshal(readFile(t, "../../../httpapi/openapi.json"), &api))
	documents, err := yamljson.Split(readFile(t, "sources.yaml"), math.MaxInt)
	must(t, err)
	var sources map[string]map[string]any
	must(t, json.Unmarshal(documents[0], &sources))

	for kind, source := range sources {
		source["$schema"] = "http://json-schema.org/draft-07/schema#" // the draft that all editors support
		made, err := json.MarshalIndent(expand(source, api.Components.Schemas), "", "  ")
		must(t, err)
		made = append(made, '\n')
		file := "json/" + kind + ".json"
		if *writeReference {
			must(t, os.WriteFile(file, made, 0o644))
		} else if !bytes.Equal(readFile(t, file), made) {
			t.Errorf("%s is outdated: run make generate", file)
		}
	}
}
