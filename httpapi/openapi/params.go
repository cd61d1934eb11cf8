package openapi

import (
	"cairn/httpapi/request"
	"cairn/internal/version"
)

// Shared parameters that no route declares, because the generator adds them.
var (
	paramStream         = request.Param{Name: "stream", Form: "/StreamName", Text: "Name of the stream, percent-encoded."}
	paramPathProjection = request.Param{Name: "name", Form: "/ProjectionName", Text: "Name of the projection."}
	paramPathRow        = request.Param{Name: "key", Form: "/RowKey", Text: "Key of the row, percent-encoded."}
	paramType           = request.Param{Name: "type", Form: "/TypeName"}
	paramPathSchema     = request.Param{Name: "number", Form: "/SchemaNumber"}
	paramCairnLog       = request.Param{Name: "Cairn-Log", Form: "string min=1 max=256", Text: "ID of the log that the request's positions and versions refer to, unless they specify one with `@`. If the current log " +
		"continues that log after a restore or recovery, positions up to the last common one are valid, and later ones return 409 " +
		"`log-changed` with the common position. If the logs are unrelated, every request returns 409 `log-changed` without a common " +
		"position."}
	paramPathGroup = request.Param{Name: "name", Form: "/ProjectionName", Text: "Name of the consumer group."}
)

// pathParams documents the path variables. Each key is a variable preceded by the previous path segment.
var pathParams = map[string]request.Param{
	"streams/{stream}":    paramStream,
	"events/{position}":   {Name: "position", Form: "/string pattern=^([0-9]+(@.+)?|[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12})$", Text: "A position or a server-generated event ID."},
	"events/{version}":    {Name: "version", Form: "/Version"},
	"ids/{id}":            {Name: "id", Form: "/string", Text: "An event ID, either client-supplied or server-generated."},
	"projections/{name}":  paramPathProjection,
	"rows/{key}":          paramPathRow,
	"types/{type}":        paramType,
	"schemas/{number}":    paramPathSchema,
	"releases/{release}":  {Name: "release", Form: "/string", Text: "ID of a release, or `pending` for the one that is being built."},
	"members/{id}":        {Name: "id", Form: "/string"},
	"tile/{level}":        {Name: "level", Form: "/string", Text: "0 to 7, or `entries`."},
	"{level}/{tile}":      {Name: "tile", Form: "/string", Text: "Tile index in C2SP tlog-tiles notation, including slashes: `x001/x234/067`. Append `.p/5` for its first 5 hashes."},
	"receipts/{position}": {Name: "position", Form: "/string pattern=^([0-9]+(@.+)?|[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12})$", Text: "A position or a server-generated event ID."},
	"segments/{name}":     {Name: "name", Form: "/FileName"},
	"snapshots/{id}":      {Name: "id", Form: "/string", Text: "ID of a snapshot on this node."},
	"state/{name}":        {Name: "name", Form: "/FileName"},
	"pprof/{profile}":     {Name: "profile", Form: "/string enum=profile|heap|allocs|goroutine", Text: "The profile type: CPU time, memory in use, all allocations, or goroutines."},
	"tokens/{name}":       {Name: "name", Form: "/string"},
	"providers/{name}":    {Name: "name", Form: "/string", Text: "Name of the OpenID Connect provider."},
	"clients/{file}":      {Name: "file", Form: "/string", Text: "`cairn-events.tgz` is for npm, `cairn_events-" + version.Number + "-py3-none-any.whl` for pip."},
	"groups/{name}":       paramPathGroup,
	"processes/{name}":    paramPathGroup,
	"timers/{id}":         {Name: "id", Form: "/string", Text: "ID of the scheduled append (timer)."},
	"expiry/{category}":   {Name: "category", Form: "/string", Text: "The part of a stream name before the first `-`."},
}

// sharedParams maps each shared parameter to its component name in the OpenAPI document.
var sharedParams = map[request.Param]string{
	paramStream:                 "stream",
	request.ParamCallKey:        "call_key",
	request.ParamFirstAttempt:   "first_attempt",
	request.ParamConsistency:    "consistency",
	request.ParamMinPosition:    "min_position",
	request.ParamTimeout:        "timeout",
	request.ParamAtPosition:     "at_position",
	request.ParamBasis:          "basis",
	request.ParamLimit:          "limit",
	request.ParamOrder:          "order",
	request.ParamAfter:          "after",
	request.ParamBefore:         "before",
	request.ParamFollow:         "follow",
	request.ParamPages:          "pages",
	request.ParamLastEventId:    "last_event_id",
	request.ParamAccept:         "accept",
	request.ParamIdempotencyKey: "idempotency_key",
	request.ParamAcceptOne:      "accept_one",
	request.ParamSpecversion:    "specversion",
	request.ParamCeId:           "ce_id",
	request.ParamCeSource:       "ce_source",
	request.ParamCeType:         "ce_type",
	paramPathProjection:         "path_projection",
	paramPathRow:                "path_row",
	request.ParamAtVersion:      "at_version",
	request.ParamAtTime:         "at_time",
	request.ParamRaw:            "raw",
	paramType:                   "type",
	paramPathSchema:             "path_schema",
	paramCairnLog:               "cairn_log",
	request.ParamSchemas:        "schemas",
	request.ParamReceipt:        "receipt",
	paramPathGroup:              "path_group",
	request.ParamPreview:        "preview",
	request.ParamOrigins:        "origins",
}
