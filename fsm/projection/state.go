package projection

import (
	"fmt"

	"cairn/fsm/projection/expr"
)

// State is the state of a row during a sequence of events. Step parses and writes the row's JSON for every event. Advance keeps it
// as a value instead, with identical results. The zero value represents a row that does not exist. A copy is independent of its
// original.
type State struct {
	text       []byte // nil if it has not been written since the last change
	value      expr.Value
	isParsed   bool
	isDeferred bool // value may have deferred members; see expr.MergeReparsed
	maxSize    int  // upper bound on the size of the JSON
	shared     int  // bytes of the events whose memory value may share
}

// maxShared is the value of State.shared at which a state is parsed again, which releases the events.
const maxShared = 1 << 20

// StateFrom returns the State with the given canonical JSON, which is nil if the row does not exist.
func StateFrom(text []byte) State { return State{text: text, maxSize: len(text)} }

// Exists reports whether an event has created the row, and none has deleted it since.
func (s *State) Exists() bool { return s.isParsed || s.text != nil }

// JSON returns the canonical JSON, or nil if the row does not exist.
func (s *State) JSON() []byte {
	if s.text == nil && s.isParsed {
		if err := s.write(); err != nil {
			panic("projection: an accepted state has no JSON form")
		}
	}
	return s.text
}

func (s *State) write() (err error) {
	const typicalSize = 256
	s.text, err = s.value.AppendJSON(make([]byte, 0, min(s.maxSize, typicalSize)), MaxState)
	s.maxSize = len(s.text)
	return err
}

// ValueOf returns the value that rules see as the variable state.
func (p *Projection) ValueOf(s *State) (_ expr.Value, err error) {
	if !s.Exists() {
		return p.init, nil
	}
	if !s.isParsed {
		if s.value, err = expr.Parse(s.text); err != nil {
			return expr.Value{}, fmt.Errorf("the row: %w", err)
		}
		s.isParsed = true
	}
	if s.isDeferred {
		s.value = expr.Settled(s.value)
		s.isDeferred = false
	}
	return s.value, nil
}

// Violated evaluates the guards for an event, like Step. in must come from Input.Select.
func (p *Projection) Violated(s *State, in *Input) (*Violation, error) {
	if len(in.rules.guards) == 0 || in.parts.err != nil {
		return nil, in.parts.err
	}
	value, err := p.ValueOf(s)
	if err != nil {
		return nil, err
	}
	return violated(in.rules.guards, in, value)
}

// Advance is like Step without guards. in must come from Input.Select or Input.Unpack. An error leaves s unchanged.
func (p *Projection) Advance(s *State, in *Input) (changed bool, err error) {
	if in.parts.err != nil {
		return false, in.parts.err
	}
	if in.rules.when == nil && (in.rules.ends == nil || !s.Exists()) {
		return false, nil
	}
	if s.isDeferred { // only an evaluation of the settled state defines errors
		in.isDeferred = true
		changed, err = p.advance(s, s.value, in)
		in.isDeferred = false
		if err == nil {
			return changed, nil
		}
	}
	before, err := p.ValueOf(s)
	if err != nil {
		return false, err
	}
	return p.advance(s, before, in)
}

// advance applies the rules to s, whose value is before.
func (p *Projection) advance(s *State, before expr.Value, in *Input) (changed bool, err error) {
	when, ends := in.rules.when, in.rules.ends
	next := *s
	var patch expr.Value
	if when != nil {
		if patch, err = in.run(when, in.value, before); err != nil {
			return false, err
		}
		if !s.Exists() {
			next.maxSize = len(p.def.Init)
		}
		next.shared += in.size
		if err := next.merge(before, patch, p.code().readsState); err != nil {
			return false, fmt.Errorf("%s: %w", when.path, err)
		}
	}
	if ends != nil {
		ended, err := in.endsAfter(before, patch)
		if err != nil {
			return false, err
		}
		if ended {
			*s = State{}
			return true, nil
		}
	}
	*s = next
	return when != nil, nil
}

// merge applies a patch to s, whose value is before.
func (s *State) merge(before, patch expr.Value, isRead func(member string) bool) error {
	after, growth, ok := before, 0, patch.Kind() == expr.Null
	if patch.Kind() == expr.Map {
		after, growth, ok = expr.MergeReparsed(before, patch, MaxState, isRead)
	}
	if ok && s.shared <= maxShared {
		*s = State{value: after, isParsed: true, isDeferred: true, maxSize: s.maxSize + growth, shared: s.shared}
		if s.maxSize <= MaxState || s.write() == nil {
			return nil
		}
	}
	text, _, err := patched(before, patch, nil)
	*s = StateFrom(text)
	return err
}

// endsAfter evaluates the rule that deletes a row. That rule sees the patched values before they are stored, so a timestamp is not
// a string yet.
func (in *Input) endsAfter(state, patch expr.Value) (ended bool, err error) {
	if patch.Kind() == expr.Map {
		if state, _, err = expr.Merge(state, patch); err != nil {
			return false, err
		}
	}
	return in.holds(in.rules.ends, state)
}
