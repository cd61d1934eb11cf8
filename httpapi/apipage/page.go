package apipage

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// apiTopics lists the page's sections and the path prefixes that belong to each. The longest matching prefix wins.
var apiTopics = []struct {
	title string
	paths []string
}{
	{"Append and read events", []string{"/v1/append", "/v1/streams", "/v1/events", "/v1/query", "/v1/find", "/v1/counts", "/v1/names"}},
	{"Projections, read models and guards", []string{"/v1/projections", "/v1/streams/{stream}/state"}},
	{"Consumer groups and workflows", []string{"/v1/groups", "/v1/processes"}},
	{"Timers", []string{"/v1/timers"}},
	{"Schemas", []string{"/v1/types"}},
	{"Delete and erase", []string{"/v1/expiry", "/v1/erasures", "DELETE /v1/streams"}},
	{"Tokens", []string{"/v1/tokens", "/v1/whoami", "/v1/providers", "/v1/sign-in"}},
	{"Proofs", []string{"/v1/tree", "/v1/receipts", "/v1/keys"}},
	{"The cluster and its nodes", []string{"/"}},
}

// topic returns the index in apiTopics of the section that r belongs to.
func (r *apiRoute) topic() (found int) {
	longest := 0
	for i, topic := range apiTopics {
		for _, begin := range topic.paths {
			if len(begin) > longest && (strings.HasPrefix(r.path, begin) || strings.HasPrefix(r.title(), begin)) {
				found, longest = i, len(begin)
			}
		}
	}
	return found
}

const head = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>Cairn's HTTP API</title>
<style>
:root { color-scheme: light dark }
body { font: 16px/1.5 system-ui, sans-serif; max-width: 64rem; margin: auto; padding: 1rem }
h3 { font-family: ui-monospace, monospace; margin-top: 2.5rem; overflow-wrap: anywhere }
table { border-collapse: collapse; display: block; overflow-x: auto; margin: 1rem 0 }
th, td { border-top: 1px solid #8886; padding: .3rem 1rem .3rem 0; text-align: left; vertical-align: top }
</style>
<h1>Cairn's HTTP API</h1>
<p>This page shows <a href="v1/openapi.json">the OpenAPI document</a> of this node.
Errors are <a href="#problem">problem documents</a>. Fields with a * are required.</p>
`

// render converts an OpenAPI document to an HTML page.
func render(document []byte) ([]byte, error) {
	d, routes, err := parse(document)
	if err != nil {
		return nil, err
	}
	var b strings.Builder
	b.WriteString(head)
	paragraph(&b, prose(d.Info.Description))
	byTopic := make([][]apiRoute, len(apiTopics))
	for _, r := range routes {
		byTopic[r.topic()] = append(byTopic[r.topic()], r)
	}
	var contents [][]string
	for i, topic := range apiTopics {
		var links []string
		for _, r := range byTopic[i] {
			links = append(links, link(r.title()))
		}
		contents = append(contents, []string{topic.title, strings.Join(links, "<br>")})
	}
	table(&b, "routes", contents)
	for i, topic := range apiTopics {
		fmt.Fprintf(&b, "<h2>%s</h2>\n", topic.title)
		for _, r := range byTopic[i] {
			r.write(&b)
		}
	}
	heading(&b, 2, common)
	writeParameters(&b, commonParameters(d))
	b.WriteString("<h2>Types</h2>\n")
	for _, s := range d.Components.Schemas {
		heading(&b, 3, s.Name)
		s.Value.write(&b)
	}
	return []byte(b.String()), nil
}

// common is the heading of the parameters that many routes share.
const common = "Common parameters"

func (r *apiRoute) title() string { return r.method + " " + r.path }

func (r *apiRoute) write(b *strings.Builder) {
	summary := r.Summary
	if !strings.HasSuffix(summary, "?") {
		summary = strings.TrimSuffix(summary, ".") + "."
	}
	heading(b, 3, r.title())
	paragraph(b, prose(summary))
	paragraph(b, prose(r.Description))
	var own []apiParameter
	var shared []string
	for _, p := range r.Parameters {
		if p.common {
			shared = append(shared, code(p.Name))
		} else {
			own = append(own, p)
		}
	}
	writeParameters(b, own)
	if len(shared) > 0 {
		paragraph(b, link(common)+": "+strings.Join(shared, ", ")+".")
	}
	var bodies [][]string
	if r.RequestBody != nil {
		bodies = append(bodies, []string{"request", r.RequestBody.types(), prose(r.RequestBody.Description)})
	}
	for _, a := range r.Responses {
		if a.Name != "default" { // skip the default error response, which is the same for every route
			bodies = append(bodies, []string{prose(a.Name), a.Value.types(), prose(a.Value.Description)})
		}
	}
	table(b, "bodies", bodies)
}

func writeParameters(b *strings.Builder, all []apiParameter) {
	var rows [][]string
	for _, p := range all {
		name := code(p.Name)
		if p.In != "query" {
			name += " in the " + prose(p.In)
		}
		rows = append(rows, []string{name, p.Schema.name(), p.Schema.about(p.Description)})
	}
	table(b, "parameters", rows)
}

// commonParameters returns the parameters that many routes share.
func commonParameters(d *apiDocument) []apiParameter {
	var all []apiParameter
	for _, name := range slices.Sorted(maps.Keys(d.Components.Parameters)) {
		if p := d.Components.Parameters[name]; p.common {
			all = append(all, p)
		}
	}
	return all
}

// types lists the types that a body may have, each once.
func (c *apiContent) types() string {
	var all []string
	for _, m := range c.Content {
		name := m.Value.Schema.name()
		if name == "text" || name == "" {
			name = prose(m.Name)
		}
		if !slices.Contains(all, name) {
			all = append(all, name)
		}
	}
	return strings.Join(all, ", ")
}

// write renders the documentation of schema s as HTML.
func (s *apiType) write(b *strings.Builder) {
	paragraph(b, prose(s.Description))
	if len(s.OneOf) > 0 {
		paragraph(b, "One of these:")
		for _, one := range s.OneOf {
			if one.Ref != "" {
				paragraph(b, one.name())
			} else {
				one.write(b)
			}
		}
		return
	}
	if len(s.Properties) == 0 && s.Type != "object" {
		paragraph(b, "It is of type "+s.name()+".")
	}
	var rows [][]string
	for _, p := range s.Properties {
		name := code(p.Name)
		if slices.Contains(s.Required, p.Name) {
			name += " *"
		}
		rows = append(rows, []string{name, p.Value.name(), p.Value.about(p.Value.Description)})
	}
	table(b, "fields", rows)
}

// name returns a short HTML label for the type, linked to the type's section if it has one.
func (s *apiType) name() string {
	switch {
	case s == nil:
		return ""
	case s.Ref != "":
		return link(lastPart(s.Ref))
	case len(s.Enum) > 0:
		var all []string
		for _, value := range s.Enum {
			all = append(all, code(value))
		}
		return strings.Join(all, ", ")
	case len(s.OneOf) > 0:
		var all []string
		for _, one := range s.OneOf {
			all = append(all, one.name())
		}
		return strings.Join(slices.Compact(all), " or ")
	case s.Type == "array":
		return "list of " + s.Items.name()
	case s.Type == "string":
		return "text"
	case s.Type == "":
		return "any"
	}
	return prose(s.Type)
}

// about returns the HTML for a table cell: the description, the field names of an inline type, and the default value.
func (s *apiType) about(description string) string {
	text := prose(description)
	if s == nil {
		return text
	}
	inner := s
	if s.Items != nil {
		inner = s.Items
	}
	var names []string
	for _, p := range inner.Properties {
		names = append(names, code(p.Name))
	}
	if len(names) > 0 {
		text = strings.TrimSpace(text + " Fields: " + strings.Join(names, ", ") + ".")
	}
	if s.Default != nil {
		text = strings.TrimSpace(text + " Default: " + code(s.Default) + ".")
	}
	return text
}
