// Package form declares the forms that several resources of the API use. Each resource has its own ones in its file forms.go.
//
// These forms only describe the API: no Go program reads or writes them as a whole. Hot paths do it by hand, and programs use the
// types of package api. Package openapi reads the source, so the comments are texts for the authors of clients. All forms share
// one set of names. A form with the name of a type in package api replaces that type in the description.
package form

import (
	"time"

	"cairn/client/api"
)

//api:inline enum=false|true default=false
type Flag string

//api:inline pattern=^[0-9]+(@.+)?$
type Place string

//api:inline pattern=:[1-9][0-9]*$
type SchemaItem string

// Place of an event in the whole log: 1, 2, 3, … without gaps, the same on every node.
//
//api:min=1
type Position uint64

// Place of an event in its stream: 1, 2, 3, … without gaps. A stream at version n has had n events.
//
//api:min=1
type Version uint64

// Up to 512 bytes of UTF-8 without control characters, not `.` or `..`. Names that begin with `$` are the store's own: they can be
// read, not appended to.
//
//api:min=1 max=512
type StreamName string

// RFC 3339, UTC, nanoseconds. Never runs backwards from one position to the next.
type Time time.Time

//api:inline min=1 max=256
type Text256 string

//api:min=1 max=64 pattern=^[a-z0-9][a-z0-9_.-]*$
type ProjectionName string

// A row that an erasure stops.
type StoppedRow struct {
	api.StoppedRow
	Key string `json:"key"`
}
