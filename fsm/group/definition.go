package group

import (
	"bytes"
	"encoding/json/v2"
	"fmt"
	"slices"
	"strings"
	"time"

	"cairn/event"
	"cairn/fsm/projection"
	"cairn/fsm/projection/schema"
)

// Allowed values and limits of a consumer group definition.
const (
	KeyStream      = "stream"
	KeyCorrelation = "correlation_id"
	keyTag         = "tag:"

	// OnFailureHold blocks the later events of a key until an operator retries or drops its parked (dead-lettered)
	// event.
	OnFailureHold = "hold"
	// OnFailureSkip continues to deliver the later events of a key after one has been parked (dead-lettered).
	OnFailureSkip = "skip"

	minLease    = time.Second
	maxLease    = 24 * time.Hour
	maxAttempts = 1_000
)

// Definition specifies which events a consumer group delivers, and how. The fields must stay sorted by JSON name,
// because their order determines the canonical encoding that is stored in the log.
type Definition struct {
	Attempts  uint32           `json:"attempts"`
	History   bool             `json:"history,omitzero"` // events that are marked as history are delivered too
	Key       string           `json:"key"`
	Lease     string           `json:"lease"`
	Match     projection.Match `json:"match"`
	OnFailure string           `json:"on_failure"`

	lease time.Duration
}

// Needs returns the minimum cluster version that supports the definition, and the prefix of the error message for older
// clusters.
func (d *Definition) Needs() (what string, version uint32) {
	if d.History {
		return "history needs", event.ClusterVersionHistory
	}
	if d.Match.Within != nil {
		return "match.within needs", event.ClusterVersionWithin
	}
	return "groups need", event.ClusterVersionGroups
}

// Start specifies where in the log a new consumer group starts. The zero value means the end of the log.
type Start struct {
	After    *uint64 // start after this position; nil means the position of the definition
	Log      string  // ID of the log that After refers to; "" means the current log
	Replaces *uint64 // expected position of the current definition; see event.GroupDefined
}

// Error is the reason why a definition is refused.
type Error = schema.Error

func wrong(path, format string, args ...any) error {
	return &Error{Path: path, Message: fmt.Sprintf(format, args...)}
}

// Defaults returns the settings of a definition that states none.
func Defaults() *Definition {
	return &Definition{Attempts: 20, Key: KeyStream, Lease: "30s", OnFailure: OnFailureHold}
}

// Parse decodes and validates a consumer group definition. Omitted fields are taken from old, or from the defaults if
// old is nil. Any error is an *Error.
func Parse(name string, b []byte, old *Definition) (*Definition, Start, error) {
	d := Defaults()
	if old != nil {
		*d = *old
	}

	var start Start
	if err := event.CheckName(name); err != nil {
		return nil, start, projection.DefinitionError("", err)
	}
	var match []byte
	err := event.DecodeObject(b, func(member string, dec *event.Decoder) error {
		switch member {
		case "name":
			var given string
			if err := dec.Text(&given); err != nil {
				return err
			}
			if given != name {
				return fmt.Errorf("is %q, but the name of the group is %q", given, name)
			}
			return nil
		case "match":
			return dec.Object(&match)
		case "key":
			return dec.Text(&d.Key)
		case "start":
			return start.read(dec)
		case "replaces":
			start.Replaces = new(uint64)
			return dec.Uint64(start.Replaces)
		case "lease":
			if err := dec.Text(&d.Lease); err != nil {
				return fmt.Errorf(`%w: write a duration such as "30s" or "5m"`, err)
			}
			return nil
		case "attempts":
			return dec.Uint32(&d.Attempts)
		case "history":
			return dec.Bool(&d.History)
		case "on_failure":
			return dec.Text(&d.OnFailure)
		}
		return event.ErrUnknownMember
	})
	if err != nil {
		return nil, start, projection.DefinitionError("", err)
	}
	if match != nil {
		d.Match, err = projection.ParseMatch(match)
		if err != nil {
			return nil, start, err
		}
	}
	drivesWorkflows := strings.HasPrefix(d.Key, keyTag) && slices.Contains(d.Match.Types, name+".Woken")
	if d.History && drivesWorkflows {
		return nil, start, wrong("history", "cannot be set for a workflow, which would repeat its steps for past events: use a separate group")
	}
	return d, start, d.normalize()
}

// read reads "beginning", "now", a position, or a position with the id of its log.
func (s *Start) read(dec *event.Decoder) error {
	var raw []byte
	if err := dec.Value(&raw); err != nil {
		return err
	}

	var after uint64
	switch string(raw) {
	case `"now"`:
		return nil
	case `"beginning"`:
		s.After = &after
		return nil
	}

	text := bytes.Trim(raw, `"`)
	onlyDigits := !bytes.ContainsFunc(text, func(r rune) bool { return r < '0' || r > '9' })
	if onlyDigits {
		raw = text // some clients always send start as a string, even for a position
	}

	object := []byte(`{"start":` + string(raw) + `}`)
	err := event.DecodeObject(object, func(_ string, dec *event.Decoder) error {
		return dec.Place(&after, &s.Log)
	})
	if err != nil {
		return fmt.Errorf(`must be "beginning", "now" or a position`)
	}
	s.After = &after
	return nil
}

func (d *Definition) normalize() (err error) {
	switch {
	case d.Key == KeyStream, d.Key == KeyCorrelation:
	case strings.HasPrefix(d.Key, keyTag) && len(d.Key) > len(keyTag) && len(d.Key) <= event.MaxTag:
		d.Key = strings.TrimSuffix(d.Key, ":")
	default:
		return wrong("key", `must be "stream", "correlation_id", or "tag:" followed by a tag prefix: with "tag:customer", events with the same tag, such as customer:7, are delivered in order`)
	}
	d.lease, err = event.ParseDuration(d.Lease)
	if err != nil || d.lease < minLease || d.lease > maxLease {
		return wrong("lease", `must be a duration such as "30s" or "5m", from 1s to 24h`)
	}
	d.Lease = shortest(d.lease)
	if d.Attempts < 1 || d.Attempts > maxAttempts {
		return wrong("attempts", "must be 1 to %d", maxAttempts)
	}
	if d.OnFailure != OnFailureHold && d.OnFailure != OnFailureSkip {
		return wrong("on_failure", `must be "hold" or "skip"`)
	}
	return nil
}

// CheckNames returns an *Error if the definition contains a name that no event can have. Parse does not check this,
// because definitions already in the log may contain such names.
func (d *Definition) CheckNames() error {
	faults := append(d.Match.Faults(), d.keyFaults()...)
	if len(faults) > 0 {
		return faults[0]
	}
	return nil
}

// Warnings returns a sentence for each name that can never match, or that probably doesn't mean what its author thinks.
func (d *Definition) Warnings() []string {
	return append(d.Match.Warnings(), projection.Sentences(d.keyFaults())...)
}

// keyFaults returns an *Error if the ordering key uses a prefix that no valid tag can have.
func (d *Definition) keyFaults() []error {
	if tagPrefix, ok := strings.CutPrefix(d.Key, keyTag); ok {
		if err := event.CheckTag(tagPrefix + ":"); err != nil {
			return []error{wrong("key", "%q can never match: %v", d.Key, err)}
		}
	}
	return nil
}

// shortest returns the text of a duration without trailing zeros: 5m instead of 5m0s.
func shortest(d time.Duration) string {
	s := d.String()
	if strings.HasSuffix(s, "m0s") {
		s = strings.TrimSuffix(s, "0s")
	}
	if strings.HasSuffix(s, "h0m") {
		s = strings.TrimSuffix(s, "0m")
	}
	return s
}

// Canonical returns the definition as canonical JSON with all defaults. Equal definitions give the same
// bytes.
func (d *Definition) Canonical() []byte {
	b, err := json.Marshal(d, json.Deterministic(true))
	if err != nil {
		panic(fmt.Sprintf("group: encode a parsed definition: %v", err))
	}
	return b
}

// LeaseTime returns how long a worker may hold delivered events before they are redelivered.
func (d *Definition) LeaseTime() time.Duration { return d.lease }

// Delivers reports whether e is one of the group's events.
func (d *Definition) Delivers(e *event.Event) bool {
	return (d.History || !e.History) && d.Match.Matches(e)
}

// IDOf returns the ordering key of e. An event without a key gets an ID of its own and is delivered independently.
func (d *Definition) IDOf(e *event.Event) ID {
	id := ID{}
	switch d.Key {
	case KeyStream:
		id.Key = e.Stream
	case KeyCorrelation:
		id.Key = e.CorrelationID
	default:
		prefix := strings.TrimPrefix(d.Key, keyTag) + ":"
		for _, tag := range e.Tags {
			if strings.HasPrefix(tag, prefix) {
				id.Key = tag
				break
			}
		}
	}
	if id.Key == "" {
		id.Alone = e.Position
	}
	return id
}

// Filter returns a filter that selects all events of the group, and possibly others. It excludes system events, which
// consumer groups produce in large numbers.
func (d *Definition) Filter() event.Filter {
	f := d.Match.Filter()
	if len(f.Query.Items) == 0 && f.Stream == "" && f.Category == "" && f.StreamPrefix == "" {
		f.Query.Items = []event.QueryItem{{}}
	}
	return f
}

// FilterOf returns a filter that selects all events of a key, and possibly others.
func (d *Definition) FilterOf(key string) event.Filter {
	f := d.Match.Filter()
	switch d.Key {
	case KeyStream:
		f.Stream = key
	case KeyCorrelation:
		f.CorrelationID = key
	default:
		if len(f.Query.Items) == 0 {
			f.Query.Items = []event.QueryItem{{}}
		}
		item := f.Query.Items[0]
		f.Query.Items = []event.QueryItem{{Types: item.Types, Tags: append([]string{key}, item.Tags...)}}
	}
	return f
}

// MatchForm returns the canonical form of Match.
func (d *Definition) MatchForm() []byte {
	b, err := json.Marshal(&d.Match, json.Deterministic(true))
	if err != nil {
		panic(fmt.Sprintf("group: encode a parsed definition: %v", err))
	}
	return b
}
