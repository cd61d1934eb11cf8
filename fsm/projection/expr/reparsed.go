package expr

import (
	"slices"
	"unicode/utf8"
)

// MergeReparsed returns what Merge, AppendJSON and Parse would return in succession, without writing or reading any JSON.
// state must come from Parse or from this function. growth is an upper bound on the bytes that the patch adds to the JSON.
//
// ok is false if one of those functions might fail because of the patch, or if growth exceeds limit. The caller must then use
// them, so that only they define errors.
func MergeReparsed(state, patch Value, limit int) (merged Value, growth int, ok bool) {
	limit = min(limit, maxMerged)
	r := reparser{left: limit}
	merged, ok = r.replaceMembers(state, patch)
	if ok {
		return merged, limit - r.left, r.left >= 0
	}
	r.left = limit
	patch = r.value(patch, 0)
	if r.left < 0 {
		return Value{}, 0, false
	}
	merged, _, err := Merge(state, patch)
	return merged, limit - r.left, err == nil
}

// reparser converts values to the form that they have after a round trip through JSON: timestamps and durations become strings,
// and computed numbers get their text.
type reparser struct {
	left int // bytes of JSON that may still follow; negative after a failure
}

// replaceMembers handles the most common patch, which only gives existing members new values that are not maps.
func (r *reparser) replaceMembers(state, patch Value) (merged Value, ok bool) {
	if state.kind != Map || slices.ContainsFunc(patch.node.values, func(v Value) bool { return v.kind == Null || v.kind == Map }) {
		return Value{}, false
	}
	out := newNode(state.node.names, len(state.node.values))
	copy(out.values, state.node.values)
	at := 0
	for i, name := range patch.node.names {
		for at < len(out.names) && out.names[at] != name {
			at++
		}
		if at == len(out.names) {
			return Value{}, false
		}
		out.values[at] = r.value(patch.node.values[i], 1)
		at++
	}
	return Value{kind: Map, node: out}, true
}

func (r *reparser) value(v Value, depth int) Value {
	switch v.kind {
	case Null, Bool:
		r.left -= len("false")
	case Number:
		if v.text == "" {
			var buffer [48]byte
			v = Value{kind: Number, text: string(v.appendNumber(buffer[:0]))}
		}
		r.left -= len(v.text)
	case String:
		r.text(v.text)
	case Timestamp, Duration:
		v = TextOf(v.timeText(timeForm))
		r.left -= len(v.text) + len(`""`)
	case List, Map:
		v.node = r.elements(v.node, depth+1)
	default:
		r.left = -1
	}
	return v
}

// elements returns n itself if none of its values changes.
func (r *reparser) elements(n *node, depth int) *node {
	r.left -= len("[]") + len(n.values) + len(n.names) // brackets, commas and colons
	if depth > MaxDepth {
		r.left = -1
	}
	out := n
	for i := 0; i < len(n.values) && r.left >= 0; i++ {
		if i < len(n.names) {
			r.text(n.names[i])
		}
		v := r.value(n.values[i], depth)
		if v == n.values[i] {
			continue
		}
		if out == n {
			out = newNode(n.names, len(n.values))
			copy(out.values, n.values)
		}
		out.values[i] = v
	}
	return out
}

func (r *reparser) text(s string) {
	r.left -= len(s) + len(`""`)
	var allBits byte
	for i := range len(s) {
		allBits |= s[i]
		if needsEscape(s[i]) {
			r.left -= len(`u0000`)
		}
	}
	if allBits >= utf8.RuneSelf && !utf8.ValidString(s) {
		r.left = -1
	}
}
