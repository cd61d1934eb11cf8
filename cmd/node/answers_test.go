package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"
)

// openAPI is the OpenAPI document of a node.
type openAPI map[string]any

// at follows a path of keys, resolving $ref on the way. It returns nil if a key is missing.
func (d openAPI) at(from any, path ...string) any {
	m, _ := from.(map[string]any)
	if ref, ok := m["$ref"].(string); ok {
		return d.at(d.at(map[string]any(d), strings.Split(strings.TrimPrefix(ref, "#/"), "/")...), path...)
	}
	if len(path) == 0 {
		return from
	}
	return d.at(m[path[0]], path[1:]...)
}

// describes validates the JSON response to a GET against the OpenAPI document.
func (d openAPI) describes(path string, a answer) error {
	media, _, _ := strings.Cut(a.header.Get("Content-Type"), ";")
	if !strings.HasSuffix(media, "json") {
		return nil
	}
	responses := d.at(d["paths"], path, "get", "responses")
	schema, ok := d.at(responses, fmt.Sprint(a.status), "content", media, "schema").(map[string]any)
	if !ok && a.status >= 400 {
		schema, ok = d.at(responses, "default", "content", media, "schema").(map[string]any)
	}
	if !ok {
		return fmt.Errorf("status %d of type %s is not described", a.status, media)
	}
	whole := maps.Clone(schema)
	whole["components"] = d["components"] // lets the schema's references resolve
	c := jsonschema.NewCompiler()
	if err := c.AddResource("answer.json", whole); err != nil {
		return err
	}
	compiled, err := c.Compile("answer.json")
	if err != nil {
		return err
	}
	v, err := jsonschema.UnmarshalJSON(bytes.NewReader(a.body))
	if err != nil {
		return err
	}
	return compiled.Validate(v)
}

// Every GET response matches the OpenAPI document, even with projection rows that failed at their first event, names with quotes,
// non-JSON data and failing upcasts.
func TestResponses_MatchOpenAPI(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	c.up()
	p := c.nodes[0]
	const odd = "odd-\"\\\u2028é/"
	send := func(method, path, body string, header ...string) {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), hang)
		defer cancel()
		if a, err := p.request(ctx, method, path, body, header...); err != nil || a.status >= 300 {
			t.Fatalf("%s %s: %s, %v", method, path, a, err)
		}
	}
	send("PUT", "/v1/projections/sums", `{"match":{"category":"odd"},"init":{"n":0},"when":{"*":"{'n': state.n + event.data.n}"}}`)
	send("PUT", "/v1/projections/types", `{"match":{"category":"odd"},"key":"event.type","when":{"*":"{'n': event.data.n}"},"guards":{"Never":[{"rule":"false"}]}}`)
	name := url.PathEscape(odd)
	send("POST", "/v1/streams/"+name+"/events", `{"type":"A\"\\","data":{"n":"no number"},"tags":["\"","\\u0001"],"meta":{"\"":[null]}}`)
	send("POST", "/v1/streams/"+name+"/events", `{"type":"A\"\\","data":{"n":1}}`)
	send("POST", "/v1/streams/odd-2/events", `[{"type":"B","data":{"n":1}},{"type":"B","data":{"n":[]}},{"type":"B","data":{"n":1e400}}]`)
	send("POST", "/v1/streams/plain/events", `{"type":"Picture","content_type":"image/png","data_base64":""}`)
	send("POST", "/v1/streams/plain/events", "", "Content-Type", "application/json", "ce-specversion", "1.0", "ce-id", "1", "ce-source", "/\"", "ce-type", "C")
	send("PUT", "/v1/types/C/schemas/1", `{"schema":{},"upcast":"{'n': data.n}","examples":[{"old":{"n":1},"new":{"n":1}}]}`)

	var d openAPI
	if err := json.Unmarshal(p.mustGet("/v1/openapi.json").body, &d); err != nil {
		t.Fatal(err)
	}
	values := map[string][]string{ // values for the path parameters
		"{stream}": {name, "odd-2", "plain", "none"}, "{key}": {name, "odd-2", "B", "none"}, "{name}": {"sums", "types", "none"},
		"{position}": {"1", "2", "7", "12", "999"}, "{version}": {"1", "2"}, "{type}": {"C", "none"}, "{number}": {"1", "2"}, "{id}": {"none"},
	}
	tried := 0
	for _, path := range slices.Sorted(maps.Keys(d["paths"].(map[string]any))) {
		if d.at(d["paths"], path, "get") == nil {
			continue
		}
		targets := []string{path}
		for variable, all := range values {
			if !strings.Contains(path, variable) {
				continue
			}
			var filled []string
			for _, target := range targets {
				for _, value := range all {
					filled = append(filled, strings.Replace(target, variable, value, 1))
				}
			}
			targets = filled
		}
		for _, target := range targets {
			a, err := p.get(target)
			if err == nil && a.status >= 500 {
				err = fmt.Errorf("it fails")
			}
			if err == nil {
				err = d.describes(path, a)
			}
			if err != nil {
				t.Errorf("GET %s: %v: %s", target, err, a)
			}
			tried++
		}
	}
	if tried < 50 {
		t.Errorf("%d requests were tried", tried)
	}
}
