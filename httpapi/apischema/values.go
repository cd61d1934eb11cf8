// Package apischema declares the OpenAPI schemas (forms) shared by several resources. Resource-specific schemas are in each
// package's apischemas.go. Those that no handler uses can be in package openapi, which the node does not link.
//
// Most forms exist only for documentation, because hot paths encode JSON by hand and other code uses package api.
// Package openapi parses this source, so the comments become descriptions for client authors. All forms share one
// namespace. A form with the same name as a type in package api replaces that type in the document.
package apischema

import (
	"time"

	"cairn/client/api"
	"cairn/event"
)

//api:inline enum=false|true default=false
type Flag string

//api:inline pattern=^[0-9]+(@.+)?$
type Place string

//api:inline pattern=:[1-9][0-9]*$
type SchemaItem string

// An event's global position in the log. Positions start at 1, have no gaps and are the same on every node.
//
//api:min=1
type Position uint64

// An event's sequence number in its stream. Versions start at 1 and have no gaps, so a stream at version n has had n
// events.
//
//api:min=1
type Version uint64

// Up to 512 bytes of UTF-8 without control characters, other than `.` and `..`. Names that begin with `$` are system
// streams, which are read-only.
//
//api:min=1 max=512
type StreamName string

// An RFC 3339 time in UTC with nanosecond precision. Event times never decrease from one position to the next.
type Time time.Time

// TimeOf converts Unix nanoseconds.
func TimeOf(nanos int64) Time { return Time(time.Unix(0, nanos)) }

// MarshalText formats t like the time of an event.
func (t Time) MarshalText() ([]byte, error) {
	return []byte(event.FormatTime(time.Time(t).UnixNano())), nil
}

//api:inline min=1 max=256
type Text256 string

//api:min=1 max=64 pattern=^[a-z0-9][a-z0-9_.-]*$
type ProjectionName string

// A read model row that can no longer be computed because of an erasure.
type StoppedRow struct {
	api.StoppedRow
	Key string `json:"key"`
}
