package httpapi_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"cairn/httpapi/apitest"
)

// A generated client sends a Content-Type only if the document describes a request body.
func TestOpenAPI_BodiesAgree(t *testing.T) {
	d := apitest.OpenDocument(t)
	ts := apitest.Serve(t, apitest.Filled(3))
	for _, r := range apitest.Routes {
		wants := ts.Do(r.Method, apitest.Concrete(r.Path), "", ts.Operator()).Status == http.StatusUnsupportedMediaType
		body := d.At(d["paths"], r.Path, strings.ToLower(r.Method), "requestBody")
		hasJSON := d.At(body, "content", "application/json") != nil || d.At(body, "content", "application/x-ndjson") != nil
		if described := d.At(body, "required") == true && hasJSON; described != wants {
			t.Errorf("%s %s: a body is described: %v, a Content-Type needed: %v", r.Method, r.Path, described, wants)
		}
	}
}

// Code generators derive type names from both schemas and parameters, so these must not collide.
func TestOpenAPI_NamesDiffer(t *testing.T) {
	d := apitest.OpenDocument(t)
	plain := func(name string) string { return strings.ToLower(strings.ReplaceAll(name, "_", "")) }
	seen := map[string]string{}
	for name := range d.At(d["components"], "schemas").(map[string]any) {
		seen[plain(name)] = name
	}
	for name := range d.At(d["components"], "parameters").(map[string]any) {
		if other := seen[plain(name)]; other != "" {
			t.Errorf("the parameter %s and the schema %s have one name", name, other)
		}
	}
}

// No field declares a default, because TypeScript generators would treat it as required, even in requests.
func TestOpenAPI_MembersHaveNoDefault(t *testing.T) {
	var walk func(at string, v any)
	walk = func(at string, v any) {
		switch v := v.(type) {
		case []any:
			for _, e := range v {
				walk(at, e)
			}
		case map[string]any:
			properties, _ := v["properties"].(map[string]any)
			for name, p := range properties {
				if p, ok := p.(map[string]any); ok && p["default"] != nil {
					t.Errorf("%s: %s has a default; its description can say so", at, name)
				}
			}
			for name, member := range v {
				walk(at+"/"+name, member)
			}
		}
	}
	walk("", map[string]any(apitest.OpenDocument(t)))
}

// Every response format can be selected without an Accept header.
func TestOpenAPI_FormatsAgree(t *testing.T) {
	d := apitest.OpenDocument(t)
	ts := apitest.Serve(t, apitest.Filled(20))
	ts.Do("PUT", apitest.Concrete("/v1/projections/{name}"), `{"match":{"category":"a"}}`, apitest.IsJSON).Check(t, http.StatusAccepted)
	tried := 0
	for _, r := range apitest.Routes {
		op := d.At(d["paths"], r.Path, strings.ToLower(r.Method))
		list, _ := d.At(op, "parameters").([]any)
		for _, p := range list {
			if d.At(p, "name") == "Accept" {
				t.Errorf("%s %s: a header Accept is described, which generators ignore", r.Method, r.Path)
			}
			if d.At(p, "name") != "accept" {
				continue
			}
			forms, answers := d.At(p, "schema", "enum").([]any), d.At(op, "responses", "200", "content").(map[string]any)
			if len(forms) != len(answers) {
				t.Errorf("%s %s: %d forms, %d answers", r.Method, r.Path, len(forms), len(answers))
			}
			for _, form := range forms {
				if form == "text/event-stream" { // this response never ends
					continue
				}
				tried++
				for _, text := range []string{form.(string), url.QueryEscape(form.(string))} {
					a := ts.Do(r.Method, apitest.Concrete(r.Path)+"?accept="+text, `{"query":{}}`, apitest.IsJSON, "Accept: text/event-stream")
					a.Check(t, http.StatusOK)
					a.CheckHeader(t, "Content-Type", form.(string))
				}
			}
			ts.Do(r.Method, apitest.Concrete(r.Path)+"?accept=text/html", `{"query":{}}`, apitest.IsJSON).Check(t, http.StatusBadRequest, "accept: must be")
		}
	}
	if tried < 10 {
		t.Errorf("only %d forms were tried", tried)
	}
}
