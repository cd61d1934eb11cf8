package apischema

// An error response (RFC 9457). A 4xx, 503 or 507 status guarantees that nothing was written. After `outcome-unknown`,
// the append may or may not have committed; retrying is safe if the client supplied event IDs. Other changes are safe
// to retry unless `detail` advises otherwise.
type Problem struct {
	Type   string `json:"type" api:"enum=urn:cairn:error:invalid-request|urn:cairn:error:invalid-event|urn:cairn:error:unauthenticated|urn:cairn:error:forbidden|urn:cairn:error:not-found|urn:cairn:error:deleted|urn:cairn:error:method-not-allowed|urn:cairn:error:condition-failed|urn:cairn:error:id-reused|urn:cairn:error:guard-failed|urn:cairn:error:lease-lost|urn:cairn:error:already-settled|urn:cairn:error:schema-conflict|urn:cairn:error:drops-deleted|urn:cairn:error:release-pending|urn:cairn:error:cluster-conflict|urn:cairn:error:log-changed|urn:cairn:error:beyond-end|urn:cairn:error:too-large|urn:cairn:error:unsupported-media-type|urn:cairn:error:schema-unknown|urn:cairn:error:schema-violation|urn:cairn:error:fold-failed|urn:cairn:error:bad-definition|urn:cairn:error:overloaded|urn:cairn:error:rate-limited|urn:cairn:error:disk-full|urn:cairn:error:no-leader|urn:cairn:error:timeout|urn:cairn:error:projection-building|urn:cairn:error:not-attempted|urn:cairn:error:outcome-unknown|urn:cairn:error:corrupt|urn:cairn:error:internal"`
	Title  string `json:"title"` // A human-readable summary of the problem type.
	Status uint   `json:"status" api:"min=400 max=599"`
	Detail string `json:"detail,omitzero"` // A human-readable explanation, which names the invalid field if there is one.
	Right  string `json:"right,omitzero"`  // For `forbidden`: the permission that the token lacks, such as `append invoice-7`.
	// For `rate-limited`: seconds to wait before retrying, as in the `Retry-After` header.
	RetryAfter uint64 `json:"retry_after,omitzero"`
	// For `condition-failed`: zero-based index of the failed condition. If-Match comes before If-None-Match.
	Condition           uint64 `json:"condition,omitzero"`
	Stream              string `json:"stream,omitzero"`               // For `condition-failed` and `deleted`: the affected stream.
	FirstVersion        uint64 `json:"first_version,omitzero"`        // For `deleted`: the stream's first remaining version, or 0 if it is empty.
	Expected            uint64 `json:"expected,omitzero"`             // For `condition-failed`: the expected version, where 0 means no stream. Omitted if any version would match.
	Actual              uint64 `json:"actual,omitzero"`               // For `condition-failed`: the stream's current version.
	Limit               int64  `json:"limit,omitzero"`                // For `too-large`: the limit. `actual` is the value that exceeded it.
	ConflictingPosition uint64 `json:"conflicting_position,omitzero"` // For a failed query condition: position of the first conflicting event.
	// For a failed query condition: type of the conflicting event. Omitted if this node has not applied it yet.
	ConflictingType string `json:"conflicting_type,omitzero"`
	// For a failed condition with a basis: what has happened to its selection since the read.
	Changed  string `json:"changed,omitzero" api:"enum=appended|erased|deleted|upcast|redefined|restored"`
	Validity        // For `not-found`, if a stream or a row was read.
	// For `not-found`, if a read by ID has found a deleted event: its position.
	DeletedPosition uint64 `json:"deleted_position,omitzero"`
	// With `deleted_position`: the ID of the erasure that has removed the event's data from this log, if any.
	Erasure string `json:"erasure,omitzero"`
	// For `id-reused`: the IDs that already exist. For `outcome-unknown`: the client-supplied IDs.
	Ids []struct {
		ID       string   `json:"id"`
		Stream   string   `json:"stream"`
		Position Position `json:"position,omitzero"`
	} `json:"ids,omitzero"`
	Log string `json:"log,omitzero"` // For `log-changed`: ID of the current log.
	// For `log-changed`: the last position shared by the client's log and the current log. Omitted if the logs are
	// unrelated.
	CommonPosition uint64 `json:"common_position,omitzero"`
	LastPosition   uint64 `json:"last_position,omitzero"` // For `beyond-end`: position of the last event in the log.
	// For `corrupt`: the corrupt log file. Omitted if the corruption is in derived state.
	File       string `json:"file,omitzero"`
	Offset     uint64 `json:"offset,omitzero"`     // For `corrupt`: byte offset of the corruption in the file.
	Projection string `json:"projection,omitzero"` // For `guard-failed` and `fold-failed`: the projection that rejected the append.
	Event      uint64 `json:"event,omitzero"`      // For `guard-failed`, `fold-failed` and `schema-violation`: zero-based index of the event in the append.
	Key        string `json:"key,omitzero"`        // For `guard-failed` and `fold-failed`: key of the read model row.
	Guard      string `json:"guard,omitzero"`      // For `guard-failed`: the violated rule.
	Message    string `json:"message,omitzero"`    // For `guard-failed`, `fold-failed` and `bad-definition`: a human-readable reason.
	// For `guard-failed`: position of the last event in the state that the guard evaluated, or 0 if there was none.
	StatePosition uint64 `json:"state_position,omitzero"`
	EventType     string `json:"event_type,omitzero"` // For `schema-violation` and `schema-unknown`: the event type.
	Schema        uint64 `json:"schema,omitzero"`     // For `schema-violation` and `schema-unknown`: the schema version.
	// For `schema-violation`: the validation errors, with JSON pointers into the data.
	Errors []struct {
		Path    string `json:"path"`
		Message string `json:"message"`
	} `json:"errors,omitzero"`
	Path     string  `json:"path,omitzero"`             // For `bad-definition`: location of the error in the definition, such as `when.FundsDeposited`.
	Line     uint64  `json:"line,omitzero" api:"min=1"` // For `bad-definition`: line within the expression at `path`.
	Column   uint64  `json:"column,omitzero"`           // For `bad-definition`: column within `line`.
	Progress float64 `json:"progress,omitzero"`         // For `projection-building`: build progress, from 0 to 1.
	Newest   uint64  `json:"newest,omitzero"`           // For `schema-conflict`: the type's latest schema version, or 0 if it has none.
	// For `schema-unknown`: position of the event that the client cannot read; omitted if the requested version does
	// not exist. For an NDJSON line with a `request` ID: the position that the response reflects, like
	// `Cairn-Position`.
	Position uint64      `json:"position,omitzero"`
	Request  LineRequest `json:"request,omitzero"`
	// The leader's URL, if it has changed since it was last reported. Only in responses to lines that have a `request`
	// ID.
	Leader  string `json:"leader,omitzero"`
	Warning string `json:"warning,omitzero"` // Replaces the `Cairn-Warning` header in the response to an NDJSON append.
	Group   string `json:"group,omitzero"`   // For `already-settled` and `lease-lost`: the consumer group. `position` identifies the event.
}

// A client-supplied ID for an NDJSON line, up to 64 bytes of JSON, which the response echoes. In a full-duplex request
// (HTTP/2 or `duplex=true`) with `on_error=continue` and without `ordered`, such a line waits for no other line, even
// in the same stream, and gets its response as soon as it completes. Nodes whose `GET /v1/limits` lacks `request`
// reject this field.
//
//api:oneOf
type LineRequest struct {
	Kind1 uint64
	Kind2 string
}
