package expr

import (
	"slices"
	"unicode/utf8"
)

// MergeReparsed returns what Merge, AppendJSON and Parse would return in succession, without writing or reading any JSON.
// state must come from Parse or from this function. growth is an upper bound on the bytes that the patch adds to the JSON.
//
// Some members of the result may be deferred, which means that they have no text yet: short numbers, and timestamps for whose names
// isRead is false. The JSON is the same, and Settled gives them their text. An expression has the same result for a deferred number,
// but takes fewer steps; see DeferredSteps.
//
// ok is false if one of those functions might fail because of the patch, or if growth exceeds limit. The caller must then use
// them, so that only they define errors.
func MergeReparsed(state, patch Value, limit int, isRead func(member string) bool) (merged Value, growth int, ok bool) {
	limit = min(limit, maxMerged)
	r := reparser{left: limit, isRead: isRead}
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

// DeferredSteps returns a step budget for an evaluation that may read deferred numbers. If it suffices, then steps would suffice
// for the same numbers with their text. The text of such a number adds at most two steps to an operation, which takes at least one.
func DeferredSteps(steps int) int { return min(steps, maxWork) / 8 }

// Settled returns a result of MergeReparsed without deferred members.
func Settled(state Value) Value {
	isDeferred := func(v Value) bool { return v.kind == Timestamp || v.kind == Number && v.text() == "" }
	if state.kind != Map || !slices.ContainsFunc(state.node.values, isDeferred) {
		return state
	}
	out := newNode(state.node.names, len(state.node.values))
	var r reparser
	for i, v := range state.node.values {
		if isDeferred(v) {
			v = r.value(v, 1)
		}
		out.values[i] = v
	}
	return Value{head: head{kind: Map}, node: out}
}

// reparser converts values to the form that they have after a round trip through JSON: timestamps and durations become strings,
// and computed numbers get their text.
type reparser struct {
	left   int // bytes of JSON that may still follow; negative after a failure
	isRead func(member string) bool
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
		out.values[at] = r.member(name, &patch.node.values[i])
		at++
	}
	return Value{head: head{kind: Map}, node: out}, true
}

const (
	// A deferred number has up to 15 digits, of which up to 5 are decimals, so its text has no exponent.
	deferredLimit    = 1_000_000_000_000_000
	deferredDecimals = 5
	deferredBytes    = 40 // exceeds the JSON of any deferred value
)

// member converts a member of the state, or defers that.
func (r *reparser) member(name string, v *Value) Value {
	switch {
	case v.kind == Timestamp && !r.isRead(name):
		r.left -= deferredBytes
		return *v
	case v.kind == Number && v.text() == "" && !v.double && magnitude(int64(v.bits)) < deferredLimit && -deferredDecimals <= v.part && v.part <= 0:
		r.left -= deferredBytes
		s := smallDecimal{int64(v.bits), v.part}
		for s.exp < 0 && s.units%10 == 0 { // the result is what readSmall returns for the text
			s = smallDecimal{s.units / 10, s.exp + 1}
		}
		return s.value()
	}
	return r.value(*v, 1)
}

func (r *reparser) value(v Value, depth int) Value {
	switch v.kind {
	case Null, Bool:
		r.left -= len("false")
	case Number:
		if v.text() == "" {
			var buffer [48]byte
			v = numberText(string(v.appendNumber(buffer[:0])))
		}
		r.left -= len(v.text())
	case String:
		r.text(v.text())
	case Timestamp, Duration:
		v = TextOf(v.timeText(timeForm))
		r.left -= len(v.text()) + len(`""`)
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
