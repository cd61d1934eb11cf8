package event

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"
)

// Ancestor is an earlier log from which a log descends through a restore or recovery.
type Ancestor struct {
	Log      string `json:"log"`
	Position uint64 `json:"position"` // last position up to which both logs are identical
}

// History is a log ID together with the log's ancestors. Comparing two histories shows which positions refer to the
// same event in both logs.
//
// For example, if log B was restored from A at position 100, and C from A at position 80, then B and C share the
// positions up to 80.
type History struct {
	Log       string     `json:"log,omitempty"`
	Ancestors []Ancestor `json:"ancestors,omitempty"`
}

// Common returns the last position up to which both logs are identical, or zero if they are unrelated.
func (h History) Common(other History) (position uint64) {
	for _, a := range h.logs() {
		for _, b := range other.logs() {
			if a.Log == b.Log {
				position = max(position, min(a.Position, b.Position))
			}
		}
	}
	return position
}

// logs returns the ancestors and the log itself, each with the last position that it shares with this log.
func (h History) logs() []Ancestor {
	return append(slices.Clip(h.Ancestors), Ancestor{Log: h.Log, Position: math.MaxUint64})
}

// Ancestors computes a log's ancestors, oldest first, from the events of its $log stream, which must be in order.
func Ancestors(events []Event) ([]Ancestor, error) {
	var ancestors []Ancestor
	currentLog := "" // ID of the log that the preceding events belong to
	for i := range events {
		switch e := &events[i]; e.Type {
		case TypeLogCreated:
			var created LogCreated
			if err := json.Unmarshal(e.Data, &created); err != nil {
				return nil, fmt.Errorf("%s at position %d: %w", e.Type, e.Position, err)
			}
			currentLog = created.LogID
		case TypeLogRestored:
			var restored LogRestored
			if err := json.Unmarshal(e.Data, &restored); err != nil {
				return nil, fmt.Errorf("%s at position %d: %w", e.Type, e.Position, err)
			}
			for j := range ancestors {
				ancestors[j].Position = min(ancestors[j].Position, restored.Position)
			}
			// A point-in-time restore may stop before the source log's own log-restored event. The source log's ID then
			// appears only in From.
			for _, log := range []string{currentLog, restored.From} {
				if log != "" && !slices.ContainsFunc(ancestors, func(a Ancestor) bool { return a.Log == log }) {
					ancestors = append(ancestors, Ancestor{Log: log, Position: restored.Position})
				}
			}
			currentLog = restored.LogID
		}
	}
	return ancestors, nil
}
