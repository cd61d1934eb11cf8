package fsm

import (
	"errors"

	"cairn/event"
)

// RefusedError reports why the state machine rejected a system command, such as a projection definition or a schema.
// Nothing was written.
type RefusedError struct {
	Reason    string
	Transient bool // the same command may be accepted a moment later
}

func (e *RefusedError) Error() string { return e.Reason }

// ErrRevoked is returned when a command is rejected because its caller's token was revoked.
var ErrRevoked = errors.New("the token was revoked")

// Refusal converts the outcome of a rejected command to an error. It returns nil if the command is in the log.
func Refusal(o *event.Outcome) error {
	switch {
	case o.OK():
		return nil
	case o.Code == event.CallerUnknown:
		return ErrRevoked
	case o.Code == event.NotNow:
		return &RefusedError{Reason: o.Reason + "; try again", Transient: true}
	}
	return &RefusedError{Reason: o.Reason}
}

// unaccepted converts the error from validating a system event to an outcome: a rejection for *event.Refusal and a
// duplicate for *event.Unchanged. It returns any other error unchanged.
func unaccepted(err error, now int64) (event.Outcome, error) {
	if refusal, ok := errors.AsType[*event.Refusal](err); ok {
		if refusal.NotNow {
			return notNow(refusal.Reason), nil
		}
		return refused(refusal.Reason), nil
	}
	if known, ok := errors.AsType[*event.Unchanged](err); ok {
		return event.Outcome{Code: event.Duplicate, First: known.Position, Last: known.Position, Time: now}, nil
	}
	return event.Outcome{}, err
}
