package process

import (
	"cmp"
	"encoding/json/jsontext"
	"errors"
	"fmt"

	"cairn/client/api"
	"cairn/event"
	"cairn/event/appendjson"
)

// succeed stores the result of a step together with the step's events for other streams, provided that its conditions hold.
func (t *turn) succeed(s *api.ProcessStep) (none api.ProcessReply, err error) {
	a, err := t.appendOf(s)
	if errors.As(err, new(*event.InvalidError)) || errors.As(err, new(*event.TooLargeError)) {
		return none, t.unstorable(s, err.Error())
	}
	if err != nil {
		return none, err
	}

	data := a.Events[0].Data
	reply, err := t.storeStep(a, api.ProcessOutcome{Step: s.Type, N: s.N, Data: data})
	hasNoResult := isNothing(data)
	if t.log.ClusterVersion() < event.ClusterVersionSteps {
		hasNoResult = string(data) == "null"
	}
	onlyAppends := s.Decides || hasNoResult && !s.Once // the events are the whole effect of the step
	refusal := refusalOf(err)
	switch {
	case refusal == nil:
		return reply, err
	case refusal.Stale:
		return api.ProcessReply{Conflict: true}, nil
	case refusal.Guard && refusal.Event > 0 && onlyAppends:
		return t.fail(s, refusal.Reason)
	}
	return none, t.unstorable(s, err.Error())
}

// isNothing reports whether the compact JSON data is how a step returns no result. Go's struct{} is encoded as an empty object.
func isNothing(data []byte) bool {
	return len(data) == 0 || string(data) == "null" || string(data) == "{}"
}

// appendOf decodes what a step writes, with the decoder and the limits of any other append. The first event holds the step's result.
func (t *turn) appendOf(s *api.ProcessStep) (a event.Append, err error) {
	if len(s.Conditions) > 0 && (!s.Decides || s.Once) {
		return a, &event.InvalidError{Field: "conditions", Reason: "require decides and exclude once, because a conflict runs the step again"}
	}

	data := []byte("null")
	if len(s.Data) > 0 {
		if err := cmp.Or(event.CheckDepth(s.Data), s.Data.Compact()); err != nil {
			return a, &event.InvalidError{Field: "data", Reason: err.Error()}
		}
		data = s.Data
	}

	decoder := appendjson.Decoder{Hold: t.log.Hold}
	also, err := decodeList(t.log, "also", s.Also, decoder.Events)
	if err != nil {
		return a, err
	}

	id := t.stepID(s)
	meta := t.lateness()
	meta.Undoes = s.Undoes
	for i := range also {
		if s.Decides && t.isAmong(also[i].Type, s.Type) {
			reason := fmt.Sprintf("the step is stored as a %s even if it decides against that event, so give the step a type of its own", s.Type)
			return a, &event.InvalidError{Field: "type", Reason: reason}
		}
		also[i].ID = cmp.Or(also[i].ID, api.DerivedID(t.stream, id, "also", uint64(i)))
	}
	a.Events = append([]event.Event{t.eventOf(s.Type, id, data, meta)}, also...)
	a.Conditions, err = decodeList(t.log, "conditions", s.Conditions, decoder.Conditions)
	return a, err
}

// decodeList passes the elements of a report's list to decode as one JSON array.
func decodeList[T any](log Reader, field string, elements []jsontext.Value, decode func(field string, array []byte) ([]T, error)) ([]T, error) {
	if len(elements) == 0 {
		return nil, nil
	}
	array := []byte("[")
	for i, raw := range elements {
		if err := event.CheckDepth(raw); err != nil {
			return nil, &event.InvalidError{Field: fmt.Sprintf("%s[%d]", field, i), Reason: err.Error()}
		}
		if err := log.Hold(len(raw)); err != nil {
			return nil, err
		}
		array = append(array, raw...)
		array = append(array, ',')
	}
	array[len(array)-1] = ']'
	return decode(field, array)
}

// unstorable parks the delivery, because the result of step s cannot be stored.
func (t *turn) unstorable(s *api.ProcessStep, why string) error {
	if s.Decides { // the step had no effect, so nothing needs to be recorded
		return park("the decision of %s can't be stored, and had no effect: %s. Correct the program, and type %s", s.Type, why, t.retryCommand(t.tag))
	}
	remedy := "to have the step done again with the same key"
	if s.Once {
		remedy = "with a --result that can be stored: the step isn't done again"
	}
	reason := fmt.Sprintf("%s was done, and its result can't be stored: %s. Correct the program, and type %s %s", s.Type, why, t.retryCommand(t.tag), remedy)
	return t.leaveToPerson(s, notes{Reason: reason, Repeatable: !s.Once, Ran: true})
}
