package event

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// These event types in StreamDeletions record expiry rules and their progress. An expiry rule deletes each stream of a
// category a fixed time after its last event.
const (
	TypeExpirySet    = "expiry-set"
	TypeExpiryEnded  = "expiry-ended"
	TypeExpiryPassed = "expiry-passed"
	TypeExpiryClock  = "expiry-clock"
)

// MinExpiry and MaxExpiry bound the retention period of an expiry rule.
const (
	MinExpiry = time.Second
	MaxExpiry = 100 * 365 * 24 * time.Hour
)

// ExpirySet creates or replaces the expiry rule of a category. From ClusterVersionSharedExpiry on, Category may also be a
// pattern such as "*.session-*", which covers that category of every tenant.
type ExpirySet struct {
	Category string `json:"category"`
	After    string `json:"after"` // retention period, in the format of FormatExpiry
}

// ExpiryEnded removes the expiry rule of a category. It does not restore deleted streams.
type ExpiryEnded struct {
	Category string `json:"category"`
}

// ExpiryPassed is a checkpoint of the expiry scan: every stream of the category whose last event is at or before
// Through has been deleted. This stays true even if the rule changes, so a new leader can resume the scan after
// Through.
type ExpiryPassed struct {
	Category string `json:"category"`
	Through  uint64 `json:"through"`

	// From ClusterVersionSharedExpiry on, Category is empty. The checkpoint covers all rules that have the retention period
	// After, and have not changed since position RulesThrough.
	After        string `json:"after,omitempty"`
	RulesThrough uint64 `json:"rules_through,omitzero"`
	// Waiting lists the exceptions: the last events of expired streams that were not deleted yet. See SetWaiting.
	Waiting string `json:"waiting,omitempty"`
}

// SetWaiting sets p.Waiting to ascending positions, which it encodes like DeletedStream.Positions.
func (p *ExpiryPassed) SetWaiting(positions []uint64) {
	p.Waiting = base64.StdEncoding.EncodeToString(DeletedPositions(positions))
}

// WaitingPositions returns the positions in p.Waiting.
func (p *ExpiryPassed) WaitingPositions() ([]uint64, error) {
	b, err := base64.StdEncoding.DecodeString(p.Waiting)
	if err != nil {
		return nil, fmt.Errorf("waiting streams: %w", ErrMalformed)
	}
	return (&DeletedStream{Stream: StreamDeletions, Positions: b}).Events()
}

// ExpiryClock records the time according to a majority of voters, and how long the leader has run since it took over or
// since its previous record. The next leader uses it to detect clocks that have jumped forward.
type ExpiryClock struct {
	Clock time.Time `json:"clock"`
	Ran   string    `json:"ran"` // elapsed time, in time.Duration format
}

// IsExpiry reports whether e is one of the system events for expiry rules.
func IsExpiry(e *Event) bool {
	if e.Stream != StreamDeletions {
		return false
	}
	switch e.Type {
	case TypeExpirySet, TypeExpiryEnded, TypeExpiryPassed, TypeExpiryClock:
		return true
	}
	return false
}

// DecodeExpiry reads an event for which IsExpiry is true. It returns an *ExpirySet, *ExpiryEnded, *ExpiryPassed or *ExpiryClock.
func DecodeExpiry(e *Event) (body any, err error) {
	switch e.Type {
	case TypeExpirySet:
		body = new(ExpirySet)
	case TypeExpiryEnded:
		body = new(ExpiryEnded)
	case TypeExpiryClock:
		body = new(ExpiryClock)
	default:
		body = new(ExpiryPassed)
	}
	if err := json.Unmarshal(e.Data, body); err != nil {
		return nil, fmt.Errorf("%s at position %d: %w", e.Type, e.Position, err)
	}
	return body, nil
}

// ParseExpiry parses a retention period such as 90m, 12h or 30d. It returns an *InvalidError if the value is malformed
// or out of range.
func ParseExpiry(text string) (time.Duration, error) {
	d, err := ParseDuration(text)
	if err != nil || d < MinExpiry || d > MaxExpiry {
		return 0, &InvalidError{"after", "must be a duration such as 12h or 30d, from 1s to 36500d"}
	}
	return d, nil
}

// FormatExpiry formats d for ParseExpiry, in days if d is a whole number of days.
func FormatExpiry(d time.Duration) string {
	if d%day == 0 {
		return strconv.Itoa(int(d/day)) + "d"
	}
	text := d.String()
	if strings.HasSuffix(text, "m0s") {
		text = strings.TrimSuffix(text, "0s")
	}
	if strings.HasSuffix(text, "h0m") {
		text = strings.TrimSuffix(text, "0m")
	}
	return text
}
