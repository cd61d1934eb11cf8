package openapi

import (
	"bytes"
	"cmp"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"cairn/httpapi/request"
	"cairn/internal/version"
)

// describer generates the OpenAPI document.
type describer struct {
	types   Types
	routes  []request.Route
	current []byte // the document that is being replaced
}

// Generate returns the OpenAPI document. Sections that describe neither routes nor types are copied from the current file.
func Generate(current []byte, routes []request.Route, types Types) ([]byte, error) {
	d := describer{types: types, routes: routes, current: current}
	var whole struct {
		OpenAPI    string         `json:"openapi"`
		Info       jsontext.Value `json:"info"`
		Servers    jsontext.Value `json:"servers"`
		Security   jsontext.Value `json:"security"`
		Paths      any            `json:"paths"`
		Components struct {
			Schemas    any            `json:"schemas"`
			Parameters any            `json:"parameters"`
			Headers    jsontext.Value `json:"headers"`
			Responses  jsontext.Value `json:"responses"`
			Security   jsontext.Value `json:"securitySchemes"`
		} `json:"components"`
	}
	if err := json.Unmarshal(d.current, &whole); err != nil {
		return nil, err
	}
	whole.Info = regexp.MustCompile(`"version": "[^"]*"`).ReplaceAll(whole.Info, []byte(`"version": "`+version.Number+`"`))

	paths := d.paths()
	var schemas, params Object
	for _, name := range d.types.Used(paths, whole.Components.Responses) {
		schemas.Add(name, d.types.Schema(name))
	}
	for p, name := range sharedParams {
		params.Add(name, d.param(&p))
	}
	params.Sort()

	whole.Paths = paths
	whole.Components.Schemas = schemas
	whole.Components.Parameters = params
	b, err := json.Marshal(&whole, jsontext.WithIndent(" "))
	if err != nil {
		return nil, err
	}
	return append(b, '\n'), nil
}

// paths describes the routes. It preserves their order in the current file, which can be edited manually, and adds new routes at the end.
func (d *describer) paths() (paths Object) {
	place := func(r request.Route) int {
		at := bytes.Index(d.current, []byte(`"operationId": "`+r.ID+`"`))
		return cmp.Or(at+1, len(d.current)+1)
	}
	for _, r := range slices.SortedStableFunc(slices.Values(d.routes), func(a, b request.Route) int { return place(a) - place(b) }) {
		at := slices.IndexFunc(paths, func(m Member) bool { return m.Name == r.Path })
		if at < 0 {
			var item Object
			item.Add("parameters", d.variables(r.Path))
			at = len(paths)
			paths = append(paths, Member{Name: r.Path, Value: item})
		}
		item := paths[at].Value.(Object)
		item.Add(strings.ToLower(r.Method), d.method(&r))
		paths[at].Value = item
	}
	return paths
}

// variables describes the path parameters.
func (d *describer) variables(path string) []any {
	var all []request.Param
	parts := strings.Split(path, "/")
	for i := range parts[1:] {
		if v, ok := pathParams[parts[i]+"/"+parts[i+1]]; ok {
			all = append(all, v)
		}
	}
	return d.params(all)
}

func (d *describer) method(r *request.Route) (o Object) {
	o.Add("operationId", r.ID)
	o.Add("summary", r.Summary)
	o.Add("description", r.Description)
	params := slices.Clone(r.Params)
	if r.Repeat != nil {
		params = append(params, request.ParamCallKey, request.ParamFirstAttempt)
	}
	if !r.NoLog {
		params = append(params, paramCairnLog)
	}
	o.Add("parameters", d.params(params))
	if r.Body != "" {
		var body Object
		body.Add("description", r.BodyText)
		body.Add("required", true)
		body.Add("content", d.content(r.Body))
		o.Add("requestBody", body)
	}
	var answers Object
	for _, g := range r.Responses {
		answers.Add(strconv.Itoa(g.Status), d.answer(&g, r.Traits&request.Writes != 0))
	}
	answers.Add("default", ref("responses", "Problem"))
	o.Add("responses", answers)
	return o
}

func (d *describer) answer(g *request.Response, write bool) (o Object) {
	names, only := strings.CutPrefix(g.Headers, "-")
	headers := strings.Fields(names)
	if !only && g.Status != http.StatusNoContent {
		headers = append(headers, "Cairn-Position", "Cairn-Log", "Cairn-Node", request.HeaderWarning)
		if write {
			headers = append(headers, "Cairn-Leader")
		} else {
			headers = append(headers, "Cairn-Applied")
		}
	}
	var all Object
	for _, name := range headers {
		all.Add(name, ref("headers", name))
	}
	o.Add("description", g.Text)
	o.Add("headers", all)
	o.Add("content", d.content(g.Form))
	return o
}

// content describes a body. Where no media type is named, it is JSON.
func (d *describer) content(forms string) (o Object) {
	for one := range strings.FieldsSeq(forms) {
		media, form, ok := strings.Cut(one, "=")
		if !ok {
			media, form = request.MediaJSON[0], one
		}
		var schema Object
		schema.Add("schema", d.types.Of(strings.ReplaceAll(form, ",", " ")))
		o.Add(media, schema)
	}
	return o
}

func (d *describer) params(all []request.Param) (list []any) {
	for i := range all {
		if name := sharedParams[all[i]]; name != "" {
			list = append(list, ref("parameters", name))
		} else {
			list = append(list, d.param(&all[i]))
		}
	}
	return list
}

func (d *describer) param(p *request.Param) (o Object) {
	form, required := strings.CutSuffix(strings.TrimPrefix(p.Form, "/"), " required")
	in := "query"
	if p.InHeader() {
		in = "header"
	} else if p.InPath() {
		in, required = "path", true
	}
	o.Add("name", p.Name)
	o.Add("in", in)
	if required {
		o.Add("required", true)
	}
	o.Add("description", p.Text)
	o.Add("schema", d.types.Of(form))
	if strings.HasPrefix(form, "[]") {
		o.Add("explode", true)
	}
	return o
}

func ref(kind, name string) (o Object) {
	o.Add("$ref", "#/components/"+kind+"/"+name)
	return o
}
