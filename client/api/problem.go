package api

// Error codes identify why a node rejected a request. Applications should branch on the code, because a problem's title
// and detail are meant for humans. Nothing was written unless the code states otherwise.
const (
	CodeInvalidRequest   = "invalid-request"        // the request is malformed or has an unknown parameter
	CodeInvalidEvent     = "invalid-event"          // an event is malformed, for example because it has no type
	CodeUnauthenticated  = "unauthenticated"        // the cluster requires a token, and the request had no valid one
	CodeForbidden        = "forbidden"              // the token lacks a required permission
	CodeNotFound         = "not-found"              // the stream, event, row or other resource does not exist
	CodeDeleted          = "deleted"                // the events that a read resumes from were deleted; restart from the first remaining one
	CodeMethodNotAllowed = "method-not-allowed"     // the route does not support this HTTP method
	CodeConditionFailed  = "condition-failed"       // an append condition, such as the expected version, was not met
	CodeIDReused         = "id-reused"              // a different append has used one of the event IDs in the same stream
	CodeGuardFailed      = "guard-failed"           // the append would violate an invariant (guard) of a projection
	CodeAlreadySettled   = "already-settled"        // the consumer group event has already been settled
	CodeLeaseLost        = "lease-lost"             // the event was redelivered, or its lease was revoked
	CodeLogChanged       = "log-changed"            // a position belongs to another log, from before a restore or a recovery
	CodeBeyondEnd        = "beyond-end"             // a position is higher than that of the last event
	CodeDropsDeleted     = "drops-deleted"          // the change would remove the effects of deleted events from rows, and needs consent
	CodeReleasePending   = "release-pending"        // another release or schema is being built, or definitions changed meanwhile
	CodeSchemaConflict   = "schema-conflict"        // the schema version is already taken or is not the next in sequence
	CodeClusterConflict  = "cluster-conflict"       // the cluster's current state does not allow the requested change
	CodeTooLarge         = "too-large"              // a size or count limit was exceeded
	CodeMediaType        = "unsupported-media-type" // the route does not support this content type
	CodeSchemaUnknown    = "schema-unknown"         // the requested schema version does not exist, or an event cannot be converted to it
	CodeSchemaViolation  = "schema-violation"       // an event's data does not match the schema of its type
	CodeFoldFailed       = "fold-failed"            // a projection with guards failed to apply an event
	CodeBadDefinition    = "bad-definition"         // the definition of a projection, schema or consumer group is invalid
	CodeBuilding         = "projection-building"    // the projection is being built, and can't be read yet
	CodeOverloaded       = "overloaded"             // the node is overloaded; try again soon
	CodeRateLimited      = "rate-limited"           // the token exceeded its rate limit or is paused; try again later
	CodeDiskFull         = "disk-full"              // too few nodes have free disk space
	CodeNoLeader         = "no-leader"              // the cluster has no leader now; try again soon
	CodeTimeout          = "timeout"                // the node could not respond in time; try again
	CodeNotAttempted     = "not-attempted"          // the append was skipped because an earlier line of the same request failed
	CodeOutcomeUnknown   = "outcome-unknown"        // the change may or may not have committed; retry with the same IDs
	CodeCorrupt          = "corrupt"                // data on this node is corrupt
	CodeInternal         = "internal"               // an unexpected server error; see the node's logs for details
)

// CodePrefix precedes the error code in the type field of a problem document.
const CodePrefix = "urn:cairn:error:"
