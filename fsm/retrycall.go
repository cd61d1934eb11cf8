package fsm

import (
	"cairn/event"
	"cairn/fsm/index"
	"cairn/internal/idempotency"
)

// An administrative command names its target, so a late attempt of it would undo the changes since its retry. All attempts of a
// call therefore carry one digest in event.Append.Key, which is indexed like an answer key. Apply must make this check, because
// a node that forwards a command can stall for any time after its own checks.

// recordedCall returns the position of the event that records the call to which c belongs, or 0 if there is none. Such a command
// must be rejected. If c is a step, recordedCall removes the call's digest from it, because a step does not record its call.
func (d *decider) recordedCall(c *event.Command) (position uint64, err error) {
	if c.Append.Key == "" || d.state.version < event.ClusterVersionCalls {
		return 0, nil
	}
	var digest string
	c.Append.Key, digest = idempotency.SplitStep(c.Append.Key)
	if digest == "" && c.Kind == event.KindSystem { // the answer key of any other append is checked with its event IDs
		_, digest = idempotency.SplitAnswer(c.Append.Key)
	}
	if digest == "" {
		return 0, nil
	}
	position, known, err := d.core.image.index.Lookup(digest, index.Answers)
	if !known {
		return 0, err
	}
	return position, err
}

// decideConclusion accepts an event whose only purpose is to record a call.
func (d *decider) decideConclusion(c *event.Command, now int64) (event.Outcome, error) {
	return d.accept(c, now, nil)
}

// RecordedCall returns the position of the event that records the call with this digest, or 0 if there is none.
func (v *View) RecordedCall(digest [idempotency.AnswerBytes]byte) (uint64, error) {
	position, known, err := v.index.Lookup(string(digest[:]), index.Answers)
	if !known {
		return 0, err
	}
	return position, err
}
