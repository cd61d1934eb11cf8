package httpapi

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
)

// Whoever generates a client has nothing but the document to know that a route
// wants a Content-Type.
func TestOpenAPI_BodiesAgree(t *testing.T) {
	d := openDocument(t)
	ts := serve(t, filled(3))
	for _, r := range routes {
		wants := ts.do(r.Method, concrete(r.Path), "", ts.operator()).status == http.StatusUnsupportedMediaType
		body := d.at(d["paths"], r.Path, strings.ToLower(r.Method), "requestBody")
		hasJSON := d.at(body, "content", "application/json") != nil || d.at(body, "content", "application/x-ndjson") != nil
		if described := d.at(body, "required") == true && hasJSON; described != wants {
			t.Errorf("%s %s: a body is described: %v, a Content-Type needed: %v", r.Method, r.Path, described, wants)
		}
	}
}

// Generators make types of schemas and of parameters, and names of types of both.
func TestOpenAPI_NamesDiffer(t *testing.T) {
	d := openDocument(t)
	plain := func(name string) string { return strings.ToLower(strings.ReplaceAll(name, "_", "")) }
	seen := map[string]string{}
	for name := range d.at(d["components"], "schemas").(map[string]any) {
		seen[plain(name)] = name
	}
	for name := range d.at(d["components"], "parameters").(map[string]any) {
		if other := seen[plain(name)]; other != "" {
			t.Errorf("the parameter %s and the schema %s have one name", name, other)
		}
	}
}

// To generators in TypeScript a member with a default is one that is always there,
// also in what a client sends.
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
	walk("", map[string]any(openDocument(t)))
}

// Every form of an answer can be chosen without a header.
func TestOpenAPI_FormsAgree(t *testing.T) {
	d := openDocument(t)
	ts := serve(t, filled(20))
	ts.do("PUT", concrete("/v1/projections/{name}"), `{"match":{"category":"a"}}`, isJSON).check(t, http.StatusAccepted)
	tried := 0
	for _, r := range routes {
		op := d.at(d["paths"], r.Path, strings.ToLower(r.Method))
		list, _ := d.at(op, "parameters").([]any)
		for _, p := range list {
			if d.at(p, "name") == "Accept" {
				t.Errorf("%s %s: a header Accept is described, which generators ignore", r.Method, r.Path)
			}
			if d.at(p, "name") != "accept" {
				continue
			}
			forms, answers := d.at(p, "schema", "enum").([]any), d.at(op, "responses", "200", "content").(map[string]any)
			if len(forms) != len(answers) {
				t.Errorf("%s %s: %d forms, %d answers", r.Method, r.Path, len(forms), len(answers))
			}
			for _, form := range forms {
				if form == "text/event-stream" { // without end
					continue
				}
				tried++
				for _, text := range []string{form.(string), url.QueryEscape(form.(string))} {
					a := ts.do(r.Method, concrete(r.Path)+"?accept="+text, `{"query":{}}`, isJSON, "Accept: text/event-stream")
					a.check(t, http.StatusOK)
					a.checkHeader(t, "Content-Type", form.(string))
				}
			}
			ts.do(r.Method, concrete(r.Path)+"?accept=text/html", `{"query":{}}`, isJSON).check(t, http.StatusBadRequest, "accept: must be")
		}
	}
	if tried < 10 {
		t.Errorf("only %d forms were tried", tried)
	}
}
