package expr

import (
	"encoding/json"
	"iter"
)

// Members yields the members of a map in byte order of their names. For other kinds it yields nothing.
func (v Value) Members() iter.Seq2[string, Value] {
	return func(yield func(string, Value) bool) {
		if v.kind != Map {
			return
		}
		for i, name := range v.node.names {
			if !yield(name, v.node.values[i]) {
				return
			}
		}
	}
}

// Member returns a member of a map. It returns null and false if the member is missing, or if v is not a map.
func (v Value) Member(name string) (Value, bool) {
	if v.kind == Map {
		if at := v.node.find(name); at >= 0 {
			return v.node.values[at], true
		}
	}
	return Value{}, false
}

// Any returns a result of Parse in the form of encoding/json, with numbers as json.Number.
func (v Value) Any() any {
	switch v.kind {
	case Bool:
		return v.Truth()
	case Number:
		return json.Number(v.text())
	case String:
		return v.text()
	case List:
		list := make([]any, v.Len())
		for i, element := range v.node.values {
			list[i] = element.Any()
		}
		return list
	case Map:
		members := make(map[string]any, v.Len())
		for i, name := range v.node.names {
			members[name] = v.node.values[i].Any()
		}
		return members
	}
	return nil
}
