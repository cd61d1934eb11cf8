package agents

import (
	"maps"
	"reflect"
	"slices"
	"testing"
)

// A model sends only the arguments that a tool's schema lists, and the tool rejects those that its type lacks.
func TestTools_SchemasListArguments(t *testing.T) {
	types := map[string]reflect.Type{
		"describe_log":  reflect.TypeFor[describeArguments](),
		"find_events":   reflect.TypeFor[findArguments](),
		"read_state":    reflect.TypeFor[stateArguments](),
		"append_events": reflect.TypeFor[appendArguments](),
		"take_work":     reflect.TypeFor[takeArguments](),
		"settle_work":   reflect.TypeFor[settleArguments](),
	}
	for _, tool := range tools {
		var want []string
		for _, field := range reflect.VisibleFields(types[tool.Name]) {
			if name := field.Tag.Get("json"); name != "" {
				want = append(want, name)
			}
		}
		slices.Sort(want)
		if got := slices.Sorted(maps.Keys(tool.schema.Properties)); !slices.Equal(got, want) {
			t.Errorf("the schema of %s lists %q, want %q", tool.Name, got, want)
		}
	}
}
