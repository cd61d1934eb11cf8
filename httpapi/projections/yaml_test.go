package projections_test

import (
	"strings"
	"testing"

	"cairn/httpapi/apitest"
	"cairn/httpapi/request"
)

// A definition can be read, dry-run and stored as YAML.
func TestProjection_YAML(t *testing.T) {
	const yaml = "Content-Type: application/yaml"
	ts := apitest.Serve(t, apitest.NewNode())
	const definition = "match: {category: order}\nkey: event.stream\ninit: {limit: 12345678901234567890}\nwhen:\n  Placed: \"{'n': event.data.n}\"\nends: {Paid: \"true\"}\n"
	ts.Do("PUT", "/v1/projections/orders", definition, yaml).Check(t, 202, `"live"`)
	for _, a := range []apitest.Answer{ts.Get("/v1/projections/orders?accept=application/yaml"), ts.Get("/v1/projections/orders", "Accept: application/yaml")} {
		a.Check(t, 200, "name: orders\nmatch: {category: order}\n", "12345678901234567890", "ends: {Paid: \"true\"}\n")
		ts.Do("PUT", "/v1/projections/orders", a.Body, yaml).Check(t, 200) // nothing has changed
		ts.Do("POST", "/v1/projections/try", a.Body, yaml).Check(t, 200, `"rows":[]`)
	}
	ts.Do("PUT", "/v1/projections/orders", "match: {category: order\n", yaml).Check(t, 422, "line")
	ts.Do("PUT", "/v1/projections/orders", "match: {}\n---\nmatch: {}\n", yaml).Check(t, 422, "one definition")
	ts.Do("PUT", "/v1/projections/orders", strings.Repeat("a: &a [b]\n", 10_000), yaml).Check(t, 413)
	long := "init: [&a " + strings.Repeat("x", request.MaxDefinition/2) + strings.Repeat(", *a", 20) + "]"
	ts.Do("POST", "/v1/projections/try", long, yaml).Check(t, 422, "with all aliases written out")
	ts.Get("/v1/projections/orders?accept=text/html").Check(t, 400, "accept")
}
