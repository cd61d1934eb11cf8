package apipage

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// members holds the fields of a JSON object in document order.
type members[T any] []named[T]

type named[T any] struct {
	Name  string
	Value T
}

func (m *members[T]) UnmarshalJSON(b []byte) error {
	d := json.NewDecoder(bytes.NewReader(b))
	if begin, err := d.Token(); err != nil || begin != json.Delim('{') {
		return fmt.Errorf("%v is not an object: %w", begin, err)
	}
	for d.More() {
		name, err := d.Token()
		if err != nil {
			return err
		}
		one := named[T]{Name: name.(string)}
		if err := d.Decode(&one.Value); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		*m = append(*m, one)
	}
	return nil
}

// apiDocument is the subset of the OpenAPI document that the HTML page renders.
type apiDocument struct {
	Info       struct{ Description string }
	Paths      members[members[json.RawMessage]]
	Components struct {
		Schemas    members[*apiType]
		Parameters map[string]apiParameter
		Responses  map[string]apiContent
	}
}

// apiRoute is an OpenAPI operation: one method on one path.
type apiRoute struct {
	method, path         string
	Summary, Description string
	Parameters           []apiParameter
	RequestBody          *apiContent
	Responses            members[apiContent]
}

type apiParameter struct {
	Ref                   string `json:"$ref"`
	Name, In, Description string
	Schema                *apiType
	common                bool // many routes use the parameter, so the page documents it only once
}

// apiContent describes a request or response body.
type apiContent struct {
	Ref         string `json:"$ref"`
	Description string
	Content     members[struct{ Schema *apiType }]
}

type apiType struct {
	Ref         string `json:"$ref"`
	Type        string
	Description string
	Enum        []any
	Items       *apiType
	OneOf       []*apiType
	Properties  members[*apiType]
	Required    []string
	Default     any
}

// parse reads a document, and returns its routes with all references to parameters and responses resolved.
func parse(text []byte) (*apiDocument, []apiRoute, error) {
	d := new(apiDocument)
	if err := json.Unmarshal(text, d); err != nil {
		return nil, nil, fmt.Errorf("read the OpenAPI document: %w", err)
	}
	for name, p := range d.Components.Parameters {
		p.common = bytes.Count(text, []byte(`"#/components/parameters/`+name+`"`)) > 4 && p.In != "path"
		d.Components.Parameters[name] = p
	}
	var routes []apiRoute
	for _, path := range d.Paths {
		var shared []apiParameter // parameters common to all methods of the path
		for _, m := range path.Value {
			if m.Name == "parameters" {
				if err := json.Unmarshal(m.Value, &shared); err != nil {
					return nil, nil, fmt.Errorf("read %s in the OpenAPI document: %w", path.Name, err)
				}
			}
		}
		for _, m := range path.Value {
			if m.Name == "parameters" {
				continue
			}
			r := apiRoute{method: strings.ToUpper(m.Name), path: path.Name}
			if err := json.Unmarshal(m.Value, &r); err != nil {
				return nil, nil, fmt.Errorf("read %s in the OpenAPI document: %w", path.Name, err)
			}
			r.Parameters = slices.Concat(shared, r.Parameters)
			for i, p := range r.Parameters {
				if p.Ref != "" {
					r.Parameters[i] = d.Components.Parameters[lastPart(p.Ref)]
				}
			}
			for i, a := range r.Responses {
				if a.Value.Ref != "" {
					r.Responses[i].Value = d.Components.Responses[lastPart(a.Value.Ref)]
				}
			}
			routes = append(routes, r)
		}
	}
	return d, routes, nil
}

func lastPart(ref string) string { return ref[strings.LastIndexByte(ref, '/')+1:] }
