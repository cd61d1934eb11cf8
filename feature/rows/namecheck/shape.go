package namecheck

import (
	"maps"
	"slices"
)

// shape describes the members that a value may have, as a set of alternatives. The empty shape is that of null. A finished
// shape is immutable.
type shape []*object

// object is one alternative of a shape.
type object struct {
	members map[string]shape
	closed  bool // it has no other members
}

// elements is the member under which an object holds the elements of a list.
const elements = "[]"

// unknown is the shape of a value that may have any member. Scalars have it too.
var unknown = shape{{}}

func closedShape(members map[string]shape) shape { return shape{{members: members, closed: true}} }

func listOf(element shape) shape { return shape{{members: map[string]shape{elements: element}}} }

func union(shapes ...shape) (all shape) {
	seen := map[*object]bool{}
	for _, o := range slices.Concat(shapes...) {
		if !seen[o] {
			seen[o] = true
			all = append(all, o)
		}
	}
	return all
}

// lacks reports whether a value of shape s is a map that never has a member.
func (s shape) lacks(name string) bool {
	mayHave := func(o *object) bool {
		_, has := o.members[name]
		return has || !o.closed
	}
	return len(s) > 0 && !slices.ContainsFunc(s, mayHave)
}

// member returns the shape of a member, which is unknown if s lacks it, so that one mistake causes one finding.
func (s shape) member(name string) shape {
	var found []shape
	for _, o := range s {
		if member, has := o.members[name]; has {
			found = append(found, member)
		} else if !o.closed {
			found = append(found, unknown)
		}
	}
	if found == nil {
		return unknown
	}
	return union(found...)
}

// names returns the sorted names of the known members.
func (s shape) names() (names []string) {
	for _, o := range s {
		names = slices.AppendSeq(names, maps.Keys(o.members))
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// edited returns s after a change to a copy of the members of each alternative.
func (s shape) edited(change func(members map[string]shape)) (result shape) {
	for _, o := range s {
		members := map[string]shape{}
		maps.Copy(members, o.members)
		change(members)
		result = append(result, &object{members: members, closed: o.closed})
	}
	return result
}

// shapeOfJSON returns the shape of a decoded JSON value.
func shapeOfJSON(v any) shape {
	fields, isObject := v.(map[string]any)
	if !isObject {
		return unknown
	}
	members := map[string]shape{}
	for name, field := range fields {
		members[name] = shapeOfJSON(field)
	}
	return closedShape(members)
}
