package projection

import (
	"errors"
	"maps"
	"math"
	"slices"

	"cairn/fsm/projection/expr"
)

const (
	// maxMergedState is the largest merged data of a stream, in bytes of JSON.
	maxMergedState = 1 << 20
	// maxMerging is the limit while events are merged. Later events may remove what earlier ones
	// have added.
	maxMerging = 8 << 20
)

// ErrStateTooLarge is returned when the merged data exceeds 1 MiB.
var ErrStateTooLarge = errors.New("the merged state is larger than 1 MiB")

// MergedState is the merged data of events (JSON Merge Patch, RFC 7396). The time to add an event
// depends on its size and not on the size of the state, and memory is limited. The zero value is an
// empty object. It belongs to one goroutine, and must not be used after an error.
//
// For example, {"a":1,"b":{"c":2}} followed by {"a":null,"b":{"d":3}} gives {"b":{"c":2,"d":3}}.
type MergedState struct {
	root mergedValue
	size int // bytes of JSON, without its outer braces
}

// mergedValue is a map, or any other value as JSON.
type mergedValue struct {
	members map[string]*mergedValue // nil if it is not a map
	json    []byte
}

// Add merges the data of the next event. Data that is not an object changes nothing, and merged is false. Add fails if
// data is not valid JSON, and returns ErrStateTooLarge if the intermediate state exceeds maxMerging.
func (s *MergedState) Add(data []byte) (merged bool, err error) {
	patch, err := expr.Parse(data)
	if err != nil || patch.Kind() != expr.Map {
		return false, err
	}
	if err := s.merge(&s.root, patch); err != nil {
		return false, err
	}
	if s.size > maxMerging {
		return false, ErrStateTooLarge
	}
	return true, nil
}

// merge merges a map into a value. The value becomes a map if it is not one.
func (s *MergedState) merge(into *mergedValue, patch expr.Value) error {
	if into.members == nil {
		into.members, into.json = make(map[string]*mergedValue, patch.Len()), nil
	}
	for name, v := range patch.Members() {
		old := into.members[name]
		switch {
		case v.Kind() == expr.Map && old != nil && old.members != nil:
			if err := s.merge(old, v); err != nil {
				return err
			}
			continue
		case old != nil:
			s.size -= old.bytes(name)
			delete(into.members, name)
		}
		if v.Kind() == expr.Null {
			continue
		}
		next := &mergedValue{}
		if v.Kind() != expr.Map {
			var err error
			if next.json, err = v.AppendJSON(nil, math.MaxInt32); err != nil {
				return err
			}
		} else {
			next.members = make(map[string]*mergedValue, v.Len())
		}
		into.members[name] = next
		s.size += next.bytes(name)
		if v.Kind() == expr.Map { // merge instead of copying, to drop nested null members
			if err := s.merge(next, v); err != nil {
				return err
			}
		}
	}
	return nil
}

// bytes returns the length of a member as JSON, including a comma. It ignores escapes in names.
func (v *mergedValue) bytes(name string) int {
	n := len(`"":,`) + len(name) + len(v.json)
	if v.members != nil {
		n += len(`{}`)
	}
	for inner, m := range v.members {
		n += m.bytes(inner)
	}
	return n
}

// JSON returns the state as canonical JSON. The error is ErrStateTooLarge.
func (s *MergedState) JSON() ([]byte, error) {
	b := make([]byte, 0, s.size+len(`{}`))
	if s.root.members == nil {
		return append(b, `{}`...), nil
	}
	b, err := s.root.append(b)
	if err != nil || len(b) > maxMergedState {
		return nil, ErrStateTooLarge
	}
	return b, nil
}

func (v *mergedValue) append(b []byte) ([]byte, error) {
	if v.members == nil {
		return append(b, v.json...), nil
	}
	b = append(b, '{')
	for i, name := range slices.Sorted(maps.Keys(v.members)) {
		if i > 0 {
			b = append(b, ',')
		}
		var err error
		if b, err = expr.TextOf(name).AppendJSON(b, math.MaxInt32); err != nil {
			return nil, err
		}
		b = append(b, ':')
		if b, err = v.members[name].append(b); err != nil {
			return nil, err
		}
	}
	return append(b, '}'), nil
}
