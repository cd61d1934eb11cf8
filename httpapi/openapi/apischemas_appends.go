package openapi

import (
	"time"

	"cairn/client/api"
	"cairn/httpapi/apischema"
)

// This file declares the schemas of package appends that no handler uses; see package apischema.

// The data of a CloudEvent in binary mode. Any Content-Type is allowed.
//
//api:inline format=binary
type AppendToStreamOctetStream string

// One event or an array of events.
//
//api:oneOf
type NewEvents struct {
	Kind1 apischema.NewEvent
	Kind2 []apischema.NewEvent `api:"min=1 max=10000"`
}

// An append condition. The append is accepted only if the condition is true at its place in the log.
//
//api:oneOf
type Condition struct {
	// Expected version (optimistic concurrency): the stream must be at exactly this version. 0 means that it must not
	// exist.
	Kind1 struct {
		Stream  apischema.StreamName `json:"stream"`
		Version uint64               `json:"version"`
	}
	// The stream must exist, or must not exist.
	Kind2 struct {
		Stream apischema.StreamName `json:"stream"`
		Exists bool                 `json:"exists"`
	}
	// Dynamic consistency boundary (DCB): no event after the given position may match the query.
	Kind3 struct {
		Query apischema.Query `json:"query"`
		After uint64          `json:"after,omitzero"` // Defaults to 0. Like `version`, it can specify the log that it was read from: `"123@<log id>"`.
	}
	// No event of the stream may have been appended, erased, deleted or upcast since the read that returned `basis`. Once
	// this condition has failed, it never holds again.
	Kind4 struct {
		Stream apischema.StreamName `json:"stream"`
		Basis  string               `json:"basis"`
		// Set this if you have read the stream's row in a projection, which then must not have been redefined either.
		Projection apischema.ProjectionName `json:"projection,omitzero"`
	}
	// No event that matches the query may have been appended, erased, deleted or upcast since the read that returned
	// `basis`. Once this condition has failed, it never holds again.
	Kind5 struct {
		Query apischema.Query `json:"query"`
		Basis string          `json:"basis"`
	}
	// Only in a timer: the stream must not have been appended to or deleted since the timer was set. The events of the
	// append that sets the timer do not count.
	Kind6 struct {
		Stream        apischema.StreamName `json:"stream"`
		NoLaterEvents bool                 `json:"no_later_events"` // Must be `true`.
	}
	// Only in a timer: no event that was appended since the timer was set may match the query.
	Kind7 struct {
		Query         apischema.Query `json:"query"`
		NoLaterEvents bool            `json:"no_later_events"` // Must be `true`.
	}
}

// An atomic append to one or more streams. The data, metadata and string fields of all events may total 2 MiB,
// including IDs derived from an `Idempotency-Key`.
type AppendRequest struct {
	Events     []apischema.NewStreamEvent `json:"events" api:"min=1 max=10000"`
	Conditions []Condition                `json:"conditions,omitzero" api:"max=64"`
	// Consumer group deliveries to acknowledge atomically with the append. The worker must still hold each lease, or
	// the append fails with 409 `already-settled` or `lease-lost`. A duplicate of an earlier append also acknowledges
	// them. Requires the `work` permission.
	Settles []Settlement `json:"settles,omitzero" api:"max=1000"`
	// Schedules the append for this time (a timer). Permissions and schemas are checked now. Conditions, guards and IDs
	// are checked when the timer fires.
	At time.Time `json:"at,omitzero"`
	In string    `json:"in,omitzero"` // Like `at`, as a duration from now, such as `90s`, `15m` or `2d`.
	// With `at` or `in`, the ID of a pending timer to cancel atomically. If it has finished, was cancelled or erased, or
	// has a different replacement, the response is 409 `already-settled`. Retries are safe without an `Idempotency-Key`.
	Replaces string `json:"replaces,omitzero"`
	// Timers to set if and only if the append is accepted. They count towards its size and its 10,000 events. Not
	// allowed with `at` or `in`.
	Timers []NewTimer `json:"timers,omitzero" api:"max=16"`
	// IDs of timers to cancel if and only if the append is accepted. Timers that are unknown or no longer pending are
	// skipped. Not allowed with `at` or `in`.
	CancelTimers []string `json:"cancel_timers,omitzero" api:"max=16"`
}

// A timer that is set atomically with an append. It requires either `at` or `in`.
type NewTimer struct {
	Events     []apischema.NewStreamEvent `json:"events" api:"min=1 max=10000"`
	Conditions []Condition                `json:"conditions,omitzero" api:"max=64"` // Checked when the timer fires.
	At         time.Time                  `json:"at,omitzero"`                      // When the timer is due.
	In         string                     `json:"in,omitzero"`                      // Like `at`, as a duration from now.
	// Determines the timer's ID, like the `Idempotency-Key` of a scheduled append. If another timer has this key, the
	// append fails with 409 `id-reused`.
	Key string `json:"key,omitzero" api:"min=1 max=240"`
}

// One line of an NDJSON append request: an append with an optional request ID.
type AppendLine struct {
	Request apischema.LineRequest `json:"request,omitzero"`
	// The equivalent of the Idempotency-Key header for this line.
	IdempotencyKey string `json:"idempotency_key,omitzero" api:"min=1 max=240"`
	AppendRequest  `api:"-at -in -replaces -timers -cancel_timers"`
}

// The result of an append. `version` is present if the append was to a single stream.
type Appended struct {
	FirstPosition apischema.Position           `json:"first_position"`
	LastPosition  apischema.Position           `json:"last_position"`
	Version       apischema.Version            `json:"version,omitzero"`
	Versions      map[string]apischema.Version `json:"versions"` // The version of each stream after the append.
	Time          apischema.Time               `json:"time"`
	Duplicate     bool                         `json:"duplicate"` // The append had already been accepted. The other fields repeat the original result.
	// Set with `duplicate` if at least one of the events has been erased, so its data could not be compared.
	Erased bool `json:"erased,omitzero"`
	// Set with `duplicate` if at least one of the events has since been deleted. It cannot be read, and was not written
	// again.
	Deleted bool `json:"deleted,omitzero"`
	// With `receipt=true`, each event's receipt as returned by `/v1/receipts/{position}`. Omitted if the receipts
	// cannot be created in time.
	Receipts []string `json:"receipts,omitzero"`
	// The timers that the append has set, in request order.
	Timers []api.TimerSet `json:"timers,omitzero"`
	// The IDs of the timers that the append has cancelled.
	CancelledTimers []string `json:"cancelled_timers,omitzero"`
}

// The response to one NDJSON line: the append's result with a status, or a problem document.
//
//api:oneOf
type LineAnswer struct {
	Kind1 struct {
		Request apischema.LineRequest `json:"request,omitzero"`
		// The leader's URL, if it has changed since it was last reported. Only in responses to lines that have a
		// `request` ID.
		Leader   string `json:"leader,omitzero"`
		Status   uint   `json:"status" api:"enum=200|201"`
		Warning  string `json:"warning,omitzero"` // Replaces the `Cairn-Warning` header.
		Appended `api:"-receipts -timers -cancelled_timers"`
	}
	Kind2 apischema.Problem
}

// A consumer group delivery to acknowledge.
type Settlement struct {
	Group    apischema.ProjectionName `json:"group"`
	Position uint64                   `json:"position" api:"min=1"` // Position of the delivered event.
	Fence    uint64                   `json:"fence" api:"min=1"`    // Fencing token of the delivery.
}
