package apischema

import "time"

// An event to append to the stream in the path. Only `type` is required.
type NewEvent struct {
	Type string `json:"type" api:"min=1 max=256"` // The event type, such as `OrderPlaced`.
	// Any JSON value, up to 1 MiB. It is stored as sent, except for insignificant whitespace. Defaults to `null`.
	Data        any    `json:"data,omitzero"`
	ContentType string `json:"content_type,omitzero" api:"max=256"` // Media type of `data_base64`, for content that is not JSON.
	DataBase64  []byte `json:"data_base64,omitzero"`                // Content that is not JSON, up to 1 MiB, in base64.
	// The event ID, unique within its stream. A retry with the same ID and equivalent content is deduplicated. If the
	// client supplies no ID, the server generates a UUIDv7.
	ID            string    `json:"id,omitzero" api:"min=1 max=256"`
	Tags          []Text256 `json:"tags,omitzero" api:"max=32 unique"`     // Tags that queries and append conditions can match.
	CorrelationID string    `json:"correlation_id,omitzero" api:"max=256"` // An ID shared by related events. Reads can filter by it.
	CausationID   string    `json:"causation_id,omitzero" api:"max=256"`   // The ID of the event or command that caused this event. Reads can filter by it.
	// W3C trace context of the request that appended the event. Defaults to the `traceparent` header. It is ignored
	// when detecting duplicates.
	Traceparent string `json:"traceparent,omitzero"`
	Tracestate  string `json:"tracestate,omitzero" api:"max=512"` // The `tracestate` part of the W3C trace context.
	// The event's location in an exported log, as `<position>@<log id>`. It is not stored; `cairn import` uses it to
	// skip events that already exist.
	Origin      string         `json:"origin,omitzero" api:"max=512"`
	Compensates string         `json:"compensates,omitzero" api:"max=256"` // The ID of an event in the same stream that this event compensates.
	Meta        map[string]any `json:"meta,omitzero"`                      // Metadata: any JSON object, up to 64 KiB.
	// The schema version of the data. If it is 0 or omitted, the `schema` query parameter applies. Without that, the
	// server uses the latest schema's `unnamed` version, or the latest version, or else the latest version that accepts
	// the data.
	Schema uint64 `json:"schema,omitzero"`
	// Marks an event that predates the first schema of its type, as written by `cairn export`. It is stored without a
	// schema version or validation, and is upcast from that state when read. Cannot be combined with `schema`.
	BeforeSchemas bool `json:"before_schemas,omitzero"`
	// Marks a copy of an erased event, without data or metadata. It is stored as erased, and projections skip it. Below
	// cluster version 4 it is stored as an ordinary event.
	Erased bool `json:"erased,omitzero"`
	// Marks an event that records the past. Workflows never receive it, and consumer groups only if they set `history`.
	// It is ignored when detecting duplicates. Requires cluster version 12.
	History bool `json:"history,omitzero"`
}

// An event to append, with the name of its stream.
type NewStreamEvent struct {
	Stream StreamName `json:"stream"`
	NewEvent
}

// A stored event, as returned by reads.
type Event struct {
	Position Position   `json:"position"`
	Stream   StreamName `json:"stream"`
	Version  Version    `json:"version"`
	Time     Time       `json:"time"`
	Type     string     `json:"type" api:"min=1 max=256"` // The event type, such as `OrderPlaced`.
	// Any JSON value, up to 1 MiB. It is stored as sent, except for insignificant whitespace. Defaults to `null`.
	Data        any    `json:"data,omitzero"`
	ContentType string `json:"content_type,omitzero" api:"max=256"` // Media type of `data_base64`, for content that is not JSON.
	DataBase64  []byte `json:"data_base64,omitzero"`                // Content that is not JSON, up to 1 MiB, in base64.
	// The event ID, unique within its stream. A retry with the same ID and equivalent content is deduplicated. If the
	// client supplies no ID, the server generates a UUIDv7.
	ID            string    `json:"id" api:"min=1 max=256"`
	Tags          []Text256 `json:"tags,omitzero" api:"max=32 unique"`     // Tags that queries and append conditions can match.
	CorrelationID string    `json:"correlation_id,omitzero" api:"max=256"` // An ID shared by related events. Reads can filter by it.
	CausationID   string    `json:"causation_id,omitzero" api:"max=256"`   // The ID of the event or command that caused this event. Reads can filter by it.
	// W3C trace context of the request that appended the event. Defaults to the `traceparent` header. It is ignored
	// when detecting duplicates.
	Traceparent string         `json:"traceparent,omitzero"`
	Tracestate  string         `json:"tracestate,omitzero" api:"max=512"`  // The `tracestate` part of the W3C trace context.
	Compensates string         `json:"compensates,omitzero" api:"max=256"` // The ID of an event in the same stream that this event compensates.
	Meta        map[string]any `json:"meta,omitzero"`                      // Metadata: any JSON object, up to 64 KiB.
	Schema      uint64         `json:"schema,omitzero"`                    // The schema version of the data. It is 0 or omitted if the event has none.
	// If `true`, the payload has been erased: `data` is `null` or `data_base64` is empty, and `meta` is omitted.
	Erased bool `json:"erased,omitzero"`
	// If `true`, the event was appended as history, so it should cause no side effects.
	History bool `json:"history,omitzero"`
	// The consumer group deliveries that the append acknowledged, or the timer that triggered it. Set only on the first
	// event of an append.
	Settles []SettledBy `json:"settles,omitzero"`
	// Name of the token that appended the event, or `operator`. Only the server can set it. Omitted if authentication
	// was off or the cluster appended the event itself.
	By string `json:"by,omitzero"`
	// Why upcasting to the latest schema version failed. If this is set, the type, data and schema are returned as
	// stored.
	UpcastError string `json:"upcast_error,omitzero"`
	DataPreview string `json:"data_preview,omitzero"`          // With `preview`, the start of the truncated data, in place of `data`. It is not valid JSON.
	DataSize    uint   `json:"data_size,omitzero" api:"min=0"` // With `preview`, the full size of truncated data in bytes.
	MetaSize    uint   `json:"meta_size,omitzero" api:"min=0"` // With `preview`, the size of omitted metadata in bytes.
}

// A consumer group delivery that an append acknowledged, or the timer that triggered the append.
//
//api:open
type SettledBy struct {
	Group    string    `json:"group"`                      // Name of the consumer group, or `$timers`.
	Position uint64    `json:"position" api:"min=1"`       // Position of the delivered event or the timer.
	Fence    uint64    `json:"fence,omitzero" api:"min=1"` // Fencing token of the delivery.
	Due      time.Time `json:"due,omitzero"`               // When the timer was due.
}

// A CloudEvent 1.0 in structured mode. Additional fields are extension attributes. Their names consist of a-z and 0-9,
// and their values are strings, booleans or 32-bit integers.
//
//api:open=true
type CloudEvent struct {
	Specversion string `json:"specversion" api:"enum=1.0"`
	// Identifies the event together with `source`. The stored event ID is the unpadded base64url SHA-256 hash of the
	// length of `source` (four bytes, little-endian), `source` and `id`.
	ID              string    `json:"id" api:"min=1"`
	Source          string    `json:"source" api:"min=1"`                           // A URI reference. It is `/streams/<stream>` for an event that was not appended as a CloudEvent.
	Type            string    `json:"type" api:"min=1 max=256"`                     // Type of the event.
	Subject         string    `json:"subject,omitzero" api:"min=1"`                 // Stored in the event's metadata.
	Time            time.Time `json:"time,omitzero"`                                // An RFC 3339 time, stored in the metadata. The event's own `time` is the time of the append.
	Dataschema      string    `json:"dataschema,omitzero" api:"min=1"`              // A URI, stored in the event's metadata.
	Datacontenttype string    `json:"datacontenttype,omitzero" api:"min=1 max=256"` // Media type of the data. Defaults to JSON.
	Correlationid   string    `json:"correlationid,omitzero" api:"min=1 max=256"`   // The event's `correlation_id`.
	Causationid     string    `json:"causationid,omitzero" api:"min=1 max=256"`     // The event's `causation_id`.
	Cairnposition   string    `json:"cairnposition,omitzero"`                       // Position of the event, in decimal. Ignored on append.
	// Version of the event in its stream, in decimal. Ignored on append.
	Cairnversion string `json:"cairnversion,omitzero"`
	// If `true`, the payload and the original attributes have been erased. On append, the event is stored as erased.
	Cairnerased  bool   `json:"cairnerased,omitzero"`
	Cairnhistory bool   `json:"cairnhistory,omitzero"` // The event's `history`.
	Cairnby      string `json:"cairnby,omitzero"`      // Name of the token that appended the event.
	Data         any    `json:"data,omitzero"`         // The data: any JSON value, or a string for other media types.
	DataBase64   []byte `json:"data_base64,omitzero"`  // The data in base64, instead of `data`.
}

// CloudEvents in batched mode.
type CloudEvents []CloudEvent

// Selects events that match any of `items`, restricted to `category`, `stream_prefix` and `streams` if those are set.
// None of them is a pattern. An empty query matches every event. System events (`$` streams) never match. The token
// needs read permission for `category`, for `stream_prefix` or for each of `streams`, and otherwise for `*`. In append
// conditions, `category` and `streams` require cluster version 5, and `stream_prefix` version 10.
type Query struct {
	Items    []QueryItem  `json:"items,omitzero"`
	Category string       `json:"category,omitzero" api:"min=1 max=512"` // The part of a stream name before the first `-`.
	Streams  []StreamName `json:"streams,omitzero" api:"min=1 max=256"`
	// The beginning of the stream names, such as `acme.` for a tenant.
	StreamPrefix string `json:"stream_prefix,omitzero" api:"min=1 max=512"`
}

// Matches events that have one of `types` (any type if empty) and all of `tags`. A query may contain up to 256 items,
// types and tags in total.
type QueryItem struct {
	Types []string `json:"types,omitzero"`
	Tags  []string `json:"tags,omitzero"`
}

//api:inline
type GroupDefinitionMatch struct {
	Streams      []StreamName `json:"streams,omitzero"` // Matches events in any of these streams.
	StreamPrefix string       `json:"stream_prefix,omitzero"`
	Category     string       `json:"category,omitzero"` // The part of a stream name before the first `-`.
	Types        []string     `json:"types,omitzero"`    // Matches events of any of these types.
	Tags         []string     `json:"tags,omitzero"`     // Matches events that have all of these tags.
	// Matches streams by any of these names or patterns, such as `order-*`, with the syntax of token permissions.
	// Requires cluster version 7.
	Within []string `json:"within,omitzero"`
}
