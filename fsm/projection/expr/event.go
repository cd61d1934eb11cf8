package expr

import "cairn/event"

// EventNames are the members of the variable event, in byte order. Every event has all of them.
// Missing ids are "", missing tags [] and missing meta {}. Data that is not JSON is null.
var EventNames = []string{
	"causation_id", "compensates", "correlation_id", "data", "id", "meta", "position", "stream", "tags", "time", "type", "version",
}

// Indexes in EventNames.
const (
	eventCausationID = iota
	eventCompensates
	eventCorrelationID
	EventData
	eventID
	EventMeta
	eventPosition
	eventStream
	eventTags
	eventTime
	EventType
	eventVersion
)

// EventMembers returns the values of EventNames for an event. Data and meta are null: the caller
// parses them if an expression reads them.
func EventMembers(e *event.Event) (members [12]Value) {
	for i := range members {
		members[i] = EventMember(e, i)
	}
	return members
}

// EventMember returns one element of EventMembers.
func EventMember(e *event.Event, i int) Value {
	switch i {
	case eventCausationID:
		return TextOf(e.CausationID)
	case eventCompensates:
		return TextOf(e.Compensates)
	case eventCorrelationID:
		return TextOf(e.CorrelationID)
	case eventID:
		return TextOf(e.ID)
	case eventPosition:
		return NumberOf(int64(e.Position))
	case eventStream:
		return TextOf(e.Stream)
	case eventTags:
		return tagList(e.Tags)
	case eventTime:
		return TimeOf(e.Time)
	case EventType:
		return TextOf(e.Type)
	case eventVersion:
		return NumberOf(int64(e.Version))
	}
	return Value{}
}

func tagList(tags []string) Value {
	if len(tags) == 0 {
		return noTags
	}
	list := make([]Value, len(tags))
	for i, tag := range tags {
		list[i] = TextOf(tag)
	}
	return ListOf(list...)
}

var noTags = ListOf()

// ParseMeta parses an event's metadata. Absent metadata yields an empty map.
func ParseMeta(meta []byte) (Value, error) {
	if len(meta) == 0 {
		return MapOf(nil, nil), nil
	}
	return Parse(meta)
}
