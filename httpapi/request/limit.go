package request

import (
	"time"

	"cairn/client/api"
	"cairn/event"
)

// Limits shared by several routes.
const (
	MaxNumber     = ^uint64(0)
	DefaultLimit  = 100      // default number of items per page
	MaxLimit      = 10_000   // maximum number of events per page
	MaxRows       = 1000     // maximum number of rows, groups or similar items per page
	PageBytes     = 4 << 20  // a page ends once it exceeds this size
	maxPreview    = 64 << 10 // maximum value of the preview parameter, in bytes
	MaxDefinition = 64 << 10 // maximum size of a projection or group definition, in bytes
	MaxRowKey     = 512      // maximum length of a read model row key, in bytes
	MaxRequest    = 64       // maximum bytes of a request ID, in the Cairn-Request header or as JSON in an NDJSON line

	DefaultTimeout = 5 * time.Second   // default timeout of a read
	MaxTimeout     = 60 * time.Second  // longest timeout that a client can request
	MaxWait        = time.Minute       // longest wait of a long poll
	AppendTimeout  = 10 * time.Second  // timeout for committing and applying one append
	RemovalTimeout = 100 * time.Second // timeout of an erasure or deletion, which may cover many events; below http.Server.WriteTimeout
	ClusterTimeout = 30 * time.Second  // timeout of cluster operations such as membership changes
)

// CheckDepth returns an error if JSON is nested too deeply.
func CheckDepth(body []byte) error {
	if err := event.CheckDepth(body); err != nil {
		return Problemf(api.CodeInvalidRequest, "%s", err.Error()).Number("limit", event.MaxDepth).Number("actual", uint64(event.Depth(body)))
	}
	return nil
}

// OverLimit returns a too-large problem with the fields "limit" and "actual".
func OverLimit(what string, actual, limit int, unit string) *Problem {
	if unit != "" {
		unit = " " + unit
	}
	return Problemf(api.CodeTooLarge, "%s: %d is over the limit of %d%s", what, actual, limit, unit).Number("limit", uint64(limit)).Number("actual", uint64(actual))
}
