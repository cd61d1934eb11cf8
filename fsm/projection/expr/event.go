package expr

import "cairn/event"

// EventNames are the members of the variable event, in byte order. Every event has all of them.
// Missing ids are "", missing tags [] and missing meta {}. Data that is not JSON is null.
var EventNames = []string{
	"causation_id", "compensates", "correlation_id", "data", "id", "meta", "position", "stream", "tags", "time", "type", "version",
}

// Indexes of "data", "meta" and "type" in EventNames.
const (
	EventData = 3
	EventMeta = 5
	EventType = 10
)

// EventMembers returns the values of EventNames for an event. Data and meta are null: the caller
// parses them if an expression reads them.
func EventMembers(e *event.Event) [12]Value {
	tags := noTags
	if len(e.Tags) > 0 {
		list := make([]Value, len(e.Tags))
		for i, tag := range e.Tags {
			list[i] = TextOf(tag)
		}
		tags = ListOf(list...)
	}
	return [12]Value{
		TextOf(e.CausationID), TextOf(e.Compensates), TextOf(e.CorrelationID), {}, TextOf(e.ID), {},
		NumberOf(int64(e.Position)), TextOf(e.Stream), tags, TimeOf(e.Time), TextOf(e.Type), NumberOf(int64(e.Version)),
	}
}

var noTags = ListOf()

// ParseMeta parses an event's metadata. Absent metadata yields an empty map.
func ParseMeta(meta []byte) (Value, error) {
	if len(meta) == 0 {
		return MapOf(nil, nil), nil
	}
	return Parse(meta)
}
