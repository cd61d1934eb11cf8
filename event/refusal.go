package event

import "fmt"

// Refusal is the error with which the state machine rejects a system event. It is deterministic, so every node produces
// the same one.
type Refusal struct {
	Reason string
	NotNow bool // the rejection is temporary, so a retry may succeed
}

func (r *Refusal) Error() string { return r.Reason }

// Refuse returns a *Refusal with a formatted reason.
func Refuse(format string, args ...any) error { return &Refusal{Reason: fmt.Sprintf(format, args...)} }

// RefuseForNow is like Refuse, but marks the rejection as temporary.
func RefuseForNow(format string, args ...any) error {
	return &Refusal{Reason: fmt.Sprintf(format, args...), NotNow: true}
}

// Unchanged reports that a system event is a no-op, because the earlier event at Position already had the same effect.
type Unchanged struct{ Position uint64 }

func (u *Unchanged) Error() string { return fmt.Sprintf("it is so since position %d", u.Position) }
