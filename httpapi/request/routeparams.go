package request

import "cairn/internal/version"

// PathParams documents the path variables. Each key is a variable preceded by the previous path segment.
var PathParams = map[string]Param{
	"streams/{stream}":    paramStream,
	"events/{position}":   {"position", "/string pattern=^([0-9]+(@.+)?|[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12})$", "A position or a server-generated event ID."},
	"events/{version}":    {"version", "/Version", ""},
	"ids/{id}":            {"id", "/string", "An event ID, either client-supplied or server-generated."},
	"projections/{name}":  paramPathProjection,
	"rows/{key}":          paramPathRow,
	"types/{type}":        paramType,
	"schemas/{number}":    paramPathSchema,
	"members/{id}":        {"id", "/string", ""},
	"tile/{level}":        {"level", "/string", "0 to 7, or `entries`."},
	"{level}/{tile}":      {"tile", "/string", "Tile index in C2SP tlog-tiles notation, including slashes: `x001/x234/067`. Append `.p/5` for its first 5 hashes."},
	"receipts/{position}": {"position", "/string pattern=^([0-9]+(@.+)?|[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12})$", "A position or a server-generated event ID."},
	"segments/{name}":     {"name", "/FileName", ""},
	"snapshots/{id}":      {"id", "/string", "ID of a snapshot on this node."},
	"state/{name}":        {"name", "/FileName", ""},
	"pprof/{profile}":     {"profile", "/string enum=profile|heap|allocs|goroutine", "The profile type: CPU time, memory in use, all allocations, or goroutines."},
	"tokens/{name}":       {"name", "/string", ""},
	"providers/{name}":    {"name", "/string", "Name of the OpenID Connect provider."},
	"clients/{file}":      {"file", "/string", "`cairn-events.tgz` is for npm, `cairn_events-" + version.Number + "-py3-none-any.whl` for pip."},
	"groups/{name}":       paramPathGroup,
	"processes/{name}":    paramPathGroup,
	"timers/{id}":         {"id", "/string", "ID of the scheduled append (timer)."},
	"expiry/{category}":   {"category", "/string", "The part of a stream name before the first `-`."},
}

// Parameters shared by several routes.
var (
	paramStream      = Param{"stream", "/StreamName", "Name of the stream, percent-encoded."}
	ParamConsistency = Param{"consistency", "string enum=linearizable|local default=linearizable", "A `linearizable` read reflects every write acknowledged before the request. A `local` read returns this node's possibly " +
		"stale state, and works without a leader."}
	ParamMinPosition = Param{"min_position", "Place", "Wait until this node has applied this position, which gives read-your-writes on any node. Any position may be followed by " +
		"`@` and its log ID, which overrides the Cairn-Log header."}
	ParamTimeout    = Param{"timeout", "string example=500ms default=5s", "How long to wait before failing with 503 `timeout`. At most 60s."}
	ParamAtPosition = Param{"at_position", "Place", "Read as of this position. Its log ID is the default for the other positions and versions in the request. A position beyond " +
		"the end of the log returns 409 `beyond-end`; with `consistency=local` the read waits for it instead."}
	ParamBasis = Param{"basis", "string", "The basis of an earlier read that this one continues. The page is `stale` if selected events were erased, deleted or upcast since then. " +
		"The read waits until the node has reached the basis."}
	ParamLimit  = Param{"limit", "uint min=1 max=10000 default=100", "Maximum number of events per page. A page also ends at about 4 MiB. For NDJSON there is no default limit and no maximum."}
	ParamOrder  = Param{"order", "string enum=asc|desc default=asc", ""}
	ParamAfter  = Param{"after", "Place", "Return only events after this position. A position beyond the end of the log returns 409 `beyond-end`, unless `consistency=local`."}
	ParamBefore = Param{"before", "Place", "With `order=desc`, return only events before this position. The `next` URL sets it."}
	ParamFollow = Param{"follow", "bool default=false", "Subscribe: keep the response open and send new events as NDJSON, or as server-sent events if the client accepts them. Cannot " +
		"be combined with `limit`, `order`, `before` or `at_position`."}
	ParamPages       = Param{"Cairn-Pages", "uint min=1 default=1", "With `Accept: application/vnd.cairn.frames`, the number of pages that the response may contain."}
	ParamLastEventId = Param{"Last-Event-ID", "string", "Resume a subscription after this position, given as `<position>@<log id>` or `<position>`. Overrides `after` and `from`."}
	ParamAccept      = Param{"accept", "string enum=application/json|application/x-ndjson|application/cloudevents-batch+json|text/event-stream|application/vnd.cairn.frames", "The response format: a JSON or binary page, one event per line, a CloudEvents batch, or a subscription with server-sent events. " +
		"Overrides the Accept header."}
	ParamIdempotencyKey = Param{"Idempotency-Key", "string min=1 max=240", "Makes retries safe. Quotes are optional: `\"k\"` or `k`. Events without an ID get `<key>/0`, `<key>/1`, … according to their " +
		"index in the append. If all events have IDs, the key distinguishes a retry from another client's append of the same events, " +
		"which is rejected if its conditions fail. Not allowed with a multi-line (NDJSON) body."}
	ParamAcceptOne   = Param{"accept", "string enum=application/json|application/cloudevents+json", "The response format. Use `application/cloudevents+json` for a CloudEvent. Overrides the Accept header."}
	ParamSpecversion = Param{"ce-specversion", "string enum=1.0", "Set to `1.0` to send a CloudEvent in binary mode. The other attributes go in percent-encoded `ce-<name>` headers, " +
		"Content-Type is the `datacontenttype`, and the body is the data, of any media type."}
	ParamCeId           = Param{"ce-id", "string min=1", "The ID of a CloudEvent in binary mode."}
	ParamCeSource       = Param{"ce-source", "string min=1", "The source of a CloudEvent in binary mode, as a URI reference."}
	ParamCeType         = Param{"ce-type", "string min=1", "The type of a CloudEvent in binary mode."}
	paramPathProjection = Param{"name", "/ProjectionName", "Name of the projection."}
	paramPathRow        = Param{"key", "/RowKey", "Key of the row, percent-encoded."}
	ParamAtVersion      = Param{"at_version", "uint64 min=1", "Read as of this stream version. Cannot be combined with another `at_` parameter. A projection must be keyed by `event.stream`."}
	ParamAtTime         = Param{"at_time", "time.Time", "Read as of this time (RFC 3339), including all events up to it. Cannot be combined with another `at_` parameter."}
	ParamRaw            = Param{"raw", "Flag", "If `true`, return events as stored, without upcasting them to the latest schema version."}
	paramType           = Param{"type", "/TypeName", ""}
	paramPathSchema     = Param{"number", "/SchemaNumber", ""}
	ParamCairnLog       = Param{"Cairn-Log", "string min=1 max=256", "ID of the log that the request's positions and versions refer to, unless they specify one with `@`. If the current log " +
		"continues that log after a restore or recovery, positions up to the last common one are valid, and later ones return 409 " +
		"`log-changed` with the common position. If the logs are unrelated, every request returns 409 `log-changed` without a common " +
		"position."}
	ParamSchemas = Param{"schema", "[]SchemaItem", "An event type and the schema version that the client uses, such as `OrderPlaced:1`. Appended events that specify no version " +
		"get this one. Reads convert events to this version: newer events are converted by their `downcast`, or returned unchanged if " +
		"they are compatible. A read stops with 409 `schema-unknown` before an event that cannot be converted. Returns 503 while the " +
		"schema version is pending."}
	ParamReceipt   = Param{"receipt", "Flag", "If `true`, include a receipt (inclusion proof) for each event."}
	paramPathGroup = Param{"name", "/ProjectionName", "Name of the consumer group."}
	ParamPreview   = Param{"preview", "uint min=1 max=65536", "Truncate longer data to this many bytes, returned as text in `data_preview` with the full size in `data_size`. For binary " +
		"data and metadata, only the size is returned. Not supported for CloudEvents."}
	ParamOrigins = Param{"origins", "Flag", "If `true`, report which events set each value of the state. Only about the last 1,000 events are considered."}
)

// SharedParams maps each shared parameter to its component name in the OpenAPI document.
var SharedParams = map[Param]string{
	paramStream:         "stream",
	ParamConsistency:    "consistency",
	ParamMinPosition:    "min_position",
	ParamTimeout:        "timeout",
	ParamAtPosition:     "at_position",
	ParamBasis:          "basis",
	ParamLimit:          "limit",
	ParamOrder:          "order",
	ParamAfter:          "after",
	ParamBefore:         "before",
	ParamFollow:         "follow",
	ParamPages:          "pages",
	ParamLastEventId:    "last_event_id",
	ParamAccept:         "accept",
	ParamIdempotencyKey: "idempotency_key",
	ParamAcceptOne:      "accept_one",
	ParamSpecversion:    "specversion",
	ParamCeId:           "ce_id",
	ParamCeSource:       "ce_source",
	ParamCeType:         "ce_type",
	paramPathProjection: "path_projection",
	paramPathRow:        "path_row",
	ParamAtVersion:      "at_version",
	ParamAtTime:         "at_time",
	ParamRaw:            "raw",
	paramType:           "type",
	paramPathSchema:     "path_schema",
	ParamCairnLog:       "cairn_log",
	ParamSchemas:        "schemas",
	ParamReceipt:        "receipt",
	paramPathGroup:      "path_group",
	ParamPreview:        "preview",
	ParamOrigins:        "origins",
}
