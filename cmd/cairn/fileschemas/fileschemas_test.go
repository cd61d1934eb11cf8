package fileschemas

import (
	"bytes"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"cairn/cmd/cairn/definitions"
	"cairn/internal/yamljson"
)

// validator returns a function that validates YAML against one of the schemas that Write stores.
func validator(t *testing.T) func(kind string, text []byte) error {
	dir := t.TempDir()
	_, err := Write(dir)
	must(t, err)
	compiler := jsonschema.NewCompiler()
	return func(kind string, text []byte) error {
		compiled, err := compiler.Compile(filepath.Join(dir, Folder, kind+".json"))
		must(t, err)
		documents, err := yamljson.Split(text, math.MaxInt)
		must(t, err)
		for _, document := range documents {
			value, err := jsonschema.UnmarshalJSON(bytes.NewReader(document))
			must(t, err)
			if err := compiled.Validate(value); err != nil {
				return err
			}
		}
		return nil
	}
}

func TestSchemas_RejectTypos(t *testing.T) {
	validate := validator(t)
	for _, c := range []struct{ kind, valid, names string }{
		{"cairn", "{edition: 2027, intended: [x]}", "edition 2027 intended"},
		{"schema", "{schema: {}, upcast: data, from: {'1': data}, examples: [{old: null, new: {}}]}", "schema upcast from old"},
		{"projection", "{name: a, match: {category: a}, ends: {A: true}, guards: {A: [{rule: r, message: m}]}}", "name category ends guards rule message"},
		{"group", "{name: a, match: {types: [A]}, start: 5, on_failure: skip}", "name types start skip"},
		{"workflow", "{name: a, key: order, begins: A, hears: [B]}", "name key begins hears"},
		{"test", "{tests: [{given: [{stream: s, type: A, time: 2026-01-01T00:00:00Z, data: {}}], then: {rows: {}}}]}", "tests given stream time data then rows"},
	} {
		if err := validate(c.kind, []byte(c.valid)); err != nil {
			t.Errorf("%s: got %v, want no error", c.valid, err)
		}
		for name := range strings.FieldsSeq(c.names) {
			if typo := strings.Replace(c.valid, name, name+"x", 1); validate(c.kind, []byte(typo)) == nil {
				t.Errorf("%s is accepted, want an error", typo)
			}
		}
	}
}

var (
	shownFile  = regexp.MustCompile("(?ms)^```yaml\n# (definitions/\\S+\\.yaml|\\S+\\.test\\.yaml)\n(.*?)^```")
	schemaFile = regexp.MustCompile(`(?m)^schema:`)
)

func glob(t *testing.T, pattern string) []string {
	found, err := filepath.Glob("../../../" + pattern)
	if len(found) == 0 {
		t.Fatalf("%s matches nothing: %v", pattern, err)
	}
	return found
}

// published returns the definition files and folders of the examples, and a folder for each guide that shows definitions.
func published(t *testing.T) []string {
	paths := append(glob(t, "examples/*/*.yaml"), glob(t, "examples/*/definitions")...)
	paths = slices.DeleteFunc(paths, func(path string) bool { return strings.HasSuffix(path, "booking/events.yaml") }) // the input of a generator
	guides := t.TempDir()
	for _, page := range glob(t, "docs/*.md") {
		dir := filepath.Join(guides, filepath.Base(page))
		shown := shownFile.FindAllSubmatch(readFile(t, page), -1)
		hasDefinitions := false
		for _, m := range shown {
			file := filepath.Join(dir, strings.TrimPrefix(string(m[1]), "definitions/"))
			must(t, os.MkdirAll(filepath.Dir(file), 0o700))
			must(t, os.WriteFile(file, m[2], 0o600))
			hasDefinitions = hasDefinitions || filepath.Dir(file) != dir
		}
		if hasDefinitions {
			paths = append(paths, dir)
		}
	}
	return paths
}

func kindOf(t *testing.T, file string) string {
	switch folder := filepath.Base(filepath.Dir(file)); {
	case filepath.Base(file) == definitions.EditionFile:
		return "cairn"
	case definitions.IsTest(file):
		return "test"
	case folder == "groups":
		return "group"
	case folder == "processes":
		return "workflow"
	case schemaFile.Match(readFile(t, file)):
		return "schema"
	}
	return "projection"
}

func TestDocuments_DefinitionsMatchSchemas(t *testing.T) {
	validate := validator(t)
	for _, path := range published(t) {
		files, err := definitions.Files(path)
		must(t, err)
		for _, file := range files {
			if err := validate(kindOf(t, file), readFile(t, file)); err != nil {
				t.Errorf("%s: %v", file, err)
			}
		}
	}
}

func TestDocuments_DefinitionsHaveNoFindings(t *testing.T) {
	read := func(file string) ([][]byte, error) { return yamljson.Split(readFile(t, file), math.MaxInt) }
	for _, path := range published(t) {
		if filepath.Ext(path) == ".yaml" && kindOf(t, path) == "schema" {
			continue // its path names no event type
		}
		set, err := definitions.Load(read, path)
		must(t, err)
		must(t, set.CheckNames(t.Output(), func(source string, warnings []string) { t.Errorf("%s: got %q, want no warning", source, warnings) }))
	}
}
