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

// maxParameterRepeats is the number of references above which a parameter counts as common.
const maxParameterRepeats = 4

// parse reads a document, and returns its routes with all references to parameters and responses resolved.
func parse(text []byte) (*apiDocument, []apiRoute, error) {
	doc := new(apiDocument)
	if err := json.Unmarshal(text, doc); err != nil {
		return nil, nil, fmt.Errorf("read the OpenAPI document: %w", err)
	}

	for name, p := range doc.Components.Parameters {
		references := bytes.Count(text, []byte(`"#/components/parameters/`+name+`"`))
		p.common = references > maxParameterRepeats && p.In != "path"
		doc.Components.Parameters[name] = p
	}

	var routes []apiRoute
	for _, path := range doc.Paths {
		var shared []apiParameter // parameters common to all methods of the path
		for _, member := range path.Value {
			if member.Name == "parameters" {
				if err := json.Unmarshal(member.Value, &shared); err != nil {
					return nil, nil, fmt.Errorf("read %s in the OpenAPI document: %w", path.Name, err)
				}
			}
		}
		for _, member := range path.Value {
			if member.Name == "parameters" {
				continue
			}
			route := apiRoute{method: strings.ToUpper(member.Name), path: path.Name}
			if err := json.Unmarshal(member.Value, &route); err != nil {
				return nil, nil, fmt.Errorf("read %s in the OpenAPI document: %w", path.Name, err)
			}
			route.Parameters = slices.Concat(shared, route.Parameters)
			doc.resolveReferences(&route)
			routes = append(routes, route)
		}
	}
	return doc, routes, nil
}

// resolveReferences replaces each "$ref" among a route's parameters and responses by the component that it names.
func (doc *apiDocument) resolveReferences(route *apiRoute) {
	for i, p := range route.Parameters {
		if p.Ref != "" {
			route.Parameters[i] = doc.Components.Parameters[lastPart(p.Ref)]
		}
	}
	for i, response := range route.Responses {
		if response.Value.Ref != "" {
			route.Responses[i].Value = doc.Components.Responses[lastPart(response.Value.Ref)]
		}
	}
}

func lastPart(ref string) string { return ref[strings.LastIndexByte(ref, '/')+1:] }
