package schema

// Every node has the text of all schemas in memory, and compiles each when it is needed. These
// limits are checked only before a schema is proposed. Schemas in the log are always accepted.
const (
	maxTotal = 64 << 20 // total size of all registrations, in bytes
	maxParts = 4000     // subschemas per schema
)

// CheckTotal returns an error if a registration is too large, or if all registrations together would be.
func (g *Registry) CheckTotal(r *Registration) error {
	if _, err := g.Restore(r); err != nil {
		return nil //nolint:nilerror // With returns this error
	}
	doc, _, err := decode(r.Schema)
	if err != nil {
		return refusef("schema", "%v", err)
	}
	if n := parts(doc); n > maxParts {
		return refusef("schema", "contains %d schemas, the limit is %d", n, maxParts)
	}
	total := r.size()
	for _, c := range g.types {
		for _, s := range c.steps {
			total += s.size()
		}
	}
	if total > maxTotal {
		return refusef("", "would make all schemas together %d bytes large, the limit is %d", total, maxTotal)
	}
	return nil
}

func (r *Registration) size() int {
	n := len(r.Schema) + len(r.Upcast)
	for _, ex := range r.Examples {
		n += len(ex.Old) + len(ex.New)
	}
	return n
}

// parts returns an upper bound on the number of subschemas in a document. It counts all objects and booleans outside
// data keywords such as "enum".
func parts(v any) int {
	n := 0
	switch v := v.(type) {
	case bool:
		return 1
	case map[string]any:
		n++
		for name, member := range v {
			if !isData(name) {
				n += parts(member)
			}
		}
	case []any:
		for _, element := range v {
			n += parts(element)
		}
	}
	return n
}
