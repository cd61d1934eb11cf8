package expr

import "errors"

// maxMerged limits how many members of a patch one merge visits. A computed patch may contain the
// same part many times.
const maxMerged = 1 << 17

// Merge applies a JSON Merge Patch (RFC 7396) to state. Both must be maps. Members that are null in the patch are
// removed, maps are merged, and other values are replaced. Members absent from the patch stay unchanged. visited is the
// number of patch members processed.
func Merge(state, patch Value) (merged Value, visited int, err error) {
	m := merger{left: maxMerged}
	out := m.maps(state, patch)
	if m.left < 0 {
		return Value{}, maxMerged, errors.New("the patch is too large")
	}
	return out, maxMerged - m.left, nil
}

type merger struct{ left int }

// maps merges a patch into a value. It goes through the members of both in byte order. A value that
// is not a map counts as an empty one.
func (m *merger) maps(state, patch Value) Value {
	var old node
	if state.kind == Map {
		old = *state.node
	}
	change := patch.node
	size := len(old.names) + len(change.names)
	out := &node{names: make([]string, 0, size), values: make([]Value, 0, size)}
	i := 0
	for j, name := range change.names {
		m.left--
		if m.left < 0 {
			return Value{}
		}
		for ; i < len(old.names) && old.names[i] < name; i++ {
			out.add(old.names[i], old.values[i])
		}
		var before Value
		if i < len(old.names) && old.names[i] == name {
			before = old.values[i]
			i++
		}
		switch v := change.values[j]; v.kind {
		case Null:
		case Map:
			out.add(name, m.maps(before, v))
		default:
			out.add(name, v)
		}
	}
	for ; i < len(old.names); i++ {
		out.add(old.names[i], old.values[i])
	}
	return Value{head: head{kind: Map}, node: out}
}

func (n *node) add(name string, v Value) {
	n.names = append(n.names, name)
	n.values = append(n.values, v)
}
