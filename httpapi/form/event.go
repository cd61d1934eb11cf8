package form

import "time"

// An event as it is appended to the stream in the path. Only `type` is required.
type NewEvent struct {
	Type string `json:"type" api:"min=1 max=256"` // What happened.
	// Any JSON value, up to 1 MiB; kept as it was sent but for insignificant white space. `null` if it is left out.
	Data        any    `json:"data,omitzero"`
	ContentType string `json:"content_type,omitzero" api:"max=256"` // Media type of `data_base64`, for content that is not JSON.
	DataBase64  []byte `json:"data_base64,omitzero"`                // Content that is not JSON, up to 1 MiB, in base64.
	// Unique in its stream. A retry with the same id and content, however that is spelt, finds the event instead of adding it
	// again. If it is left out the event gets a UUIDv7, by which it is known as well.
	ID            string    `json:"id,omitzero" api:"min=1 max=256"`
	Tags          []Text256 `json:"tags,omitzero" api:"max=32 unique"`     // What queries find the event by, besides its type.
	CorrelationID string    `json:"correlation_id,omitzero" api:"max=256"` // An id the event can be found by.
	CausationID   string    `json:"causation_id,omitzero" api:"max=256"`   // An id the event can be found by.
	// W3C trace context of the request that appended the event. An append takes it from the header `traceparent` if the event has
	// none. It is not part of the content.
	Traceparent string `json:"traceparent,omitzero"`
	Tracestate  string `json:"tracestate,omitzero" api:"max=512"` // The rest of the trace context.
	// Where an export found the event, as `<position>@<log id>`. Not stored: `cairn import` knows by it what is there already.
	Origin      string         `json:"origin,omitzero" api:"max=512"`
	Compensates string         `json:"compensates,omitzero" api:"max=256"` // Id of an event of the same stream.
	Meta        map[string]any `json:"meta,omitzero"`                      // Any JSON object, up to 64 KiB.
	// Number of the schema that the data is of. 0 or left out = that of the parameter `schema`; without it the one that the newest
	// schema names as `unnamed`, or the newest, or else the newest that the data is valid under.
	Schema uint64 `json:"schema,omitzero"`
	// It is from before the first schema of its type, as `cairn export` writes it: it is stored without one, its data is not
	// checked, and it is read through the upcasts from there on. Not with `schema`.
	BeforeSchemas bool `json:"before_schemas,omitzero"`
	// `true`: the copy of an erased event, without data and meta. It is stored as one, and no projection gets it. Below cluster
	// version 4 it is stored as an ordinary event.
	Erased bool `json:"erased,omitzero"`
}

// An event as it is appended to a stream that it names.
type NewStreamEvent struct {
	Stream StreamName `json:"stream"`
	Type   string     `json:"type" api:"min=1 max=256"` // What happened.
	// Any JSON value, up to 1 MiB; kept as it was sent but for insignificant white space. `null` if it is left out.
	Data        any    `json:"data,omitzero"`
	ContentType string `json:"content_type,omitzero" api:"max=256"` // Media type of `data_base64`, for content that is not JSON.
	DataBase64  []byte `json:"data_base64,omitzero"`                // Content that is not JSON, up to 1 MiB, in base64.
	// Unique in its stream. A retry with the same id and content, however that is spelt, finds the event instead of adding it
	// again. If it is left out the event gets a UUIDv7, by which it is known as well.
	ID            string    `json:"id,omitzero" api:"min=1 max=256"`
	Tags          []Text256 `json:"tags,omitzero" api:"max=32 unique"`     // What queries find the event by, besides its type.
	CorrelationID string    `json:"correlation_id,omitzero" api:"max=256"` // An id the event can be found by.
	CausationID   string    `json:"causation_id,omitzero" api:"max=256"`   // An id the event can be found by.
	// W3C trace context of the request that appended the event. An append takes it from the header `traceparent` if the event has
	// none. It is not part of the content.
	Traceparent string `json:"traceparent,omitzero"`
	Tracestate  string `json:"tracestate,omitzero" api:"max=512"` // The rest of the trace context.
	// Where an export found the event, as `<position>@<log id>`. Not stored: `cairn import` knows by it what is there already.
	Origin      string         `json:"origin,omitzero" api:"max=512"`
	Compensates string         `json:"compensates,omitzero" api:"max=256"` // Id of an event of the same stream.
	Meta        map[string]any `json:"meta,omitzero"`                      // Any JSON object, up to 64 KiB.
	// Number of the schema that the data is of. 0 or left out = that of the parameter `schema`; without it the one that the newest
	// schema names as `unnamed`, or the newest, or else the newest that the data is valid under.
	Schema uint64 `json:"schema,omitzero"`
	// It is from before the first schema of its type, as `cairn export` writes it: it is stored without one, its data is not
	// checked, and it is read through the upcasts from there on. Not with `schema`.
	BeforeSchemas bool `json:"before_schemas,omitzero"`
	// `true`: the copy of an erased event, without data and meta. It is stored as one, and no projection gets it. Below cluster
	// version 4 it is stored as an ordinary event.
	Erased bool `json:"erased,omitzero"`
}

// An event as it is read.
type Event struct {
	Position Position   `json:"position"`
	Stream   StreamName `json:"stream"`
	Version  Version    `json:"version"`
	Time     Time       `json:"time"`
	Type     string     `json:"type" api:"min=1 max=256"` // What happened.
	// Any JSON value, up to 1 MiB; kept as it was sent but for insignificant white space. `null` if it is left out.
	Data        any    `json:"data,omitzero"`
	ContentType string `json:"content_type,omitzero" api:"max=256"` // Media type of `data_base64`, for content that is not JSON.
	DataBase64  []byte `json:"data_base64,omitzero"`                // Content that is not JSON, up to 1 MiB, in base64.
	// Unique in its stream. A retry with the same id and content, however that is spelt, finds the event instead of adding it
	// again. If it is left out the event gets a UUIDv7, by which it is known as well.
	ID            string    `json:"id" api:"min=1 max=256"`
	Tags          []Text256 `json:"tags,omitzero" api:"max=32 unique"`     // What queries find the event by, besides its type.
	CorrelationID string    `json:"correlation_id,omitzero" api:"max=256"` // An id the event can be found by.
	CausationID   string    `json:"causation_id,omitzero" api:"max=256"`   // An id the event can be found by.
	// W3C trace context of the request that appended the event. An append takes it from the header `traceparent` if the event has
	// none. It is not part of the content.
	Traceparent string         `json:"traceparent,omitzero"`
	Tracestate  string         `json:"tracestate,omitzero" api:"max=512"`  // The rest of the trace context.
	Compensates string         `json:"compensates,omitzero" api:"max=256"` // Id of an event of the same stream.
	Meta        map[string]any `json:"meta,omitzero"`                      // Any JSON object, up to 64 KiB.
	Schema      uint64         `json:"schema,omitzero"`                    // Number of the type's schema that the data is valid under; 0 or left out = none.
	// `true`: the payload is erased. `data` is `null`, or `data_base64` empty, and there is no `meta`.
	Erased bool `json:"erased,omitzero"`
	// What the append settled: events of groups, or the timer that it was; on its first event.
	Settles []SettledBy `json:"settles,omitzero"`
	// Name of the token with which the event was appended, or `operator`. The server says so, never the client. Left out where the
	// cluster did not ask, and of what it appended itself.
	By string `json:"by,omitzero"`
	// Why the event could not be brought to the newest schema of its type: type, data and schema are what is stored.
	UpcastError string `json:"upcast_error,omitzero"`
	DataPreview string `json:"data_preview,omitzero"`          // Instead of `data`, with `preview`: its beginning, which is no JSON by itself.
	DataSize    uint   `json:"data_size,omitzero" api:"min=0"` // With `preview`: how many bytes all of the data has, if it was shortened.
	MetaSize    uint   `json:"meta_size,omitzero" api:"min=0"` // With `preview`: how many bytes the meta has that was left out.
}

// An event of a group, or a timer, that an append has settled.
//
//api:open
type SettledBy struct {
	Group    string    `json:"group"`                      // Name of the group, or `$timers`.
	Position uint64    `json:"position" api:"min=1"`       // Of the event, or of the timer.
	Fence    uint64    `json:"fence,omitzero" api:"min=1"` // Of the delivery.
	Due      time.Time `json:"due,omitzero"`               // When the timer was due.
}

// A CloudEvent 1.0 in structured mode. Further members are extension attributes: names of characters a-z and 0-9; strings,
// booleans or integers of 32 bits.
//
//api:open=true
type CloudEvent struct {
	Specversion string `json:"specversion" api:"enum=1.0"`
	// With `source` the identity: the event is stored under base64url, without padding, of SHA-256 over the length of `source`
	// (four bytes, little-endian), `source` and `id`.
	ID              string    `json:"id" api:"min=1"`
	Source          string    `json:"source" api:"min=1"`                           // URI-reference. Of an event that did not come as a CloudEvent: `/streams/<stream>`.
	Type            string    `json:"type" api:"min=1 max=256"`                     // Type of the event.
	Subject         string    `json:"subject,omitzero" api:"min=1"`                 // Kept in meta.
	Time            time.Time `json:"time,omitzero"`                                // RFC 3339. Kept in meta; the event's own time is when it was appended.
	Dataschema      string    `json:"dataschema,omitzero" api:"min=1"`              // URI. Kept in meta.
	Datacontenttype string    `json:"datacontenttype,omitzero" api:"min=1 max=256"` // Media type of the data. JSON if it is left out.
	Correlationid   string    `json:"correlationid,omitzero" api:"min=1 max=256"`   // The event's `correlation_id`.
	Causationid     string    `json:"causationid,omitzero" api:"min=1 max=256"`     // The event's `causation_id`.
	Cairnposition   string    `json:"cairnposition,omitzero"`                       // Position of the event, in decimal. Of one that comes in it says nothing.
	// Version of the event in its stream, in decimal. Of one that comes in it says nothing.
	Cairnversion string `json:"cairnversion,omitzero"`
	// `true`: the payload is erased, and with it the attributes that came with the event. One that comes in is stored as an erased
	// event.
	Cairnerased bool   `json:"cairnerased,omitzero"`
	Cairnby     string `json:"cairnby,omitzero"`     // Name of the token with which it was appended.
	Data        any    `json:"data,omitzero"`        // The data: any JSON, or a string that is content of another media type.
	DataBase64  []byte `json:"data_base64,omitzero"` // The data in base64, instead of `data`.
}

// CloudEvents in batched mode.
type CloudEvents []CloudEvent

// Matches an event that one of its items matches, if it is of `category` and one of `streams`, where these are given. Without any
// member it matches every event. Events of `$` streams never match. A token needs the right to read `category`, or each of
// `streams`; else `*`. In conditions, both need cluster version 5.
type Query struct {
	Items    []QueryItem  `json:"items,omitzero"`
	Category string       `json:"category,omitzero" api:"min=1 max=512"` // The part before the first `-` of the streams' names.
	Streams  []StreamName `json:"streams,omitzero" api:"min=1 max=256"`
}

// Matches an event whose type is one of `types`, if there are any, and whose tags include all of `tags`. A query may have up to
// 256 items, types and tags together.
type QueryItem struct {
	Types []string `json:"types,omitzero"`
	Tags  []string `json:"tags,omitzero"`
}
