package check

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/anishathalye/porcupine"

	"cairn/jepsen-lite/history"
)

// The model of one stream. Its state is only its version, because the final log is a last read of
// the stream. A stream only grows, so its state at version n must be the first n events of that
// read. For the same reason an append of unknown outcome happened if and only if the final log has
// its events, so the search has no choice there.
//
// An append to several streams counts as one append to each of them. This is sound: an order of all
// appends that explains the whole history explains each stream too, so that a correct history is
// never called invalid. It is weaker than checking all streams together. If two streams got two
// appends in different orders, the checkers of real-time order, atomic appends and reads find it by
// the positions.
type stepKind int

const (
	adds    stepKind = iota // acknowledged as new
	joins                   // acknowledged as a duplicate, or of unknown outcome: adds the events unless they are there
	stands                  // observes the stream at this version
	refused                 // the stream is not at this version, and the events are not there
	ends                    // deletes the whole stream, which is at version last
)

// step is an operation of the model with its result.
type step struct {
	op    *history.Op
	kind  stepKind
	first uint64 // for adds, joins and refused: the versions of the events, or 0 if they are absent
	last  uint64
	at    uint64 // the version for stands and refused
	lost  bool   // the response differs from the final log
}

// deletedBit marks the version of a stream that was deleted entirely and has had no event since.
const deletedBit = 1 << 63

// apply reports whether s is legal in the given state, and returns the next state.
func (s *step) apply(state uint64) (legal bool, next uint64) {
	version := state &^ deletedBit
	shown := state
	if state != version { // clients see a deleted stream at version 0
		shown = 0
	}
	switch s.kind {
	case ends:
		return state == s.last, state | deletedBit
	case adds:
		return !s.lost && version == s.first-1, s.last
	case joins:
		insideAppend := version >= s.first && version < s.last
		if s.lost || version < s.first-1 || insideAppend {
			return false, state
		}
		if version >= s.last {
			return true, state
		}
		return true, s.last
	case stands:
		return shown == s.at, state
	default:
		return shown != s.at && (s.first == 0 || version < s.first), state
	}
}

func (s *step) String() string {
	name := fmt.Sprintf("op %d", s.op.ID)
	switch {
	case s.lost:
		return name + ": append, not in the final log as answered"
	case s.kind == adds:
		return fmt.Sprintf("%s: append of %d to %d", name, s.first, s.last)
	case s.kind == joins:
		return fmt.Sprintf("%s: append of %d to %d, %s", name, s.first, s.last, s.op.Outcome)
	case s.kind == stands:
		return fmt.Sprintf("%s: at %d", name, s.at)
	case s.kind == ends:
		return fmt.Sprintf("%s: deletion at %d", name, s.last)
	default:
		return fmt.Sprintf("%s: refused, not at %d", name, s.at)
	}
}

// model begins at the version that the stream had when all earlier operations had ended.
func model(version uint64) porcupine.Model {
	return porcupine.Model{
		Init: func() any { return version },
		Step: func(state, input, _ any) (bool, any) {
			return input.(*step).apply(state.(uint64))
		},
		DescribeOperation: func(input, _ any) string { return input.(*step).String() },
		DescribeState:     func(state any) string { return describe(state.(uint64)) },
	}
}

func describe(state uint64) string {
	if state&deletedBit != 0 {
		return fmt.Sprintf("version %d, deleted", state&^deletedBit)
	}
	return fmt.Sprintf("version %d", state)
}

// partition holds a stream's operations within a time span. No operation crosses its boundaries.
type partition struct {
	stream string
	from   uint64 // the version at its beginning
	ops    []porcupine.Operation
}

// partitionSize is how many operations a partition gets before it ends at the next gap. Porcupine's
// memory grows with the square of that number.
const partitionSize = 500

// partitions divides the operations of each stream into partitions, sorted by the streams' names.
func (v *evidence) partitions() []partition {
	steps := map[string][]porcupine.Operation{}
	add := func(stream string, s *step, call, end int64) {
		if history.IsLedger(stream) {
			return // the decisions checker covers these streams, whose appends are not all recorded as operations
		}
		steps[stream] = append(steps[stream], porcupine.Operation{ClientId: s.op.Client, Input: s, Call: call, Return: max(call, end)})
	}
	for _, g := range v.groups {
		v.appendSteps(g, add)
	}

	for _, op := range v.reads {
		r := op.Read
		if !r.Local && r.Stream != "" {
			add(r.Stream, &step{op: op, kind: stands, at: r.Version}, int64(op.Start), int64(op.End))
		}
	}

	v.deletionSteps(add)
	var parts []partition
	for _, stream := range slices.Sorted(maps.Keys(steps)) {
		parts = append(parts, cut(stream, steps[stream])...)
	}
	return parts
}

// appendSteps adds the steps of a group's attempts, for each stream that it writes to or has a
// condition on.
func (v *evidence) appendSteps(g *group, add func(stream string, s *step, call, end int64)) {
	for _, op := range g.tries {
		call, end := int64(op.Start), int64(op.End)
		switch op.Outcome {
		case history.OK:
			written := v.written(op.Append)
			for stream, s := range written {
				s.op = op
				s.kind = adds
				if op.Append.Duplicate {
					s.kind = joins
				}
				s.lost = s.lost || op.Append.Versions[stream] != s.last
				add(stream, s, call, end)
			}
			if op.Append.Duplicate {
				continue // its conditions were evaluated at another time
			}
			for _, c := range op.Append.Conditions {
				if c.Tag != "" {
					continue
				}
				if s, ok := written[c.Stream]; ok {
					s.lost = s.lost || v.shownAt(c.Stream, op.Append.First-1, op.Append.First-1) != c.Version
				} else {
					add(c.Stream, &step{op: op, kind: stands, at: c.Version}, call, end)
				}
			}
		case history.Refused:
			// If there are several conditions, it is not known which one failed.
			c := op.Append.Conditions
			if op.Code == conditionFailed && len(c) == 1 && c[0].Tag == "" {
				s := &step{op: op, kind: refused, at: c[0].Version}
				w := v.written(op.Append)[c[0].Stream]
				if w != nil && !w.lost {
					s.first = w.first
					s.last = w.last
				}
				add(c[0].Stream, s, call, end)
			}
		}
	}

	if g.open == nil || g.author != nil || g.first < 0 {
		return // no attempt has an unknown outcome, or it is known that nothing was written
	}
	// However many attempts have an unknown outcome, one of them wrote the events, after the first
	// of them began and before anyone saw the events. Nothing else is known, so they are one step.
	op := g.open
	end := int64(never)
	if g.whole {
		end = int64(v.seen[g.first+len(v.events(g))-1])
	}

	for stream, s := range v.written(op.Append) {
		s.op = op
		s.kind = joins
		add(stream, s, int64(op.Start), end)
	}
}

// written returns a step for each stream of an append, with its events' versions in the final log. The step is marked lost unless all its
// events are present and consecutive.
func (v *evidence) written(a *history.Append) map[string]*step {
	written := map[string]*step{}
	for i := range a.Events {
		e := &a.Events[i]
		s := written[e.Stream]
		if s == nil {
			s = &step{}
			written[e.Stream] = s
		}
		place, ok := v.at[keyOf(e)]
		version := v.versionAt(e.Stream, uint64(place)+1)
		switch {
		case !ok || s.last > 0 && version != s.last+1:
			s.lost = true
		case s.last == 0:
			s.first = version
		}
		s.last = version
	}
	return written
}

// cut sorts the operations on a stream and divides them where none is in flight. There the version
// is known: the appends before are complete, and those after have not begun.
func cut(stream string, ops []porcupine.Operation) []partition {
	slices.SortStableFunc(ops, func(a, b porcupine.Operation) int {
		return cmp.Or(cmp.Compare(a.Call, b.Call), cmp.Compare(a.Input.(*step).op.ID, b.Input.(*step).op.ID))
	})
	var parts []partition
	begin := 0
	startState := uint64(0)
	state := uint64(0)
	lastReturn := int64(0)
	for i := range ops {
		if i-begin >= partitionSize && ops[i].Call > lastReturn {
			parts = append(parts, partition{stream, startState, ops[begin:i]})
			begin = i
			startState = state
		}
		s := ops[i].Input.(*step)
		switch {
		case s.lost:
		case s.kind == adds, s.kind == joins:
			if s.last > state&^deletedBit {
				state = s.last
			}
		case s.kind == ends && s.last >= state&^deletedBit:
			state = s.last | deletedBit
		}
		lastReturn = max(lastReturn, ops[i].Return)
	}
	return append(parts, partition{stream, startState, ops[begin:]})
}
