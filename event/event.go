// Package event defines Cairn's data model, which clients and servers share.
//
// An [Event] is an immutable fact in a stream. An [Append] adds events atomically, subject to optional [Condition]
// values: a stream's expected version (optimistic concurrency) or a [Query] (dynamic consistency boundary, DCB). A
// [Filter] selects events for reads and subscriptions. Applications rarely need more than these types.
//
// The rest of the package serves the server: validation and size limits, the JSON encoding, the binary encoding of Raft
// entries ([Command], [Entry]) and their results ([Outcome]), and the payloads of system events.
//
// All types are plain data. Functions are stateless, never block, and are safe for concurrent use. A value that is
// shared between goroutines must not be modified.
package event

import (
	"math"
	"slices"
	"strings"
)

// To add a string field that clients can send, read and filter by, like CorrelationID:
//
//  1. event/event.go: add the field to Event and Filter, a pointer to both Attributes methods,
//     and an entry to Attributes. That entry drives JSON, the Go client, HTTP, filters,
//     subscriptions, the index, size limits, comparisons and CLI flags.
//  2. event/system.go: add the cluster version that introduces the field.
//  3. event/entry.go: encode it in Raft entries, with a new event flag to mark its presence.
//  4. fsm/schemacheck.go: make Check reject it at older cluster versions.
//  5. log/recordheader.go: assign its field numbers in the record header.
//  6. httpapi/apischema: add it to the request and response events; httpapi/request/routeparams.go: add its parameter.
//  7. event/frames: make needsJSON report it, because the layout of binary frames is fixed.
//  8. Run make generate.
//
// The following code lists fields individually, so decide whether each should support the new one:
// fsm/projection/expr/event.go and compile.go (expressions), event/cloudevent (CloudEvents),
// cmd/cairn/importer/table.go (table columns), feature/removal/eraseplan.go (IDs in erasure plans).
//
// Tests in event, log, client and httpapi fail until the field round-trips through each package.
// Any other kind of field must also be added to event/json.go and client/eventform.go and, if clients
// send it, to event/rules.go, event/same.go and event/appendjson. Classify it in event/eventtest/fields.go.

// Event is an immutable fact. To append one, set Type and usually Data. The cluster assigns Position, Version, Time,
// AppendSize and AppendPlace when it accepts the event.
type Event struct {
	Position uint64 // position in the global log: 1, 2, 3, … without gaps
	Version  uint64 // sequence number within the stream: 1, 2, 3, … without gaps
	Time     int64  // append time in Unix nanoseconds; never less than the previous event's

	Stream string
	Type   string
	// ID is unique within the stream, and is used to deduplicate retried appends. IDChosen is true if the client
	// supplied the ID; otherwise the cluster assigns one when it accepts the event.
	ID       string
	IDChosen bool

	// Erased is set on reads if the event's payload has been erased. Data is then null (or empty for non-JSON content),
	// and Meta is nil.
	//
	// Setting Erased in an append imports a copy of an erased event, which is stored without a payload and skipped by
	// projections. This requires ClusterVersionErasedCopies, and the Go client ignores the field unless
	// PipelineOptions.KeepErased is set.
	Erased bool
	// ErasedCopy is set on reads if the event was imported already erased, so this log never contained its payload.
	ErasedCopy bool

	// History marks an event that records the past, such as one from a migration. Reads, subscriptions, conditions and
	// projections treat it like any other. Workflows never receive it, and consumer groups only if they ask for history.
	// Deduplication ignores the mark. It requires ClusterVersionHistory.
	History bool

	Schema uint32 // schema version that the data was validated against; zero for none, or BeforeSchemas
	Tags   []string

	CorrelationID string // optional ID shared by related events
	CausationID   string
	Compensates   string // optional ID of the event in the same stream that this one reverses

	// Trace is the W3C trace context of the request that appended the event, so that consumers can continue the trace.
	// It is the traceparent, optionally followed by a space and the tracestate; see [JoinTrace]. Deduplication ignores
	// it. It requires ClusterVersionTraces.
	Trace string

	// ContentType is "" for JSON, otherwise the media type of the bytes in Data.
	ContentType string
	Data        []byte // compact JSON, or raw bytes if ContentType is set
	Meta        []byte // metadata as a JSON object, or nil

	// UpcastError is set on reads if the event could not be upcast to the latest schema version of its type. It holds
	// the reason, and the event is returned as stored. The field itself is not stored.
	UpcastError string

	// DataSize and MetaSize are the original sizes in bytes if a preview read truncated the event (see
	// [Event.Shorten]), and zero otherwise. If DataSize is set, Data holds only a text prefix. If MetaSize is set, Meta
	// is nil. Neither field is stored.
	DataSize, MetaSize uint32

	AppendSize  uint32 // number of events in the append that wrote this event
	AppendPlace uint32 // zero-based index of this event within its append
	AppendKey   string // idempotency key (Append.Key); set only on the first event of an append
	// Settles lists the consumer group deliveries that the append acknowledged. It is set only on the first event of
	// the append.
	Settles []Settlement

	// ByNumber is the number of the token that appended the event, or ByOperator. It is zero if authentication was
	// disabled or the cluster appended the event itself. By is the corresponding name, which is resolved on reads and
	// not stored.
	ByNumber uint64
	By       string
}

// Attribute describes an optional, indexed string field of an event, such as the correlation ID. Its value is any UTF-8
// string of up to MaxID bytes.
type Attribute struct {
	Name   string // name of the JSON field and of the query parameter
	About  string // help text of the CLI flag that sets the attribute
	Search string // help text of the CLI flag that filters by the attribute
	Term   byte   // index term kind; part of the on-disk key format
}

// Attributes lists all attributes, in the order used by [Event.Attributes] and [Filter.Attributes].
var Attributes = []Attribute{
	{"correlation_id", "id shared by all events of one business transaction", "only events with this correlation id", 5},
	{"causation_id", "id of the event that caused this one", "only events with this causation id", 6},
	{"compensates", "id of an earlier event of the stream that this one undoes", "only events that compensate the event with this id", 7},
}

// Attributes returns pointers to the event's attribute fields. An empty field is unset.
func (e *Event) Attributes() []*string {
	return []*string{&e.CorrelationID, &e.CausationID, &e.Compensates}
}

// Attributes returns pointers to the filter's attribute fields. An empty field matches any value.
func (f *Filter) Attributes() []*string {
	return []*string{&f.CorrelationID, &f.CausationID, &f.Compensates}
}

// Filter selects events for a read or a subscription. An event must match every field that is set. The zero Filter
// matches all events, including those of system ('$') streams.
type Filter struct {
	Query         Query // selects by type and tags; the zero Query does not restrict the filter
	Stream        string
	Category      string
	StreamPrefix  string
	CorrelationID string
	CausationID   string
	Compensates   string
	FromTime      int64 // inclusive lower bound in Unix nanoseconds; zero means unbounded
	ToTime        int64 // exclusive upper bound in Unix nanoseconds; zero means unbounded
}

// IsZero reports whether f matches every event.
func (f *Filter) IsZero() bool {
	return f.Query.IsZero() && f.Stream == "" && f.Category == "" && f.StreamPrefix == "" &&
		!f.hasAttribute() && f.FromTime == 0 && f.ToTime == 0
}

func (f *Filter) hasAttribute() bool {
	return slices.ContainsFunc(f.Attributes(), func(text *string) bool { return *text != "" })
}

// Matches reports whether e matches f.
func (f *Filter) Matches(e *Event) bool {
	switch {
	case !f.Query.IsZero() && !f.Query.Matches(e),
		f.Stream != "" && f.Stream != e.Stream,
		f.Category != "" && f.Category != Category(e.Stream),
		!strings.HasPrefix(e.Stream, f.StreamPrefix),
		e.Time < f.FromTime,
		f.ToTime != 0 && e.Time >= f.ToTime:
		return false
	}
	texts := e.Attributes()
	for i, wanted := range f.Attributes() {
		if *wanted != "" && *wanted != *texts[i] {
			return false
		}
	}
	return true
}

// Append is a request to add events atomically to one or more streams.
type Append struct {
	Events     []Event
	Conditions []Condition // all must be met, or nothing is appended
	ByNumber   uint64      // number of the caller's token (see Event.ByNumber); set by the server
	// Key is an optional idempotency key that distinguishes a retry from another client's append of identical events
	// with the same IDs. All attempts of one append must use the same key, and no other append may use it. Clients send
	// it as the Idempotency-Key header, and the log stores its hash. It requires ClusterVersionKeys.
	Key string
	// Settles lists consumer group deliveries to acknowledge atomically with the append. The append is rejected unless
	// all of them are still outstanding. It requires ClusterVersionGroups.
	Settles []Settlement

	// Unnamed holds the indexes of the events for which the server chose the schema version, because the client
	// specified none. Schemas is the number of schemas that existed at that time. If that number has changed when the
	// append is applied, the server chooses again. Both require ClusterVersionForms.
	Unnamed []int
	Schemas uint32
}

// HasHistory reports whether any of the events is marked as history.
func (a *Append) HasHistory() bool {
	return slices.ContainsFunc(a.Events, func(e Event) bool { return e.History })
}

// BeforeSchemas is a special value of Event.Schema for appending data in the shape that its type had before its first
// schema was registered. The event is stored without a schema version, and is upcast like other events from that time.
// In contrast, an event appended with Schema zero gets the default version of its type.
const BeforeSchemas = math.MaxUint32

// Category returns the part of a stream's name before the first '-', or the whole name if it has
// none.
func Category(stream string) string {
	if i := strings.IndexByte(stream, '-'); i >= 0 {
		return stream[:i]
	}
	return stream
}

// IsSystem reports whether stream is a system stream, whose name begins with '$'. Clients can read system streams but
// cannot append to them, and queries never match their events.
func IsSystem(stream string) bool { return strings.HasPrefix(stream, "$") }
