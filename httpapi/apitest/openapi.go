package apitest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"cairn/httpapi"
)

// Document is the OpenAPI document, decoded.
type Document map[string]any

var readDocument = sync.OnceValues(func() (d Document, err error) {
	dec := json.NewDecoder(bytes.NewReader(httpapi.OpenAPIDocument()))
	dec.UseNumber()
	return d, dec.Decode(&d)
})

// OpenDocument returns the decoded OpenAPI document.
func OpenDocument(t *testing.T) Document {
	t.Helper()
	d, err := readDocument()
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// Routes lists all routes of the server.
var Routes = httpapi.Routes()

// asDescribed returns an error if a response does not match the OpenAPI document. Server.Do calls it for every
// response, so every test also checks the hand-written JSON encoders.
func asDescribed(verb, path string, a Answer) error {
	d, err := readDocument()
	if err != nil {
		return err
	}
	for i := range Routes {
		r := &Routes[i]
		if r.Method == verb && onRoute(r.Path, path) {
			return d.Fits(verb, r.Path, a)
		}
	}
	return nil
}

// onRoute reports whether path matches the route template.
func onRoute(route, path string) bool {
	want, got := strings.Split(route, "/"), strings.Split(path, "/")
	return slices.EqualFunc(want, got, func(w, g string) bool { return w == g || strings.HasPrefix(w, "{") && g != "" })
}

// At returns the JSON value at path below from, resolving $ref references along the way.
func (d Document) At(from any, path ...string) any {
	from = d.resolve(from)
	for _, name := range path {
		m, ok := from.(map[string]any)
		if !ok {
			return nil
		}
		from = d.resolve(m[name])
	}
	return from
}

func (d Document) resolve(v any) any {
	m, ok := v.(map[string]any)
	if !ok {
		return v
	}
	if ref, ok := m["$ref"].(string); ok {
		found := d.At(map[string]any(d), strings.Split(strings.TrimPrefix(ref, "#/"), "/")...)
		if found == nil {
			panic("dangling reference " + ref)
		}
		return found
	}
	return v
}

// compiled caches compiled JSON Schemas by method, path, status and media type.
var compiled sync.Map

// validate checks the JSON text value against schema. cacheKey identifies the compiled schema.
func (d Document) validate(cacheKey string, schema any, value string) error {
	cached, ok := compiled.Load(cacheKey)
	if !ok {
		whole := maps.Clone(d.resolve(schema).(map[string]any))
		whole["components"] = d["components"] // lets the schema's $ref references resolve
		compiler := jsonschema.NewCompiler()
		if err := compiler.AddResource("answer.json", whole); err != nil {
			return err
		}
		s, err := compiler.Compile("answer.json")
		if err != nil {
			return err
		}
		cached, _ = compiled.LoadOrStore(cacheKey, s)
	}

	v, err := jsonschema.UnmarshalJSON(strings.NewReader(value))
	if err != nil {
		return fmt.Errorf("%w in %.2000s", err, value)
	}
	if err := cached.(*jsonschema.Schema).Validate(v); err != nil {
		return fmt.Errorf("%w in %.2000s", err, value)
	}
	return nil
}

// Concrete replaces the variables in a path template with example values.
func Concrete(path string) string {
	return strings.NewReplacer(
		"{stream}", "b",
		"ids/{id}", "ids/9",
		"{position}", "2",
		"{version}", "1",
		"{id}", "node-2",
		"{name}", FirstSegment,
		"{key}", "a-1",
		"{type}", "T",
		"{number}", "1",
		"{release}", "1",
		"{level}", "0",
		"{tile}", "000.p/20",
		"{file}", "cairn-events.tgz",
		"{profile}", "goroutine",
	).Replace(path)
}

// response returns the OpenAPI response object for a's status code.
func (d Document) response(method, path string, a Answer) any {
	responses := d.At(d["paths"], path, strings.ToLower(method), "responses")
	described := d.At(responses, fmt.Sprint(a.Status))
	if described != nil || a.Status < 400 {
		return described
	}
	return d.At(responses, "default")
}

// Fits returns an error if response a does not match the operation's OpenAPI description.
func (d Document) Fits(method, path string, a Answer) error {
	response := d.response(method, path, a)
	if response == nil {
		return fmt.Errorf("status %d is not described", a.Status)
	}
	media, _, _ := strings.Cut(a.Header.Get("Content-Type"), ";")
	hasJSON := method != "HEAD" && a.Status != 204 && strings.HasSuffix(media, "json")
	if !hasJSON || d.At(response, "content", "application/octet-stream") != nil {
		return nil
	}

	schema := d.At(response, "content", media, "schema")
	if schema == nil {
		return fmt.Errorf("status %d of type %q is not described", a.Status, media)
	}
	values := []string{a.Body}
	if media == "application/x-ndjson" {
		values = slices.Collect(strings.Lines(a.Body))
	}

	for _, value := range values {
		if err := d.validate(fmt.Sprint(method, path, a.Status, media), schema, value); err != nil {
			return err
		}
	}
	return nil
}

// HasHeaders returns an error if a successful response lacks a documented header.
func (d Document) HasHeaders(method, path string, a Answer) error {
	conditional := []string{"ETag", "Location", "Link", "Cairn-System-Versions", "Cairn-Applied", "Cairn-Warning"}
	described, _ := d.At(d.response(method, path, a), "headers").(map[string]any)
	for name := range described {
		if a.Status < 300 && !slices.Contains(conditional, name) && a.Header.Get(name) == "" {
			return fmt.Errorf("lacks the header %s", name)
		}
	}
	return nil
}
