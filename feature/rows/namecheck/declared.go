package namecheck

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"cairn/fsm/projection/schema"
)

// JSON Schema allows unlisted properties by default, but few authors mean that. An object therefore counts as closed if its
// schema lists "properties", unless it explicitly allows others.

// These limit the expansion of references, which may be recursive.
const (
	maxSchemaDepth = 6
	maxSubschemas  = 10_000
)

// shapeOf returns the shape that a schema version declares, which is unknown if the version does not exist.
func (c *checker) shapeOf(v schema.Version) shape {
	v = c.Types.AsPin(v)
	if c.declared[v] == nil {
		c.declared[v] = unknown
		reader := schemaReader{left: maxSubschemas}
		if r := c.Types.Registration(v.Type, v.Number); r != nil && json.Unmarshal(r.Schema, &reader.root) == nil {
			c.declared[v] = reader.shape([]any{reader.root}, maxSchemaDepth)
		}
	}
	return c.declared[v]
}

// schemaReader derives shapes from one JSON Schema document.
type schemaReader struct {
	root any
	left int // subschemas that it may still visit
}

// declaration collects what several subschemas state about the same value.
type declaration struct {
	members      map[string][]any // the subschemas of each member
	listsMembers bool
	allowsOthers bool
	isIncomplete bool // some subschema could not be read
}

func (r *schemaReader) shape(subschemas []any, depth int) shape {
	d := declaration{members: map[string][]any{}}
	for _, subschema := range subschemas {
		r.collect(&d, subschema)
	}
	if depth == 0 || d.isIncomplete {
		return unknown
	}
	o := &object{members: map[string]shape{}, closed: d.listsMembers && !d.allowsOthers}
	for _, name := range slices.Sorted(maps.Keys(d.members)) {
		o.members[name] = r.shape(d.members[name], depth-1)
	}
	return shape{o}
}

func (r *schemaReader) collect(d *declaration, subschema any) {
	r.left--
	if r.left < 0 {
		d.isIncomplete = true
		return
	}
	keywords, _ := subschema.(map[string]any)
	for keyword, value := range keywords {
		list, _ := value.([]any)
		byName, _ := value.(map[string]any)
		switch keyword {
		case "properties":
			for name, property := range byName {
				if property != false {
					d.listsMembers = true
					d.members[name] = append(d.members[name], property)
				}
			}
			r.left -= len(byName)
		case "required":
			r.require(d, list)
		case "dependentRequired":
			for name, dependents := range byName {
				names, _ := dependents.([]any)
				r.require(d, slices.Concat(names, []any{name}))
			}
		case "items":
			d.members[elements] = append(d.members[elements], value)
		case "prefixItems":
			d.members[elements] = append(d.members[elements], list...)
			r.left -= len(list)
		case "additionalProperties", "unevaluatedProperties", "patternProperties", "propertyNames":
			d.allowsOthers = d.allowsOthers || value != false
		case "if", "then", "else":
			r.collect(d, value)
		case "allOf", "anyOf", "oneOf", "dependentSchemas":
			for _, part := range slices.Concat(list, slices.Collect(maps.Values(byName))) {
				r.collect(d, part)
			}
		case "$ref":
			target := r.resolve(value)
			d.isIncomplete = d.isIncomplete || target == nil
			r.collect(d, target)
		case "$dynamicRef":
			d.isIncomplete = true
		}
	}
	d.isIncomplete = d.isIncomplete || r.left < 0
}

// require declares members of which only the names are known.
func (r *schemaReader) require(d *declaration, names []any) {
	for _, item := range names {
		name, _ := item.(string)
		d.members[name] = append(d.members[name], true)
	}
	r.left -= len(names)
}

// resolve returns the target of a reference such as #/$defs/line, or nil for any other kind.
func (r *schemaReader) resolve(reference any) any {
	pointer, _ := reference.(string)
	names := strings.Split(pointer, "/")
	if names[0] != "#" {
		return nil
	}
	target := r.root
	for _, name := range names[1:] {
		members, _ := target.(map[string]any)
		target = members[name]
	}
	return target
}
