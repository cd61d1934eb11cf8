package request

// Parameters shared by several routes.
var (
	ParamConsistency = Param{"consistency", "string enum=linearizable|local default=linearizable", "A `linearizable` read reflects every write acknowledged before the request. A `local` read returns this node's possibly " +
		"stale state, and works without a leader."}
	ParamMinPosition = Param{"min_position", "Place", "Wait until this node has applied this position, which gives read-your-writes on any node. Any position may be followed by " +
		"`@` and its log ID, which overrides the Cairn-Log header. With the header `Cairn-Session: true`, which declares that the client has " +
		"seen the position, the node waits only briefly. It then returns 409 `beyond-end` if the position is beyond the end of the log, " +
		"and otherwise 503 `timeout`."}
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
	ParamCallKey = Param{"Idempotency-Key", "string", "Makes retries safe: requests with the same key, URL and body take effect at most once, however late one arrives. " +
		"A repeat gets the outcome of the first, and the header `Cairn-Repeated`. Ignored before cluster version 13."}
	ParamFirstAttempt = Param{HeaderFirstAttempt, "string enum=true", "Declares that no other request with this `Idempotency-Key` can have reached a node. If the request changes nothing, " +
		"it then appends nothing to the log. Omit it from retries."}
	ParamAcceptOne   = Param{"accept", "string enum=application/json|application/cloudevents+json", "The response format. Use `application/cloudevents+json` for a CloudEvent. Overrides the Accept header."}
	ParamSpecversion = Param{"ce-specversion", "string enum=1.0", "Set to `1.0` to send a CloudEvent in binary mode. The other attributes go in percent-encoded `ce-<name>` headers, " +
		"Content-Type is the `datacontenttype`, and the body is the data, of any media type."}
	ParamCeId      = Param{"ce-id", "string min=1", "The ID of a CloudEvent in binary mode."}
	ParamCeSource  = Param{"ce-source", "string min=1", "The source of a CloudEvent in binary mode, as a URI reference."}
	ParamCeType    = Param{"ce-type", "string min=1", "The type of a CloudEvent in binary mode."}
	ParamAtVersion = Param{"at_version", "uint64 min=1", "Read as of this stream version. Cannot be combined with another `at_` parameter. A projection must be keyed by `event.stream`."}
	ParamAtTime    = Param{"at_time", "time.Time", "Read as of this time (RFC 3339), including all events up to it. Cannot be combined with another `at_` parameter."}
	ParamRaw       = Param{"raw", "Flag", "If `true`, return events as stored, without upcasting them to the latest schema version."}
	ParamSchemas   = Param{"schema", "[]SchemaItem", "An event type and the schema version that the client uses, such as `OrderPlaced:1`. Appended events that specify no version " +
		"get this one. Reads convert events to this version: newer events are converted by their `downcast`, or returned unchanged if " +
		"they are compatible. A read stops with 409 `schema-unknown` before an event that cannot be converted. Returns 503 while the " +
		"schema version is pending."}
	ParamReceipt = Param{"receipt", "Flag", "If `true`, include a receipt (inclusion proof) for each event."}
	ParamPreview = Param{"preview", "uint min=1 max=65536", "Truncate longer data to this many bytes, returned as text in `data_preview` with the full size in `data_size`. For binary " +
		"data and metadata, only the size is returned. Not supported for CloudEvents."}
	ParamOrigins = Param{"origins", "Flag", "If `true`, report which events set each value of the state. Only about the last 1,000 events are considered."}
)
